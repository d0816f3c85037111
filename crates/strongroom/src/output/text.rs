//! Text for people: sentences, names with values, and tables, which fit the terminal.

use std::env;
use std::io;

use serde_json::Value;
use strongroom_os::terminal::{self, Stream};
use unicode_width::UnicodeWidthStr;

use super::{Output, visible};
use crate::error::Hint;
use crate::output::suggestions;

/// The width of a terminal that doesn't tell its own, in cells.
const USUAL_WIDTH: usize = 80;
/// The space between two columns, and before names with values.
pub(super) const GAP: &str = "  ";
/// What stands in the place of the middle of a long text.
const OMISSION: &str = "...";
/// The most cells of a label in a sentence.
const LONGEST_LABEL: usize = 60;

/// The place where text is shown.
#[derive(Clone, Copy, Debug)]
pub(super) struct Screen {
    /// The cells of a line; `None` for a pipe or a file.
    pub(super) width: Option<usize>,
    pub(super) has_colour: bool,
}

impl Screen {
    /// Describes standard output or standard error.
    pub(super) fn of(stream: &impl Stream) -> Self {
        if !stream.is_terminal() {
            return Self { width: None, has_colour: false };
        }
        let told = terminal::width(stream);
        let named = env::var("COLUMNS").ok().and_then(|columns| columns.parse().ok());
        let width = told.into_iter().chain(named).find(|width| *width > 0).unwrap_or(USUAL_WIDTH);
        let has_colour =
            env::var_os("NO_COLOR").is_none_or(|value| value.is_empty()) && terminal::enable_colors(stream);
        Self { width: Some(width), has_colour }
    }
}

/// Lines for people. Each method escapes the characters that a terminal would obey, because other users choose names and labels.
#[derive(Debug)]
#[must_use]
pub(crate) struct Text {
    pub(super) screen: Screen,
    pub(super) lines: String,
}

/// Begins a text for standard output with a sentence.
pub(crate) fn paragraph(sentence: impl AsRef<str>) -> Text {
    Text::new().paragraph(sentence)
}

impl Text {
    /// Begins a text for standard output.
    pub(crate) fn new() -> Self {
        Self::on(Screen::of(&io::stdout()))
    }

    pub(super) const fn on(screen: Screen) -> Self {
        Self { screen, lines: String::new() }
    }

    /// Returns the width of the terminal in cells, or `None` for a pipe or a file.
    pub(crate) const fn width(&self) -> Option<usize> {
        self.screen.width
    }

    /// Adds sentences.
    pub(crate) fn paragraph(self, sentences: impl AsRef<str>) -> Self {
        self.indented_paragraph("", sentences.as_ref(), false)
    }

    /// Adds sentences about trouble.
    pub(crate) fn warning(self, sentences: impl AsRef<str>) -> Self {
        self.indented_paragraph("", sentences.as_ref(), true)
    }

    /// Adds sentences that belong to the line before them.
    pub(crate) fn detail(self, sentences: impl AsRef<str>) -> Self {
        self.indented_paragraph(GAP, sentences.as_ref(), false)
    }

    /// Adds an empty line, unless the text is empty.
    pub(crate) fn blank_line(mut self) -> Self {
        if !self.lines.is_empty() {
            self.lines.push('\n');
        }
        self
    }

    /// Adds lines that people copy. They stay whole.
    pub(crate) fn copyable(mut self, lines: impl AsRef<str>) -> Self {
        lines.as_ref().lines().for_each(|line| self.push(&visible(line), false));
        self
    }

    /// Adds a sentence and the commands that it announces.
    pub(crate) fn hint(self, remedy: &Hint) -> Self {
        let commands = remedy.commands.iter().map(|command| format!("{GAP}{command}"));
        commands.fold(self.paragraph(&remedy.message), Self::copyable)
    }

