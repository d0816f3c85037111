// The tab with the fault plan: its editor, the examples, and how often each fault fired.

import { link, view } from "./address.js";
import { act } from "./daemon.js";
import { h } from "./dom.js";
import { editor, goToLine, replaceText } from "./editor.js";
import { EXAMPLES } from "./examples.js";
import { Feed } from "./feed.js";
import { figure, moment, sentence } from "./format.js";
import { now, overview, refresh } from "./overview.js";
import { actionButton, empty, figureCell, table } from "./parts.js";
import { draw, redraw } from "./screen.js";

/** How long the check waits for the next letter, in milliseconds. */
const TYPING = 300;
const COLUMNS = [["Line", "line"], ["Fault", "fault"], ["Matched", "number"], ["Fired", "number"]];

const feed = new Feed("/plan");
/** The draft of each cluster, so that a look at another tab or cluster loses nothing. */
const drafts = new Map();
let showsExamples = false;

/** What the user writes for one cluster, and what the daemon said about it. */
class Draft {
  /** The text, or `null` while the editor follows the active plan. */
  text = null;
  /** When the plan that was active at the first change had been loaded. */
  basis = null;
  /** The daemon's objection to the text, as a `Failure`. */
  mistake = null;
  /** What the last check or action found, if it's no mistake: a text and its class. */
  outcome = null;
  isBusy = false;
  #cluster;
  #timer = 0;
  #isChecking = false;

  constructor(cluster) {
    this.#cluster = cluster;
  }

  /** Takes a text that the user typed, and checks it when the user rests. */
  edit(text, plan) {
    if (this.text === null) this.basis = plan.loaded;
    [this.text, this.outcome] = [text === activeText(plan) ? null : text, null];
    if (this.text === null) this.mistake = null;
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => this.#check(), TYPING);
    draw();
  }

