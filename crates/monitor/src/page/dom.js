// Describes elements, and brings the document up to date with a description.
//
// The page describes all of itself after each answer. `patch` changes only what differs, so that focus, selection, scroll positions and
// typed text stay. Texts become text nodes, with their hidden characters escaped: no view can show markup of users as markup.

import { visible } from "./format.js";

const SVG = "http://www.w3.org/2000/svg";

/** The description from which each node was last made, and its key among its siblings. */
const described = new WeakMap();

/**
 * Describes an element. `name` is a tag with classes, as in "td.number". Children are descriptions, texts, numbers, or lists of these;
 * `null` and `false` stand for a child that is absent now.
 *
 * These attributes are special: `key` identifies an item of a list; `class` adds classes; `style` is an object, because the page's policy
 * forbids the attribute; `value` is that of a field; `onclick` and the like are listeners; `after` gets the element when all is patched.
 */
export function h(name, attributes, ...children) {
  const [tag, ...classes] = name.split(".");
  const all = [...classes, attributes?.class].filter(Boolean).join(" ");
  return { tag, attributes: { ...attributes, class: all || null }, children };
}

/** Describes a text that keeps its hidden characters, to be as wide as the same text in a field. */
export function verbatim(text) {
  return { tag: "#text", text };
}

/** Makes the children of `root` equal to their descriptions. */
export function patch(root, ...children) {
  const aroundFocus = [];
  for (let node = document.activeElement; root.contains(node); node = node.parentElement) aroundFocus.push(node);
  const afterwards = [];
  patchChildren(root, children, afterwards);
  // A keyboard would have to start at the top of the page again.
  const survivor = aroundFocus.find((node) => node.isConnected);
  if (survivor && survivor !== aroundFocus[0]) focus(survivor);
  for (const step of afterwards) step();
}

/** Moves the focus to any element, without scrolling. */
export function focus(element) {
  if (element.tabIndex < 0) element.tabIndex = -1;
  element.focus({ preventScroll: true });
}

/** Returns descriptions by their keys. The key of a child without one is its position, which absent siblings don't change. */
function flatten(children, prefix = "", found = new Map()) {
  children.forEach((child, at) => {
    if (Array.isArray(child)) {
      flatten(child, `${prefix}${at}.`, found);
    } else if (child !== null && child !== undefined && child !== false) {
      const description = child.tag ? child : verbatim(visible(String(child)));
      const key = `${prefix}${description.tag} ${description.attributes?.key ?? at}`;
      found.set(found.has(key) ? `${key} ${at}` : key, description);
    }
  });
  return found;
}

function patchChildren(parent, children, afterwards) {
  const wanted = flatten(children);
  const kept = new Map();
  for (const node of [...parent.childNodes]) {
    const key = described.get(node)?.key;
    if (wanted.has(key)) kept.set(key, node);
    else node.remove();
  }
  let next = parent.firstChild;
  for (const [key, description] of wanted) {
    const node = kept.get(key) ?? create(description.tag, parent);
    // A node that moves loses the focus, so the others move around that one.
    if (node === next || node.contains(document.activeElement)) next = node.nextSibling;
    else parent.insertBefore(node, next);
    const before = described.get(node)?.description;
    described.set(node, { key, description });
    if (description.tag === "#text") patchText(node, description.text);
    else if (description !== before) patchElement(node, before?.attributes ?? {}, description, afterwards);
  }
}

function create(tag, parent) {
  if (tag === "#text") return document.createTextNode("");
  return tag === "svg" || parent.namespaceURI === SVG ? document.createElementNS(SVG, tag) : document.createElement(tag);
}

/** Replaces only the part that differs, so that a selection survives a figure that changes in its sentence. */
function patchText(node, text) {
  const old = node.data;
  if (old === text) return;
  const shorter = Math.min(old.length, text.length);
  let [start, end] = [0, 0];
  while (start < shorter && old[start] === text[start]) start++;
  while (start + end < shorter && old.at(-1 - end) === text.at(-1 - end)) end++;
  node.replaceData(start, old.length - start - end, text.slice(start, text.length - end));
}

function patchElement(element, before, { attributes, children }, afterwards) {
  // The options of a list must exist before its value.
  patchChildren(element, children, afterwards);
  for (const name of Object.keys({ ...before, ...attributes })) {
    if (attributes[name] !== before[name]) setAttribute(element, name, attributes[name] ?? null);
  }
  if (attributes.after) afterwards.push(() => attributes.after(element));
}

function setAttribute(element, name, value) {
  if (name === "key" || name === "after") return;
  if (name.startsWith("on")) {
    element[name] = value;
  } else if (name === "style") {
    Object.assign(element.style, value);
  } else if (name === "value") {
    // Setting the same text would move the caret.
    if (element.value !== value || element.tagName === "OPTION") element.value = value;
  } else if (value === null || (value === false && !name.startsWith("aria-"))) {
    element.removeAttribute(name);
  } else {
    element.setAttribute(name, visible(String(value)));
  }
}
