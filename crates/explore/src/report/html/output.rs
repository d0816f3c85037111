//! Renders a run's output side by side with the output of the *baseline*, a run without a fault. Lines that
//! differ are marked, and long stretches of other lines are collapsed.

use super::markup::{Escaped, render_each};
use crate::collections::{take_line, tally};
use crate::report::CapturedOutput;

/// The number of lines that stay visible around a marked line, and at both ends of the output.
const CONTEXT_LINES: usize = 2;
/// The maximum number of lines that stay visible at each end of a long output. The reader can expand the
/// rest.
const MAX_VISIBLE_LINES: usize = 10;
/// The minimum number of consecutive lines that are worth collapsing.
const MIN_COLLAPSED_LINES: usize = 5;

struct Line<'a> {
    text: &'a str,
    /// Whether the line is missing from the other output.
    is_marked: bool,
}

/// Returns the output of a run with a fault, next to the baseline's output if the two differ.
pub(super) fn comparison(faulty: &CapturedOutput, baseline: Option<&CapturedOutput>) -> String {
    let Some(baseline) = baseline else {
        return format!("<h4>Output with the fault</h4>{}", plain_output(faulty));
    };
    if faulty == baseline {
        return format!("<h4>Output: the same as without a fault</h4>{}", plain_output(faulty));
    }

    format!(
        "<div class=\"pair\"><div><h4>Output without a fault <small>− marks lines that are missing with the \
         fault</small></h4>{}</div><div><h4>Output with the fault <small>+ marks new lines</small></h4>{}\
         </div></div>\n",
        marked_output(baseline, faulty, "del"),
        marked_output(faulty, baseline, "ins"),
    )
}

/// Returns both streams of an output, without marks.
pub(super) fn plain_output(output: &CapturedOutput) -> String {
    // Comparing the output with itself marks no line, so the tag `ins` is never used.
    marked_output(output, output, "ins")
}

/// Returns both streams of `output`. Each line that is missing from `other` is wrapped in an HTML element
/// with the name `mark_tag`.
fn marked_output(output: &CapturedOutput, other: &CapturedOutput, mark_tag: &str) -> String {
    let streams = [
        ("standard output", &output.stdout, &other.stdout),
        ("standard error", &output.stderr, &other.stderr),
    ];

    let html = render_each(streams.iter().filter(|(_, text, _)| !text.is_empty()), |(name, text, other)| {
        format!("<p>{name}</p>{}", render_stream(&mark_lines(text, other), mark_tag))
    });
    format!("<div class=\"box output\">{}</div>", if html.is_empty() { "<p>no output</p>" } else { &html })
}

/// Marks the lines of `text` that are missing from `other`. The order of lines is ignored, which avoids the
/// quadratic time of a real diff.
fn mark_lines<'a>(text: &'a str, other: &str) -> Vec<Line<'a>> {
    let mut unmatched = tally(other.lines());
    text.lines().map(|text| Line { text, is_marked: !take_line(&mut unmatched, text) }).collect()
}

/// Renders the lines of one stream, and collapses the stretches between the visible lines.
fn render_stream(lines: &[Line], mark_tag: &str) -> String {
    let mut html = String::new();
    let mut first_unrendered = 0;

    // The last line is always visible, so the loop leaves no collapsed lines over at the end.
    for index in visible_indexes(lines) {
        html += &render_collapsed(&lines[first_unrendered..index], mark_tag);
        html += &render_lines(&lines[index..=index], mark_tag);
        first_unrendered = index + 1;
    }
    html
}

/// Returns the indexes of the lines that are visible without expanding anything.
fn visible_indexes(lines: &[Line]) -> Vec<usize> {
    let is_short = lines.len() <= MAX_VISIBLE_LINES;
    let mut visible: Vec<_> =
        (0..lines.len()).filter(|&index| is_short || is_context(lines, index)).collect();

    if visible.len() > 2 * MAX_VISIBLE_LINES {
        visible.drain(MAX_VISIBLE_LINES..visible.len() - MAX_VISIBLE_LINES);
    }
    visible
}

/// Reports whether a line is near a marked line, or near either end of the stream.
fn is_context(lines: &[Line], index: usize) -> bool {
    let is_near_end = index < CONTEXT_LINES || index + CONTEXT_LINES >= lines.len();
    is_near_end || lines[index - CONTEXT_LINES..=index + CONTEXT_LINES].iter().any(|line| line.is_marked)
}

/// Renders lines inside a collapsed element, unless there are too few for that to be worthwhile.
fn render_collapsed(lines: &[Line], mark_tag: &str) -> String {
    let html = render_lines(lines, mark_tag);
    if lines.len() < MIN_COLLAPSED_LINES {
        return html;
    }

    let marked = match lines.iter().filter(|line| line.is_marked).count() {
        0 => String::new(),
        marked => format!(", {marked} of them marked"),
    };
    format!("<details><summary>{} more lines{marked}</summary>{html}</details>", lines.len())
}

fn render_lines(lines: &[Line], mark_tag: &str) -> String {
    render_each(lines, |line| {
        let element = if line.is_marked { mark_tag } else { "samp" };
        format!("<{element}>{}</{element}>", Escaped(line.text))
    })
}
