// One plot of the timeline: its scale and its shapes.
//
// A plot is one unit wide for each point, and 100 high; the browser stretches it. Its texts are HTML, which doesn't stretch with it.

import { h } from "./dom.js";

const HEIGHT = 100;
/** The least height of a bar, so that three errors stay visible beside thousands. */
const LOWEST_BAR = 3;

/** Returns the upper end of a scale: a round number whose half is round, too. */
export function ceiling(values) {
  const highest = Math.max(0, ...values) || 1;
  const power = 10 ** Math.floor(Math.log10(highest));
  return power * [1, 1.2, 1.6, 2, 3, 4, 5, 6, 8, 10].find((factor) => factor * power >= highest * (1 - 1e-9));
}

/** Leaves out up to two values that are far above all others, such as a login's time, so that they don't flatten the rest. */
export function withoutSpikes(values) {
  const sorted = values.filter((value) => value !== null).sort((one, other) => other - one);
  return sorted.length < 10 ? sorted : sorted.filter((value) => value <= 10 * sorted[2]);
}

/** Describes a plot with its scale from 0 to `top`, whose numbers `format` writes. */
export function plot({ points, top, format }, ...shapes) {
  return h("div.plot", null,
    h("div.scale", null, [top, top / 2, 0].map((value) => h("span", null, value === 0 ? "0" : format(value)))),
    h("svg", { viewBox: `0 0 ${points} ${HEIGHT}`, preserveAspectRatio: "none" },
      h("path.grid", { d: [0, HEIGHT / 2, HEIGHT].map((y) => `M0 ${y}H${points}`).join("") }),
      shapes,
    ),
  );
}

/** Describes a line. A missing value is a gap, not a zero; a value between two gaps is a dot. */
export function line(values, top, kind) {
  const d = runs(values, top).map((run) => `M${run.join("L")}h0`).join("");
  const dots = runs(values, top).filter((run) => run.length === 1).map(([point]) => `M${point}h0`).join("");
  return [h("path.line", { class: kind, d }), h("path.line.dots", { class: kind, d: dots })];
}

/** Describes the area below a line. */
export function area(values, top, kind) {
  const d = runs(values, top).map((run) => `M${run[0][0]},${HEIGHT}L${run.join("L")}V${HEIGHT}z`).join("");
  return h("path.area", { class: kind, d });
}

/** Describes bars of several series on top of each other. A series is its values and its class. */
export function bars(series, top) {
  const floors = [];
  return series.map(([values, kind]) => {
    const shapes = values.map((value, at) => {
      if (!value) return "";
      const floor = floors[at] ?? HEIGHT;
      floors[at] = floor - Math.max(LOWEST_BAR, (value / top) * HEIGHT);
      return `M${at},${floor.toFixed(1)}V${floors[at].toFixed(1)}h1V${floor.toFixed(1)}z`;
    });
    return h("path.bars", { class: kind, d: shapes.join("") });
  });
}

/** Describes a vertical line at a position, in points from the left. */
export function rule(position, kind) {
  return h("path.rule", { class: kind, d: `M${position.toFixed(2)},0V${HEIGHT}` });
}

/** Describes the time before a position, for which there are no figures. */
export function blank(position) {
  return h("path.blank", { d: `M0,0H${position}V${HEIGHT}H0z` });
}

/** Describes the points for which `flags` is true, as a band behind the figures. */
export function band(flags, kind) {
  return h("path.band", { class: kind, d: flags.map((isSet, at) => (isSet ? `M${at},0h1V${HEIGHT}h-1z` : "")).join("") });
}

/** Returns the coordinates of each run of values without a gap. */
function runs(values, top) {
  const found = [];
  values.forEach((value, at) => {
    if (value === null) return;
    if (at === 0 || values[at - 1] === null) found.push([]);
    found.at(-1).push([at + 0.5, (HEIGHT - Math.min(1, value / top) * HEIGHT).toFixed(1)]);
  });
  return found;
}
