//! What a program printed, beside what it prints without a fault.

use std::collections::HashMap;

use super::markup::{Text, each};
use crate::report::Printed;

/// The lines that stay visible before and after a marked line, and at both ends.
const CONTEXT: usize = 2;
/// The most lines that stay visible at each end of a long output. The reader can unfold the rest.
const VISIBLE: usize = 10;
/// The fewest lines that are worth a fold.
const SHORTEST_FOLD: usize = 5;

/// Returns the output of a run beside the normal one, with marks on the lines that only one of them has.
pub(super) fn comparison(faulty: &Printed, normal: Option<&Printed>) -> String {
    let Some(normal) = normal else {
        return format!("<h4>Output with the fault</h4>{}", printed(faulty));
    };
    if faulty == normal {
        return format!("<h4>Output: the same as without a fault</h4>{}", printed(faulty));
    }
    format!(
        "<div class=\"pair\"><div><h4>Output without a fault <small>− marks what the run lacks</small></h4>{}</div>\
         <div><h4>Output with the fault <small>+ marks what is new</small></h4>{}</div></div>\n",
        streams(normal, faulty, "del"),
        streams(faulty, normal, "ins"),
    )
}

/// Returns an output without marks.
pub(super) fn printed(printed: &Printed) -> String {
    streams(printed, printed, "ins")
}

/// Returns both streams of `own`. Lines that `other` lacks are in the element `mark`.
fn streams(own: &Printed, other: &Printed, mark: &str) -> String {
    let streams =
        [("standard output", &own.stdout, &other.stdout), ("standard error", &own.stderr, &other.stderr)];
    let html = each(streams.iter().filter(|(_, own, _)| !own.is_empty()), |(name, own, other)| {
        format!("<p>{name}</p>{}", folded(&compared(own, other), mark))
    });
    format!("<div class=\"box output\">{}</div>", if html.is_empty() { "<p>no output</p>" } else { &html })
}

/// Returns each line, and whether `other` lacks it. It ignores the order of lines, which keeps the time linear.
fn compared<'a>(own: &'a str, other: &str) -> Vec<(&'a str, bool)> {
    let mut unmatched = HashMap::<&str, usize>::new();
    for line in other.lines() {
        *unmatched.entry(line).or_default() += 1;
    }
    let mut lacks = |line: &str| match unmatched.get_mut(line) {
        None | Some(0) => true,
        Some(times) => {
            *times -= 1;
            false
        }
    };
    own.lines().map(|line| (line, lacks(line))).collect()
}

fn folded(lines: &[(&str, bool)], mark: &str) -> String {
    let matters = |&index: &usize| {
        let mut near = lines.iter().take(index + CONTEXT + 1).skip(index.saturating_sub(CONTEXT));
        index < CONTEXT || index + CONTEXT >= lines.len() || near.any(|&(_, differs)| differs)
    };
    let mut shown: Vec<_> =
        (0..lines.len()).filter(|index| lines.len() <= VISIBLE || matters(index)).collect();
    if shown.len() > 2 * VISIBLE {
        shown.drain(VISIBLE..shown.len() - VISIBLE);
    }
    let markup = |lines: &[(&str, bool)]| {
        each(lines, |&(line, differs)| {
            let element = if differs { mark } else { "samp" };
            format!("<{element}>{}</{element}>", Text(line))
        })
    };
    // The last line is always shown, so no lines follow the last fold.
    let mut next = 0;
    each(shown, |index| {
        let (before, line) = (&lines[next..index], markup(&lines[index..=index]));
        next = index + 1;
        if before.len() < SHORTEST_FOLD {
            return markup(before) + &line;
        }
        let marked = match before.iter().filter(|(_, differs)| *differs).count() {
            0 => String::new(),
            marked => format!(", {marked} of them marked"),
        };
        format!(
            "<details><summary>{} more lines{marked}</summary>{}</details>{line}",
            before.len(),
            markup(before)
        )
    })
}
