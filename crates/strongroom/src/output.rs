//! Prints results: JSON in the format of cloudhsm-cli, or tables.

use std::io::{self, IsTerminal, Write};

use rustix::termios::tcgetwinsize;
use serde_json::Value;
use strongroom_model::DateTime;
use strongroom_text::is_hidden;
pub(crate) use strongroom_text::visible;

use crate::failure::{ErrorCode, Failure};

/// The output of a command that succeeded.
#[derive(Debug)]
pub(crate) enum Output {
    /// `{"error_code":0,"data":...}`.
    Data(Value),
    /// Text without JSON.
    Text(String),
    /// Nothing.
    Nothing,
    /// Nothing, after another program, whose exit code becomes ours.
    Exit(u8),
    /// Nothing, after the commands of an interactive session.
    Ended {
        /// True if all of them succeeded.
        success: bool,
    },
}

/// The layout of JSON.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Style {
    /// On one line.
    Line,
    /// On several lines, for terminals.
    Pretty,
}

/// Prints the result of a command on standard output. Returns true if the command succeeded.
pub(crate) fn print(outcome: Result<Output, Failure>, style: Style) -> bool {
    let (text, success) = match outcome {
        Ok(Output::Data(data)) => (json(0, &data, style), true),
        Ok(Output::Text(text)) => (text, true),
        Ok(Output::Nothing) => (String::new(), true),
        Ok(Output::Exit(code)) => (String::new(), code == 0),
        Ok(Output::Ended { success }) => (String::new(), success),
        Err(failure) => (json(1, &failure.to_string().into(), style), false),
    };
    match io::stdout().write_all(text.as_bytes()).and_then(|()| io::stdout().flush()) {
        Ok(()) => success,
        // The reader has closed the pipe because it needs no more.
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => success,
        Err(error) => {
            // Standard error is the only place left for this message.
            let _ = writeln!(io::stderr(), "the output can't be written: {error}");
            false
        }
    }
}

/// Formats JSON with an error code, as cloudhsm-cli does.
fn json(error_code: u8, data: &Value, style: Style) -> String {
    let text = match style {
        Style::Line => format!("{{\"error_code\":{error_code},\"data\":{data}}}\n"),
        Style::Pretty => {
            let data = format!("{data:#}").replace('\n', "\n  ");
            format!("{{\n  \"error_code\": {error_code},\n  \"data\": {data}\n}}\n")
        }
    };
    // People read it on terminals. Strings have all hidden characters but the ends of lines, so the value stays the same.
    let is_escaped = |character: char| is_hidden(character) && character != '\n';
    if !text.contains(is_escaped) {
        return text;
    }
    let mut escaped = String::with_capacity(text.len());
    for character in text.chars() {
        if is_escaped(character) {
            let units = character
                .encode_utf16(&mut [0; 2])
                .iter()
                .map(|unit| format!("\\u{unit:04x}"))
                .collect::<String>();
            escaped.push_str(&units);
        } else {
            escaped.push(character);
        }
    }
    escaped
}

/// Turns clap's error about a command line into one message.
pub(crate) fn usage_error(text: &str, help: &str) -> Failure {
    let text = text.strip_prefix("error: ").unwrap_or(text);
    let text = text.split("\n\nFor more information").next().unwrap_or(text);
    // `--home` is global. If its variable is set, clap shows it as part of the command line.
    let text = text.replace(" --home <DIR>", "");
    let paragraphs = text.split("\n\n").map(|part| part.split_whitespace().collect::<Vec<_>>().join(" "));
    Failure::new(ErrorCode::Usage, format!("{}; see `{help}`", paragraphs.collect::<Vec<_>>().join(". ")))
}

/// The maximum length of a cell in characters. Labels of keys can have thousands.
const LONGEST: usize = 200;
/// The width below which a column isn't made narrower, in characters.
const NARROWEST: usize = 8;
/// The space between two columns.
const GAP: &str = "  ";

/// Formats a table. On a terminal that is too narrow for it, long cells have several lines.
pub(crate) fn table(heading: &[&str], rows: &[Vec<String>]) -> String {
    let width = io::stdout().is_terminal().then(|| tcgetwinsize(io::stdout()).ok()).flatten();
    table_within(width.map(|size| usize::from(size.ws_col)).filter(|width| *width > 0), heading, rows)
}

/// Formats a table for a terminal of this width, if one is given.
fn table_within(room: Option<usize>, heading: &[&str], rows: &[Vec<String>]) -> String {
    let heading: Vec<String> = heading.iter().map(|word| word.to_uppercase()).collect();
    let rows: Vec<Vec<String>> =
        rows.iter().map(|row| row.iter().map(|cell| shown(cell)).collect()).collect();
    let lines = || std::iter::once(&heading).chain(&rows);
    let mut widths: Vec<usize> = (0..heading.len())
        .map(|column| lines().map(|row| row[column].chars().count()).max().unwrap_or(0))
        .collect();
    let room = room.unwrap_or(usize::MAX);
    let longest_word =
        |column: usize| lines().flat_map(|row| words(&row[column])).map(len).max().unwrap_or(0);
    let whole_words: Vec<usize> = (0..widths.len()).map(longest_word).collect();
    for least in [whole_words, vec![NARROWEST; widths.len()]] {
        while widths.iter().sum::<usize>() + GAP.len() * (widths.len() - 1) > room {
            // The first column has the name of each row, which people copy.
            let wide = (1..widths.len()).filter(|column| widths[*column] > least[*column]);
            let Some(widest) = wide.max_by_key(|column| widths[*column]) else { break };
            widths[widest] -= 1;
        }
    }
    let mut text = String::new();
    for row in lines() {
        let cells: Vec<Vec<String>> =
            row.iter().zip(&widths).map(|(cell, width)| wrapped(cell, *width)).collect();
        for line in 0..cells.iter().map(Vec::len).max().unwrap_or(0) {
            let parts = cells.iter().zip(&widths).map(|(cell, width)| {
                let part = cell.get(line).map_or("", String::as_str);
                format!("{part:<width$}")
            });
            text.push_str(parts.collect::<Vec<_>>().join(GAP).trim_end());
            text.push('\n');
        }
    }
    text
}

