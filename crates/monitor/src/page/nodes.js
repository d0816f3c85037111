// The tab with the nodes, and the buttons that give them faults.

import { link, view } from "./address.js";
import { h } from "./dom.js";
import { duration, figure, sentence } from "./format.js";
import { actionDialog, actionNote, confirm, perform } from "./node-actions.js";
import { failure } from "./overview.js";
import { actionButton, errorsCell, figureCell, healthIcon, since, table } from "./parts.js";

const COLUMNS = [
  ["Node", "name"], ["State", "state"], ["Calls/s", "number"], ["Errors/s", "number"], ["p99", "number"],
  ["Connections", "number connections"], ["Actions", "actions"],
];
/** The action that ends each state, and the text of its button. */
const CURES = { stopped: ["start", "Start"], disconnected: ["reconnect", "Reconnect"] };

/** Describes the tab. */
export function nodesTab(cluster) {
  return [table("nodes", "Nodes", COLUMNS, cluster.nodes.map((node) => row(cluster, node))), actionDialog(cluster)];
}

function row(cluster, node) {
  const health = healthOf(node);
  const state = [failure ? `was ${node.state}` : node.state, ...node.faults].join(", ");
  const cell = (name, text, kind) => figureCell(name, node.machine ? "–" : text, kind);
  return h("tr", { key: node.node, class: `is-${health}${node.node === view.node ? " chosen" : ""}` },
    h("th.name", { scope: "row" },
      link({ tab: "calls", node: node.node }, { title: `Show the calls of node ${node.node}` }, healthIcon(health), `Node ${node.node}`)),
    h("td.state", null,
      h(health === "good" ? "span" : "strong", { class: health !== "good" && health }, sentence(state).slice(0, -1)), " ",
      health !== "good" && since(node.since), " ",
      actionNote(cluster, node),
    ),
    cell("Calls/s", figure(node.calls)),
    errorsCell(node),
    cell("p99", duration(node.p99), node.delay_ms > 0 && "warning"),
    cell("Connections", figure(node.connections), "connections"),
    h("td.actions", null, node.machine ? h("span.quiet", null, "On the machine ", h("bdi", null, node.machine)) : actions(cluster, node)),
  );
}

function healthOf({ state, faults }) {
  if (state !== "running") return "bad";
  return faults.length > 0 ? "warning" : "good";
}

/** Describes the buttons of a node. Those that end a fault act at once; those that cause one say first what they will do. */
function actions(cluster, node) {
  const button = (action, text, attributes, run) => {
    const name = `${text.replace("…", "")}: node ${node.node} of cluster ${cluster.name}`;
    return actionButton({ "aria-label": name, ...attributes }, () => run(cluster, node, action), text);
  };
  const isStopped = node.state === "stopped";
  const cure = (!node.lacks_etcd && CURES[node.state]) || (node.faults.length > 0 && ["clear", "Clear faults"]);
  const asks = (isDisabled, kind = null) => ({ "aria-haspopup": "dialog", "aria-disabled": isDisabled, class: kind });
  // The dangerous buttons keep their places, so that no other button appears below a pointer.
  return h("div.buttons", null,
    cure && button(...cure, { class: "primary" }, perform),
    button("delay", "Delay…", asks(isStopped), confirm),
    h("span.apart", null,
      button("disconnect", "Disconnect…", asks(node.state !== "running", "danger"), confirm),
      button("stop", "Stop…", asks(isStopped, "danger"), confirm),
    ),
  );
}
