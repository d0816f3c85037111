//! Keeps a twin from protecting a key less than `standard` would, unless the user has asked for that.

use std::collections::BTreeSet;

use strongroom_model::{AttributeType as A, Shape, Usage};

use crate::{Answer, Question, Subject, Twin};

impl Twin {
    /// Returns the answers that the twin doesn't apply, such as "default SENSITIVE=false".
    pub fn overridden(&self) -> BTreeSet<String> {
        let describe = |(subject, question, answer): (_, _, &Answer)| match (subject, question, answer) {
            (Subject::Default(..), Question::Attribute(attribute), &Answer::Bool(value))
                if self.standard.get(subject, question) == Some(&Answer::Bool(!value))
                    && self.must_keep(Question::Flag(attribute, !value)) =>
            {
                Some(format!("default {}", Question::Flag(attribute, value)))
            }
            (_, _, Answer::Ignored)
                if self.must_keep(question) && self.standard.accepts(subject, question) =>
            {
                Some(format!("ignored {question}"))
            }
            _ => None,
        };
        self.device.iter().filter_map(describe).collect()
    }

    /// Reports whether an attribute restricts an object, so that the twin may neither remove nor reverse it.
    pub(super) fn must_keep(&self, question: Question) -> bool {
        let restricts = match question {
            // One value keeps a key from being lost, and the other from being stored.
            Question::Flag(A::TOKEN, _) => true,
            Question::Flag(
                A::SENSITIVE | A::PRIVATE | A::WRAP_WITH_TRUSTED | A::ALWAYS_AUTHENTICATE,
                value,
            ) => value,
            Question::Flag(
                A::EXTRACTABLE | A::MODIFIABLE | A::COPYABLE | A::DESTROYABLE | A::TRUSTED,
                value,
            ) => !value,
            Question::Flag(usage, value) => !value && Usage::ATTRIBUTES.contains(&usage),
            Question::Attribute(attribute) => {
                matches!(attribute.shape(), Some(Shape::Mechanisms | Shape::Template))
            }
            _ => false,
        };
        restricts && !self.weak_defaults
    }
}
