//! Prints the results of commands: as text on a terminal, and otherwise as JSON in cloudhsm-cli's format.
//!
//! A command builds a [`Text`] and attaches the equivalent JSON with [`Text::with_json`]. The [`Printer`]
//! then chooses one of the two.

pub(crate) mod suggestions;
mod table;
mod text;

use std::io::{self, IsTerminal, Write};

use serde_json::Value;
use strongroom_model::DateTime;
use strongroom_text::is_hidden;
pub(crate) use strongroom_text::visible;

pub(crate) use self::table::{Column, Row};
use self::text::Screen;
pub(crate) use self::text::{Text, abbreviated, paragraph, quoted_label, wrap_beside_heading};
use crate::args::OutputFormat;
use crate::cloudhsm_cli;
use crate::error::{CliError, ErrorCode, Hint};

/// The `error_code` in the JSON output of a successful command.
const JSON_SUCCESS: u8 = 0;
/// The `error_code` in the JSON output of a failed command.
const JSON_FAILURE: u8 = 1;

/// The output of a command that didn't fail with a [`CliError`].
#[derive(Debug)]
pub(crate) enum Output {
    /// A result in both formats. The JSON is printed as `{"error_code":0,"data":...}`.
    TextAndJson { text: String, data: Value },
    /// Text that is printed unchanged, whatever the output format is.
    Text(String),
    /// The command succeeded and prints nothing.
    Nothing,
    /// The process exits with this code, such as that of a child process, and prints nothing more.
    Exit(u8),
    /// Interactive mode has ended, and has already printed the result of each command.
    InteractiveEnded {
        /// Whether all commands succeeded.
        success: bool,
    },
}

/// The layout of JSON output.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum JsonStyle {
    /// A single line.
    Line,
    /// Indented, for terminals.
    Pretty,
    /// Indented, with the members in cloudhsm-cli's order.
    CloudHsmCli,
}

/// Prints results and errors in the format that the user has selected.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Printer {
    /// The format that the command line selects.
    pub(crate) format: OutputFormat,
    /// Whether standard output is treated as a terminal that a person reads.
    is_terminal: bool,
    json_style: JsonStyle,
}

impl Printer {
    /// The printer that imitates cloudhsm-cli, which prints the same JSON to terminals and pipes.
    pub(crate) const CLOUDHSM_CLI: Self =
        Self { format: OutputFormat::Json, is_terminal: false, json_style: JsonStyle::CloudHsmCli };

    /// Returns the printer for a single command.
    pub(crate) fn new(format: OutputFormat) -> Self {
        Self { format, is_terminal: io::stdout().is_terminal(), json_style: JsonStyle::Line }
    }

    /// Returns the printer for one line of interactive mode.
    ///
    /// A line without `--json` or `--human` inherits this printer's format. `is_typed` is whether the user
    /// typed the line at a terminal. If not, standard output is treated as a pipe.
    pub(crate) fn for_line(self, line_format: OutputFormat, is_typed: bool) -> Self {
        if self.json_style == JsonStyle::CloudHsmCli {
            return self;
        }

        let format = if line_format == OutputFormat::Auto { self.format } else { line_format };
        let is_terminal = is_typed && io::stdout().is_terminal();
        let json_style = if is_terminal { JsonStyle::Pretty } else { JsonStyle::Line };
        Self { format, is_terminal, json_style }
    }

    /// Returns whether results are printed as text instead of JSON.
    pub(crate) fn is_text(self) -> bool {
        match self.format {
            OutputFormat::Human => true,
            OutputFormat::Json => false,
            OutputFormat::Auto => self.is_terminal,
        }
    }

    /// Returns whether errors are printed as text on standard error. In a pipe, errors are JSON even with
    /// `--human`, and scripts rely on this.
    pub(crate) fn has_text_errors(self) -> bool {
        self.is_terminal && self.is_text()
    }

    /// Prints the result of a command. Returns whether the command succeeded and its output could be written.
    pub(crate) fn print(self, result: Result<Output, CliError>) -> bool {
        match result {
            Ok(output) => self.print_output(output),
            Err(error) => {
                self.print_error(&error);
                false
            }
        }
    }

    /// Prints clap's message about an invalid command line, and refers the user to `help_command`.
    pub(crate) fn print_usage_error(self, clap_message: &str, help_command: &str) {
        // Clap lists `--home` in the usage line whenever its environment variable is set. The user didn't
        // type it, so it's removed, along with clap's own prefix and reference to the help.
        let text = clap_message.replace(" --home <DIR>", "");
        let text = text.strip_prefix("error: ").unwrap_or(&text);
        let text = text.split("\n\nFor more information").next().unwrap_or(text);

        if self.has_text_errors() {
            let (message, details) = text.split_once('\n').unwrap_or((text, ""));
            let see_help = CliError::new(ErrorCode::Usage, format!("See `{help_command}`")).to_string();
            print_error_text(message, details.lines().chain(["", &see_help]), None);
            return;
        }

        let paragraphs: Vec<String> = text.split("\n\n").map(collapse_whitespace).collect();
        let message = format!("{}; see `{help_command}`", paragraphs.join(". "));
        self.print_error(&CliError::new(ErrorCode::Usage, message));
    }

