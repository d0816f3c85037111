// Numbers, times and texts of users, as people read them.

/** The characters of `is_hidden` in crates/text/src/hidden.rs. */
const HIDDEN = /[\p{Cc}\u00ad\u061c\u180e\u200b-\u200f\u2028-\u202e\u2060-\u206f\ufeff\ufff9-\ufffb\u{e0000}-\u{e007f}]/gu;
const ESCAPES = { "\n": "\\n", "\r": "\\r", "\t": "\\t" };
const WHOLE = new Intl.NumberFormat("en", { maximumFractionDigits: 0 });
const DAY = new Intl.DateTimeFormat("en-GB", { day: "numeric", month: "short" });
/** Units of time, in seconds. A unit is used from two of it on, so that rounding loses little. */
const UNITS = [["days", 86400], ["h", 3600], ["min", 60]];

/** Escapes the characters that a browser obeys instead of showing them, as the command does. */
export function visible(text) {
  return text.replace(HIDDEN, (character) => ESCAPES[character] ?? `\\u{${character.codePointAt(0).toString(16)}}`);
}

/** Returns a figure with at least two significant digits, or a dash if there is none. */
export function figure(value) {
  if (value === null || value === undefined) return "–";
  return value >= 10 ? WHOLE.format(value) : String(Number(value.toPrecision(2)));
}

/** Returns "1 call" or "2 calls". */
export function counted(count, noun) {
  return `${figure(count)} ${noun}${count === 1 ? "" : "s"}`;
}

/** Returns the duration of a call, which is given in milliseconds. */
export function duration(ms) {
  if (ms === null || ms === undefined) return "–";
  return ms >= 1000 ? `${figure(ms / 1000)} s` : `${figure(ms)} ms`;
}

/** Returns an age, which is given in milliseconds, in one unit. */
export function age(ms) {
  const seconds = Math.max(0, ms / 1000);
  const [unit, size] = UNITS.find(([, size]) => seconds >= 2 * size) ?? ["s", 1];
  return `${WHOLE.format(Math.floor(seconds / size))} ${unit}`;
}

/** Returns the time of day in the browser's time zone. */
export function clock(time) {
  const date = new Date(time);
  return [date.getHours(), date.getMinutes(), date.getSeconds()].map((part) => String(part).padStart(2, "0")).join(":");
}

/** Returns a time, with its day unless that is the day of `now`. */
export function moment(time, now) {
  const isToday = new Date(time).toDateString() === new Date(now).toDateString();
  return isToday ? clock(time) : `${DAY.format(time)} ${clock(time)}`;
}

/** Returns a message of the daemon as a sentence. */
export function sentence(text) {
  const line = text.trim().replace(/\s*\n\s*/g, "; ");
  return line.charAt(0).toUpperCase() + line.slice(1) + (/[.?]$/.test(line) ? "" : ".");
}
