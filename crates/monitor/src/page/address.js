// The view: what the page shows. The address has all of it, so that reloading, going back and sending a link work.

import { focus, h } from "./dom.js";
import { draw } from "./screen.js";

/** The ranges of the timeline, in minutes. The first is the default. */
export const RANGES = [5, 15, 60];
const TABS = ["calls", "nodes", "keys", "users", "plan"];
const TEXTS = ["cluster", "result", "function", "key", "user", "role", "search"];
const NUMBERS = ["node", "time", "line"];

/**
 * The view. Besides `cluster`, `range` and `tab` it has the members of one tab, which are `undefined` if they aren't set:
 * - calls: the filters `result`, `function`, `key`, `user`, `node` and `time`
 * - nodes: the `node` to point at
 * - keys: `search`, or the handle of a `key`
 * - users: `user` and `role`
 * - plan: the `line` to point at, and the `time` of the call that met it
 */
export let view = read();

/** Returns the token in the address, and removes it, so that neither the history nor a screenshot has it. */
export function takeToken() {
  const token = location.hash.slice(1);
  if (token) history.replaceState(null, "", location.pathname + location.search);
  return token;
}

/** Changes members of the view. `isCorrection` makes no entry in the history, as for each letter of a search. */
export function change(members, isCorrection = false) {
  const address = write({ ...view, ...members });
  if (isCorrection || address === write(view)) history.replaceState(null, "", address);
  else history.pushState(null, "", address);
  view = read();
  draw();
}

/** Goes to another place of the cluster, or to another cluster. Then it shows the element with the id `target`, if there is one. */
export function go(place, target = "details") {
  const unset = Object.fromEntries([...TEXTS, ...NUMBERS].map((name) => [name, undefined]));
  change({ ...unset, cluster: view.cluster, ...place });
  const element = target && document.getElementById(target);
  if (element) reveal(element);
}

/** Describes a link to a place. It's a real link, so that one can copy its address. */
export function link(place, { target, ...attributes }, ...children) {
  const href = write({ cluster: view.cluster, range: view.range, ...place });
  const onclick = (event) => {
    if (event.ctrlKey || event.metaKey || event.shiftKey) return;
    event.preventDefault();
    go(place, target);
  };
  return h("a", { href, onclick, ...attributes }, ...children);
}

/** Focuses an element, and scrolls only if little of it is in the window: what the user clicked should stay in sight. */
function reveal(element) {
  focus(element);
  const chosen = element.querySelector(".chosen");
  const { top } = element.getBoundingClientRect();
  if (chosen && chosen.getBoundingClientRect().bottom - top > innerHeight / 2) chosen.scrollIntoView({ block: "center" });
  else if (top < 0 || top > innerHeight / 2) element.scrollIntoView({ block: "start" });
}

function read() {
  const query = new URLSearchParams(location.search);
  const range = Number(query.get("range"));
  const found = {
    tab: TABS.includes(query.get("tab")) ? query.get("tab") : TABS[0],
    range: RANGES.includes(range) ? range : RANGES[0],
  };
  for (const name of TEXTS) found[name] = query.get(name) || undefined;
  // Fifteen digits are within the times that a date can have.
  for (const name of NUMBERS) found[name] = /^\d{1,15}$/.test(query.get(name)) ? Number(query.get(name)) : undefined;
  return found;
}

function write({ cluster, tab, range, ...rest }) {
  const members = { cluster, tab: tab === TABS[0] ? "" : tab, ...rest, range: range === RANGES[0] ? "" : range };
  return `/?${queryOf(members)}`;
}

/** Returns the query of an address, without the members that aren't set. */
export function queryOf(members) {
  return new URLSearchParams(Object.entries(members).filter(([, value]) => (value ?? "") !== "")).toString();
}

addEventListener("popstate", () => {
  view = read();
  draw();
});
