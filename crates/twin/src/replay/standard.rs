//! What the cluster behind a twin would answer. A process needs few of these tables, so each is parsed at its
//! first use.

use once_cell::race::OnceBox;
use rustc_hash::FxHashMap;

use crate::answers::{Entry, STANDARD};
use crate::{Answer, Answers, Question, Subject};

/// The text of each table, and its content. A lock around that could stay locked in a forked child.
#[derive(Debug)]
pub(super) struct Standard(FxHashMap<Subject, (&'static str, OnceBox<Answers>)>);

impl Standard {
    pub(super) fn new() -> Self {
        // The writer puts an empty line before each table.
        let tables = STANDARD.split("\n\n").filter_map(|text| {
            let (name, _) = text.strip_prefix('[')?.split_once(']')?;
            Some((Subject::parse(name.trim_matches('"'))?, (text, OnceBox::new())))
        });
        Self(tables.collect())
    }

    /// As [`Answers::effective`].
    pub(super) fn get(&self, subject: Subject, question: impl Into<Question> + Copy) -> Option<&Answer> {
        let find = |subject| self.parsed(subject)?.get(subject, question);
        find(subject).or_else(|| find(subject.general()?))
    }

    pub(super) fn accepts(&self, subject: Subject, question: impl Into<Question> + Copy) -> bool {
        self.get(subject, question) == Some(&Answer::Ok)
    }

    pub(super) fn table(&self, subject: Subject) -> &[Entry] {
        self.parsed(subject).map_or(&[], |answers| answers.table(subject))
    }

    fn parsed(&self, subject: Subject) -> Option<&Answers> {
        let (text, answers) = self.0.get(&subject)?;
        Some(answers.get_or_init(|| Box::new(text.parse().expect("the probe wrote the built-in files"))))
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
