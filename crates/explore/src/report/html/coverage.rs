//! The functions and mechanisms that the command uses, and those that no fault has met.

use super::markup::{code, each};
use crate::report::{Coverage, Used, count};

/// Returns the coverage, or nothing if the command used nothing.
pub(super) fn coverage(coverage: &Coverage) -> String {
    let Coverage { functions, mechanisms, unused_functions } = coverage;
    if functions.is_empty() && mechanisms.is_empty() {
        return String::new();
    }
    let unused = match unused_functions.len() {
        0 => String::new(),
        number => format!(
            "<div class=\"card\"><details><summary>{} that the command never calls</summary><ul class=\"inline\">{}</ul></details></div>",
            count(number, "function"),
            each(unused_functions, |name| format!("<li>{}</li>", code(name))),
        ),
    };
    format!(
        "<p class=\"quiet\">The command uses {} and {}. This report says nothing about code that the command doesn't run.</p>\n\
         <div class=\"pair\"><div>{}</div><div>{}{unused}</div></div>\n",
        count(functions.len(), "function"),
        count(mechanisms.len(), "mechanism"),
        table("Function", functions),
        table("Mechanism", mechanisms),
    )
}

fn table(title: &str, list: &[Used]) -> String {
    if list.is_empty() {
        return String::new();
    }
    let rows = each(list, |used| {
        let runs = match used.runs {
            _ if used.is_untried() => "<span class=\"chip warn\">never tried</span>".to_owned(),
            0 => "<span class=\"quiet\">no plan can fail it</span>".to_owned(),
            runs => runs.to_string(),
        };
        format!(
            "<tr><th scope=\"row\">{}</th><td>{}</td><td>{runs}</td></tr>\n",
            code(&used.name),
            used.calls
        )
    });
    format!(
        "<div class=\"card used\"><table><thead><tr><th scope=\"col\">{title}</th><th scope=\"col\">Calls</th>\
         <th scope=\"col\">Runs with a fault</th></tr></thead>\n<tbody>{rows}</tbody></table></div>"
    )
}
