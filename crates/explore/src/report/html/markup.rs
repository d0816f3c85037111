//! The small parts of the page. Every text of a report enters the page through [`Text`].

use std::fmt::{self, Display, Write};

use strongroom_text::is_hidden;

use crate::report::run_status::{Judged, Standing};
use crate::{Plan, RunResult};

/// A line of text that shows as it is, in an element or in an attribute with double quotes.
pub(super) struct Text<'a>(pub(super) &'a str);

impl Display for Text<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.chars().try_for_each(|character| match character {
            '&' => f.write_str("&amp;"),
            '<' => f.write_str("&lt;"),
            '>' => f.write_str("&gt;"),
            '"' => f.write_str("&quot;"),
            _ if character != '\t' && is_hidden(character) => character.escape_default().fmt(f),
            _ => f.write_char(character),
        })
    }
}

/// Returns the markup of all items, one after the other.
pub(super) fn each<T>(items: impl IntoIterator<Item = T>, markup: impl FnMut(T) -> String) -> String {
    items.into_iter().map(markup).collect()
}

/// Returns a name or a command within a sentence.
pub(super) fn code(text: &str) -> String {
    format!("<code>{}</code>", Text(text))
}

/// Returns lines that people copy. One click selects them.
pub(super) fn copyable<T: AsRef<str>>(lines: impl IntoIterator<Item = T>) -> String {
    // No line feed follows the last line, because a shell would run a pasted command at once.
    let lines: Vec<_> = lines.into_iter().map(|line| Text(line.as_ref()).to_string()).collect();
    format!("<pre class=\"copy\">{}</pre>", lines.join("\n"))
}

/// Returns a list of texts, or nothing if there are none.
pub(super) fn list(texts: &[String]) -> String {
    if texts.is_empty() {
        return String::new();
    }
    format!("<ul>{}</ul>", each(texts, |text| format!("<li>{}</li>", Text(text))))
}

/// Makes a sentence of one of this crate's clauses.
pub(super) fn sentence(clause: &str) -> String {
    let mut characters = clause.chars();
    let first = characters.next().map(|first| first.to_ascii_uppercase());
    first.into_iter().chain(characters).chain(['.']).collect()
}

/// Returns what a result means, as a sentence.
pub(super) fn meaning(result: RunResult, standing: Standing) -> String {
    match result {
        RunResult::Error if standing != Standing::CleanError => {
            "The command fails cleanly, but it should have succeeded.".to_owned()
        }
        _ => sentence(result.meaning()),
    }
}

/// Returns the CSS class with the colours of a standing.
pub(super) const fn tone(standing: Standing) -> &'static str {
    match standing {
        Standing::New => "bad",
        Standing::Unconfirmed | Standing::Known | Standing::Dismissed | Standing::Leak => "warn",
        Standing::CleanError => "clean",
        Standing::Survived => "good",
        Standing::NotReached => "idle",
    }
}

/// Returns the word for a result. A failure is called `error`, too, so the harmless result says that it's clean.
pub(super) const fn word(result: RunResult, standing: Standing) -> &'static str {
    match standing {
        Standing::CleanError => "clean error",
        Standing::NotReached => "not reached",
        _ => result.name(),
    }
}

/// Returns why a bad result doesn't fail the exploration, in a word or two.
pub(super) const fn excuse(standing: Standing) -> Option<&'static str> {
    match standing {
        Standing::Known => Some("known"),
        Standing::Unconfirmed => Some("unconfirmed"),
        Standing::Dismissed => Some("not counted"),
        _ => None,
    }
}

/// Returns a result in its colours.
pub(super) fn chip(result: RunResult, standing: Standing) -> String {
    let excuse = each(excuse(standing), |excuse| format!(", {excuse}"));
    format!("<span class=\"chip {}\">{}{excuse}</span>", tone(standing), word(result, standing))
}

/// Returns a link that opens the details of a run.
pub(super) fn run_link(judged: &Judged) -> String {
    format!("<a href=\"#run-{}\">{}</a>", judged.index + 1, Text(&judged.run.plan.name))
}

/// Returns the mechanism and the key of a plan's call, as far as it has them.
pub(super) fn subject(plan: &Plan) -> Vec<String> {
    let key = plan.key.as_deref().map(|key| format!("key {}", code(key)));
    plan.mechanism.as_deref().map(code).into_iter().chain(key).collect()
}
