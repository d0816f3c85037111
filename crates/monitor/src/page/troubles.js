// The troubles of the daemon, and those of a cluster.

import { link } from "./address.js";
import { withCommands } from "./commands.js";
import { h } from "./dom.js";
import { counted, sentence } from "./format.js";
import { icon } from "./icons.js";
import { overview } from "./overview.js";
import { healthIcon, since } from "./parts.js";
import { draw } from "./screen.js";

/** Troubles after so many are folded, so that the timeline and the tabs stay in sight. */
const TROUBLES = 4;

let isUnfolded = false;

/** Describes the troubles that belong to no cluster. */
export function daemonTroubles() {
  return overview.troubles.length > 0 && h("section", { id: "daemon", "aria-label": "Problems of the daemon" }, troubles(overview));
}

/** Describes a list of troubles. */
export function troubles({ troubles: all }) {
  const canFold = all.length > TROUBLES + 1;
  const onclick = () => {
    isUnfolded = !isUnfolded;
    draw();
  };
  return all.length > 0 && h("div.card", null,
    h("ul.troubles", { "aria-label": "Problems" }, (canFold && !isUnfolded ? all.slice(0, TROUBLES) : all).map(trouble)),
    canFold && h("button.more", { type: "button", "aria-expanded": isUnfolded, onclick },
      isUnfolded ? "Show fewer problems" : `Show ${counted(all.length - TROUBLES, "more problem")}`),
  );
}

function trouble({ severity, text, cause, since: time, about }) {
  const [place, invitation] = destination(about);
  const why = cause && withCommands(sentence(cause));
  return h("li", { key: JSON.stringify(about), class: `is-${severity}` },
    healthIcon(severity),
    h("p", null, h("strong", null, text), " ", since(time), " ", why && h("span.cause", null, why)),
    place && link(place, { class: "lead" }, invitation, icon("next")),
  );
}

/** Returns the place that says more about a trouble, and the text of the link to it. */
function destination({ node, nodes, result, user, role, plan }) {
  if (node !== undefined) return [{ tab: "nodes", node }, `Show node ${node}`];
  if (nodes) return [{ tab: "nodes" }, "Show the nodes"];
  if (result) return [{ tab: "calls", result }, "Show the calls"];
  if (user) return [{ tab: "users", user, role }, "Show the user"];
  return plan ? [{ tab: "plan" }, "Show the plan"] : [];
}