/// Divides a cell into lines, between words if they aren't too long. There is at least one.
fn wrapped(cell: &str, width: usize) -> Vec<String> {
    let mut lines = vec![String::new()];
    for word in words(cell) {
        let mut line = lines.pop().unwrap_or_default();
        if !line.is_empty() && line.chars().count() + len(word) > width {
            lines.push(std::mem::take(&mut line));
        }
        line.push_str(word);
        while let Some((end, _)) = line.char_indices().nth(width.max(1)).filter(|_| len(&line) > width.max(1))
        {
            let rest = line.split_off(end);
            lines.push(std::mem::replace(&mut line, rest));
        }
        lines.push(line);
    }
    lines.iter().map(|line| line.trim_end().to_owned()).collect()
}

/// Returns the parts of a cell that should stay on one line, with the characters after them.
fn words(cell: &str) -> impl Iterator<Item = &str> {
    cell.split_inclusive([' ', '_', '/', ','])
}

/// Returns the length of a word without the space after it.
fn len(word: &str) -> usize {
    word.trim_end().chars().count()
}

/// Makes a cell visible and limits its length.
fn shown(cell: &str) -> String {
    let mut text = visible(&cell.chars().take(LONGEST).collect::<String>());
    if cell.chars().nth(LONGEST).is_some() {
        text.push_str("...");
    }
    text
}

/// Formats a time for people, in UTC.
pub(crate) fn time(seconds: u64) -> String {
    let DateTime { year, month, day, hour, minute, second } = DateTime::from_unix(seconds);
    format!("{year:04}-{month:02}-{day:02} {hour:02}:{minute:02}:{second:02}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_table_lines_up() {
        let rows = [vec!["app".into(), "x".into()], vec!["administrator".into(), "y".into()]];
        assert_eq!(table(&["name", "it"], &rows), "NAME           IT\napp            x\nadministrator  y\n");
    }

    /// Users choose the labels of their keys, and officers see them.
    #[test]
    fn a_table_steers_no_terminal_and_has_an_end() {
        let rows = [vec!["a\u{1b}[2J\nb\u{9b}".into()], vec!["x".repeat(100_000)]];
        let text = table(&["label"], &rows);
        assert_eq!(text.lines().count(), 3);
        assert_eq!(text.lines().nth(1), Some("a\\u{1b}[2J\\nb\\u{9b}"));
        assert_eq!(text.lines().nth(2).map(str::len), Some(LONGEST + 3));
    }

    #[test]
    fn text_that_hides_or_turns_around_is_escaped() {
        for (label, expected) in [
            ("\u{202e}ltr.exe", "\\u{202e}ltr.exe"),
            ("pay\u{200b}ments\u{feff}", "pay\\u{200b}ments\\u{feff}"),
            ("\u{2066}a\u{2069}\u{e0041}", "\\u{2066}a\\u{2069}\\u{e0041}"),
            ("Schlüssel 鍵 مفتاح 🔑", "Schlüssel 鍵 مفتاح 🔑"),
        ] {
            assert_eq!(table(&["label"], &[vec![label.into()]]).lines().nth(1), Some(expected));
            let printed = json(0, &label.into(), Style::Line);
            assert!(!printed.chars().any(|letter| is_hidden(letter) && letter != '\n'), "{printed}");
            assert_eq!(serde_json::from_str::<Value>(&printed).unwrap()["data"], label);
        }
    }

    #[test]
    fn a_narrow_terminal_gets_all_of_a_table() {
        let rows = [vec!["0x0000000000000005".into(), "a long label of a key".into(), "0a0b0c0d0e0f".into()]];
        let text = table_within(Some(40), &["key", "label", "id"], &rows);
        let expected = "\
KEY                 LABEL   ID
0x0000000000000005  a long  0a0b0c0d0e0f
                    label
                    of a
                    key
";
        assert_eq!(text, expected);
        // Words are divided only if nothing else helps.
        let text = table_within(Some(15), &["key", "label"], &[vec!["5".into(), "0123456789ab".into()]]);
        assert_eq!(text, "KEY  LABEL\n5    0123456789\n     ab\n");
        assert_eq!(table_within(Some(1), &["key"], &[vec!["long".into()]]), "KEY\nlong\n");
    }

    #[test]
    fn times_are_dates() {
        assert_eq!(time(1_795_350_241), "2026-11-22 12:24:01");
    }

    #[test]
    fn both_styles_are_the_same_json() {
        let data = serde_json::json!({"users": [{"username": "admin"}], "text": "two\nlines"});
        let [line, broad] = [Style::Line, Style::Pretty]
            .map(|style| serde_json::from_str::<Value>(&json(0, &data, style)).unwrap());
        assert_eq!(line, broad);
        assert_eq!(line["data"], data);
    }
}
