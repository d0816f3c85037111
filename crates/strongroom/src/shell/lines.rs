//! Reads the lines of interactive mode, with a line editor on a terminal and without one from a pipe or a
//! file.

use std::io::{self, IsTerminal};

use rustyline::error::ReadlineError;
use rustyline::history::FileHistory;
use rustyline::{Config, Editor};
use zeroize::Zeroizing;

use super::completer::CommandCompleter;
use super::grammar::Grammar;
use super::history;
use super::words::split;
use crate::error::{CliError, ErrorCode};
use crate::input;

type LineEditor = Editor<CommandCompleter, FileHistory>;

/// The source of the command lines in interactive mode.
pub(crate) enum Lines {
    /// A terminal, with editing, history and completion.
    Terminal(Box<LineEditor>),
    /// Standard input that isn't a terminal.
    Redirected,
}

impl Lines {
    /// Chooses the source for the process's standard input. `grammar` is used for completion.
    pub(crate) fn new(grammar: &Grammar) -> Result<Self, CliError> {
        if !io::stdin().is_terminal() {
            return Ok(Self::Redirected);
        }

        let editor = open_editor(grammar).map_err(|error| {
            CliError::new(ErrorCode::Input, format!("the terminal can't be used: {error}"))
        })?;
        Ok(Self::Terminal(Box::new(editor)))
    }

    pub(crate) const fn is_terminal(&self) -> bool {
        matches!(self, Self::Terminal(_))
    }

    /// Returns the next line, or `None` at the end of the input. Only a terminal shows the prompt.
    pub(crate) fn next(&mut self, prompt: &str) -> Result<Option<Zeroizing<String>>, CliError> {
        match self {
            Self::Terminal(editor) => read_from_editor(editor, prompt),
            Self::Redirected => {
                Ok(input::next_line()?.map(|line| Zeroizing::new(input::without_bom(&line).to_owned())))
            }
        }
    }
}

fn open_editor(grammar: &Grammar) -> Result<LineEditor, ReadlineError> {
    let config = Config::builder().max_history_size(history::MAX_LINES)?.build();
    let mut editor = Editor::with_config(config)?;
    editor.set_helper(Some(CommandCompleter::new(grammar.clone())));

    if let Some(file) = history::ensure_file() {
        // An unreadable history must not keep interactive mode from starting.
        let _ = editor.load_history(&file);
    }
    Ok(editor)
}

/// Reads a line from the terminal, and adds it to the history unless it contains a secret.
fn read_from_editor(editor: &mut LineEditor, prompt: &str) -> Result<Option<Zeroizing<String>>, CliError> {
    let line = loop {
        match editor.readline(prompt) {
            Ok(line) => break Zeroizing::new(line),
            // Ctrl-C discards the line and prompts again, as in a shell.
            Err(ReadlineError::Interrupted) => {}
            Err(ReadlineError::Eof) => return Ok(None),
            Err(error) => {
                return Err(CliError::new(ErrorCode::Input, format!("the terminal can't be read: {error}")));
            }
        }
    };

    // A line that can't be split isn't saved either, because it can't be checked for secrets.
    if split(&line).is_ok_and(|words| history::may_save(&words)) {
        add_to_history(editor, &line);
    }
    Ok(Some(line))
}

fn add_to_history(editor: &mut LineEditor, line: &str) {
    let is_added = editor.add_history_entry(line).unwrap_or(false);
    if let Some(file) = history::ensure_file()
        && is_added
    {
        // Each line is saved immediately, so that it survives a crash of the process. An unwritable history
        // must not keep the command from running.
        let _ = editor.append_history(&file);
    }
}
