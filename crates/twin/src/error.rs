//! The errors that make a twin file, the description of a device's behavior, unusable.

use std::io;

use strongroom_text::{NotText, visible};

use crate::{Answer, FORMAT, MAX_FILE_SIZE, Question, Subject};

/// The maximum number of characters that a message quotes from the file.
const MAX_QUOTED_CHARS: usize = 60;

/// The reason why a twin file can't be used. Callers print each message after "FILE can't be used: ", so "it"
/// in a message is the file.
#[derive(Debug, thiserror::Error)]
pub enum FileError {
    /// The file can't be read.
    #[error("{0}")]
    Io(#[from] io::Error),
    /// The file has more than [`MAX_FILE_SIZE`] bytes.
    #[error("it's larger than {} MiB, the limit for a twin file", MAX_FILE_SIZE >> 20)]
    TooLarge,
    /// The file isn't text in any supported encoding.
    #[error("it {0}")]
    NotText(NotText),
    /// The line with this number is invalid.
    #[error("line {0}: {1}")]
    Line(u32, LineError),
    /// The file has no answers, so its twin wouldn't differ from the `standard` profile.
    #[error("it contains no probe results; `strongroom probe` writes a twin file")]
    Empty,
    /// The probe that wrote the file didn't finish.
    #[error("it's unfinished; rerun the `strongroom probe` command to continue it")]
    Unfinished,
}

/// A mistake in one line of a twin file. A `String` in a variant is the offending text. `Expected` describes
/// the missing syntax.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum LineError {
    #[error("expected {0}")]
    Expected(&'static str),
    #[error("{} isn't a TOML string; put it in straight quotes, on one line", quote(.0))]
    InvalidString(String),

    #[error("{} needs a subject above it, such as [\"generate aes\"]", quote(.0))]
    MissingSubject(String),
    #[error("{} isn't a valid value for {name}", quote(.value))]
    InvalidSetting { name: String, value: String },
    /// Holds the format number that the file declares.
    #[error("format {0} is newer than format {FORMAT}, which this version reads; upgrade Strongroom")]
    NewerFormat(u32),

    #[error("unknown subject {}; docs/reference/twins.md lists them", quote(.0))]
    UnknownSubject(String),
    #[error("the subject {} must end in -public or -private", quote(.0))]
    MissingKeyClass(String),
    #[error("unknown result {}; docs/reference/twins.md lists them", quote(.0))]
    UnknownAnswer(String),
    #[error("unknown check {}; docs/reference/twins.md lists them", quote(.0))]
    UnknownQuestion(String),
    #[error("unknown mechanism {}; fix its name, or remove it if Strongroom doesn't support it", quote(.0))]
    UnknownMechanism(String),

    #[error("\"{question}\" isn't a check for \"{subject}\"; docs/reference/twins.md lists them")]
    MisplacedQuestion { subject: Subject, question: Question },
    #[error("\"{answer}\" isn't a possible result of \"{question}\" in \"{subject}\"")]
    MisplacedAnswer { subject: Subject, question: Question, answer: Answer },
    #[error("\"{question}\" has a different result in line {other_line}; remove one of them")]
    ConflictingAnswers { question: Question, other_line: u32 },
}

/// Quotes text from the file for a message. The text is shortened, and control characters are escaped.
fn quote(text: &str) -> String {
    let excerpt: String = text.chars().take(MAX_QUOTED_CHARS).collect();
    format!("\"{}\"", visible(&excerpt))
}
