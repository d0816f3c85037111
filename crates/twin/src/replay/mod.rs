//! Applies a device's answers to calls. Nothing here knows any one device.
//!
//! A twin only changes what the module sends and reports, so it can do nothing that the application couldn't.
//! Each check returns all refusals of a call, the one that takes effect first.

mod attribute_values;
mod ineffective;
mod operations;
mod protection;
mod sessions;
mod standard;
mod templates;

use std::fmt;

use strongroom_model::{Function, ReturnCode};

pub use self::attribute_values::{Object, Provenance, Reading};
use self::standard::Standard;
pub use self::templates::Change;
use crate::answers::Entry;
use crate::{Answer, Answers, FileError, Question, Subject, Word};

/// The mistakes that the module or a node detects itself. A twin only replaces their return codes.
const MISTAKES: [Word; 9] = [
    Word::NotSerial,
    Word::Idle,
    Word::Twice,
    Word::NoObject,
    Word::Prohibited,
    Word::NoUsage,
    Word::Damaged,
    Word::TooShort,
    Word::Unextractable,
];

/// A device, as far as its answers describe it.
#[derive(Debug)]
pub struct Twin {
    device: Answers,
    standard: Standard,
    weak_defaults: bool,
}

/// An answer that makes a call fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Refusal {
    /// The question's subject.
    pub subject: Subject,
    /// The question.
    pub question: Question,
    /// The code that the function returns.
    pub code: ReturnCode,
    /// True if an `Init` function leaves the refusal to the next call.
    pub is_later: bool,
    /// The line in the file.
    pub line: u32,
}

impl Twin {
    /// Creates the twin of a device. With `weak_defaults`, it protects keys only as much as the device does.
    ///
    /// # Errors
    ///
    /// [`FileError::Unfinished`] and [`FileError::Empty`].
    pub fn new(device: Answers, weak_defaults: bool) -> Result<Self, FileError> {
        if device.unfinished.is_some() {
            return Err(FileError::Unfinished);
        }
        if device.count() == 0 {
            return Err(FileError::Empty);
        }
        Ok(Self { device, standard: Standard::new(), weak_defaults })
    }

    /// Returns the device's answers.
    pub fn answers(&self) -> &Answers {
        &self.device
    }

    /// Returns the refusal of one question.
    pub fn refusal(&self, subject: Subject, question: impl Into<Question>) -> Option<Refusal> {
        let question = question.into();
        let (subject, entry) = self.device.lookup(subject, question)?;
        Some(Refusal { question, ..Refusal::new(subject, entry)? })
    }

    /// Checks a function. `holds` says whether the call is in a situation such as [`Word::LoggedOut`].
    pub fn check_function(&self, function: Function, holds: impl Fn(Word) -> bool) -> Vec<Refusal> {
        let applies = |refusal: &Refusal| matches!(refusal.question, Question::Word(word) if word == Word::Plain || holds(word));
        self.refusals(Subject::Function(function)).filter(applies).collect()
    }

    /// Returns the device's refusal of the mistake for which `standard` returns `code`, if its code is
    /// another.
    pub fn recode(&self, subject: Subject, code: ReturnCode) -> Option<Refusal> {
        let is_cause = |word: &Word| self.standard.get(subject, *word).and_then(Answer::code) == Some(code);
        self.refusal(subject, MISTAKES.into_iter().find(is_cause)?).filter(|refusal| refusal.code != code)
    }

    /// Returns all refusals in a table.
    fn refusals(&self, subject: Subject) -> impl Iterator<Item = Refusal> {
        self.device.table(subject).iter().filter_map(move |entry| Refusal::new(subject, entry))
    }
}

impl Refusal {
    fn new(subject: Subject, entry: &Entry) -> Option<Self> {
        let is_later = matches!(entry.answer, Answer::Later(_));
        Some(Self {
            subject,
            question: entry.question,
            code: entry.answer.code()?,
            is_later,
            line: entry.line,
        })
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {} is {}", self.subject, self.question, self.code)
    }
}
