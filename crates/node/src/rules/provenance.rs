//! Which of a key's permissions are defaults, so that a forecast can give it those of another profile.

use strongroom_model::{AttributeType as A, Attributes, Usage};

use super::apply::{Origin, Subject, default_value};
use super::cell::cell;

/// How a key was created. It's only in memory, so a key from the store has none.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Provenance {
    origin: Origin,
    /// A bit for each of [`permissions`] that a template has set.
    given: u32,
}

impl Provenance {
    pub(crate) fn new(origin: Origin, template: &Attributes) -> Self {
        Self { origin, given: 0 }.after(template)
    }

    /// Adds the attributes of a change.
    pub(crate) fn after(mut self, template: &Attributes) -> Self {
        for (bit, attribute) in permissions().enumerate() {
            self.given |= u32::from(template.contains(attribute)) << bit;
        }
        self
    }

    /// Gives a key's attributes the defaults of the subject's profile.
    pub(crate) fn apply_defaults(self, subject: Subject, attributes: &mut Attributes) {
        for (bit, attribute) in permissions().enumerate() {
            let cell = cell(subject.profile_settings, attribute, subject.class, subject.key, self.origin);
            if self.given & 1 << bit == 0
                && let Some(value) = cell.and_then(default_value)
            {
                attributes.set(attribute, value);
            }
        }
    }
}

fn permissions() -> impl Iterator<Item = A> {
    Usage::ATTRIBUTES.into_iter().chain([A::SENSITIVE, A::EXTRACTABLE])
}