    /// Adds a line for each name that has a value. The values stay whole.
    pub(crate) fn fields<'n>(self, fields: impl IntoIterator<Item = (&'n str, impl AsRef<str>)>) -> Self {
        self.fields_within(None, fields)
    }

    /// Does the same as [`Self::fields`], but divides long values between words.
    pub(crate) fn wrapped_fields<'n>(
        self,
        fields: impl IntoIterator<Item = (&'n str, impl AsRef<str>)>,
    ) -> Self {
        let width = self.screen.width;
        self.fields_within(width, fields)
    }

    /// Returns the output of a command that has this text for people, and this JSON for programs.
    pub(crate) fn with_json(self, data: Value) -> Output {
        Output::TextAndJson(data, self.lines)
    }

    /// Returns the output of a command that has only this text.
    pub(crate) fn without_json(self) -> Output {
        Output::Text(self.lines)
    }

    pub(super) fn indented_paragraph(self, indent: &str, sentences: &str, is_trouble: bool) -> Self {
        self.hanging_paragraph(indent, &visible(&suggestions::complete(sentences)), is_trouble)
    }

    /// Adds an escaped text whose lines all begin where its heading ends.
    fn hanging_paragraph(mut self, heading: &str, text: &str, is_trouble: bool) -> Self {
        let indent = " ".repeat(heading.width());
        let mut start = heading;
        for line in wrapped(text, self.screen.width.map(|width| width.saturating_sub(indent.len()))) {
            self.push(&format!("{start}{line}"), is_trouble);
            start = &indent;
        }
        self
    }

    fn fields_within<'n>(
        mut self,
        width: Option<usize>,
        fields: impl IntoIterator<Item = (&'n str, impl AsRef<str>)>,
    ) -> Self {
        let fields: Vec<_> = fields.into_iter().filter(|(_, value)| !value.as_ref().is_empty()).collect();
        let names = fields.iter().map(|(name, _)| name.len()).max().unwrap_or(0);
        let room = width.map(|width| width.saturating_sub(names + 2 * GAP.len()));
        for (mut name, value) in fields {
            for line in wrapped(&visible(value.as_ref()), room) {
                self.push(&format!("{GAP}{:names$}{GAP}{line}", std::mem::take(&mut name)), false);
            }
        }
        self
    }

    /// Adds a line that is escaped already.
    pub(super) fn push(&mut self, line: &str, is_trouble: bool) {
        match is_trouble && self.screen.has_colour {
            true => self.lines.extend(["\x1b[31m", line, "\x1b[0m\n"]),
            false => self.lines.extend([line, "\n"]),
        }
    }
}

/// Returns the lines of an escaped text beside its heading, so that they fit the terminal of a stream.
pub(crate) fn wrap_beside_heading(stream: &impl Stream, heading: &str, text: &str) -> String {
    Text::on(Screen::of(stream)).hanging_paragraph(heading, text, false).lines
}

/// Returns a label as a sentence has it: in quotes, and shortened if it's long.
pub(crate) fn quoted_label(label: &str) -> String {
    format!("\"{}\"", shortened(&abbreviated(label), LONGEST_LABEL))
}

/// Escapes a text, and keeps only the ends of one that has more than 200 characters. Labels of keys can have thousands.
pub(crate) fn abbreviated(text: &str) -> String {
    const END: usize = 100;
    let start = text.char_indices().nth(END);
    let end = text.char_indices().nth_back(END - 1);
    match start.zip(end).filter(|(start, end)| start < end) {
        Some(((start, _), (end, _))) => visible(&[&text[..start], OMISSION, &text[end..]].concat()),
        None => visible(text),
    }
}

/// Leaves out the middle of a text that is wider than `room` cells. Names often differ only at their ends.
pub(super) fn shortened(text: &str, room: usize) -> String {
    if text.width() <= room {
        return text.to_owned();
    }
    let room = room.saturating_sub(OMISSION.len());
    let places = || text.char_indices().map(|(at, _)| at);
    let end = places().rev().map(|at| &text[at..]).take_while(|end| end.width() <= room / 3).last();
    let end = end.unwrap_or_default();
    let start = places().map(|at| &text[..at]).take_while(|start| start.width() + end.width() <= room).last();
    [start.unwrap_or_default(), OMISSION, end].concat()
}

/// Divides a text between words into lines of `room` cells. There is at least one. A longer word stays whole, and so does a
/// command between backticks.
pub(super) fn wrapped(text: &str, room: Option<usize>) -> Vec<&str> {
    let Some(room) = room else { return vec![text] };
    let mut is_command = false;
    let words = text.split_inclusive(|character| {
        is_command ^= character == '`';
        character == ' ' && !is_command
    });
    let (mut lines, mut start, mut end) = (Vec::new(), 0, 0);
    for word in words {
        if end > start && text[start..end + word.len()].trim_end().width() > room {
            lines.push(text[start..end].trim_end());
            start = end;
        }
        end += word.len();
    }
    lines.push(text[start..].trim_end());
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    fn terminal(width: usize) -> Text {
        Text::on(Screen { width: Some(width), has_colour: false })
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
            terminal(13).hanging_paragraph("hint  ", "a b c d e f", false).lines,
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
        assert_eq!(quoted_label(&"x".repeat(10_000)).len(), LONGEST_LABEL + 2);
        assert_eq!(abbreviated(&"x".repeat(200)), "x".repeat(200));
        // These take no cell.
        assert_eq!(abbreviated(&"\u{301}".repeat(10_000)).chars().count(), 203);
    }
}
