//! Creates the probe's objects, and records them for deletion.
//!
//! Each object gets a label that consists of the run's random prefix and a small number, so that the probe
//! can find the object again even after a crash.

use strongroom_model::{AttributeType as A, Attributes, ReturnCode};

use super::{LABEL_COUNT, Prober, SPARE_LABEL};
use crate::ProbeError;
use crate::ffi::{CkResult, Creation};
use crate::own_objects::OwnObject;

impl Prober<'_> {
    /// Creates an object for each template. An empty `CKA_LABEL` or `CKA_ID` is a placeholder, which is
    /// replaced with one of the run's labels.
    pub(crate) fn create(&mut self, creation: &Creation, templates: &[Attributes]) -> CkResult<Vec<u64>> {
        self.create_with_ciphertext(creation, templates).map(|(handles, _)| handles)
    }

    /// Like [`Self::create`], but also returns the ciphertext of an encapsulation.
    pub(crate) fn create_with_ciphertext(
        &mut self,
        creation: &Creation,
        templates: &[Attributes],
    ) -> CkResult<(Vec<u64>, Vec<u8>)> {
        let label_number = self.allocate_label();
        let templates: Vec<_> =
            templates.iter().map(|template| self.fill_in_label(template, label_number)).collect();
        let is_stored = templates.iter().any(|template| self.is_stored(template));

        if let Creation::Derive(_, key) | Creation::Unwrap(_, key, _) = creation {
            self.check_key(*key);
        }

        match self.call(|session| session.create(creation, &templates)) {
            Ok((handles, ciphertext)) => {
                self.register_objects(&handles, label_number, is_stored);
                Ok((handles, ciphertext))
            }
            Err(ReturnCode::DEVICE_MEMORY) if !self.health_check_proves_space(is_stored) => {
                self.halt(ProbeError::NoSpace)
            }
            Err(code) => {
                // A failed call can leave half of a key pair on the token, so anything with the label is
                // deleted.
                if is_stored && let Err(error) = self.delete_by_label(label_number) {
                    self.halt(error);
                }
                Err(code)
            }
        }
    }

    /// Returns the lowest label number that no object has. Stops the probe if undeletable objects have used
    /// up all labels.
    fn allocate_label(&mut self) -> usize {
        let free_number = (SPARE_LABEL + 1..LABEL_COUNT)
            .find(|number| self.own_objects.iter().all(|object| object.label_number != *number));
        let Some(label_number) = free_number else {
            self.halt(ProbeError::Undeletable(self.label(LABEL_COUNT - 1), ReturnCode::ACTION_PROHIBITED))
        };

        self.used_label_count = self.used_label_count.max(label_number + 1);
        label_number
    }

    /// Returns a copy of a template in which an empty label or ID is replaced with the run's numbered label.
    fn fill_in_label(&self, template: &Attributes, label_number: usize) -> Attributes {
        let mut template = template.clone();
        for attribute in [A::LABEL, A::ID] {
            if template.bytes(attribute) == Some(&[]) {
                template.set(attribute, self.label(label_number).into_bytes());
            }
        }
        template
    }

    /// Returns whether the health check has shown that the device isn't full.
    ///
    /// After `CKR_DEVICE_MEMORY`, [`Self::call`] has run the health check, which creates a known-good object.
    /// If there was space for that object, the rejected object is merely too large, which is a valid answer.
    /// But space for a session object proves nothing if the rejected object `is_stored`.
    fn health_check_proves_space(&self, is_stored: bool) -> bool {
        let Some((_, templates)) = &self.health_check else { return false };
        !is_stored || self.is_stored(&templates[0])
    }

    /// Records new objects for deletion. Stops the probe if the device returned the handle of an object that
    /// was on the token before the probe.
    fn register_objects(&mut self, handles: &[u64], label_number: usize, is_stored: bool) {
        if handles.iter().any(|handle| self.foreign_objects.contains(handle)) {
            self.halt(ProbeError::ForeignHandle);
        }

        for &handle in handles {
            if !self.is_own_object(handle) {
                let object = OwnObject::new(&self.session, &self.prefix, handle, label_number, is_stored);
                self.own_objects.push(object);
            }
        }
    }

    pub(super) fn is_own_object(&self, handle: u64) -> bool {
        self.own_objects.iter().any(|object| object.handle == handle)
    }
}
