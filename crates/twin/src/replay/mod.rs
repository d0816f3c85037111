//! Applies a device's recorded answers to an application's calls. No code here is specific to one device.
//!
//! A [`Twin`] runs in the PKCS#11 module, in front of a cluster with the `standard` profile. It changes only
//! what the module sends and returns, so it can't do anything that the application couldn't do itself.
//!
//! If a call matches several rejections, a check returns all of them, and the first takes effect.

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
use crate::{Answer, Answers, FileError, Keyword, Question, Subject};

/// The caller's mistakes that the module or a node detects even without a twin. A twin only replaces the
/// return code for them.
const CALLER_MISTAKES: [Keyword; 9] = [
    Keyword::NotSerial,
    Keyword::Idle,
    Keyword::Twice,
    Keyword::NoObject,
    Keyword::Prohibited,
    Keyword::NoUsage,
    Keyword::Damaged,
    Keyword::TooShort,
    Keyword::Unextractable,
];

/// An imitation of a device, as far as the device's answers describe it.
#[derive(Debug)]
pub struct Twin {
    device: Answers,
    /// The answers of the `standard` profile, which describe the cluster behind the twin.
    standard: Standard,
    /// Whether the twin may protect keys less than the `standard` profile does, if the device does so.
    weak_defaults: bool,
}

/// A rule of the twin file that makes a call fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rejection {
    /// The table that contains the rule.
    pub subject: Subject,
    /// The question that the call matches.
    pub question: Question,
    /// The code that the function returns.
    pub code: ReturnCode,
    /// Whether the `Init` function succeeds, so that only the operation's next call fails.
    pub is_after_init: bool,
    /// The rule's line number in the file.
    pub line: u32,
}

impl Twin {
    /// Creates the twin of a device. Without `weak_defaults`, the twin protects keys at least as well as the
    /// `standard` profile, even if the device doesn't.
    ///
    /// # Errors
    ///
    /// Fails if the probe didn't finish, or if there are no answers.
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

    /// Returns the rejection that applies to a question, or `None` if the device doesn't reject it.
    pub fn rejection(&self, subject: Subject, question: impl Into<Question>) -> Option<Rejection> {
        let question = question.into();
        let (subject, entry) = self.device.lookup(subject, question)?;
        let rejection = Rejection::new(subject, entry)?;

        // The entry may be for a more general question, such as `others`. Report the question that was asked.
        Some(Rejection { question, ..rejection })
    }

    /// Returns the rejections that apply to a call of `function`. `is_in_situation` reports whether the call
    /// is in a situation such as [`Keyword::LoggedOut`].
    pub fn check_function(
        &self,
        function: Function,
        is_in_situation: impl Fn(Keyword) -> bool,
    ) -> Vec<Rejection> {
        self.rejections(Subject::Function(function))
            .filter(|rejection| match rejection.question {
                Question::PLAIN => true,
                Question::Keyword(situation) => is_in_situation(situation),
                _ => false,
            })
            .collect()
    }

    /// Translates an error code of the cluster to the device's code for the same mistake. Returns `None` if
    /// `code` doesn't indicate a known mistake, or if the device has no different code for it.
    pub fn recode(&self, subject: Subject, code: ReturnCode) -> Option<Rejection> {
        let mistake = CALLER_MISTAKES
            .into_iter()
            .find(|mistake| self.standard.get(subject, *mistake).and_then(Answer::code) == Some(code))?;
        self.rejection(subject, mistake).filter(|rejection| rejection.code != code)
    }

    /// Returns whether the device's [effective](Answers::effective) answer to a question is [`Answer::Ok`].
    fn device_accepts(&self, subject: Subject, question: Question) -> bool {
        self.device.effective(subject, question) == Some(&Answer::Ok)
    }

    /// Returns all rejections in a subject's table.
    fn rejections(&self, subject: Subject) -> impl Iterator<Item = Rejection> {
        self.device.table(subject).iter().filter_map(move |entry| Rejection::new(subject, entry))
    }
}

impl Rejection {
    /// Converts an entry of a subject's table. Returns `None` if its answer isn't an error code.
    fn new(subject: Subject, entry: &Entry) -> Option<Self> {
        Some(Self {
            subject,
            question: entry.question,
            code: entry.answer.code()?,
            is_after_init: matches!(entry.answer, Answer::RejectedAfterInit(_)),
            line: entry.line,
        })
    }
}

impl fmt::Display for Rejection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {} is {}", self.subject, self.question, self.code)
    }
}
