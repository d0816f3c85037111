// A field for a plan, with the numbers of its lines, and a mistake marked where it is.
//
// A textarea can't mark anything. So the same text lies behind it, invisibly and broken into the same lines, and has the numbers and marks.

import { h, verbatim } from "./dom.js";

/** The lines behind the field, which are described again only if something has changed: a plan can have thousands. */
let behind = { of: null, description: null };

/** Describes the editor. `mistake` has a line and a column, from 1, or is `null`. `chosen` is a line to point at. */
export function editor({ text, mistake, chosen, oninput }) {
  const of = [text, mistake, chosen];
  if (!behind.of?.every((part, at) => part === of[at])) {
    const lines = text.split("\n");
    // A mistake at the end of the text may be below its last line.
    const wrong = mistake?.line && Math.min(mistake.line, lines.length);
    const line = (content, at) => at + 1 === wrong
      ? wrongLine(content, mistake.column ?? 1)
      : h("div", at + 1 === chosen ? { class: "chosen", after: scrollEditorTo } : null, verbatim(content));
    behind = { of, description: h("div.lines", { "aria-hidden": true }, lines.map(line)) };
  }
  return h("div.editor", null,
    h("div.sheet", null,
      behind.description,
      h("textarea", {
        id: "plan", spellcheck: "false", autocapitalize: "off", autocomplete: "off", "aria-invalid": mistake !== null,
        "aria-describedby": "plan-message", placeholder: "Write a plan, or choose an example.", value: text, oninput,
      }),
    ),
  );
}

/** Replaces the editor's text as if the user had typed the new one, so that undoing brings the old one back. */
export function replaceText(text) {
  const field = document.getElementById("plan");
  field.focus();
  field.select();
  if (!document.execCommand(text ? "insertText" : "delete", false, text)) {
    field.value = text;
    field.dispatchEvent(new Event("input"));
  }
}

/** Puts the caret at the beginning of a line, and scrolls to it. */
export function goToLine(line) {
  const field = document.getElementById("plan");
  const start = field.value.split("\n").slice(0, line - 1).reduce((sum, content) => sum + content.length + 1, 0);
  field.focus({ preventScroll: true });
  field.setSelectionRange(start, start);
  field.previousSibling.children[line - 1]?.scrollIntoView({ block: "nearest" });
}

/** Scrolls only the editor: the page stays where the user has it. */
function scrollEditorTo(line) {
  const box = line.closest(".editor");
  box.scrollTop = line.offsetTop - box.clientHeight / 3;
}

function wrongLine(content, column) {
  const characters = [...content];
  // A value that is missing has no characters to underline, so the whole line gets the mark.
  const start = column <= characters.length ? column - 1 : 0;
  return h("div.wrong", null, verbatim(characters.slice(0, start).join("")), h("mark", null, verbatim(characters.slice(start).join(""))));
}
