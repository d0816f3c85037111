// The state of the whole: the page's header, the tab's title and icon, and what a screen reader announces.

import { hasToken } from "./daemon.js";
import { h } from "./dom.js";
import { age, counted, moment, sentence, visible } from "./format.js";
import { icon } from "./icons.js";
import { failure, now, overview, silence } from "./overview.js";
import { HEALTH } from "./parts.js";

/** The health of the daemon and each cluster at the last answer. */
let known = new Map();
let wasLost = false;

// The browser needs this icon when nobody serves it, so it must be in the cache.
new Image().src = "/unknown.svg";

/** Describes the header. */
export function header() {
  const { health, text } = summary();
  return h("header.top", null,
    h("h1", null, icon("logo"), "Strongroom"),
    overview && hasToken() && [
      h("p.summary", { class: health }, icon(health), text),
      h("p.daemon", null, `Version ${overview.version}, running since ${moment(overview.started, now())}`,
        overview.insecure_fast_password_hashes && ", insecure fast password hashes"),
    ],
  );
}

/** Describes the notice that everything on the page is old, if it is. */
export function lostNotice() {
  if (!failure || !hasToken()) return null;
  return h("aside.lost", { "aria-label": "Connection" },
    icon("unknown"),
    h("p", null,
      h("strong", null, sentence(failure.message)),
      overview && ` This page is ${age(silence())} old, from ${moment(overview.now, now())}.`,
      " The page updates again when the daemon is back. ",
      h("span.advice", null, "If the page doesn't update, ", h("code", null, "strongroom console"), " prints the current address."),
    ),
  );
}

/** Brings title, icon and announcement up to date. It runs in a hidden tab, too. */
export function showStatus() {
  const { health, text } = summary();
  const worst = health in HEALTH && health !== "good" && parts().find((part) => part.health === health);
  const title = visible(`${worst ? `${HEALTH[health]}: ${worst.name}: ${worst.troubles[0].text}` : text} · Strongroom`);
  if (document.title !== title) document.title = title;
  const link = document.querySelector("link[rel=icon]");
  if (link.getAttribute("href") !== `/${health}.svg`) link.setAttribute("href", `/${health}.svg`);
  const news = changes();
  if (news.length > 0) document.getElementById("announcement").textContent = visible(news.join(" "));
}

/** Returns the daemon and its clusters, each with its health and its troubles. */
function parts() {
  const { troubles, clusters } = overview;
  const daemon = { name: "daemon", place: "the daemon", health: troubles[0]?.severity ?? "good", troubles };
  return [daemon, ...clusters.map((cluster) => ({ ...cluster, place: `cluster ${cluster.name}` }))];
}

function summary() {
  if (!hasToken()) return { health: "unknown", text: "Token needed" };
  if (failure) return { health: "unknown", text: "No response from the daemon" };
  if (!overview) return { health: "unknown", text: "Connecting" };
  const { clusters } = overview;
  const troubled = clusters.filter((cluster) => cluster.health !== "good");
  const health = ["bad", "warning"].find((health) => parts().some((part) => part.health === health)) ?? "good";
  if (overview.troubles.length > 0) {
    return { health, text: `The daemon ${troubled.length > 0 ? `and ${counted(troubled.length, "cluster")} have` : "has"} problems` };
  }
  if (clusters.length === 0) return { health, text: "No clusters" };
  if (clusters.length === 1) return { health, text: `The cluster ${health === "good" ? "is healthy" : "has problems"}` };
  if (health === "good") return { health, text: `All ${clusters.length} clusters are healthy` };
  const verb = troubled.length === 1 ? "has" : "have";
  return { health, text: `${troubled.length} of ${counted(clusters.length, "cluster")} ${verb} problems` };
}

/** Returns sentences about the changes of health since the last call. Figures change each second, and would drown them. */
function changes() {
  if (!overview || !hasToken()) return [];
  const news = [];
  if (wasLost !== Boolean(failure)) news.push(failure ? sentence(failure.message) : "The daemon is responding again.");
  wasLost = Boolean(failure);
  for (const { place, health, troubles } of parts()) {
    if (health === (known.get(place) ?? "good")) continue;
    if (troubles.length === 0) news.push(sentence(`${place} is healthy again`));
    else news.push(`${HEALTH[health]} in ${place}: ${sentence(troubles[0].text)}`);
  }
  known = new Map(parts().map(({ place, health }) => [place, health]));
  return news;
}