  /** Loads a text as the cluster's plan. */
  async load(text) {
    const failure = await this.#act({ action: "load_plan", plan: text }, "The plan is loaded.");
    if (failure?.line) {
      [this.mistake, this.outcome] = [failure, null];
    } else if (!failure && this.text === text) {
      // Until the next answer, the editor would show the plan before.
      if (feed.answer && view.cluster === this.#cluster) feed.answer.text = text;
      [this.text, this.mistake] = [null, null];
    }
    draw();
    if (failure?.line && view.tab === "plan" && view.cluster === this.#cluster) goToLine(failure.line);
  }

  /** Clears the cluster's plan. Its text stays in the editor, because people load it again. */
  async clear(text) {
    const failure = await this.#act({ action: "clear_plan" }, "The plan is cleared.");
    if (!failure) [this.text, this.basis] = [this.text ?? (text || null), null];
    draw();
  }

  /** Carries out an action, and returns its failure, if any. */
  async #act(action, success) {
    clearTimeout(this.#timer);
    [this.isBusy, this.outcome] = [true, ["Waiting for the daemon…", "quiet"]];
    draw();
    const failure = await act(this.#cluster, action).catch((failure) => failure);
    [this.isBusy, this.outcome] = [false, failure ? [sentence(failure.message), "bad"] : [success, "good"]];
    feed.expire();
    refresh();
    return failure;
  }

  async #check() {
    const { text } = this;
    if (text === null || this.#isChecking) return;
    this.#isChecking = true;
    const failure = await act(this.#cluster, { action: "check_plan", plan: text }).catch((failure) => failure);
    this.#isChecking = false;
    if (this.text !== text) return this.#check();
    this.mistake = failure?.status === 400 ? failure : null;
    if (!failure) this.outcome ??= ["The plan is valid. It isn't loaded yet.", "quiet"];
    redraw();
  }
}

/** Describes the tab. */
export function planTab(cluster) {
  if (!overview.allows_plans) {
    const remedy = `To allow them, add this line at the top of ${overview.home}/config.toml, and restart the daemon:`;
    return empty(`This daemon doesn't allow fault plans, because it may serve production keys. ${remedy}`, "fault_plans = true");
  }
  const plan = feed.get({ cluster: cluster.name });
  if (!drafts.has(cluster.name)) drafts.set(cluster.name, new Draft(cluster.name));
  // The line of an earlier plan would point at the wrong fault.
  const isEarlier = plan && view.time !== undefined && (plan.loaded === null || plan.loaded > view.time + 1000);
  const chosen = isEarlier ? undefined : view.line;
  return [
    feed.note(),
    isEarlier && h("p.note.warning", null,
      `The call at ${moment(view.time, now())} triggered the fault in line ${view.line} of a plan that is no longer loaded.`),
    plan && h("div.plan", null, activePlan(plan, chosen), writing(cluster, plan, drafts.get(cluster.name), chosen)),
  ];
}

/** Returns the text of the active plan with the ends of lines that a textarea has. */
function activeText(plan) {
  return (plan.text ?? "").replace(/\r\n?/g, "\n");
}

function writing(cluster, plan, draft, chosen) {
  const isChanged = draft.text !== null;
  const text = draft.text ?? activeText(plan);
  const isLoaded = plan.loaded !== null;
  const toggle = () => {
    showsExamples = !showsExamples;
    draw();
  };
  const oninput = ({ target }) => draft.edit(target.value, plan);
  const [message, kind] = draft.mistake ? [mistakeText(draft.mistake), "bad"] : (draft.outcome ?? []);
  return h("div.writing", null,
    h("div.heading", null,
      h("h3", null, h("label", { for: "plan" }, "Editor"), " ", isChanged && h("span.tag", null, "not loaded")),
      h("button", { id: "examples", type: "button", "aria-expanded": showsExamples, onclick: toggle },
        showsExamples ? "Hide the examples" : "Examples…"),
    ),
    showsExamples && examples(),
    isChanged && isLoaded && plan.loaded !== draft.basis
      && h("p.note.warning", null, "Another plan was loaded while you were editing. Loading yours replaces it."),
    editor({ text, mistake: draft.mistake, chosen: isChanged ? undefined : chosen, oninput }),
    h("p.message", { id: "plan-message", role: "status", class: kind }, message),
    h("div.controls", null,
      actionButton({ id: "load-plan", class: "primary", "aria-disabled": draft.isBusy || text.trim() === "" }, () => draft.load(text),
        `Load into ${cluster.name}`),
      actionButton({ id: "clear-plan", "aria-disabled": draft.isBusy || !isLoaded }, () => draft.clear(text), "Clear the active plan"),
      isChanged && isLoaded && h("button.plain", { type: "button", onclick: () => replaceText(activeText(plan)) }, "Discard my changes"),
    ),
  );
}

function mistakeText({ message, line, column }) {
  return sentence(line ? `line ${line}, column ${column}: ${message}` : message);
}

function examples() {
  const item = ({ title, summary, plan }) => {
    const onclick = () => {
      showsExamples = false;
      draw();
      replaceText(plan);
    };
    return h("li", null, h("button", { type: "button", onclick }, h("strong", null, title), " ", h("span.quiet", null, summary)));
  };
  return h("ul.examples", { "aria-label": "Examples" }, EXAMPLES.map(item));
}

function activePlan(plan, chosen) {
  const row = ({ line, text, matched, happened }) => h("tr", { class: line === chosen && "chosen" },
    h("td.line", { "data-name": "Line" }, link({ tab: "plan", line }, { target: null, "aria-label": `Line ${line}` }, line)),
    h("td.fault.code", null, text),
    figureCell("Matched", figure(matched)),
    figureCell("Fired", figure(happened), happened > 0 ? "warning" : "quiet"),
  );
  const source = plan.source === "-" ? "standard input" : plan.source;
  return h("div.active", null,
    h("div.heading", null,
      h("h3", null, "Active plan"),
      plan.loaded !== null && h("p.quiet", null, "From ", h("bdi", null, source), `, loaded at ${moment(plan.loaded, now())}`),
    ),
    plan.problems.map((problem) => h("p.note.warning", null, sentence(problem))),
    plan.faults.length > 0
      ? table("faults", "Faults of the active plan", COLUMNS, plan.faults.map(row))
      : h("p.quiet", null, "None. A fault plan specifies which application calls fail, when, and how."),
  );
}
