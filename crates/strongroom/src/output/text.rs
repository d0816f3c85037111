//! Builds text output from paragraphs and name-value lists, wrapped to the width of the terminal.
//!
//! Widths are measured in terminal cells. Most characters take one cell, but some take two or none.

use std::{env, io, mem};

use serde_json::Value;
use strongroom_os::terminal::{self, Stream};
use unicode_width::UnicodeWidthStr;

use super::{Output, suggestions, visible};
use crate::error::Hint;

/// The width that is assumed for a terminal that doesn't report its size, in cells.
const DEFAULT_WIDTH: usize = 80;
/// The space between two columns, and the indentation of fields and details.
pub(super) const GAP: &str = "  ";
/// The marker that replaces the middle of a shortened string.
const ELLIPSIS: &str = "...";
/// The maximum width of a key's label inside a message, in cells.
const MAX_LABEL_WIDTH: usize = 60;
const ANSI_RED: &str = "\x1b[31m";
const ANSI_RESET: &str = "\x1b[0m";

/// The capabilities of the stream that text is printed to.
#[derive(Clone, Copy, Debug)]
pub(super) struct Screen {
    /// The line width in cells, or `None` for a pipe or a file.
    pub(super) width: Option<usize>,
    pub(super) has_color: bool,
}

impl Screen {
    /// Detects the capabilities of standard output or standard error.
    pub(super) fn detect(stream: &impl Stream) -> Self {
        if !stream.is_terminal() {
            return Self { width: None, has_color: false };
        }

        let reported_width = terminal::width(stream);
        let configured_width = env::var("COLUMNS").ok().and_then(|columns| columns.parse().ok());
        let width = [reported_width, configured_width].into_iter().flatten().find(|width| *width > 0);

        let allows_color = env::var_os("NO_COLOR").is_none_or(|value| value.is_empty());
        let has_color = allows_color && terminal::enable_colors(stream);
        Self { width: Some(width.unwrap_or(DEFAULT_WIDTH)), has_color }
    }
}

/// How a line is colored on a terminal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Color {
    Default,
    /// For errors, warnings and table rows that show a problem.
    Red,
}

/// A builder for the text output of a command.
///
/// Every method escapes control characters. The text can contain names and labels that other users have
/// chosen, and those users must not be able to control the reader's terminal.
#[derive(Debug)]
#[must_use]
pub(crate) struct Text {
    pub(super) screen: Screen,
    /// The text so far, with a line feed after each line.
    pub(super) lines: String,
}

/// Starts a text for standard output with one paragraph.
pub(crate) fn paragraph(content: impl AsRef<str>) -> Text {
    Text::new().paragraph(content)
}

impl Text {
    /// Starts an empty text for standard output.
    pub(crate) fn new() -> Self {
        Self::on(Screen::detect(&io::stdout()))
    }

    pub(super) const fn on(screen: Screen) -> Self {
        Self { screen, lines: String::new() }
    }

    /// Returns the width of the terminal in cells, or `None` for a pipe or a file.
    pub(crate) const fn width(&self) -> Option<usize> {
        self.screen.width
    }

    /// Adds a paragraph, wrapped to the width of the terminal.
    pub(crate) fn paragraph(self, content: impl AsRef<str>) -> Self {
        self.indented_paragraph("", content.as_ref(), Color::Default)
    }

    /// Adds a paragraph about a problem, which is red on a terminal with colors.
    pub(crate) fn warning(self, content: impl AsRef<str>) -> Self {
        self.indented_paragraph("", content.as_ref(), Color::Red)
    }

    /// Adds an indented paragraph that elaborates on the previous line.
    pub(crate) fn detail(self, content: impl AsRef<str>) -> Self {
        self.indented_paragraph(GAP, content.as_ref(), Color::Default)
    }

    /// Adds a blank line, unless the text is still empty.
    pub(crate) fn blank_line(mut self) -> Self {
        if !self.lines.is_empty() {
            self.lines.push('\n');
        }
        self
    }

    /// Adds lines without wrapping them, so that the user can copy them.
    pub(crate) fn copyable(mut self, lines: impl AsRef<str>) -> Self {
        for line in lines.as_ref().lines() {
            self.push_line(&visible(line), Color::Default);
        }
        self
    }

