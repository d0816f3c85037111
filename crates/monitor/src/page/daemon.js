// Requests to the daemon, and the proof that the page has the token.

import { queryOf } from "./address.js";

/** How long the page waits for an answer, in milliseconds. An action may wait for a node that catches up. */
const PATIENCE = { question: 8000, action: 30000 };

let token = sessionStorage.getItem("token");
let proof = null;

/** A request that failed. `status` is 0 if there was no answer. A mistake in a plan has `line` and `column`. */
export class Failure extends Error {
  constructor(status, { message, line, column }) {
    super(message);
    Object.assign(this, { status, line, column });
  }
}

/** Reports whether the page has a token that the daemon hasn't refused. */
export function hasToken() {
  return Boolean(token);
}

/** Keeps a token until the tab is closed. An empty one is none. */
export function setToken(text) {
  [token, proof] = [text, null];
  sessionStorage.setItem("token", text);
}

/** Returns the answer to a question, or throws a `Failure`. `signal` gives the question up. */
export function ask(path, parameters = {}, signal = null) {
  const signals = [AbortSignal.timeout(PATIENCE.question), signal].filter(Boolean);
  return request(`${path}?${queryOf(parameters)}`, { signal: AbortSignal.any(signals) });
}

/** Carries out an action in a cluster, or throws a `Failure`. */
export function act(cluster, action) {
  const signal = AbortSignal.timeout(PATIENCE.action);
  return request(`/act?${queryOf({ cluster })}`, { method: "POST", body: JSON.stringify(action), signal });
}

async function request(address, options) {
  const used = token;
  const send = () => fetch(address, { ...options, headers: { authorization: `Bearer ${proof}` } });
  let response;
  let answer;
  try {
    response = proof && (await send());
    // A daemon that was restarted has a new challenge.
    if (!response || response.status === 401) {
      proof = await prove(used, options.signal);
      response = await send();
    }
    answer = await response.json();
  } catch {
    throw new Failure(0, { message: "the daemon doesn't respond" });
  }
  if (response.status === 401 && token === used) setToken("");
  if (!response.ok) throw new Failure(response.status, answer);
  return answer;
}

/** Returns the proof for this start of the daemon. The page never sends the token: while the daemon is away, anybody can have its port. */
async function prove(secret, signal) {
  const { challenge } = await (await fetch("/challenge", { signal })).json();
  const bytes = (text) => new TextEncoder().encode(text);
  const key = await crypto.subtle.importKey("raw", bytes(secret), { name: "HMAC", hash: "SHA-256" }, false, ["sign"]);
  const mac = new Uint8Array(await crypto.subtle.sign("HMAC", key, bytes(challenge)));
  return Array.from(mac, (byte) => byte.toString(16).padStart(2, "0")).join("");
}
