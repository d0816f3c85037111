// The tab with the users, and the page of one user.

import { link, view } from "./address.js";
import { CallList } from "./call-list.js";
import { withCommands } from "./commands.js";
import { h } from "./dom.js";
import { Feed } from "./feed.js";
import { figure } from "./format.js";
import { KeyList } from "./key-list.js";
import { empty, facts, figureCell, pageHeading, subheading, table } from "./parts.js";

const COLUMNS = [
  ["User", "name"], ["Role", "role"], ["State", "state"], ["Failed logins", "number"], ["Second factor", "number"], ["Quorum key", "number"],
  ["Own keys", "number"], ["Shared keys", "number"],
];

const feed = new Feed("/users");
const logins = new CallList("Failed logins", 10);
const keys = new KeyList(20);

/** Describes the tab. */
export function usersTab(cluster) {
  const users = feed.get({ cluster: cluster.name })?.users;
  if (view.user) return h("div", { key: view.user }, userPage(cluster, users));
  if (users?.length === 0) return empty("No users yet. Create an officer with:", `strongroom cluster activate --cluster ${cluster.name}`);
  return [feed.note(), users && table("users", "Users", COLUMNS, users.toSorted((one, other) => other.is_locked - one.is_locked).map(row))];
}

function row(user) {
  return h("tr", { key: `${user.name} ${user.role}`, class: user.is_locked && "is-bad" },
    h("th.name", { scope: "row" }, link({ tab: "users", user: user.name, role: user.role }, {}, user.name)),
    h("td.role", null, user.role),
    h("td.state", null, state(user)),
    figureCell("Failed logins", figure(user.failed_logins), user.failed_logins > 0 ? "bad" : "quiet"),
    figureCell("Second factor", user.has_second_factor ? "yes" : "no", !user.has_second_factor && "quiet"),
    figureCell("Quorum key", user.has_quorum_key ? "yes" : "no", !user.has_quorum_key && "quiet"),
    figureCell("Own keys", figure(user.owned)),
    figureCell("Shared keys", figure(user.shared)),
  );
}

function state(user) {
  if (user.is_locked) return h("strong.bad", null, "Locked");
  return user.is_logged_in ? "Logged in" : h("span.quiet", null, "Not logged in");
}

function userPage(cluster, users) {
  const name = view.user;
  // A call names its user without the role.
  const user = users?.find((user) => user.name === name && user.role === (view.role ?? user.role));
  logins.follow({ cluster: cluster.name, user: name, function: "C_Login", result: "errors" }, name);
  return [
    pageHeading("users", "Users", h("bdi", null, name)),
    feed.note(),
    users && !user && h("p.note.warning", null, "The cluster has no such user."),
    user?.is_locked && h("p.note.bad", null, withCommands(`This user is locked after too many wrong passwords; ${user.unlock_advice}.`)),
    user && facts([
      ["Role", user.role],
      ["State", state(user)],
      ["Failed logins in a row", `${user.failed_logins} (limit ${user.login_limit})`],
      ["Second factor", user.has_second_factor ? "yes" : "no"],
      ["Quorum key", user.has_quorum_key ? "registered" : "none"],
      ["Calls", link({ tab: "calls", user: name }, {}, "Show the user's calls")],
    ]),
    subheading("Failed logins", logins.pauseButton()),
    logins.content(empty("This user has had no failed logins in the last hour.")),
    user?.role === "crypto-user" && [
      subheading(`Keys: ${figure(user.owned)} own, ${figure(user.shared)} shared`),
      keys.content(cluster, { user: name }, empty("This user owns no keys, and no keys are shared with this user.")),
    ],
  ];
}