    /// Adds the message of a hint, followed by its commands.
    pub(crate) fn hint(self, hint: &Hint) -> Self {
        let commands = hint.commands.iter().map(|command| format!("{GAP}{command}"));
        commands.fold(self.paragraph(&hint.message), Self::copyable)
    }

    /// Adds an aligned `name  value` line for each field whose value isn't empty. Values are never wrapped.
    pub(crate) fn fields<'n>(self, fields: impl IntoIterator<Item = (&'n str, impl AsRef<str>)>) -> Self {
        self.push_fields(None, fields)
    }

    /// Adds fields like [`Self::fields`], but wraps values that are too long for the terminal.
    pub(crate) fn wrapped_fields<'n>(
        self,
        fields: impl IntoIterator<Item = (&'n str, impl AsRef<str>)>,
    ) -> Self {
        let width = self.screen.width;
        self.push_fields(width, fields)
    }

    /// Finishes the output of a command. `data` is printed instead of the text if the output format is JSON.
    pub(crate) fn with_json(self, data: Value) -> Output {
        Output::TextAndJson { text: self.lines, data }
    }

    /// Finishes the output of a command that prints this text in every output format.
    pub(crate) fn without_json(self) -> Output {
        Output::Text(self.lines)
    }

    pub(super) fn indented_paragraph(self, indent: &str, content: &str, color: Color) -> Self {
        self.hanging_paragraph(indent, &visible(&suggestions::complete(content)), color)
    }

    /// Adds `heading` with the text `escaped` to its right, and indents continuation lines by the heading's
    /// width. The caller must have escaped all control characters.
    fn hanging_paragraph(mut self, heading: &str, escaped: &str, color: Color) -> Self {
        let indent = " ".repeat(heading.width());
        let max_width = self.screen.width.map(|width| width.saturating_sub(indent.len()));

        let mut prefix = heading;
        for line in wrapped(escaped, max_width) {
            self.push_line(&format!("{prefix}{line}"), color);
            prefix = &indent;
        }
        self
    }

    /// Adds aligned `name  value` lines. Values are wrapped to `line_width`, or not at all if it's `None`.
    fn push_fields<'n>(
        mut self,
        line_width: Option<usize>,
        fields: impl IntoIterator<Item = (&'n str, impl AsRef<str>)>,
    ) -> Self {
        let fields: Vec<_> = fields.into_iter().filter(|(_, value)| !value.as_ref().is_empty()).collect();
        let name_width = fields.iter().map(|(name, _)| name.len()).max().unwrap_or(0);
        let value_width = line_width.map(|width| width.saturating_sub(name_width + 2 * GAP.len()));

        for (mut name, value) in fields {
            for line in wrapped(&visible(value.as_ref()), value_width) {
                // Only the first line of a wrapped value shows the field's name.
                let name = mem::take(&mut name);
                self.push_line(&format!("{GAP}{name:name_width$}{GAP}{line}"), Color::Default);
            }
        }
        self
    }

    /// Appends a line whose control characters the caller has already escaped.
    pub(super) fn push_line(&mut self, escaped: &str, color: Color) {
        if color == Color::Red && self.screen.has_color {
            self.lines.extend([ANSI_RED, escaped, ANSI_RESET, "\n"]);
        } else {
            self.lines.extend([escaped, "\n"]);
        }
    }
}

/// Lays out `escaped` to the right of `heading`, wrapped to the width of the terminal behind `stream`. The
/// caller must have escaped all control characters.
pub(crate) fn wrap_beside_heading(stream: &impl Stream, heading: &str, escaped: &str) -> String {
    Text::on(Screen::detect(stream)).hanging_paragraph(heading, escaped, Color::Default).lines
}

/// Formats a label for use in a message: escaped, shortened if necessary, and in double quotes.
pub(crate) fn quoted_label(label: &str) -> String {
    format!("\"{}\"", shortened(&abbreviated(label), MAX_LABEL_WIDTH))
}

/// Escapes control characters, and keeps only the first and the last 100 characters of a long string. A key's
/// label can have thousands of characters.
pub(crate) fn abbreviated(text: &str) -> String {
    const KEPT_AT_EACH_END: usize = 100;

    if let Some((head_end, _)) = text.char_indices().nth(KEPT_AT_EACH_END)
        && let Some((tail_start, _)) = text.char_indices().nth_back(KEPT_AT_EACH_END - 1)
        && head_end < tail_start
    {
        return visible(&[&text[..head_end], ELLIPSIS, &text[tail_start..]].concat());
    }
    visible(text)
}

