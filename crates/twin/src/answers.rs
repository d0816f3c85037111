//! The answers of one device, indexed by subject and question.
//!
//! A twin file is either *probed*, which means that `strongroom probe` wrote it, or handwritten. The probed
//! files of Strongroom's own profiles are built into this crate.

use std::collections::BTreeMap;

use rustc_hash::FxHashMap;
use strongroom_model::{AttributeType, Profile, Usage};

use crate::{Answer, Keyword, Kind, Origin, Question, Setting, Storage, Subject};

/// Includes the probed file of a built-in profile, which `tests/twin/profiles.rs` generates in six parts.
macro_rules! probed {
    ($profile:literal) => {
        concat!(
            include_str!(concat!("../profiles/", $profile, "/1-token.toml")),
            include_str!(concat!("../profiles/", $profile, "/2-operations.toml")),
            include_str!(concat!("../profiles/", $profile, "/3-templates.toml")),
            include_str!(concat!("../profiles/", $profile, "/4-combinations.toml")),
            include_str!(concat!("../profiles/", $profile, "/5-defaults.toml")),
            include_str!(concat!("../profiles/", $profile, "/6-access.toml")),
        )
    };
}

/// The probed file of the `standard` profile. It's a separate item so that the module, which needs only this
/// file, doesn't link the files of the other profiles.
pub(crate) static STANDARD: &str = probed!("standard");

/// The content of a twin file.
#[derive(Clone, Debug, Default)]
pub struct Answers {
    /// The table of each subject, sorted by question.
    pub(crate) tables: FxHashMap<Subject, Vec<Entry>>,
    /// The random ID of the probe run that is writing the file, or `None` if that run has finished. The run's
    /// objects have the ID in their labels, so that a resumed run can find and delete them.
    pub unfinished: Option<u32>,
}

/// A question with its answer.
#[derive(Clone, Debug)]
pub(crate) struct Entry {
    pub(crate) question: Question,
    pub(crate) answer: Answer,
    /// The question's line number in the file, or 0 if the entry wasn't read from a file.
    pub(crate) line: u32,
}

impl Answers {
    /// Returns the answers of a cluster with a built-in profile and its default options.
    pub fn of_profile(profile: Profile) -> Self {
        let text = match profile {
            Profile::Standard => STANDARD,
            Profile::CloudHsm => probed!("cloudhsm"),
            Profile::Strict => probed!("strict"),
        };
        text.parse().expect("the probe wrote the built-in files")
    }

    /// Returns the answer to exactly this question. [`Self::effective`] also considers more general
    /// questions.
    pub fn get(&self, subject: Subject, question: impl Into<Question>) -> Option<&Answer> {
        self.entry(subject, question.into()).map(|entry| &entry.answer)
    }

    /// Returns whether the answer to a question is [`Answer::Ok`].
    pub fn accepts(&self, subject: Subject, question: impl Into<Question>) -> bool {
        self.get(subject, question) == Some(&Answer::Ok)
    }

    /// Returns whether the answer to a question is an error code.
    pub fn rejects(&self, subject: Subject, question: impl Into<Question>) -> bool {
        self.get(subject, question).and_then(Answer::code).is_some()
    }

    /// Adds or replaces an answer.
    pub fn insert(&mut self, subject: Subject, question: Question, answer: Answer) {
        debug_assert!(
            subject.supports_question(question) && subject.supports_answer(question, &answer),
            "{subject}: {question} is {answer}"
        );

        let table = self.tables.entry(subject).or_default();
        let entry = Entry { question, answer, line: 0 };
        match table.binary_search_by_key(&question, |entry| entry.question) {
            Ok(index) => table[index] = entry,
            Err(index) => table.insert(index, entry),
        }
    }

    /// Returns all answers, sorted by subject and question.
    pub fn iter(&self) -> impl Iterator<Item = (Subject, Question, &Answer)> {
        self.sorted_tables()
            .into_iter()
            .flat_map(|(subject, table)| table.iter().map(|entry| (*subject, entry.question, &entry.answer)))
    }

    /// Returns the number of answers.
    pub fn count(&self) -> usize {
        self.tables.values().map(Vec::len).sum()
    }

    /// Returns the permissive settings, such as `SIGN=true` or `SENSITIVE=false`, that the device accepts one
    /// at a time when it creates `kind`. The question `all` combines them in one call.
    pub fn permissive_settings(&self, origin: Origin, kind: Kind) -> Vec<Setting> {
        let usages = Usage::ATTRIBUTES.into_iter().map(|usage| (usage, true));
        let candidates = usages.chain([
            (AttributeType::EXTRACTABLE, true),
            (AttributeType::SENSITIVE, false),
            (AttributeType::PRIVATE, false),
        ]);

        let mut accepted = Vec::new();
        for created_kind in origin.kinds(kind) {
            let subject = Subject::Template(Storage::Any, origin, created_kind);
            for (attribute, value) in candidates.clone() {
                if self.accepts(subject, Question::Flag(attribute, value)) {
                    let mut setting = Setting::new(attribute, value);
                    // A pair's combinations belong to its private key, so the other kind is the public key.
                    setting.is_public = created_kind != kind;
                    accepted.push(setting);
                }
            }
        }
        accepted
    }

    /// Returns the tables in the order in which they are written to a file.
    pub(crate) fn sorted_tables(&self) -> BTreeMap<&Subject, &Vec<Entry>> {
        self.tables.iter().collect()
    }

    /// Returns the entries of a subject, sorted by question.
    pub(crate) fn table(&self, subject: Subject) -> &[Entry] {
        self.tables.get(&subject).map_or(&[], Vec::as_slice)
    }

    pub(crate) fn entry(&self, subject: Subject, question: Question) -> Option<&Entry> {
        let table = self.table(subject);
        let index = table.binary_search_by_key(&question, |entry| entry.question).ok()?;
        Some(&table[index])
    }

    /// Returns the entry for a question, together with the subject whose table contains it.
    ///
    /// If there is no such entry, a more general one applies: `others` for an unlisted mechanism,
    /// `max-sessions` for `max-rw-sessions`, and the table for all objects instead of that for token objects.
    pub(crate) fn lookup(&self, subject: Subject, question: Question) -> Option<(Subject, &Entry)> {
        if let Some(entry) = self.entry(subject, question) {
            return Some((subject, entry));
        }

        let (subject, question) = match subject {
            Subject::Mechanisms => (subject, Keyword::Others.into()),
            Subject::Token if question == Keyword::MaxRwSessions.into() => {
                (subject, Keyword::MaxSessions.into())
            }
            _ => (subject.for_all_objects()?, question),
        };
        Some((subject, self.entry(subject, question)?))
    }

    /// Returns the answer to a question, or else the answer to the more general question that covers it.
    pub fn effective(&self, subject: Subject, question: Question) -> Option<&Answer> {
        self.lookup(subject, question).map(|(_, entry)| &entry.answer)
    }

    /// Returns whether the probe wrote the file. A file doesn't state this, so it counts as probed if it has
    /// all the token properties below. The probe always records them, and a handwritten file doesn't need to.
    pub(crate) fn is_probed(&self) -> bool {
        [
            Keyword::Manufacturer,
            Keyword::Model,
            Keyword::Firmware,
            Keyword::MaxSessions,
            Keyword::Rng,
            Keyword::DualOperations,
        ]
        .into_iter()
        .all(|property| self.get(Subject::Token, property).is_some())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn probed_files_are_written_as_they_were_read() {
        assert!(Answers::of_profile(Profile::Standard).to_string() == STANDARD);
    }
}
