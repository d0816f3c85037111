// A list of keys and other token objects, which keeps its rows when the cluster changes.

import { link } from "./address.js";
import { ask } from "./daemon.js";
import { h } from "./dom.js";
import { Feed } from "./feed.js";
import { overview } from "./overview.js";
import { label, table } from "./parts.js";
import { draw } from "./screen.js";

/** The most objects that the daemon gives at once. */
const MOST = 500;
const COLUMNS = [["Label", "label"], ["ID", "id"], ["Kind", "kind"], ["Owner", "owner"], ["Handle", "handle"]];

/** A list with filters of its own. */
export class KeyList {
  #feed = new Feed(load);
  #step;
  #filters = null;
  #count = 0;
  #rows = { answer: null, descriptions: [] };

  /** `step` is the number of rows at first, and for each "Show more". */
  constructor(step) {
    this.#step = step;
  }

  /** Describes the objects of a cluster that meet `filters`, or `whenEmpty`. */
  content(cluster, filters, whenEmpty) {
    const text = JSON.stringify([cluster.name, filters]);
    if (text !== this.#filters) [this.#filters, this.#count] = [text, this.#step];
    const version = `${overview.started} ${cluster.revision}`;
    const answer = this.#feed.get({ cluster: cluster.name, ...filters, count: this.#count }, { subject: filters.user, version });
    if (answer && answer !== this.#rows.answer) this.#rows = { answer, descriptions: answer.objects.map(row) };
    const onclick = () => {
      this.#count += this.#step;
      draw();
    };
    return [
      this.#feed.note(),
      answer && (answer.objects.length === 0 ? whenEmpty : table("keys", "Keys and other token objects", COLUMNS, this.#rows.descriptions)),
      answer?.more && h("button.more", { type: "button", onclick }, "Show more keys"),
    ];
  }
}

/** Returns the first `count` objects. */
async function load({ count, ...filters }, signal) {
  const all = { objects: [], more: true };
  while (all.more && all.objects.length < count) {
    const limit = Math.min(MOST, count - all.objects.length);
    const page = await ask("/objects", { ...filters, after: all.objects.at(-1)?.handle, limit }, signal);
    all.objects.push(...page.objects);
    all.more = page.more && page.objects.length > 0;
  }
  return all;
}

function row(object) {
  return h("tr", { key: object.handle },
    h("td.label", null, link({ tab: "keys", key: object.handle }, {}, label(object.label))),
    h("td.id.code.quiet", object.id && { "data-name": "ID" }, h("bdi", null, object.id)),
    h("td.kind", null, object.kind),
    h("td.owner", { "data-name": "owner" }, object.owner, " ", object.is_shared && h("span.tag", null, "shared")),
    h("td.handle.code.quiet", null, object.handle),
  );
}
