//! Tracks which of a key's usages and protections came from defaults instead of a template.
//!
//! A dry run predicts whether CloudHSM would accept a request. CloudHSM has other defaults, so the dry run
//! must replace exactly those attributes that no template has set.

use strongroom_model::{AttributeType as A, Attributes, Usage};

use super::cell::{Cell, cell};
use super::subject::{Origin, Subject};

/// How a key was created. The provenance isn't stored, so a key that was loaded from the store has none.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Provenance {
    origin: Origin,
    /// One bit for each of the [`tracked_attributes`]. The bit is set if a template has specified the
    /// attribute.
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

    /// Resets each tracked attribute that no template has specified to its default with the subject's
    /// profile.
    pub(crate) fn apply_defaults(self, subject: Subject, attributes: &mut Attributes) {
        for (bit, attribute) in tracked_attributes().enumerate() {
            let is_explicit = self.explicit & (1 << bit) != 0;
            if is_explicit {
                continue;
            }

            let cell =
                cell(subject.profile_settings, attribute, subject.class, subject.key_type, self.origin);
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
