//! Reads the lines of interactive mode, from a terminal or from standard input.

use std::io::{self, IsTerminal};

use rustyline::error::ReadlineError;
use rustyline::history::FileHistory;
use rustyline::{Config, Editor};
use zeroize::Zeroizing;

use super::completer::Assistant;
use super::grammar::Grammar;
use super::history;
use super::words::split;
use crate::error::{CliError, ErrorCode};
use crate::input;

/// A source of lines.
pub(crate) enum Lines {
    /// A terminal, with editing, history and completion.
    Typed(Box<Editor<Assistant, FileHistory>>),
    /// Standard input.
    Read,
}

impl Lines {
    pub(crate) fn new(grammar: &Grammar) -> Result<Self, CliError> {
        if !io::stdin().is_terminal() {
            return Ok(Self::Read);
        }
        let failed = |error: ReadlineError| {
            CliError::new(ErrorCode::Input, format!("the terminal can't be used: {error}"))
        };
        let config = Config::builder().max_history_size(history::KEPT).map_err(failed)?.build();
        let mut editor = Editor::with_config(config).map_err(failed)?;
        editor.set_helper(Some(Assistant::new(grammar.clone())));
        if let Some(file) = history::file() {
            // Interactive mode works without a history.
            let _ = editor.load_history(&file);
        }
        Ok(Self::Typed(Box::new(editor)))
    }

    /// Returns true for a terminal.
    pub(crate) const fn is_terminal(&self) -> bool {
        matches!(self, Self::Typed(_))
    }

    /// Returns the next line, or `None` at the end. Lines with a password aren't added to the history.
    pub(crate) fn next(&mut self, prompt: &str) -> Result<Option<Zeroizing<String>>, CliError> {
        let Self::Typed(editor) = self else { return read() };
        loop {
            match editor.readline(prompt).map(Zeroizing::new) {
                Ok(line) => {
                    if split(&line).is_ok_and(|words| history::may_keep(&words)) {
                        remember(editor, &line);
                    }
                    return Ok(Some(line));
                }
                // Ctrl-C discards the line, as in a shell.
                Err(ReadlineError::Interrupted) => {}
                Err(ReadlineError::Eof) => return Ok(None),
                Err(error) => {
                    return Err(CliError::new(
                        ErrorCode::Input,
                        format!("the terminal can't be read: {error}"),
                    ));
                }
            }
        }
    }
}

fn remember(editor: &mut Editor<Assistant, FileHistory>, line: &str) {
    let added = editor.add_history_entry(line).unwrap_or(false);
    if let Some(file) = history::file().filter(|_| added) {
        // Appending now keeps the line even if the process crashes later.
        let _ = editor.append_history(&file);
    }
}

fn read() -> Result<Option<Zeroizing<String>>, CliError> {
    Ok(input::next_line()?.map(|line| Zeroizing::new(input::without_bom(&line).to_owned())))
}
