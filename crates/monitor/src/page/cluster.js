// The chosen cluster: its troubles, its timeline, and the tabs.

import { link, view } from "./address.js";
import { callsTab } from "./calls.js";
import { h } from "./dom.js";
import { counted, figure } from "./format.js";
import { keysTab } from "./keys.js";
import { nodesTab } from "./nodes.js";
import { overview } from "./overview.js";
import { empty } from "./parts.js";
import { planTab } from "./plan.js";
import { timeline } from "./timeline.js";
import { troubles } from "./troubles.js";
import { usersTab } from "./users.js";

const TABS = {
  calls: { name: "Calls", content: callsTab },
  nodes: { name: "Nodes", content: nodesTab, count: (cluster) => cluster.nodes.length },
  keys: { name: "Keys", content: keysTab, count: (cluster) => cluster.objects },
  users: { name: "Users", content: usersTab },
  plan: { name: "Fault plan", content: planTab },
};

/** Describes the cluster of the address. If it's gone, no other takes its place: the next click could stop the wrong node. */
export function chosenCluster() {
  const cluster = overview.clusters.find(({ name }) => name === view.cluster);
  if (!cluster) {
    const text = ["The daemon has no cluster ", h("bdi", null, view.cluster), ". Choose one above."];
    return overview.clusters.length > 0 && view.cluster && h("section.card", null, empty(text));
  }
  const { name, profile, twin, capacity, nodes = [] } = cluster;
  const rules = twin ? `twin of ${twin}` : `profile ${profile}`;
  const about = [rules, counted(nodes.length, "node"), capacity && `capacity of ${capacity}`];
  return h("section.cluster", { id: "cluster", key: name, "aria-labelledby": "cluster-name" },
    h("div.heading", null,
      h("h2", { id: "cluster-name" }, name),
      cluster.is_served && h("p.quiet", null, about.filter(Boolean).join(" · ")),
    ),
    troubles(cluster),
    cluster.is_served && [timeline(cluster), details(cluster)],
  );
}

function details(cluster) {
  const tabs = Object.entries(TABS).map(([tab, { name, count }]) =>
    link({ tab }, { target: null, "data-tab": tab, "aria-current": tab === view.tab && "page" },
      name, count && h("span.tag", null, figure(count(cluster)))));
  return h("section.card.details", { id: "details", "aria-label": TABS[view.tab].name },
    h("nav.tabs", { "aria-label": "Cluster details" }, tabs),
    h("div", { key: view.tab }, TABS[view.tab].content(cluster)),
  );
}
