// The tab with the latest calls and their filters.

import { change, go, view } from "./address.js";
import { CallList } from "./call-list.js";
import { h } from "./dom.js";
import { moment } from "./format.js";
import { icon } from "./icons.js";
import { now } from "./overview.js";
import { empty, searchField } from "./parts.js";

/** The list for a time ends so many milliseconds after it, because an effect follows its cause. */
const AFTERMATH = 2000;
const FILTERS = ["result", "function", "key", "user", "node"];

const list = new CallList("Latest calls", 100);

/** Describes the tab. */
export function callsTab(cluster) {
  const filters = Object.fromEntries(FILTERS.map((name) => [name, view[name]]));
  const hasTime = view.time !== undefined;
  list.follow({ cluster: cluster.name, ...filters, until: hasTime ? view.time + AFTERMATH : undefined });
  const isFiltered = hasTime || FILTERS.some((name) => view[name] !== undefined);
  const isErrorsOnly = view.result === "errors";
  const toggleErrors = () => change({ result: isErrorsOnly ? "" : "errors" });
  const { results, functions, users } = list.choices;
  return [
    h("div.controls.filters", { role: "search", "aria-label": "Call filters" },
      h("button.errors-only", { type: "button", "aria-pressed": isErrorsOnly, onclick: toggleErrors }, "Errors only"),
      select("result", ["errors", ...results], (result) => (result === "errors" ? "All errors" : result)),
      select("function", functions),
      select("user", users),
      select("node", cluster.nodes.map(({ node }) => String(node)), (node) => `Node ${node}`),
      searchField("key", "Key label"),
      hasTime && h("button.chip", { type: "button", title: "Show the latest calls", onclick: () => change({ time: "" }) },
        `Around ${moment(view.time, now())}`, icon("close", { name: "Remove" })),
      isFiltered && h("button.plain", { type: "button", onclick: () => go({ tab: "calls" }, null) }, "Clear filters"),
      !hasTime && list.pauseButton(),
    ),
    list.content(isFiltered
      ? empty("No call in the last hour matches these filters.")
      : empty("No calls yet. To print the settings that an application needs to connect, run:", `strongroom up --cluster ${cluster.name}`)),
  ];
}

/** Describes the filter for a member of the view. The chosen value is an option even if no call of the last hour has it. */
function select(member, values, name = (value) => value) {
  const value = String(view[member] ?? "");
  const options = [...new Set([...values, value])].filter(Boolean).map((one) => h("option", { key: one, value: one }, name(one)));
  const onchange = ({ target }) => change({ [member]: target.value });
  return h("select", { name: member, "aria-label": `Filter by ${member}`, class: value && "set", value, onchange },
    h("option", { value: "" }, `Any ${member}`), options);
}
