//! Tracks which of a key's usages and protections came from defaults instead of a template. A forecast needs
//! this to give the key the defaults of the `cloudhsm` profile.

use strongroom_model::{AttributeType as A, Attributes, Usage};

use super::cell::{Cell, cell};
use super::subject::{Origin, Subject};

/// How a key was created. The provenance isn't stored, so a key that was loaded from the store has none.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Provenance {
    origin: Origin,
    /// A bit set over [`tracked_attributes`]. A bit is set if a template has set that attribute explicitly.
    explicit: u32,
}

impl Provenance {
    pub(crate) fn new(origin: Origin, template: &Attributes) -> Self {
        Self { origin, explicit: 0 }.with_template(template)
    }

    /// Marks the attributes in a template as explicitly set.
    pub(crate) fn with_template(mut self, template: &Attributes) -> Self {
        for (bit, attribute) in tracked_attributes().enumerate() {
            if template.contains(attribute) {
                self.explicit |= 1 << bit;
            }
        }
        self
    }

    /// Replaces each tracked attribute that no template has set with its default under the subject's profile.
    pub(crate) fn apply_defaults(self, subject: Subject, attributes: &mut Attributes) {
        for (bit, attribute) in tracked_attributes().enumerate() {
            let is_explicit = self.explicit & (1 << bit) != 0;
            if is_explicit {
                continue;
            }

            let cell = cell(subject.profile_settings, attribute, subject.class, subject.key, self.origin);
            if let Some(value) = cell.and_then(Cell::default_value) {
                attributes.set(attribute, value);
            }
        }
    }
}

/// Returns the attributes that decide how a key can be used and whether it can be read.
fn tracked_attributes() -> impl Iterator<Item = A> {
    Usage::ATTRIBUTES.into_iter().chain([A::SENSITIVE, A::EXTRACTABLE])
}
