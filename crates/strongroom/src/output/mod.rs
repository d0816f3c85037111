//! Prints results: text for people on a terminal, else JSON in the format of cloudhsm-cli.

pub(crate) mod suggestions;
mod table;
mod text;

use std::io::{self, IsTerminal, Write};

use serde_json::Value;
use strongroom_model::DateTime;
use strongroom_text::is_hidden;
pub(crate) use strongroom_text::visible;
pub(crate) use table::{Column, Row};
use text::Screen;
pub(crate) use text::{Text, abbreviated, paragraph, quoted_label, wrap_beside_heading};

use crate::args::OutputFormat;
use crate::cloudhsm_cli;
use crate::error::{CliError, ErrorCode, Hint};

/// The output of a command that succeeded.
#[derive(Debug)]
pub(crate) enum Output {
    /// A result for programs, `{"error_code":0,"data":...}`, and the same for people. [`Text::with`] creates it.
    TextAndJson(Value, String),
    /// Text that is printed as it is, in each form.
    Text(String),
    /// Nothing.
    Nothing,
    /// Nothing, after another program, whose exit code becomes ours.
    Exit(u8),
    /// Nothing, after the commands of an interactive session.
    InteractiveEnded {
        /// True if all of them succeeded.
        success: bool,
    },
}

/// The layout of JSON.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Style {
    /// On one line.
    Line,
    /// On several lines, for terminals.
    Pretty,
    /// On several lines, with the members in the order of cloudhsm-cli.
    CloudHsmCli,
}

/// Prints results and failures in the form that the user wants.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Printer {
    /// The form that the command line has asked for.
    pub(crate) format: OutputFormat,
    /// True if a person reads standard output.
    is_read: bool,
    style: Style,
}

impl Printer {
    /// The printer of cloudhsm-cli, which is the same for terminals and pipes.
    pub(crate) const CLOUDHSM_CLI: Self =
        Self { format: OutputFormat::Json, is_read: false, style: Style::CloudHsmCli };

    /// Returns the printer for a single command.
    pub(crate) fn new(format: OutputFormat) -> Self {
        Self { format, is_read: io::stdout().is_terminal(), style: Style::Line }
    }

    /// Returns the printer for a line of interactive mode. Lines that weren't typed get the output of a pipe.
    /// A line without `--json` and `--human` has this printer's form.
    pub(crate) fn for_line(self, format: OutputFormat, is_typed: bool) -> Self {
        if self.style == Style::CloudHsmCli {
            return self;
        }

        let format = if format == OutputFormat::Auto { self.format } else { format };
        let is_read = is_typed && io::stdout().is_terminal();
        Self { format, is_read, style: if is_read { Style::Pretty } else { Style::Line } }
    }

    /// Returns true if results are text.
    pub(crate) fn is_text(self) -> bool {
        self.format == OutputFormat::Human || (self.format == OutputFormat::Auto && self.is_read)
    }

    /// Returns true if failures are text on standard error. In a pipe they are JSON even with `--human`, which scripts rely on.
    pub(crate) fn has_text_errors(self) -> bool {
        self.is_read && self.is_text()
    }

    /// Prints the result of a command. Returns true if the command succeeded.
    pub(crate) fn print(self, outcome: Result<Output, CliError>) -> bool {
        match outcome {
            Ok(Output::TextAndJson(_, text)) if self.is_text() => write(&text, true),
            Ok(Output::TextAndJson(mut data, _)) => {
                suggestions::complete_json(&mut data);
                write(&json(0, &data, None, self.style), true)
            }
            Ok(Output::Text(text)) => write(&text, true),
            Ok(Output::Nothing) => write("", true),
            Ok(Output::Exit(code)) => write("", code == 0),
            Ok(Output::InteractiveEnded { success }) => write("", success),
            Err(error) if self.has_text_errors() => complain(&error.to_string(), [], error.hint()),
            Err(error) => {
                let message = suggestions::complete(&error.to_string());
                write(&json(1, &message.into(), error.hint(), self.style), false)
            }
        }
    }