    fn print_output(self, output: Output) -> bool {
        match output {
            Output::TextAndJson { text, .. } if self.is_text() => write_stdout(&text),
            Output::TextAndJson { mut data, .. } => {
                suggestions::complete_json(&mut data);
                write_stdout(&format_json(JSON_SUCCESS, &data, None, self.json_style))
            }
            Output::Text(text) => write_stdout(&text),
            Output::Nothing => flush_stdout(),
            Output::Exit(code) => flush_stdout() && code == 0,
            Output::InteractiveEnded { success } => flush_stdout() && success,
        }
    }

    fn print_error(self, error: &CliError) {
        if self.has_text_errors() {
            print_error_text(&error.to_string(), [], error.hint());
        } else {
            let message = suggestions::complete(&error.to_string());
            write_stdout(&format_json(JSON_FAILURE, &message.into(), error.hint(), self.json_style));
        }
    }
}

/// Prints a warning on standard error, where it doesn't disturb programs that parse the result.
pub(crate) fn warn(message: impl AsRef<str>) {
    let text = Text::on(Screen::detect(&io::stderr())).paragraph(format!("warning: {}", message.as_ref()));
    let _ = io::stderr().write_all(text.lines.as_bytes());
}

/// Prints an error message on standard error, followed by the lines in `details` and the hint.
fn print_error_text<'d>(message: &str, details: impl IntoIterator<Item = &'d str>, hint: Option<&Hint>) {
    let mut text = Text::on(Screen::detect(&io::stderr())).warning(format!("error: {message}"));
    for line in details {
        text = text.paragraph(line);
    }
    if let Some(hint) = hint {
        text = text.blank_line().hint(hint);
    }

    // If standard error can't be written, the exit code still reports the failure.
    let _ = io::stderr().write_all(text.lines.as_bytes());
}

/// Writes to standard output and flushes it. Returns false if that fails.
fn write_stdout(text: &str) -> bool {
    match io::stdout().write_all(text.as_bytes()).and_then(|()| io::stdout().flush()) {
        Ok(()) => true,
        // A reader such as `head` closes the pipe once it has read enough, which isn't a failure.
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => true,
        Err(error) => {
            let _ = writeln!(io::stderr(), "the output can't be written: {error}");
            false
        }
    }
}

fn flush_stdout() -> bool {
    write_stdout("")
}

fn collapse_whitespace(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Wraps `data` in cloudhsm-cli's envelope, `{"error_code":N,"data":...}`.
///
/// A hint becomes the additional member `remedy`, except in the style that imitates cloudhsm-cli exactly.
fn format_json(error_code: u8, data: &Value, hint: Option<&Hint>, style: JsonStyle) -> String {
    let hint = hint.map(|hint| Value::from(suggestions::complete(&hint.to_string())));

    let json = match style {
        JsonStyle::Line => {
            let hint_member = hint.map(|hint| format!(",\"remedy\":{hint}")).unwrap_or_default();
            format!("{{\"error_code\":{error_code},\"data\":{data}{hint_member}}}\n")
        }
        JsonStyle::Pretty => {
            // The hint is appended to the data, so that `indented_envelope` indents both.
            let hint_member = hint.map(|hint| format!(",\n\"remedy\": {hint}")).unwrap_or_default();
            indented_envelope(error_code, &format!("{data:#}{hint_member}"))
        }
        JsonStyle::CloudHsmCli => indented_envelope(error_code, &cloudhsm_cli::member_order::format(data)),
    };
    escape_hidden_characters(json)
}

fn indented_envelope(error_code: u8, data: &str) -> String {
    format!("{{\n  \"error_code\": {error_code},\n  \"data\": {}\n}}\n", data.replace('\n', "\n  "))
}

/// Replaces control and invisible characters with `\u` escapes, because JSON is also read on terminals.
///
/// Apart from line feeds, such characters occur only inside JSON strings, so the parsed value doesn't change.
fn escape_hidden_characters(json: String) -> String {
    if !json.contains(needs_escape) {
        return json;
    }

    let mut escaped = String::with_capacity(json.len());
    for character in json.chars() {
        if needs_escape(character) {
            for unit in character.encode_utf16(&mut [0; 2]) {
                escaped.push_str(&format!("\\u{unit:04x}"));
            }
        } else {
            escaped.push(character);
        }
    }
    escaped
}

fn needs_escape(character: char) -> bool {
    is_hidden(character) && character != '\n'
}

/// Formats a JSON value for text output: a string without its quotes, and null as the empty string.
pub(crate) fn plain_text(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        _ => value.to_string(),
    }
}

/// Formats a Unix timestamp as `YYYY-MM-DD hh:mm:ss`, in UTC.
pub(crate) fn format_time(seconds: u64) -> String {
    let DateTime { year, month, day, hour, minute, second } = DateTime::from_unix(seconds);
    format!("{year:04}-{month:02}-{day:02} {hour:02}:{minute:02}:{second:02}")
}

/// Iterates over a JSON array. Any other value, such as that of a missing member, has no elements.
pub(crate) fn elements(array: &Value) -> impl Iterator<Item = &Value> {
    array.as_array().into_iter().flatten()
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
            let printed = format_json(0, &label.into(), None, JsonStyle::Line);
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
        let hint = Hint { message: "Run:".to_owned(), commands: vec!["this".to_owned()] };
        let [line, broad] = [JsonStyle::Line, JsonStyle::Pretty]
            .map(|style| serde_json::from_str::<Value>(&format_json(0, &data, Some(&hint), style)).unwrap());
        assert_eq!(line["remedy"], "Run:\n  this");
        assert_eq!(line, broad);
        assert_eq!(line["data"], data);
    }
}
