// Actions on a node, and the dialog that says what a dangerous one will do.

import { withCommands } from "./commands.js";
import { act } from "./daemon.js";
import { h } from "./dom.js";
import { counted, sentence } from "./format.js";
import { failure, refresh } from "./overview.js";
import { draw } from "./screen.js";

/** The longest delay that the daemon accepts, in milliseconds. */
const MAX_DELAY = 60000;
const VERBS = { stop: "Stop", disconnect: "Disconnect", delay: "Delay" };

/** The action that the dialog asks about, or `null`. */
let question = null;
/** The last action, if it's on its way or has failed: its cluster, node and `failure`. */
let attempt = null;

/** Opens the dialog for an action. */
export function confirm(cluster, node, action) {
  [question, attempt] = [{ cluster: cluster.name, node: node.node, action, ms: String(node.delay_ms || 200) }, null];
  draw();
}

/** Carries out an action. `more` has its other members. */
export async function perform(cluster, node, action, more = {}) {
  const mine = { cluster: cluster.name, node: node.node, failure: null };
  const asked = question;
  attempt = mine;
  draw();
  try {
    await act(cluster.name, { action, node: node.node, ...more });
    if (attempt === mine) attempt = null;
    if (question === asked) question = null;
  } catch (error) {
    mine.failure = error;
  }
  draw();
  refresh();
}

/** Describes that a node's action is on its way, or why it failed. The dialog says it for its own action. */
export function actionNote(cluster, node) {
  return !question && attempt?.cluster === cluster.name && attempt.node === node.node && outcome();
}

/** Describes the dialog. It's always there, because a dialog returns the focus to its button only when it closes. */
export function actionDialog(cluster) {
  const node = question?.cluster === cluster.name && cluster.nodes.find(({ node }) => node === question.node);
  const after = (dialog) => {
    if (node && !dialog.open) dialog.showModal();
    if (!node && dialog.open) dialog.close();
  };
  const attributes = { "aria-labelledby": "question", "aria-describedby": "consequence", after, oncancel: cancel };
  return h("dialog", attributes, node && form(cluster, node));
}

function cancel() {
  [question, attempt] = [null, null];
  draw();
}

// Going back leaves the tab, and the question mustn't wait there.
addEventListener("popstate", cancel);

function form(cluster, node) {
  const { action } = question;
  const isDelay = action === "delay";
  const isDisabled = failure !== null || (attempt !== null && !attempt.failure);
  const onsubmit = (event) => {
    event.preventDefault();
    if (!isDisabled) perform(cluster, node, action, isDelay ? { ms: event.target.elements.ms.valueAsNumber } : {});
  };
  const others = cluster.nodes.filter((other) => other !== node && other.state === "running").length;
  return h("form", { onsubmit },
    h("h2", { id: "question" }, `${VERBS[action]} node ${node.node} of cluster ${cluster.name}?`),
    h("div", { id: "consequence" },
      h("p", null, effect(cluster, action)),
      !isDelay && h("p", { class: others === 0 && "note bad" }, remainder(cluster, node, others)),
    ),
    isDelay && h("label.controls", null, "Delay in milliseconds",
      h("input", { name: "ms", type: "number", min: 0, max: MAX_DELAY, required: true, autofocus: true, value: question.ms })),
    attempt && outcome(),
    failure && h("p.bad", null, withCommands(sentence(failure.message))),
    h("div.controls.answers", null,
      h("button", { type: "button", autofocus: !isDelay, onclick: cancel }, "Cancel"),
      h("button.primary", { class: !isDelay && "danger", "aria-disabled": isDisabled }, `${VERBS[action]} node ${node.node}`),
    ),
  );
}

function effect(cluster, action) {
  if (action === "delay") return "The node delays each response, so its calls take longer. Enter 0 to remove the delay.";
  if (action === "stop") return "The node stops as in a crash. It loses its connections, session keys and operations, but no token keys.";
  const answers = cluster.profile === "cloudhsm"
    ? "Its responses can be stale, and changes fail on it."
    : "It rejects all calls except those that use session keys.";
  return `Clients still reach the node, but it can't reach its cluster. ${answers}`;
}

/** Returns what remains of the cluster without a node. */
function remainder(cluster, node, others) {
  if (others > 0) return `${counted(others, "other node")} will keep running.`;
  const isAnyLeft = question.action === "disconnect" || cluster.nodes.some((other) => other !== node && other.state === "disconnected");
  if (!isAnyLeft) return "No other node is running: all calls to this cluster will fail.";
  return `No other node is connected: all ${cluster.profile === "cloudhsm" ? "changes" : "calls with token keys"} will fail.`;
}

function outcome() {
  if (!attempt.failure) return h("span.cause", { key: "waiting" }, "Waiting for the daemon…");
  return h("span.cause.bad", { key: "failed", role: "alert" }, withCommands(sentence(attempt.failure.message)));
}
