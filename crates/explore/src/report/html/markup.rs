//! Small HTML building blocks. Every string from a report must enter the page through [`Escaped`].

use std::fmt::{self, Display, Write};

use strongroom_text::is_hidden;

use crate::report::run_status::{RunEntry, RunStatus};
use crate::{Plan, RunResult};

/// Displays one line of text, escaped for use in an element or in a double-quoted attribute.
pub(super) struct Escaped<'a>(pub(super) &'a str);

impl Display for Escaped<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for character in self.0.chars() {
            match character {
                '&' => f.write_str("&amp;")?,
                '<' => f.write_str("&lt;")?,
                '>' => f.write_str("&gt;")?,
                '"' => f.write_str("&quot;")?,
                // Control characters and invisible characters are shown as Rust-style escapes.
                _ if character != '\t' && is_hidden(character) => character.escape_default().fmt(f)?,
                _ => f.write_char(character)?,
            }
        }
        Ok(())
    }
}

/// Renders each item and concatenates the results. For an `Option`, `None` renders as the empty string.
pub(super) fn render_each<T>(items: impl IntoIterator<Item = T>, render: impl FnMut(T) -> String) -> String {
    items.into_iter().map(render).collect()
}

/// Returns a name or a command as inline code.
pub(super) fn code(text: &str) -> String {
    format!("<code>{}</code>", Escaped(text))
}

/// Returns secondary text in small print, with a leading space.
pub(super) fn small(text: &str) -> String {
    format!(" <small>{}</small>", Escaped(text))
}

/// Returns a block of lines that the reader can select with one click.
pub(super) fn copyable<T: AsRef<str>>(lines: impl IntoIterator<Item = T>) -> String {
    // The last line has no line feed, because a shell would run a pasted command immediately.
    let lines: Vec<_> = lines.into_iter().map(|line| Escaped(line.as_ref()).to_string()).collect();
    format!("<pre class=\"copy\">{}</pre>", lines.join("\n"))
}

/// Returns a `<ul>` element, or the empty string if there are no items.
pub(super) fn bullet_list(items: &[String]) -> String {
    if items.is_empty() {
        return String::new();
    }
    format!("<ul>{}</ul>", render_each(items, |item| format!("<li>{}</li>", Escaped(item))))
}

/// Turns a lowercase clause into a sentence, by capitalizing it and appending a period.
pub(super) fn to_sentence(clause: &str) -> String {
    let mut characters = clause.chars();
    let first = characters.next().map(|first| first.to_ascii_uppercase());
    first.into_iter().chain(characters).chain(['.']).collect()
}

/// Returns a sentence that explains a result.
pub(super) fn result_meaning(result: RunResult, status: RunStatus) -> String {
    // The usual meaning of `error` says that nothing is wrong, which doesn't fit a run with any other status.
    if result == RunResult::Error && status != RunStatus::CleanError {
        return "The command fails cleanly, but it should have succeeded.".to_owned();
    }
    to_sentence(result.meaning())
}

/// Returns the CSS class that sets the colors for a status.
pub(super) const fn color_class(status: RunStatus) -> &'static str {
    match status {
        RunStatus::New => "bad",
        RunStatus::Unconfirmed | RunStatus::Known | RunStatus::Dismissed | RunStatus::Leak => "warn",
        RunStatus::CleanError => "clean",
        RunStatus::Survived => "good",
        RunStatus::NotReached => "idle",
    }
}

/// Returns the label for a result. If the result `error` is no finding, it's labeled `clean error`, to
/// distinguish it from the injected failure that is also named `error`.
pub(super) const fn result_label(result: RunResult, status: RunStatus) -> &'static str {
    match status {
        RunStatus::CleanError => "clean error",
        RunStatus::NotReached => "not reached",
        _ => result.name(),
    }
}

/// Returns a short label that explains why a bad result doesn't fail the exploration.
pub(super) const fn exemption_label(status: RunStatus) -> Option<&'static str> {
    match status {
        RunStatus::Known => Some("known"),
        RunStatus::Unconfirmed => Some("unconfirmed"),
        RunStatus::Dismissed => Some("not counted"),
        _ => None,
    }
}

/// Returns a result as a small colored badge.
pub(super) fn chip(result: RunResult, status: RunStatus) -> String {
    let exemption = render_each(exemption_label(status), |label| format!(", {label}"));
    format!("<span class=\"chip {}\">{}{exemption}</span>", color_class(status), result_label(result, status))
}

/// Returns a link that opens the panel with the details of a run.
pub(super) fn run_link(entry: &RunEntry) -> String {
    format!("<a href=\"#run-{}\">{}</a>", entry.index + 1, Escaped(&entry.run.plan.name))
}

/// Returns the markup for the mechanism and for the key of a plan's call. Either is omitted if the call has
/// none.
pub(super) fn mechanism_and_key(plan: &Plan) -> Vec<String> {
    let mechanism = plan.mechanism.as_deref().map(code);
    let key = plan.key.as_deref().map(|key| format!("key {}", code(key)));
    mechanism.into_iter().chain(key).collect()
}
