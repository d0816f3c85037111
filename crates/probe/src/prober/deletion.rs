//! Deletes the probe's objects, normally after each question. Kept objects last for a group of questions.
//!
//! Before each deletion, the probe verifies that the handle still refers to its own object. After deleting a
//! stored object, which would outlast its session, the probe also verifies that the object is gone.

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

        for label_number in 0..mem::take(&mut self.used_label_count) {
            self.delete_by_label(label_number)?;
        }
        Ok(())
    }

    /// Deletes `own_objects[first..]`, except for the kept objects.
    pub(super) fn delete_from(&mut self, first: usize) {
        for index in (first..self.own_objects.len()).rev() {
            if !self.own_objects[index].is_kept {
                self.delete_at(index);
            }
        }
    }

    /// Deletes those of `own_objects[first..]` that still exist although their session has been closed, and
    /// returns how many there were.
    pub(super) fn delete_survivors(&mut self, first: usize) -> Result<usize, ProbeError> {
        let mut deleted = 0;

        for object in self.own_objects.split_off(first) {
            deleted += self.delete_by_label(object.label_number)?;

            // If the device has discarded the label, that search can't find the object, but its fingerprint
            // can.
            if !object.is_labeled() {
                deleted += self.delete_by_fingerprint(&object)?;
            }
        }

        Ok(deleted)
    }

    /// Deletes the objects whose `CKA_LABEL` or `CKA_ID` is the run's label with this number, and returns how
    /// many there were.
    pub(super) fn delete_by_label(&mut self, label_number: usize) -> Result<usize, ProbeError> {
        let found = self.find_by_label(label_number);

        for &handle in &found {
            // Deleting the other half of a key pair can free this handle for reuse, so check the label again.
            if self.has_label(handle, label_number) {
                self.call(|session| session.destroy(handle))
                    .map_err(|code| ProbeError::Undeletable(self.label(label_number), code))?;
            }
        }

        if !found.is_empty() && !self.find_by_label(label_number).is_empty() {
            return Err(ProbeError::Undeleted(self.label(label_number)));
        }
        Ok(found.len())
    }

    /// Deletes the probe's object at `index`. Stops the probe if a stored object can't be deleted.
    fn delete_at(&mut self, index: usize) {
        let OwnObject { handle, label_number, is_stored, .. } = self.own_objects[index];

        if self.own_objects[index].still_exists(&self.session, &self.prefix)
            && let Err(code) = self.session.destroy(handle)
        {
            if is_stored {
                self.halt(ProbeError::Unhealthy(code));
            }

            // This session object can't be destroyed, so it's kept until closing the session removes it.
            self.own_objects[index].is_kept = true;
            return;
        }

        // Verify that a stored object is gone. A module may still return the attributes of a deleted object,
        // so the object counts as undeleted only if a search finds it, too.
        let object = self.own_objects.remove(index);
        if is_stored
            && object.still_exists(&self.session, &self.prefix)
            && self.find_by_label(label_number).contains(&handle)
        {
            self.halt(ProbeError::Undeleted(self.label(label_number)));
        }
    }

    /// Deletes the objects that have the fingerprint of `object`, and returns how many there were. Objects
    /// that predate the probe, or that are still in `own_objects`, are left alone.
    fn delete_by_fingerprint(&mut self, object: &OwnObject) -> Result<usize, ProbeError> {
        let all_handles = self.call(|session| session.find(&Attributes::new())).unwrap_or_default();

        let mut deleted = 0;
        for handle in all_handles {
            let is_known = self.foreign_objects.contains(&handle) || self.is_own_object(handle);
            if !is_known && object.matches_fingerprint(&self.session, handle) {
                self.session
                    .destroy(handle)
                    .map_err(|code| ProbeError::Undeletable(self.label(object.label_number), code))?;
                deleted += 1;
            }
        }
        Ok(deleted)
    }

    fn find_by_label(&mut self, label_number: usize) -> BTreeSet<u64> {
        let mut found = BTreeSet::new();
        for attribute in [A::LABEL, A::ID] {
            // A failed search counts as empty, because the device may not have the attribute. If objects are
            // missed for another reason, the final count of objects reveals them.
            let template = Attributes::new().with(attribute, self.label(label_number).as_bytes());
            found.extend(self.call(|session| session.find(&template)).unwrap_or_default());
        }

        // Some modules ignore parts of a search's template, so each result must be verified.
        found.retain(|handle| !self.foreign_objects.contains(handle));
        found.retain(|handle| self.has_label(*handle, label_number));
        found
    }

    fn has_label(&self, handle: u64, label_number: usize) -> bool {
        let label = self.label(label_number).into_bytes();
        [A::LABEL, A::ID]
            .into_iter()
            .any(|attribute| self.session.get_short(handle, attribute).as_ref() == Ok(&label))
    }
}
