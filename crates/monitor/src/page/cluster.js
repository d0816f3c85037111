// The chosen cluster: its troubles, its timeline, and the tabs.

import { link, view } from "./address.js";
import { callsTab } from "./calls.js";
import { h } from "./dom.js";
import { counted, figure, sentence } from "./format.js";
import { icon } from "./icons.js";
import { keysTab } from "./keys.js";
import { nodesTab } from "./nodes.js";
import { overview } from "./overview.js";
import { empty, healthIcon, since, withCommands } from "./parts.js";
import { planTab } from "./plan.js";
import { draw } from "./screen.js";
import { timeline } from "./timeline.js";
import { usersTab } from "./users.js";

/** Troubles after so many are folded: each of 28 nodes can have one. */
const TROUBLES = 7;
const TABS = {
  calls: { name: "Calls", content: callsTab },
  nodes: { name: "Nodes", content: nodesTab, count: (cluster) => cluster.nodes.length },
  keys: { name: "Keys", content: keysTab, count: (cluster) => cluster.objects },
  users: { name: "Users", content: usersTab },
  plan: { name: "Fault plan", content: planTab },
};

let isUnfolded = false;

/** Describes the cluster of the address. If it's gone, no other takes its place: the next click could stop the wrong node. */
export function chosenCluster() {
  const cluster = overview.clusters.find(({ name }) => name === view.cluster);
  if (!cluster) {
    const text = ["The daemon has no cluster ", h("bdi", null, view.cluster), ". Choose one above."];
    return overview.clusters.length > 0 && view.cluster && h("section.card", null, empty(text));
  }
  const { name, profile, capacity, nodes = [] } = cluster;
  const about = [`profile ${profile}`, counted(nodes.length, "node"), capacity && `capacity of ${capacity}`];
  return h("section.cluster", { id: "cluster", key: name, "aria-labelledby": "cluster-name" },
    h("div.heading", null,
      h("h2", { id: "cluster-name" }, name),
      cluster.is_served && h("p.quiet", null, about.filter(Boolean).join(" · ")),
    ),
    troubles(cluster),
    cluster.is_served && [timeline(cluster), details(cluster)],
  );
}

function troubles({ troubles: all }) {
  const canFold = all.length > TROUBLES + 1;
  const onclick = () => {
    isUnfolded = !isUnfolded;
    draw();
  };
  return all.length > 0 && h("div.card", null,
    h("ul.troubles", { "aria-label": "Troubles" }, (canFold && !isUnfolded ? all.slice(0, TROUBLES) : all).map(trouble)),
    canFold && h("button.more", { type: "button", "aria-expanded": isUnfolded, onclick },
      isUnfolded ? "Show fewer troubles" : `Show ${counted(all.length - TROUBLES, "more trouble")}`),
  );
}

function trouble({ severity, text, cause, since: time, about }) {
  const [place, invitation] = destination(about);
  const why = cause && (about.result ? sentence(cause) : withCommands(sentence(cause)));
  return h("li", { key: JSON.stringify(about), class: `is-${severity}` },
    healthIcon(severity),
    h("p", null, h("strong", null, text), " ", since(time), " ", why && h("span.cause", null, why)),
    place && link(place, { class: "lead" }, invitation, icon("next")),
  );
}

/** Returns the place that says more about a trouble, and the text of the link to it. */
function destination({ node, result, user, role, plan }) {
  if (node !== undefined) return [{ tab: "nodes", node }, `Show node ${node}`];
  if (result) return [{ tab: "calls", result }, "Show the calls"];
  if (user) return [{ tab: "users", user, role }, "Show the user"];
  return plan ? [{ tab: "plan" }, "Show the plan"] : [];
}

function details(cluster) {
  const tabs = Object.entries(TABS).map(([tab, { name, count }]) =>
    link({ tab }, { target: null, "data-tab": tab, "aria-current": tab === view.tab && "page" },
      name, count && h("span.tag", null, figure(count(cluster)))));
  return h("section.card.details", { id: "details", "aria-label": TABS[view.tab].name },
    h("nav.tabs", { "aria-label": "Parts of the cluster" }, tabs),
    h("div", { key: view.tab }, TABS[view.tab].content(cluster)),
  );
}
