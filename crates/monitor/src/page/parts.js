// Parts that several views have.

import { change, link, view } from "./address.js";
import { h } from "./dom.js";
import { age, figure, moment } from "./format.js";
import { icon } from "./icons.js";
import { failure, now } from "./overview.js";

/** The word for each health. */
export const HEALTH = { good: "Healthy", warning: "Warning", bad: "Critical" };
/** How long a search waits for the next letter, in milliseconds. */
const TYPING = 150;

let typing = 0;

/** Describes the icon of a health. Nobody knows the health while the daemon doesn't answer. */
export function healthIcon(health) {
  return failure ? icon("unknown", { name: `Last known: ${HEALTH[health]}` }) : icon(health, { name: HEALTH[health], tone: health });
}

/** Describes a text that a user chose. It can't change the direction of its neighbours. */
export function label(text) {
  return text === "" ? h("i.quiet", null, "no label") : h("bdi", null, text);
}

/** Describes when something began. */
export function since(time) {
  return time !== null && h("span.since", null, `since ${moment(time, now())} (${age(now() - time)})`);
}

/** Describes a table. A column is its heading and its class. */
export function table(name, caption, columns, rows) {
  const headings = columns.map(([heading, kind]) => h("th", { scope: "col", class: kind }, heading));
  return h("table", { class: name, "aria-label": caption }, h("thead", null, h("tr", null, headings)), h("tbody", null, rows));
}

/** Describes a cell with a figure. Narrow windows have no headings, and show `name` beside the figure. */
export function figureCell(name, text, kind = null) {
  return h("td.number", { "data-name": name, class: kind }, text);
}

/** Describes the errors per second of a cluster or a node. Zero would claim that no call fails, also where nobody can count them. */
export function errorsCell({ errors, nodes = [] }) {
  if (errors === undefined || failure) return figureCell("Errors/s", "unknown", "quiet");

  // The nodes of other machines have errors of their own.
  const place = nodes.some((node) => node.machine) ? " here" : "";
  return figureCell("Errors/s", figure(errors) + place, errors > 0 ? "bad" : "quiet");
}

/** Describes what an empty list would show, and a command that fills it. */
export function empty(text, command = null) {
  return h("div.empty", null, h("p", null, text), command && h("code.command", null, command));
}

/** Describes pairs of a name and a value. */
export function facts(pairs) {
  return h("dl.facts", null, pairs.map(([name, value]) => h("div", null, h("dt", null, name), h("dd", null, value))));
}

/** Describes a button that needs the daemon. It keeps the focus while it's disabled, which the attribute `disabled` wouldn't. */
export function actionButton(attributes, action, ...children) {
  const isDisabled = failure !== null || Boolean(attributes["aria-disabled"]);
  return h("button", { type: "button", ...attributes, "aria-disabled": isDisabled, onclick: isDisabled ? null : action }, ...children);
}

/** Describes a field that searches while one types. `member` is its member of the view. */
export function searchField(member, name) {
  const oninput = ({ target }) => {
    clearTimeout(typing);
    typing = setTimeout(() => target.isConnected && change({ [member]: target.value }, true), TYPING);
  };
  const attributes = { type: "search", name: member, maxlength: 200, autocomplete: "off", spellcheck: "false" };
  return h("input", { ...attributes, placeholder: name, "aria-label": name, value: view[member] ?? "", oninput });
}

/** Describes the heading of a page in a tab, with the way back to the tab's list. */
export function pageHeading(tab, list, name) {
  return h("div.page-heading", null, link({ tab }, {}, list), icon("next"), h("h3", null, name));
}

/** Describes the heading of a part of such a page, with a control beside it. */
export function subheading(text, control = null) {
  return h("div.subheading", null, h("h4", null, text), control);
}
