//! Asks questions whose answers aren't secret.

use std::io::{self, Write};
use std::path::PathBuf;

use crate::error::{CliError, ErrorCode};
use crate::input;

/// Asks for a line of standard input. The question goes to standard error, because standard output has only results.
pub(crate) fn ask(question: &str) -> Result<String, CliError> {
    let mut output = io::stderr();
    // Standard error may be closed.
    let _ = write!(output, "{question}: ").and_then(|()| output.flush());
    let line = input::next_line()?.ok_or_else(|| {
        CliError::new(ErrorCode::Input, format!("{question:?} got no answer: standard input has ended"))
    })?;
    Ok(input::without_bom(&line).trim().to_owned())
}

/// Asks for the path of a file.
pub(crate) fn ask_path(question: &str) -> Result<PathBuf, CliError> {
    let answer = ask(question)?;
    if answer.is_empty() {
        return Err(CliError::new(ErrorCode::Usage, format!("{question:?} needs the path of a file")));
    }
    Ok(answer.into())
}
