// The tab with the keys, and the page of one key.

import { link, view } from "./address.js";
import { CallList } from "./call-list.js";
import { h } from "./dom.js";
import { Feed } from "./feed.js";
import { counted } from "./format.js";
import { KeyList } from "./key-list.js";
import { empty, facts, label, pageHeading, searchField, subheading } from "./parts.js";

/** A heading has so many characters of a label. The rest is among the facts. */
const HEADING = 80;

const list = new KeyList(100);
const feed = new Feed("/object");
const uses = new CallList("Recent calls", 10);

/** Describes the tab. */
export function keysTab(cluster) {
  if (view.key) return h("div", { key: view.key }, keyPage(cluster, view.key));
  const whenEmpty = view.search
    ? empty("No key matches this label or handle.")
    : empty("No keys yet. A crypto user creates one with:",
      `strongroom key generate-symmetric aes --cluster ${cluster.name} --label first --key-length-bytes 32`);
  return [
    h("div.controls.filters", { role: "search", "aria-label": "Keys" }, searchField("search", "Label or handle")),
    list.content(cluster, { search: view.search }, whenEmpty),
  ];
}

function keyPage(cluster, handle) {
  const key = feed.get({ cluster: cluster.name, handle }, { subject: handle });
  const isMissing = feed.failure?.status === 404;
  uses.follow({ cluster: cluster.name, handle }, handle);
  const characters = [...(key?.label ?? "")];
  const isLong = characters.length > HEADING;
  return [
    pageHeading("keys", "Keys", key ? label(isLong ? `${characters.slice(0, HEADING).join("")}…` : key.label) : handle),
    isMissing ? h("p.note.warning", null, "The cluster has no key with this handle: it was deleted, or it's a session key.") : feed.note(),
    key && facts([
      ["Kind", key.kind],
      ["Handle", h("span.code", null, key.handle)],
      ["Owner", key.owner === null ? "nobody" : user(key.owner)],
      ["Shared with", key.shared_with.length === 0 ? "nobody" : key.shared_with.map((name) => [user(name), " "])],
      ["Quorum to use", approvals(key.quorum.use)],
      ["Quorum to manage", approvals(key.quorum.manage)],
    ]),
    subheading("Recent calls", uses.pauseButton()),
    uses.content(empty("No call in the last hour used this key.")),
    key && [subheading("Attributes"), attributes(key.attributes, isLong && key.label)],
  ];
}

function user(name) {
  return link({ tab: "users", user: name, role: "crypto-user" }, {}, name);
}

function approvals(count) {
  return count > 1 ? counted(count, "approval") : "none";
}

/** Describes attributes. The flags are two lists, because people look for those that are true. */
function attributes(all, longLabel) {
  const flags = (value) => all.filter(([, one]) => one === value).map(([name]) => [h("span.tag.code", null, name), " "]);
  const others = all.filter(([name, value]) => typeof value !== "boolean" && name !== "CKA_LABEL");
  const pair = (name, value) => h("div", null, h("dt", null, name), h("dd", null, value));
  return h("dl.attributes", null,
    pair("True", flags(true)),
    pair("False", h("span.quiet", null, flags(false))),
    others.map(([name, value]) =>
      pair(h("span.code", null, name), value === "" ? h("i.quiet", null, "empty") : h("bdi.code", null, String(value)))),
    longLabel && pair(h("span.code", null, "CKA_LABEL"), label(longLabel)),
  );
}