/// Shortens a string to `max_width` cells by replacing its middle with an ellipsis. The end is kept because
/// names often differ only in their suffix.
pub(super) fn shortened(text: &str, max_width: usize) -> String {
    if text.width() <= max_width {
        return text.to_owned();
    }

    // The tail gets up to a third of the available cells, and the head gets the rest.
    let available = max_width.saturating_sub(ELLIPSIS.len());
    let suffixes = text.char_indices().rev().map(|(offset, _)| &text[offset..]);
    let tail = suffixes.take_while(|suffix| suffix.width() <= available / 3).last().unwrap_or_default();
    let prefixes = text.char_indices().map(|(offset, _)| &text[..offset]);
    let head = prefixes.take_while(|prefix| prefix.width() + tail.width() <= available).last();

    [head.unwrap_or_default(), ELLIPSIS, tail].concat()
}

/// Wraps a string at spaces into lines of at most `max_width` cells, and returns at least one line.
///
/// A word, or a whole command in backticks, is never split, even if it exceeds the width.
pub(super) fn wrapped(text: &str, max_width: Option<usize>) -> Vec<&str> {
    let Some(max_width) = max_width else { return vec![text] };

    let mut in_backticks = false;
    let words = text.split_inclusive(|character| {
        in_backticks ^= character == '`';
        character == ' ' && !in_backticks
    });

    let mut lines = Vec::new();
    let mut line_start = 0;
    let mut line_end = 0;
    for word in words {
        let width_with_word = text[line_start..line_end + word.len()].trim_end().width();
        if line_end > line_start && width_with_word > max_width {
            lines.push(text[line_start..line_end].trim_end());
            line_start = line_end;
        }
        line_end += word.len();
    }

    lines.push(text[line_start..].trim_end());
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    fn terminal(width: usize) -> Text {
        Text::on(Screen { width: Some(width), has_color: false })
    }

    #[test]
    fn sentences_are_divided_between_words_but_not_in_commands() {
        let text = terminal(20)
            .paragraph("No daemon runs in /a/very/long/path/of/a/home: run `strongroom up --home x` now");
        let expected =
            "No daemon runs in\n/a/very/long/path/of/a/home:\nrun\n`strongroom up --home x`\nnow\n";
        assert_eq!(text.lines, expected);
    }

    #[test]
    fn values_line_up_and_stay_whole() {
        let fields = [("id", "a b c d e f g"), ("none", ""), ("created", "x")];
        assert_eq!(terminal(18).fields(fields).lines, "  id       a b c d e f g\n  created  x\n");
        let expected = "  id       a b c d\n           e f g\n  created  x\n";
        assert_eq!(terminal(18).wrapped_fields(fields).lines, expected);
    }

    #[test]
    fn a_text_goes_on_beside_its_heading() {
        assert_eq!(
            terminal(13).hanging_paragraph("hint  ", "a b c d e f", Color::Default).lines,
            "hint  a b c d\n      e f\n"
        );
    }

    #[test]
    fn no_text_steers_the_terminal() {
        let bad = "\u{1b}[2J\u{202e}";
        let text = terminal(80).paragraph(bad).warning(bad).detail(bad).copyable(bad).fields([("name", bad)]);
        assert_eq!(text.lines.matches("\\u{1b}[2J\\u{202e}\n").count(), 5, "{}", text.lines);
    }

    #[test]
    fn a_long_label_keeps_both_ends() {
        assert_eq!(shortened("payments-signing-key-2026", 15), "payments...2026");
        assert_eq!(shortened("鍵鍵鍵鍵鍵鍵鍵鍵", 10), "鍵鍵...鍵");
        assert_eq!(quoted_label(&"x".repeat(10_000)).len(), MAX_LABEL_WIDTH + 2);
        assert_eq!(abbreviated(&"x".repeat(200)), "x".repeat(200));
        // Combining accents take no terminal cell.
        assert_eq!(abbreviated(&"\u{301}".repeat(10_000)).chars().count(), 203);
    }
}
