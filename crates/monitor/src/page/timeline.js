// The timeline: calls, errors and latency below each other, with one axis of time, the marks, and the values under the pointer.

import { RANGES, change, go, view } from "./address.js";
import { ask } from "./daemon.js";
import { h } from "./dom.js";
import { Feed } from "./feed.js";
import { clock, duration, figure } from "./format.js";
import { icon } from "./icons.js";
import { grouped, markList, markText, signs, tone } from "./marks.js";
import { overview } from "./overview.js";
import { area, band, bars, blank, ceiling, line, plot, rule, withoutSpikes } from "./plot.js";
import { redraw } from "./screen.js";

/** The distances between the times on the axis, in minutes, and the pixels that each time needs. */
const TICKS = { minutes: [1, 2, 5, 10, 15, 30], pixels: 64 };
/** The number of colours for return codes in timeline.css. */
const COLOURS = 5;
/** The most marks beside the pointer. The list has all. */
const MARKS_AT_POINTER = 4;

const feed = new Feed(load);
/** The colour of each return code, which stays while the code is in the timeline. */
let colours = new Map();
/** The width of the plots in pixels. */
let width = 600;
/** What the user points at: the `share` of the width under a pointer, which stays while time moves, or a `time`. */
let cursor = null;
/** What a screen reader says about the cursor. Only a key changes it, or the reader would speak each second. */
let spoken = { value: 0, text: "Now" };

/** Describes the timeline of a cluster. */
export function timeline(cluster) {
  const data = feed.get({ cluster: cluster.name, seconds: 60 * view.range });
  const ranges = RANGES.map((range) =>
    h("button", { type: "button", "aria-pressed": range === view.range, onclick: () => change({ range }) }, `${range} min`));
  return h("section.card.timeline", { "aria-labelledby": "timeline-name" },
    h("div.chart", null,
      h("div.heading", null,
        h("h3", { id: "timeline-name" }, "Timeline"),
        h("div.choice", { role: "group", "aria-label": "Range" }, ranges),
      ),
      feed.note(),
      data && chart(data),
    ),
    data && markList(data.marks),
  );
}

/** Returns the whole range, also the time before the daemon, and what converts between times, points and shares of the width. */
async function load(parameters, signal) {
  const { step, marks, ...answer } = await ask("/timeline", parameters, signal);
  const missing = Math.max(0, Math.round((1000 * parameters.seconds) / step) - answer.calls.length);
  const padded = (values) => [...Array(missing).fill(null), ...values];
  const [start, points] = [answer.start - missing * step, missing + answer.calls.length];
  return {
    start, step, points, marks, span: points * step,
    calls: padded(answer.calls), p50: padded(answer.p50), p99: padded(answer.p99), uncounted: padded(answer.uncounted),
    errors: Object.fromEntries(Object.entries(answer.errors).map(([code, values]) => [code, padded(values)])),
    share: (time) => Math.min(1, Math.max(0, (time - start) / (points * step))),
    pointAt: (time) => Math.min(points - 1, Math.max(0, Math.floor((time - start) / step))),
    timeOf: (point) => start + point * step,
  };
}

function chart(data) {
  const { points, share } = data;
  const codes = Object.keys(data.errors);
  assignColours(codes);
  const groups = grouped(data.marks, data.span / width);
  const unmeasured = data.calls.lastIndexOf(null) + 1;
  const isTimeChosen = view.tab === "calls" && view.time >= data.start;
  const behind = [
    unmeasured > 0 && blank(unmeasured),
    groups.map(({ chief }) => rule(points * share(chief.time), tone(chief))),
    isTimeChosen && rule(points * share(view.time), "accent chosen-time"),
  ];
  const lane = (name, legend, values, format, shapes) => {
    const top = ceiling(values);
    return h("div.lane", null, h("p.legend", null, h("strong", null, name), legend), plot({ points, top, format }, behind, shapes(top)));
  };
  const sums = data.calls.map((_, at) => codes.reduce((sum, code) => sum + data.errors[code][at], 0));
  const total = (values) => figure(Math.round((values.reduce((sum, value) => sum + value, 0) * data.step) / 1000));
  const errors = codes.map((code) => swatch(colours.get(code), `${code} × ${total(data.errors[code])}`));
  if (data.uncounted.includes(true)) errors.push(swatch("uncounted", "unknown while no node responded"));
  return h("div.lanes", null,
    signs(groups, share, (time) => point(time && { time })),
    h("div.plots", controls(data),
      lane("Calls per second", h("span", null, `${total(data.calls)} in total`), data.calls, figure,
        (top) => [area(data.calls, top, "calls"), line(data.calls, top, "calls")]),
      lane("Errors per second", errors.length > 0 ? errors : h("span", null, "none"), sums, figure,
        (top) => [band(data.uncounted, "uncounted"), bars(codes.map((code) => [data.errors[code], colours.get(code)]), top)]),
      lane("Latency", [swatch("p99", "p99"), swatch("p50", "p50")], withoutSpikes(data.p99), duration,
        (top) => [line(data.p99, top, "p99"), line(data.p50, top, "p50")]),
      axis(data),
      h("div.overlay", { after: measure },
        (unmeasured / points) * width > 220 && h("p.unmeasured", { style: { width: `${(100 * unmeasured) / points}%` } },
          `Not measured before ${clock(overview.measured_since)}`),
        cursor && values(data),
      ),
    ),
  );
}

