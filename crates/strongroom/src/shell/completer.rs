//! Connects the completion of command lines to the line editor of interactive mode.

use std::borrow::Cow;

use rustyline::Context;
use rustyline::completion::{Completer, FilenameCompleter, Pair};
use rustyline::highlight::Highlighter;
use rustyline::hint::Hinter;
use rustyline::validate::Validator;
use strongroom_os::terminal::{self, BACKSLASH_ESCAPES};

use super::grammar::Grammar;
use crate::completion::{self, Candidate, Candidates, Line};

/// Completes commands, options, values and file names when the user presses Tab.
pub(crate) struct CommandCompleter {
    grammar: Grammar,
    files: FilenameCompleter,
}

impl CommandCompleter {
    pub(super) fn new(grammar: Grammar) -> Self {
        Self { grammar, files: FilenameCompleter::new() }
    }
}

impl Completer for CommandCompleter {
    type Candidate = Pair;

    fn complete(
        &self,
        line: &str,
        cursor: usize,
        context: &Context<'_>,
    ) -> rustyline::Result<(usize, Vec<Pair>)> {
        let Line { words, partial, partial_start, .. } = Line::parse(&line[..cursor]);

        let completion =
            completion::complete(self.grammar.definition(), self.grammar.selector(), &words, &partial);
        let (candidates, suffix) = match completion {
            Candidates::Words(candidates) => (candidates, " "),
            Candidates::Prefixes(candidates) => (candidates, ""),
            Candidates::Files | Candidates::Folders | Candidates::Programs => {
                return self.files.complete(line, cursor, context);
            }
        };

        let pairs = candidates.into_iter().filter_map(|candidate| to_pair(candidate, suffix));
        Ok((partial_start, pairs.collect()))
    }
}

// Rustyline's `Helper` requires the following traits too. Interactive mode has no hints, highlighting or
// validation.
impl rustyline::Helper for CommandCompleter {}

impl Hinter for CommandCompleter {
    type Hint = String;
}

impl Highlighter for CommandCompleter {
    fn highlight<'l>(&self, line: &'l str, _cursor: usize) -> Cow<'l, str> {
        Cow::Borrowed(line)
    }
}

impl Validator for CommandCompleter {}

/// Converts a candidate into the text that the editor lists, and the quoted text that it inserts. `suffix`
/// follows the inserted text.
fn to_pair(candidate: Candidate, suffix: &str) -> Option<Pair> {
    let text = candidate.text;

    // The insertion replaces the whole word including any opening quote, so it's escaped as on an empty line.
    // On Windows, where a backslash escapes nothing, it's put in quotes instead.
    let quoted = if BACKSLASH_ESCAPES { Line::default().quoted(&text)? } else { terminal::quoted(&text) };
    Some(Pair { replacement: quoted + suffix, display: text })
}
