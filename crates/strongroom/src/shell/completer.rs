//! Completes words in interactive mode.

use std::borrow::Cow;

use rustyline::Context;
use rustyline::completion::{Completer, FilenameCompleter, Pair};
use rustyline::highlight::Highlighter;
use rustyline::hint::Hinter;
use rustyline::validate::Validator;
use strongroom_os::terminal::{self, BACKSLASH_QUOTES};

use super::grammar::Grammar;
use crate::completion::{self, Candidate, Candidates, Line};

/// Completes commands, options, values and file names.
pub(crate) struct Assistant {
    grammar: Grammar,
    files: FilenameCompleter,
}

impl Assistant {
    pub(super) fn new(grammar: Grammar) -> Self {
        Self { grammar, files: FilenameCompleter::new() }
    }
}

impl Completer for Assistant {
    type Candidate = Pair;

    fn complete(
        &self,
        line: &str,
        at: usize,
        context: &Context<'_>,
    ) -> rustyline::Result<(usize, Vec<Pair>)> {
        let Line { words: before, partial, start, .. } = Line::parse(&line[..at]);
        let (words, end) =
            match completion::complete(self.grammar.tree(), self.grammar.selector(), &before, &partial) {
                Candidates::Words(words) => (words, " "),
                Candidates::Prefixes(words) => (words, ""),
                Candidates::Files | Candidates::Directories | Candidates::Programs => {
                    return self.files.complete(line, at, context);
                }
            };
        let pair = |Candidate { text, .. }| {
            let quoted =
                if BACKSLASH_QUOTES { Line::default().quoted(&text)? } else { terminal::quoted(&text) };
            Some(Pair { replacement: quoted + end, display: text })
        };
        Ok((start, words.into_iter().filter_map(pair).collect()))
    }
}

impl Hinter for Assistant {
    type Hint = String;
}

impl Highlighter for Assistant {
    fn highlight<'l>(&self, line: &'l str, _at: usize) -> Cow<'l, str> {
        Cow::Borrowed(line)
    }
}

impl Validator for Assistant {}

impl rustyline::Helper for Assistant {}