    /// Prints clap's error about a command line, and names the command that prints `help`. Returns false.
    pub(crate) fn print_usage_error(self, error: &str, help: &str) -> bool {
        // `--home` is global. If its variable is set, clap shows it as part of the command line.
        let text = error.replace(" --home <DIR>", "");
        let text = text.strip_prefix("error: ").unwrap_or(&text);
        let text = text.split("\n\nFor more information").next().unwrap_or(text);
        if self.has_text_errors() {
            let (message, details) = text.split_once('\n').unwrap_or((text, ""));
            let see = CliError::new(ErrorCode::Usage, format!("See `{help}`")).to_string();
            return complain(message, details.lines().chain(["", &see]), None);
        }
        let paragraphs = text.split("\n\n").map(|part| part.split_whitespace().collect::<Vec<_>>().join(" "));
        let message = format!("{}; see `{help}`", paragraphs.collect::<Vec<_>>().join(". "));
        self.print(Err(CliError::new(ErrorCode::Usage, message)))
    }
}

/// Prints a warning on standard error, where it doesn't disturb programs that read the result.
pub(crate) fn warn(message: impl AsRef<str>) {
    let text = Text::on(Screen::of(&io::stderr())).paragraph(format!("warning: {}", message.as_ref()));
    let _ = io::stderr().write_all(text.lines.as_bytes());
}

/// Prints an error and further lines on standard error. Returns false.
fn complain<'d>(message: &str, details: impl IntoIterator<Item = &'d str>, remedy: Option<&Hint>) -> bool {
    let text = Text::on(Screen::of(&io::stderr())).warning(format!("error: {message}"));
    let mut text = details.into_iter().fold(text, Text::paragraph);
    if let Some(remedy) = remedy {
        text = text.blank_line().hint(remedy);
    }

    // The exit code says it, too.
    let _ = io::stderr().write_all(text.lines.as_bytes());
    false
}

/// Prints on standard output. Returns `success`, unless that fails.
fn write(text: &str, success: bool) -> bool {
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

/// Formats JSON with an error code, as cloudhsm-cli does. Under that name it has no remedy.
fn json(error_code: u8, data: &Value, remedy: Option<&Hint>, style: Style) -> String {
    let indented = |data: String| {
        format!("{{\n  \"error_code\": {error_code},\n  \"data\": {}\n}}\n", data.replace('\n', "\n  "))
    };
    let remedy = remedy.map(|remedy| Value::from(suggestions::complete(&remedy.to_string())));
    let member = |before: &str| remedy.as_ref().map(|remedy| format!("{before}{remedy}")).unwrap_or_default();

    let text = match style {
        Style::Line => format!("{{\"error_code\":{error_code},\"data\":{data}{}}}\n", member(",\"remedy\":")),
        Style::Pretty => indented(format!("{data:#}{}", member(",\n\"remedy\": "))),
        Style::CloudHsmCli => indented(cloudhsm_cli::member_order::format(data)),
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

/// Formats a string or a number of JSON for people. Null is empty.
pub(crate) fn plain_text(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        other => other.to_string(),
    }
}

/// Formats a time for people, in UTC.
pub(crate) fn format_time(seconds: u64) -> String {
    let DateTime { year, month, day, hour, minute, second } = DateTime::from_unix(seconds);
    format!("{year:04}-{month:02}-{day:02} {hour:02}:{minute:02}:{second:02}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_escapes_text_that_hides_or_turns_around() {
        for label in [
            "\u{202e}ltr.exe",
            "pay\u{200b}ments\u{feff}",
            "\u{2066}a\u{2069}\u{e0041}",
            "Schlüssel 鍵 مفتاح 🔑",
        ] {
            let printed = json(0, &label.into(), None, Style::Line);
            assert!(!printed.chars().any(|letter| is_hidden(letter) && letter != '\n'), "{printed}");
            assert_eq!(serde_json::from_str::<Value>(&printed).unwrap()["data"], label);
        }
    }

    #[test]
    fn times_are_dates() {
        assert_eq!(format_time(1_795_350_241), "2026-11-22 12:24:01");
    }

    #[test]
    fn both_styles_are_the_same_json() {
        let data = serde_json::json!({"users": [{"username": "admin"}], "text": "two\nlines"});
        let remedy = Hint { message: "Run:".to_owned(), commands: vec!["this".to_owned()] };
        let [line, broad] = [Style::Line, Style::Pretty]
            .map(|style| serde_json::from_str::<Value>(&json(0, &data, Some(&remedy), style)).unwrap());
        assert_eq!(line["remedy"], "Run:\n  this");
        assert_eq!(line, broad);
        assert_eq!(line["data"], data);
    }
}
