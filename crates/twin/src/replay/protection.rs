//! Keeps a [`Twin`] from weakening keys.
//!
//! The imitated device may have weaker defaults than the `standard` profile, or may ignore an attribute that
//! restricts a key. The twin doesn't copy such behavior unless the user has opted in with `--weak-defaults`.

use std::collections::BTreeSet;

use strongroom_model::{AttributeType as A, Shape, Usage};

use crate::{Answer, Question, Subject, Twin};

impl Twin {
    /// Describes the answers that the twin doesn't apply because they would weaken keys, such as
    /// "default SENSITIVE=false".
    pub fn overridden(&self) -> BTreeSet<String> {
        self.device
            .iter()
            .filter_map(|(subject, question, answer)| self.describe_override(subject, question, answer))
            .collect()
    }

    /// Describes one of the device's answers, or returns `None` if the twin applies that answer.
    fn describe_override(&self, subject: Subject, question: Question, answer: &Answer) -> Option<String> {
        // The device has a weaker default than the `standard` profile.
        if let Subject::Default(..) = subject
            && let Question::Attribute(attribute) = question
            && let Answer::Bool(value) = *answer
            && self.standard.get(subject, question) == Some(&Answer::Bool(!value))
            && self.must_keep(Question::Flag(attribute, !value))
        {
            return Some(format!("default {}", Question::Flag(attribute, value)));
        }

        // The device ignores a restriction that the `standard` profile applies.
        if *answer == Answer::Ignored && self.must_keep(question) && self.standard.accepts(subject, question)
        {
            return Some(format!("ignored {question}"));
        }

        None
    }

    /// Returns whether the twin must neither remove nor reverse the attribute that `question` is about.
    pub(super) fn must_keep(&self, question: Question) -> bool {
        !self.weak_defaults && is_restriction(question)
    }
}

/// Returns whether a question is about an attribute that restricts or protects an object.
fn is_restriction(question: Question) -> bool {
    match question {
        // Both values protect a key: true prevents its loss, and false prevents it from being stored.
        Question::Flag(A::TOKEN, _) => true,
        Question::Flag(A::SENSITIVE | A::PRIVATE | A::WRAP_WITH_TRUSTED | A::ALWAYS_AUTHENTICATE, value) => {
            value
        }
        Question::Flag(A::EXTRACTABLE | A::MODIFIABLE | A::COPYABLE | A::DESTROYABLE | A::TRUSTED, value) => {
            !value
        }
        Question::Flag(usage, value) => !value && Usage::ATTRIBUTES.contains(&usage),
        // Lists of mechanisms and nested templates limit how a key can be used, so they are restrictions.
        Question::Attribute(attribute) => {
            matches!(attribute.shape(), Some(Shape::Mechanisms | Shape::Template))
        }
        _ => false,
    }
}