function assignColours(codes) {
  colours = new Map([...colours].filter(([code]) => codes.includes(code)));
  const all = Array.from({ length: COLOURS }, (_, at) => `code-${at}`);
  for (const code of codes.filter((code) => !colours.has(code))) {
    const free = all.find((colour) => ![...colours.values()].includes(colour));
    colours.set(code, code === "others" ? "others" : free);
  }
}

function swatch(kind, text) {
  return h("span", null, h("i.swatch", { class: kind }), text);
}

function axis({ start, span, share }) {
  const step = 60000 * (TICKS.minutes.find((minutes) => ((minutes * 60000) / span) * width >= TICKS.pixels) ?? 60);
  const ticks = [];
  for (let time = Math.ceil(start / step) * step; time <= start + span; time += step) {
    ticks.push(h("span", { style: { left: `${100 * share(time)}%` } }, clock(time).slice(0, -3)));
  }
  return h("div.axis", null, ticks);
}

function measure(overlay) {
  if (overlay.clientWidth === width || overlay.clientWidth === 0) return;
  width = overlay.clientWidth;
  redraw();
}

function point(place) {
  cursor = place;
  redraw();
}

/** Returns the point under the cursor, or the newest. */
function pointed(data) {
  return cursor ? data.pointAt(cursor.time ?? data.start + cursor.share * data.span) : data.points - 1;
}

/** Returns the attributes that make the plots a slider over time, for pointers, keys and screen readers. */
function controls(data) {
  const follow = (event) => {
    const box = event.currentTarget.querySelector(".overlay").getBoundingClientRect();
    point({ share: (event.clientX - box.left) / box.width });
  };
  const moveTo = (at) => {
    point({ time: data.timeOf(at) });
    const value = pointed(data);
    const figures = figuresAt(data, value).map(([, name, text]) => `${name} ${text}`);
    spoken = { value, text: [clock(data.timeOf(value)), ...figures, ...marksAt(data, value).map(markText)].join(", ") };
  };
  const showCalls = () => go({ tab: "calls", time: Math.round(data.timeOf(pointed(data) + 1)) - 1000 });
  const onkeydown = (event) => {
    const steps = { ArrowLeft: -1, ArrowRight: 1, PageDown: -30, PageUp: 30, Home: -data.points, End: data.points };
    if (event.altKey || event.ctrlKey || event.metaKey) return;
    if (event.key in steps) moveTo(pointed(data) + steps[event.key] * (event.shiftKey ? 10 : 1));
    else if (event.key === "Enter") showCalls();
    else if (event.key === "Escape") point(null);
    else return;
    event.preventDefault();
  };
  return {
    role: "slider", tabindex: 0, "aria-label": "Time. Arrow keys move it, and Enter shows its calls",
    "aria-valuemin": 0, "aria-valuemax": data.points - 1, "aria-valuenow": spoken.value, "aria-valuetext": spoken.text,
    onkeydown, onpointerdown: follow, onpointermove: follow,
    // A finger has no other way to see values than a tap, so these stay, and the tap leads nowhere.
    onpointerleave: (event) => event.pointerType !== "touch" && point(null),
    onclick: (event) => event.pointerType !== "touch" && showCalls(),
    onfocus: (event) => event.target.matches(":focus-visible") && moveTo(data.points - 1),
    onblur: () => point(null),
  };
}

/** Returns the class, the name and the text of each figure of a point. */
function figuresAt(data, at) {
  const errors = Object.entries(data.errors).filter(([, values]) => values[at] > 0);
  return [
    ["calls", "Calls/s", figure(data.calls[at])],
    ...errors.map(([code, values]) => [colours.get(code), code, figure(values[at])]),
    ...(data.uncounted[at] ? [["uncounted", "Errors/s", "unknown"]] : []),
    ...(errors.length === 0 && !data.uncounted[at] ? [["others", "Errors/s", figure(data.calls[at] === null ? null : 0)]] : []),
    ["p99", "p99", duration(data.p99[at])],
    ["p50", "p50", duration(data.p50[at])],
  ];
}

/** Returns the marks that are a few pixels from a point at most. */
function marksAt(data, at) {
  const reach = Math.max(data.step, (10 * data.span) / width);
  return data.marks.filter((mark) => Math.abs(mark.time - data.timeOf(at + 0.5)) <= reach);
}

/** Describes the cursor and its values, on the side that has more room. */
function values(data) {
  const at = pointed(data);
  const share = (at + 0.5) / data.points;
  const marks = marksAt(data, at);
  const place = { left: `${100 * share}%` };
  return [
    h("div.cursor", { style: place }),
    h("div.values", { class: share > 0.5 ? "before" : "behind", style: place },
      h("p", null, h("strong", null, clock(data.timeOf(at)))),
      figuresAt(data, at).map(([kind, name, text]) => h("p.pair", null, swatch(kind, name), h("strong", null, text))),
      marks.slice(0, MARKS_AT_POINTER).map((mark) => h("p.mark", null, icon(mark.kind, { tone: tone(mark) }), markText(mark))),
      marks.length > MARKS_AT_POINTER && h("p.quiet", null, `and ${marks.length - MARKS_AT_POINTER} more`),
    ),
  ];
}
