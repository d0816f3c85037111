//! Deletes the probe's objects.
//!
//! Before each deletion, the probe verifies that the handle still refers to its own object. After deleting a
//! stored object, it also verifies that the object is gone.

use std::collections::BTreeSet;
use std::mem;

use strongroom_model::{AttributeType as A, Attributes};

use super::Prober;
use crate::ProbeError;
use crate::own_objects::OwnObject;

impl Prober<'_> {
    /// Keeps objects until the end of the group, instead of deleting them after the current question.
    pub(crate) fn keep(&mut self, handles: &[u64]) {
        for object in &mut self.own_objects {
            if handles.contains(&object.handle) {
                object.is_kept = true;
            }
        }
    }

    /// Deletes kept objects before the end of the group. Call this only between questions, because it also
    /// deletes all objects that aren't kept.
    pub(crate) fn release(&mut self, handles: &[u64]) {
        for object in &mut self.own_objects {
            if handles.contains(&object.handle) {
                object.is_kept = false;
            }
        }

        self.delete_from(0);
    }

    /// Deletes all objects of this run, and opens a new session for the next group.
    pub(crate) fn end_group(&mut self) -> Result<(), ProbeError> {
        self.channel.send_step("the removal of the probe's objects");
        self.cache.evict_objects();

        for object in &mut self.own_objects {
            object.is_kept = false;
        }
        self.delete_from(0);

        // Replacing the session closes the old one, which removes any session object that can't be destroyed.
        self.own_objects.clear();
        self.session = self.token.open().map_err(ProbeError::Unhealthy)?;

        for label in 0..mem::take(&mut self.used_labels) {
            self.delete_by_label(label)?;
        }
        Ok(())
    }

    /// Deletes the probe's objects from index `first` on, except for those that are kept.
    pub(super) fn delete_from(&mut self, first: usize) {
        for index in (first..self.own_objects.len()).rev() {
            if !self.own_objects[index].is_kept {
                self.delete_at(index);
            }
        }
    }

    /// Deletes those of the probe's objects from index `first` on that have survived the closing of their
    /// session. Returns whether there were any.
    pub(super) fn delete_survivors(&mut self, first: usize) -> Result<bool, ProbeError> {
        let mut deleted = 0;

        for object in self.own_objects.split_off(first) {
            deleted += self.delete_by_label(object.label)?;

            // If the device didn't keep the label, the object can survive although the search found nothing.
            if !object.is_labeled() {
                deleted += self.delete_by_fingerprint(&object)?;
            }
        }

        Ok(deleted > 0)
    }

    /// Deletes the objects that have one of the run's labels as their `CKA_LABEL` or `CKA_ID`, and returns
    /// how many there were.
    pub(super) fn delete_by_label(&mut self, label: usize) -> Result<usize, ProbeError> {
        let found = self.find_by_label(label);

        for &handle in &found {
            // The label is checked again, because deleting the other half of a key pair can free this handle.
            if self.has_label(handle, label) {
                self.call(|session| session.destroy(handle))
                    .map_err(|code| ProbeError::Undeletable(self.label(label), code))?;
            }
        }

        if !found.is_empty() && !self.find_by_label(label).is_empty() {
            return Err(ProbeError::Undeleted(self.label(label)));
        }
        Ok(found.len())
    }

    /// Deletes the probe's object at `index`. Stops the probe if a stored object can't be deleted.
    fn delete_at(&mut self, index: usize) {
        let OwnObject { handle, label, is_stored, .. } = self.own_objects[index];

        if self.own_objects[index].still_exists(&self.session, &self.prefix)
            && let Err(code) = self.session.destroy(handle)
        {
            if is_stored {
                self.halt(ProbeError::Unhealthy(code));
            }

            // An indestructible session object disappears when the group's session is closed.
            self.own_objects[index].is_kept = true;
            return;
        }

        // A module may still return the attributes of a deleted object, so a search must confirm that the
        // object has survived.
        let object = self.own_objects.remove(index);
        if is_stored
            && object.still_exists(&self.session, &self.prefix)
            && self.find_by_label(label).contains(&handle)
        {
            self.halt(ProbeError::Undeleted(self.label(label)));
        }
    }

    /// Deletes the unknown objects that have the fingerprint of `object`, and returns how many there were.
    fn delete_by_fingerprint(&mut self, object: &OwnObject) -> Result<usize, ProbeError> {
        let all_handles = self.call(|session| session.find(&Attributes::new())).unwrap_or_default();

        let mut deleted = 0;
        for handle in all_handles {
            let is_known = self.foreign_objects.contains(&handle) || self.is_own_object(handle);
            if !is_known && object.matches_fingerprint(&self.session, handle) {
                self.session
                    .destroy(handle)
                    .map_err(|code| ProbeError::Undeletable(self.label(object.label), code))?;
                deleted += 1;
            }
        }
        Ok(deleted)
    }

    fn find_by_label(&mut self, label: usize) -> BTreeSet<u64> {
        let mut found = BTreeSet::new();
        for attribute in [A::LABEL, A::ID] {
            // A failed search is taken to mean that the device doesn't have the attribute. If objects are
            // missed for another reason, the final count of objects reveals them.
            let template = Attributes::new().with(attribute, self.label(label).as_bytes());
            found.extend(self.call(|session| session.find(&template)).unwrap_or_default());
        }

        // Some modules ignore parts of a search's template, so each result must be verified.
        found.retain(|handle| !self.foreign_objects.contains(handle) && self.has_label(*handle, label));
        found
    }

    fn has_label(&self, handle: u64, label: usize) -> bool {
        let label = self.label(label).into_bytes();
        [A::LABEL, A::ID]
            .into_iter()
            .any(|attribute| self.session.get_short(handle, attribute).as_ref() == Ok(&label))
    }
}
