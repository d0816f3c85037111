//! Deletes the probe's objects. Each is checked before its deletion, and a stored one also after it.

use std::collections::BTreeSet;

use strongroom_model::{AttributeType as A, Attributes};

use super::Prober;
use crate::ProbeError;
use crate::own_objects::OwnObject;

impl Prober<'_> {
    /// Deletes the objects from this position on, except those that are kept.
    pub(super) fn delete_from(&mut self, first: usize) {
        for at in (first..self.own.len()).rev() {
            if self.own[at].is_kept {
                continue;
            }
            let OwnObject { handle, is_stored, .. } = self.own[at];
            let is_there = self.own[at].is_there(&self.session, &self.prefix);
            match is_there.then(|| self.session.destroy(handle)) {
                None | Some(Ok(())) => {}
                Some(Err(code)) if is_stored => self.halt(ProbeError::Unhealthy(code)),
                Some(Err(_)) => {
                    self.own[at].is_kept = true;
                    continue;
                }
            }
            let object = self.own.remove(at);
            // A module may still show the attributes of a deleted object, so a search decides.
            if is_stored
                && object.is_there(&self.session, &self.prefix)
                && self.labeled(object.label).contains(&handle)
            {
                self.halt(ProbeError::Undeleted(self.label(object.label)));
            }
        }
    }

    /// Deletes the objects from this position on that have outlasted their session, which is closed. Returns
    /// whether there were any.
    pub(super) fn delete_survivors(&mut self, first: usize) -> Result<bool, ProbeError> {
        let mut deleted = 0;
        for object in self.own.split_off(first) {
            deleted += self.sweep(object.label)?;
            if object.is_labeled() {
                continue;
            }
            // That no search for its label finds it doesn't mean that it's gone.
            for handle in self.call(|session| session.find(&Attributes::new())).unwrap_or_default() {
                let is_known =
                    self.foreign.contains(&handle) || self.own.iter().any(|own| own.handle == handle);
                if !is_known && object.looks_like(&self.session, handle) {
                    let destroyed = self.session.destroy(handle);
                    destroyed.map_err(|code| ProbeError::Undeletable(self.label(object.label), code))?;
                    deleted += 1;
                }
            }
        }
        Ok(deleted > 0)
    }

    /// Deletes the objects that have a label as their `CKA_LABEL` or `CKA_ID`, and returns their number.
    pub(super) fn sweep(&mut self, label: usize) -> Result<usize, ProbeError> {
        let found = self.labeled(label);
        for &handle in &found {
            // An earlier deletion may have freed the handle.
            if self.has_label(handle, label) {
                let destroyed = self.call(|session| session.destroy(handle));
                destroyed.map_err(|code| ProbeError::Undeletable(self.label(label), code))?;
            }
        }
        if !found.is_empty() && !self.labeled(label).is_empty() {
            return Err(ProbeError::Undeleted(self.label(label)));
        }
        Ok(found.len())
    }

    fn labeled(&mut self, label: usize) -> BTreeSet<u64> {
        let mut found = BTreeSet::new();
        for attribute in [A::LABEL, A::ID] {
            let template = Attributes::new().with(attribute, self.label(label).as_bytes());
            // A device that refuses the search has no such attribute. The final count shows anything else.
            found.extend(self.call(|session| session.find(&template)).unwrap_or_default());
        }
        // Some modules ignore parts of a search's template.
        found.retain(|handle| !self.foreign.contains(handle) && self.has_label(*handle, label));
        found
    }

    fn has_label(&self, handle: u64, label: usize) -> bool {
        let label = self.label(label).into_bytes();
        [A::LABEL, A::ID]
            .into_iter()
            .any(|attribute| self.session.get_short(handle, attribute).as_ref() == Ok(&label))
    }
}
