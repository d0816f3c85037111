//! Renders the coverage section: the functions and mechanisms that the command uses, and how many runs
//! injected a fault into each.

use strongroom_text::format::pluralize;

use super::markup::{code, render_each};
use crate::report::{Coverage, Usage};

/// Returns the section's content, or the empty string if the command used no function and no mechanism.
pub(super) fn coverage(coverage: &Coverage) -> String {
    let Coverage { functions, mechanisms, unused_functions } = coverage;
    if functions.is_empty() && mechanisms.is_empty() {
        return String::new();
    }

    let unused = match unused_functions.len() {
        0 => String::new(),
        count => format!(
            "<div class=\"card\"><details><summary>{} that the command never calls</summary><ul class=\"inline\">{}</ul></details></div>",
            pluralize(count, "function"),
            render_each(unused_functions, |name| format!("<li>{}</li>", code(name))),
        ),
    };

    format!(
        "<p class=\"quiet\">The command uses {} and {}. This report says nothing about code that the command doesn't run.</p>\n\
         <div class=\"pair\"><div>{}</div><div>{}{unused}</div></div>\n",
        pluralize(functions.len(), "function"),
        pluralize(mechanisms.len(), "mechanism"),
        usage_table("Function", functions),
        usage_table("Mechanism", mechanisms),
    )
}

fn usage_table(title: &str, list: &[Usage]) -> String {
    if list.is_empty() {
        return String::new();
    }

    let rows = render_each(list, |usage| {
        let runs = if usage.is_untried() {
            "<span class=\"chip warn\">never tried</span>".to_owned()
        } else if usage.runs == 0 {
            // Only `C_Finalize` gets here. No fault can hit it, so it doesn't count as untried.
            "<span class=\"quiet\">no plan can make it fail</span>".to_owned()
        } else {
            usage.runs.to_string()
        };
        format!(
            "<tr><th scope=\"row\">{}</th><td>{}</td><td>{runs}</td></tr>\n",
            code(&usage.name),
            usage.calls
        )
    });

    format!(
        "<div class=\"card used\"><table><thead><tr><th scope=\"col\">{title}</th><th scope=\"col\">Calls</th>\
         <th scope=\"col\">Runs with a fault</th></tr></thead>\n<tbody>{rows}</tbody></table></div>"
    )
}
