// The question for the token.

import { setToken } from "./daemon.js";
import { h } from "./dom.js";
import { failure, refresh } from "./overview.js";

/** Describes the form. */
export function login() {
  const onsubmit = (event) => {
    event.preventDefault();
    const field = event.target.elements.token;
    // People paste the whole address, too.
    setToken(field.value.trim().split("#").at(-1));
    field.value = "";
    refresh();
  };
  const after = (field) => document.activeElement.matches("body, main") && field.focus();
  return h("form.card.login", { onsubmit },
    h("h2", null, h("label", { for: "token" }, "Enter the console's token")),
    h("p.quiet", null, h("code", null, "strongroom console"), " prints an address. The token is the part after the #."),
    h("div.controls", null,
      h("input", { id: "token", type: "password", autocomplete: "off", required: true, after }),
      h("button.primary", null, "Open"),
    ),
    h("p.bad", { role: "alert" },
      failure?.status === 401 && "The daemon rejected the token, which changes after strongroom console --stop."),
  );
}
