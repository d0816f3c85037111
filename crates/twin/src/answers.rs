//! All answers of one device.

use std::collections::BTreeMap;

use rustc_hash::FxHashMap;
use strongroom_model::{AttributeType, Profile, Usage};

use crate::{Answer, Kind, Origin, Question, Setting, Storage, Subject, Word};

/// Joins the parts of a built-in profile's file, which `tests/twin/profiles.rs` writes.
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

/// The probed file of `standard`. It has its own name, so that the module doesn't link the other two.
pub(crate) static STANDARD: &str = probed!("standard");

/// The content of a twin's file.
#[derive(Clone, Debug, Default)]
pub struct Answers {
    /// Each table is sorted by its questions.
    pub(crate) tables: FxHashMap<Subject, Vec<Entry>>,
    /// Until the probe has finished, the random number in the labels of its objects.
    pub unfinished: Option<u32>,
}

#[derive(Clone, Debug)]
pub(crate) struct Entry {
    pub(crate) question: Question,
    pub(crate) answer: Answer,
    /// The question's line in the file; 0 if it's from none.
    pub(crate) line: u32,
}

impl Answers {
    /// Returns what the probe finds in a cluster with a built-in profile and its default options.
    pub fn of_profile(profile: Profile) -> Self {
        let text = match profile {
            Profile::Standard => STANDARD,
            Profile::CloudHsm => probed!("cloudhsm"),
            Profile::Strict => probed!("strict"),
        };
        text.parse().expect("the probe wrote the built-in files")
    }

    /// Returns the answer to a question.
    pub fn get(&self, subject: Subject, question: impl Into<Question>) -> Option<&Answer> {
        self.entry(subject, question.into()).map(|entry| &entry.answer)
    }

    /// Reports whether the answer is [`Answer::Ok`].
    pub fn accepts(&self, subject: Subject, question: impl Into<Question>) -> bool {
        self.get(subject, question) == Some(&Answer::Ok)
    }

    /// Reports whether the answer is a return code.
    pub fn refuses(&self, subject: Subject, question: impl Into<Question>) -> bool {
        self.get(subject, question).and_then(Answer::code).is_some()
    }

    /// Adds or replaces an answer.
    pub fn insert(&mut self, subject: Subject, question: Question, answer: Answer) {
        debug_assert!(
            subject.has(question) && subject.allows(question, &answer),
            "{subject}: {question} is {answer}"
        );
        let table = self.tables.entry(subject).or_default();
        let entry = Entry { question, answer, line: 0 };
        match table.binary_search_by_key(&question, |entry| entry.question) {
            Ok(at) => table[at] = entry,
            Err(at) => table.insert(at, entry),
        }
    }

    /// Returns all answers, in the order of the file.
    pub fn iter(&self) -> impl Iterator<Item = (Subject, Question, &Answer)> {
        self.sorted()
            .into_iter()
            .flat_map(|(subject, table)| table.iter().map(|entry| (*subject, entry.question, &entry.answer)))
    }

    /// Returns the number of answers.
    pub fn count(&self) -> usize {
        self.tables.values().map(Vec::len).sum()
    }

    /// Returns the permissions that the device grants one by one. The question `all` asks for them at once.
    pub fn permissions(&self, origin: Origin, kind: Kind) -> Vec<Setting> {
        let usages =
            Usage::ATTRIBUTES.into_iter().chain([AttributeType::EXTRACTABLE]).map(|usage| (usage, true));
        let wanted = usages.chain([(AttributeType::SENSITIVE, false), (AttributeType::PRIVATE, false)]);
        let mut granted = Vec::new();
        for half in origin.kinds(kind) {
            for (attribute, value) in wanted.clone() {
                if self
                    .accepts(Subject::Template(Storage::Any, origin, half), Question::Flag(attribute, value))
                {
                    let mut setting = Setting::new(attribute, value);
                    setting.is_public = half != kind;
                    granted.push(setting);
                }
            }
        }
        granted
    }

    pub(crate) fn sorted(&self) -> BTreeMap<&Subject, &Vec<Entry>> {
        self.tables.iter().collect()
    }

    pub(crate) fn table(&self, subject: Subject) -> &[Entry] {
        self.tables.get(&subject).map_or(&[], Vec::as_slice)
    }

    pub(crate) fn entry(&self, subject: Subject, question: Question) -> Option<&Entry> {
        let table = self.table(subject);
        table.binary_search_by_key(&question, |entry| entry.question).ok().map(|at| &table[at])
    }

    /// Returns a question's entry, or else the more general one that covers it, with its subject.
    pub(crate) fn lookup(&self, subject: Subject, question: Question) -> Option<(Subject, &Entry)> {
        let find = |subject, question| Some((subject, self.entry(subject, question)?));
        find(subject, question).or_else(|| match subject {
            Subject::Mechanisms => find(subject, Word::Others.into()),
            Subject::Token if question == Word::MaxRwSessions.into() => {
                find(subject, Word::MaxSessions.into())
            }
            _ => find(subject.general()?, question),
        })
    }

    /// Returns a question's answer, or else that of the more general question that covers it.
    pub fn effective(&self, subject: Subject, question: Question) -> Option<&Answer> {
        self.lookup(subject, question).map(|(_, entry)| &entry.answer)
    }

    /// Reports whether the probe wrote the file, judging by a set of facts that no handwritten one needs.
    pub(crate) fn is_probed(&self) -> bool {
        [Word::Manufacturer, Word::Model, Word::Firmware, Word::MaxSessions, Word::Rng, Word::DualOperations]
            .into_iter()
            .all(|fact| self.get(Subject::Token, fact).is_some())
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
