// Commands in the texts of the daemon, and the buttons that copy them.

import { h } from "./dom.js";
import { visible } from "./format.js";
import { icon } from "./icons.js";
import { redraw } from "./screen.js";

/** How long a button shows that it has copied its command, in milliseconds. */
const CONFIRMATION = 2000;

/** The command that was just copied, or `null`. */
let copied = null;
let timer = 0;

/** Describes a text of the daemon that may quote a command. It's not for texts with labels, which could pose as advice. */
export function withCommands(text) {
  return text.split(/`([^`]*)`/).map((part, at) => (at % 2 === 1 ? command(part) : part));
}

/** Describes a command. Only advice begins with the program's name, so only that gets a button. */
function command(text) {
  // A browser would break a line after the hyphens of an option.
  const words = text.split(" ").map((word, at) => [at > 0 && " ", h("span.word", null, word)]);
  return [h("code", null, words), text.startsWith("strongroom ") && copyButton(visible(text))];
}

function copyButton(text) {
  const isCopied = copied === text;
  const onclick = async ({ currentTarget }) => {
    const code = currentTarget.previousSibling;
    try {
      await navigator.clipboard.writeText(text);
    } catch {
      // The browser denies the clipboard to the page, so the user's own keys must copy the command.
      getSelection().selectAllChildren(code);
      return;
    }

    clearTimeout(timer);
    timer = setTimeout(() => showCopied(null), CONFIRMATION);
    showCopied(text);
  };
  const name = isCopied ? "Copied" : "Copy the command";
  return h("button.copy", { type: "button", title: name, onclick }, icon(isCopied ? "recovery" : "copy", { name }));
}

function showCopied(text) {
  copied = text;
  redraw();
}
