// Small pictures, as strokes in a square of 16 units. Each has a shape of its own, so that nothing depends on colour.

import { h } from "./dom.js";

const CIRCLE = "M8 1.5a6.5 6.5 0 1 0 0 13a6.5 6.5 0 0 0 0-13z";
const STROKES = {
  good: `${CIRCLE}M5.2 8.2l2 2l3.6-4`,
  warning: "M8 1.8l6.7 12H1.3zM8 6.3v3.2M8 11.6v.1",
  bad: "M5.3 1.5h5.4l3.8 3.8v5.4l-3.8 3.8H5.3l-3.8-3.8V5.3zM5.8 5.8l4.4 4.4M10.2 5.8l-4.4 4.4",
  unknown: `${CIRCLE}M6.2 6.3a1.8 1.8 0 1 1 2.7 1.6q-.9.5-.9 1.3M8 11.4v.1`,
  start: "M4.5 3l8.5 5l-8.5 5z",
  stop: "M3.5 3.5h9v9h-9z",
  fault: "M9 1.5L3.5 9H8l-1 5.5L12.5 7H8z",
  recovery: "M2.8 8.5l3.5 3.5l7-8",
  plan: "M3.5 2h6l3 3v9h-9zM6 8h4M6 11h4",
  commit: "M4 2h8M4 14h8M5 2c0 5 6 7 6 12M11 2c0 5-6 7-6 12",
  failover: "M2.5 5h11L11 2.5M13.5 11h-11L5 13.5",
  backup: "M2 3h12v3H2zM3 6v7h10V6M6.5 9h3",
  clock: `${CIRCLE}M8 4.5V8l2.5 1.5`,
  copy: "M5.5 5.5h8v8h-8zM10.5 3.5v-1h-8v8h1",
  next: "M6 3.5L10.5 8L6 12.5",
  close: "M4 4l8 8M12 4l-8 8",
  logo: "M2 2h12v12H2zM8 5a3 3 0 1 0 0 6a3 3 0 0 0 0-6zM8 8l2-2",
};

/** Describes an icon. Without a `name` for screen readers it only decorates a text. Without a `tone` it has the text's colour. */
export function icon(shape, { name = null, tone = null } = {}) {
  const meaning = name ? { role: "img", "aria-label": name } : { "aria-hidden": true };
  return h("svg.icon", { viewBox: "0 0 16 16", class: tone, "data-shape": shape, ...meaning }, h("path", { d: STROKES[shape] ?? CIRCLE }));
}
