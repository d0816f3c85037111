// A question that a view repeats for as long as it's drawn.

import { ask } from "./daemon.js";
import { h } from "./dom.js";
import { moment, sentence } from "./format.js";
import { beat, now } from "./overview.js";
import { redraw } from "./screen.js";

/** After an answer, a feed rests so many times as long as the answer took: a slow daemon has better things to do. */
const REST = 3;

/** The latest answer to one question. It has at most one request on its way. */
export class Feed {
  /** The latest answer, or `null`. */
  answer = null;
  /** The `Failure` of the latest request, or `null`. */
  failure = null;
  #load;
  #question = null;
  #subject = null;
  #request = null;
  #askedAt = { beat: null, version: null };
  #answeredAt = 0;
  #restsUntil = 0;

  /** `source` is a path, or a function that gets the parameters and a signal, and returns the answer. */
  constructor(source) {
    this.#load = typeof source === "string" ? (parameters, signal) => ask(source, parameters, signal) : source;
  }

  /**
   * Returns the latest answer, and asks again if that is due.
   *
   * The answer to other parameters stays until the new one comes, so that a list doesn't flash; but never that about another cluster or
   * `subject`. With a `version` the feed asks again only when that changes. `isHeld` keeps the answer as it is.
   */
  get(parameters, { subject = null, version = beat, isHeld = false } = {}) {
    const question = JSON.stringify(parameters);
    const whole = JSON.stringify([parameters.cluster, subject]);
    if (whole !== this.#subject) [this.#subject, this.answer, this.failure] = [whole, null, null];
    const isDue = beat !== this.#askedAt.beat && (version !== this.#askedAt.version || this.failure !== null);
    const isFree = !this.#request && !isHeld && performance.now() >= this.#restsUntil;
    if (question !== this.#question || (isDue && isFree)) {
      this.#askedAt = { beat, version };
      this.#ask(question, parameters);
    }
    return this.answer;
  }

  /** Lets the feed ask at the next drawing, because an action has changed the answer. */
  expire() {
    this.#request?.abort();
    [this.#request, this.#askedAt, this.#restsUntil] = [null, { beat: null, version: null }, 0];
  }

  /** Describes why the answer is missing or old, if it is. */
  note() {
    if (!this.failure) return this.answer ? null : h("p.empty.loading", null, "Loading…");
    const age = this.answer && ` The data shown is from ${moment(this.#answeredAt, now())}.`;
    return h("p.note.warning", null, sentence(this.failure.message), age);
  }

  async #ask(question, parameters) {
    this.#request?.abort();
    const request = new AbortController();
    const began = performance.now();
    const isNew = question !== this.#question || this.#request !== null;
    [this.#question, this.#request] = [question, request];
    const [answer, failure] = await this.#load(parameters, request.signal).then(
      (answer) => [answer, null],
      (failure) => [null, failure],
    );
    if (request.signal.aborted) return;
    // Only an answer to the same question is better than none, and only if the daemon hasn't contradicted it.
    if (!failure || failure.status !== 0 || isNew) [this.answer, this.#answeredAt] = [answer, now()];
    [this.failure, this.#request] = [failure, null];
    this.#restsUntil = failure ? 0 : performance.now() + REST * (performance.now() - began);
    redraw();
  }
}
