//! Prompts the user for values that aren't secret, such as a confirmation or the path of a file.

use std::io::{self, Write};
use std::path::PathBuf;

use crate::error::{CliError, ErrorCode};
use crate::input;

/// Prints a question, and returns the next line of standard input without surrounding white space. The
/// question goes to standard error, because standard output is reserved for results.
pub(crate) fn ask(question: &str) -> Result<String, CliError> {
    // The reply can still be read if standard error is closed, so write errors are ignored.
    let mut stderr = io::stderr();
    let _ = write!(stderr, "{question}: ").and_then(|()| stderr.flush());

    let line = input::next_line()?.ok_or_else(|| {
        CliError::new(ErrorCode::Input, format!("{question:?} wasn't answered: standard input has ended"))
    })?;
    Ok(input::without_bom(&line).trim().to_owned())
}

/// Prompts for the path of a file. An empty reply is an error.
pub(crate) fn ask_path(question: &str) -> Result<PathBuf, CliError> {
    let reply = ask(question)?;
    if reply.is_empty() {
        return Err(CliError::new(ErrorCode::Usage, format!("{question:?} needs the path of a file")));
    }
    Ok(reply.into())
}
