// The overview of all clusters. The page asks for it each second, so it also says whether the daemon answers, and what time it is.

import { Failure, ask, hasToken } from "./daemon.js";

const INTERVAL = 1000;
/** After so many milliseconds without an answer, the figures are old, although the request may still succeed. */
const LATE = 3000;

/** The last answer, or `null` before the first. */
export let overview = null;
/** Why the last answer is old, as a `Failure`; or `null`. */
export let failure = null;
/** Counts the answers. Other questions are repeated when it grows, so that none goes to a daemon that is away. */
export let beat = 0;

let answeredAt = 0;
let isAsking = false;
let timer = 0;
let notify = () => {};

/** Starts asking. `listener` runs after each answer and each failure. */
export function watch(listener) {
  notify = listener;
  refresh();
}

/** Returns the age of the last answer in milliseconds. */
export function silence() {
  return performance.now() - answeredAt;
}

/** Returns the time by the daemon's clock. The browser's clock may be that of another machine. */
export function now() {
  return overview.now + silence();
}

/** Asks at once, unless a request is on its way. */
export async function refresh() {
  if (isAsking) return;
  clearTimeout(timer);
  if (hasToken()) await askOnce();
  timer = setTimeout(refresh, INTERVAL);
  notify();
}

async function askOnce() {
  isAsking = true;
  const began = performance.now();
  const waiting = setInterval(() => {
    if (performance.now() - began >= LATE) failure ??= new Failure(0, { message: "the daemon doesn't respond" });
    notify();
  }, INTERVAL);
  try {
    overview = await ask("/overview");
    [failure, answeredAt] = [null, performance.now()];
    beat++;
  } catch (error) {
    failure = error;
  }
  clearInterval(waiting);
  isAsking = false;
}
