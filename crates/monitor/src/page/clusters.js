// One line for each cluster, those in trouble first.

import { link, view } from "./address.js";
import { h } from "./dom.js";
import { age, counted, duration, figure } from "./format.js";
import { failure, now, overview } from "./overview.js";
import { empty, errorsCell, figureCell, healthIcon, since, table } from "./parts.js";
import { draw } from "./screen.js";

/** Healthy clusters after so many lines are folded, so that the chosen cluster begins in the first window. */
const LINES = 5;
const COLUMNS = [
  ["Cluster", "name"], ["State", "state"], ["Nodes up", "number"], ["Calls/s", "number"], ["Errors/s", "number"], ["p99", "number"],
  ["Faults", "number"], ["Last backup", "number backup"],
];

let isUnfolded = false;

/** Describes the list. */
export function clusters() {
  const all = overview.clusters;
  if (all.length === 0) return h("section.card", null, empty("The daemon has no cluster yet. To create one, run:", "strongroom up"));
  const important = all.filter((cluster, at) => at < LINES || cluster.health !== "good" || cluster.name === view.cluster);
  const folded = all.length - important.length;
  const onclick = () => {
    isUnfolded = !isUnfolded;
    draw();
  };
  // The button needs a line itself.
  const canFold = folded > 1;
  return h("section.card", { "aria-label": "Clusters" },
    table("clusters", "Clusters", COLUMNS, (canFold && !isUnfolded ? important : all).map(line)),
    canFold && h("button.more", { type: "button", "aria-expanded": isUnfolded, onclick },
      isUnfolded ? "Show fewer clusters" : `Show ${counted(folded, "more healthy cluster")}`),
  );
}

function line(cluster) {
  const { name, health, nodes = [] } = cluster;
  const isChosen = name === view.cluster;
  const running = nodes.filter((node) => node.state === "running").length;
  const cell = (heading, text, kind) => figureCell(heading, cluster.is_served ? text : "–", kind);
  return h("tr", { key: name, class: `is-${health}${isChosen ? " current" : ""}`, onclick: followLink },
    h("th.name", { scope: "row" },
      link({ cluster: name, tab: view.tab }, { target: "cluster", title: name, "aria-current": isChosen },
        healthIcon(health), h("span", null, name)),
    ),
    h("td.state", null, state(cluster)),
    cell("Nodes", `${running} of ${nodes.length}`, running < nodes.length && "bad"),
    cell("Calls/s", figure(cluster.calls)),
    errorsCell(cluster),
    cell("p99", duration(cluster.p99)),
    cell("Faults", figure(cluster.faults), cluster.faults > 0 ? "warning" : "quiet"),
    figureCell("Backup", cluster.last_backup ? `${age(now() - cluster.last_backup)} ago` : "none", "quiet"),
  );
}

/** Lets the whole line act as its link. CSS can't stretch the link: in some browsers, it would cover the window instead of the row. */
function followLink({ target, currentTarget }) {
  if (!target.closest("a") && getSelection().isCollapsed) currentTarget.querySelector("a").click();
}

function state({ troubles: [worst, ...others] }) {
  if (!worst) return h("span.quiet", null, failure ? "Was healthy" : "Healthy");
  return [
    h("strong", { class: worst.severity }, worst.text), " ",
    since(worst.since), " ",
    others.length > 0 && h("span.tag", null, `+${others.length} more`),
  ];
}
