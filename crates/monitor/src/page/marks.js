// The marks of the timeline: as signs above the plots, and as a list.

import { link, view } from "./address.js";
import { withCommands } from "./commands.js";
import { h } from "./dom.js";
import { clock, figure, moment } from "./format.js";
import { icon } from "./icons.js";
import { now } from "./overview.js";

/** The colour of each kind of mark. Of marks at the same place, the kind that comes first here is the one to see. */
const KINDS = {
  stop: "bad", fault: "warning", failover: "warning", commit: "warning", clock: "warning", plan: "accent", recovery: "good",
  start: "good", backup: "quiet",
};
/** The width of a sign, in pixels. */
const SIGN = 22;

/** Returns the class that gives a mark its colour. */
export function tone(mark) {
  return KINDS[mark.kind] ?? "quiet";
}

/** Returns the text of a mark, with its count. */
export function markText({ text, count, until }) {
  return count > 1 ? `${text} (${figure(count)} times, until ${clock(until)})` : text;
}

/** Returns groups of the marks whose signs would cover each other, each with its most important one. A pixel is `pixel` milliseconds. */
export function grouped(marks, pixel) {
  const rank = (mark) => Object.keys(KINDS).indexOf(mark.kind);
  const groups = [];
  for (const mark of marks.toSorted((one, other) => rank(one) - rank(other))) {
    const near = groups.find(({ chief }) => Math.abs(chief.time - mark.time) < SIGN * pixel);
    if (near) near.marks.push(mark);
    else groups.push({ chief: mark, marks: [mark] });
  }
  return groups;
}

/** Describes the signs. Keyboards and screen readers use the list. `share` returns the place of a time, from 0 to 1. */
export function signs(groups, share, point) {
  return h("div.signs", { "aria-hidden": true }, groups.map(({ chief, marks }) => {
    const attributes = {
      key: `${chief.time} ${chief.kind}`, class: `${tone(chief)}${marks.length > 1 ? " several" : ""}`, tabindex: -1,
      style: { left: `${100 * share(chief.time)}%` }, onpointerenter: () => point(chief.time), onpointerleave: () => point(null),
    };
    return link(callsAt(chief), attributes, icon(chief.kind));
  }));
}

/** Describes the list, with the newest mark first. */
export function markList(marks) {
  const newestFirst = marks.toReversed();
  // A run of marks with the same cause has that cause once, below its last mark.
  const item = (mark, at) => h("li", { key: `${mark.time} ${mark.text}` },
    link(callsAt(mark), { class: view.tab === "calls" && view.time === Math.round(mark.time) && "current" },
      icon(mark.kind, { tone: tone(mark) }),
      h("span", null, markText(mark)), " ",
      h("time", null, moment(mark.time, now())), " ",
      mark.cause && mark.cause !== newestFirst[at + 1]?.cause && h("span.cause", null, withCommands(mark.cause)),
    ),
  );
  return h("div.marks", null,
    h("h3", { id: "marks-name" }, "What happened"),
    marks.length > 0
      ? h("ol", { "aria-labelledby": "marks-name" }, newestFirst.map(item))
      : h("p.quiet", null, `Nothing in the last ${view.range} minutes. Stops, faults, failovers, slow commits and backups appear here.`),
  );
}

function callsAt(mark) {
  return { tab: "calls", time: Math.round(mark.time) };
}
