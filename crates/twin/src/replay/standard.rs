//! The answers of the `standard` profile, from its built-in twin file.
//!
//! A [`Twin`](crate::Twin) imitates a device on top of a cluster with this profile, so these answers tell it
//! how the cluster behaves. A process needs only a few of the tables, so each is parsed on first use.

use once_cell::race::OnceBox;
use rustc_hash::FxHashMap;

use crate::answers::{Entry, STANDARD};
use crate::{Answer, Answers, Question, Subject};

/// The tables of the built-in file, by subject.
#[derive(Debug)]
pub(super) struct Standard(FxHashMap<Subject, LazyTable>);

#[derive(Debug)]
struct LazyTable {
    text: &'static str,
    /// The parsed `text`. This cell is lock-free, because a child that is forked while another thread holds a
    /// lock would wait for that lock forever.
    parsed: OnceBox<Answers>,
}

impl Standard {
    /// Splits the built-in file into its tables, and parses only their headers.
    pub(super) fn new() -> Self {
        // An empty line precedes each table. The text before the first table has no `[` and is skipped.
        let tables = STANDARD.split("\n\n").filter_map(|text| {
            let (name, _) = text.strip_prefix('[')?.split_once(']')?;
            let subject = Subject::parse(name.trim_matches('"'))?;
            Some((subject, LazyTable { text, parsed: OnceBox::new() }))
        });
        Self(tables.collect())
    }

    /// Returns the answer to a question. A subject for token objects falls back to the table for all objects.
    pub(super) fn get(&self, subject: Subject, question: impl Into<Question>) -> Option<&Answer> {
        let question = question.into();
        self.get_exact(subject, question).or_else(|| self.get_exact(subject.for_all_objects()?, question))
    }

    /// Returns whether the answer to a question is [`Answer::Ok`].
    pub(super) fn accepts(&self, subject: Subject, question: impl Into<Question>) -> bool {
        self.get(subject, question) == Some(&Answer::Ok)
    }

    /// Returns the entries of a subject, sorted by question.
    pub(super) fn table(&self, subject: Subject) -> &[Entry] {
        self.parsed(subject).map_or(&[], |answers| answers.table(subject))
    }

    fn get_exact(&self, subject: Subject, question: Question) -> Option<&Answer> {
        self.parsed(subject)?.get(subject, question)
    }

    /// Returns answers that contain just this subject's table, and parses the table on first use.
    fn parsed(&self, subject: Subject) -> Option<&Answers> {
        let LazyTable { text, parsed } = self.0.get(&subject)?;
        Some(parsed.get_or_init(|| Box::new(text.parse().expect("the probe wrote the built-in files"))))
    }
}

#[cfg(test)]
mod tests {
    use strongroom_model::Profile;

    use super::*;

    #[test]
    fn lazy_tables_have_all_answers_of_the_file() {
        let lazy = Standard::new();
        for (subject, question, answer) in Answers::of_profile(Profile::Standard).iter() {
            assert_eq!(lazy.get(subject, question), Some(answer), "{subject}: {question}");
        }
    }
}
