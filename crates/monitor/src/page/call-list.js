// A list of the latest calls. It stands still while somebody reads it, because under load each second replaces all its lines.

import { link, view } from "./address.js";
import { h } from "./dom.js";
import { Feed } from "./feed.js";
import { clock, duration, figure, moment } from "./format.js";
import { failure, now } from "./overview.js";
import { empty, label, table } from "./parts.js";
import { draw, redraw } from "./screen.js";

/** The most lines that the daemon gives at once. */
const MOST = 500;
const COLUMNS = [
  ["Time", "time"], ["Function", "function"], ["Result", "result"], ["Key", "key"], ["User and program", "user"],
  ["Node", "number node"], ["Calls", "number count"], ["Longest", "number duration"],
];

/** A list with filters of its own. */
export class CallList {
  #feed = new Feed("/calls");
  #name;
  #step;
  #filters = null;
  #limit = 0;
  /** The time before which the calls are, if the user has paused the list. */
  #pausedAt = null;
  #element = null;
  #hasPointer = false;
  #rows = { answer: null, descriptions: [] };

  /** `step` is the number of lines at first, and for each "Show more". */
  constructor(name, step) {
    [this.#name, this.#step] = [name, step];
  }

  /** The values that the filters can have. */
  get choices() {
    return this.#feed.answer?.choices ?? { results: [], functions: [], users: [] };
  }

  /** Asks for the calls that meet `filters`. It comes before the other methods in each drawing. */
  follow(filters, subject = null) {
    const text = JSON.stringify(filters);
    if (text !== this.#filters) [this.#filters, this.#limit, this.#pausedAt] = [text, this.#step, null];
    const parameters = { ...filters, until: this.#pausedAt ?? filters.until, limit: this.#limit };
    this.#feed.get(parameters, { subject, isHeld: this.#pausedAt !== null || this.#isInUse() });
  }

  /** Describes the button that pauses the list, and says whether it moves. */
  pauseButton() {
    const isPaused = this.#pausedAt !== null;
    const isStill = this.#feed.answer && (isPaused || this.#isInUse());
    const onclick = () => {
      if (isPaused) [this.#pausedAt, this.#limit] = [null, this.#step];
      else this.#pause();
      draw();
    };
    const state = isPaused ? `Paused at ${clock(this.#pausedAt)}` : isStill ? "Paused while you read" : "Live";
    return h("div.pause", null,
      !failure && h("span", { class: isStill ? "warning" : "quiet" }, state),
      h("button", { type: "button", onclick }, isPaused ? "Resume" : "Pause"),
    );
  }

  /** Describes the list, or `whenEmpty`. */
  content(whenEmpty) {
    const { answer } = this.#feed;
    if (answer && answer !== this.#rows.answer) this.#rows = { answer, descriptions: answer.calls.map(row) };
    const hover = (hasPointer) => (event) => {
      this.#hasPointer = hasPointer && event.pointerType !== "touch";
      redraw();
    };
    // A list that appears below a resting pointer isn't being read, so only a movement counts.
    const attributes = {
      after: (element) => (this.#element = element), onpointermove: this.#hasPointer ? null : hover(true), onpointerleave: hover(false),
    };
    const lines = table("calls", this.#name, COLUMNS, this.#rows.descriptions);
    return [
      this.#feed.note(),
      answer && (answer.calls.length === 0 ? whenEmpty : h("div", attributes, lines)),
      answer?.more && this.#more(),
    ];
  }

  #more() {
    if (this.#limit >= MOST) return empty(`The list is limited to ${MOST} lines. For earlier calls, set a filter or click the timeline.`);
    const onclick = () => {
      this.#pause();
      this.#limit = Math.min(MOST, this.#limit + this.#step);
      draw();
    };
    return h("button.more", { type: "button", onclick }, "Show earlier calls");
  }

  #pause() {
    const { answer } = this.#feed;
    this.#pausedAt = Math.floor(answer?.calls[0]?.time ?? now()) + 1;
  }

  /** Reports whether the user points at the list, has the focus or a selection in it, or has scrolled into it. */
  #isInUse() {
    const element = this.#element;
    if (!element?.isConnected) return (this.#hasPointer = false);
    const selection = getSelection();
    const { top, bottom } = element.getBoundingClientRect();
    const hasSelection = !selection.isCollapsed && element.contains(selection.anchorNode);
    return this.#hasPointer || hasSelection || element.querySelector(":focus-visible") !== null || (top < 0 && bottom > 0);
  }
}

function row(call) {
  const isAtTime = view.tab === "calls" && Math.floor(call.time / 1000) === Math.floor(view.time / 1000);
  const key = call.key === null ? call.handle : label(call.key);
  const isOk = call.result === "CKR_OK" || call.result === "OK";
  const tone = call.is_error ? "bad" : isOk && "quiet";
  return h("tr", { class: call.is_error ? "is-bad" : isAtTime && "current" },
    h("td.time", null, moment(call.time, now())),
    h("td.function", null, h("span", null, call.function), " ", call.mechanism && h("span.quiet.mechanism", null, call.mechanism)),
    h("td.result", { class: (!isOk || call.fault !== null) && "long" },
      h("span.code", { class: tone }, call.result), " ", reason(call)),
    h("td.key", { "data-name": "key" }, call.handle === null ? key : link({ tab: "keys", key: call.handle }, {}, key)),
    h("td.user", { "data-name": "by" }, caller(call)),
    h("td.number.node", { "data-name": "node" }, call.node ?? "–"),
    h("td.number.count", { "data-name": "×" }, figure(call.count)),
    h("td.number.duration", null, duration(call.duration)),
  );
}

/** Describes who made a call: the user, and the program and its process ID as far as the daemon knows them. */
function caller({ user, program, process }) {
  const origin = [program && h("bdi", { title: program }, program), program && process && " ", process && String(process)];
  return [
    user !== null && [link({ tab: "users", user }, {}, h("bdi", null, user)), " "],
    origin.some(Boolean) && h("span.quiet.program", null, origin.map((part) => part || null)),
  ];
}

/** Describes why a call failed, or which fault happened to it. */
function reason({ message, fault, time }) {
  const place = { tab: "plan", line: fault, time: Math.round(time) };
  return [
    fault !== null && link(place, { class: "plan-line" }, `Fault plan, line ${fault}`), " ",
    // A message that only names the line would repeat the link.
    message && !message.startsWith(`line ${fault} `) && h("span.cause", null, message.replaceAll("`", '"')),
  ];
}
