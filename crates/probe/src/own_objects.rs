//! Verifies that a handle still refers to an object that the probe created.
//!
//! An object can disappear without the probe's knowledge, for example in a failover, or together with the
//! other half of its key pair. The device can then reuse the handle for another application's new key, which
//! the probe must never use or delete.
//!
//! The probe recognizes its objects by a prefix in their label or ID, which is unique to the run. If the
//! device has discarded both, the probe compares a fingerprint of other attributes.

use cryptoki_sys::CK_FALSE;
use strongroom_model::{AttributeType as A, ReturnCode};

use crate::ffi::{CkResult, Session};

/// The attributes that identify an object if the device has discarded the probe's label.
const FINGERPRINT_ATTRIBUTES: [A; 4] = [A::LABEL, A::ID, A::CLASS, A::TOKEN];

/// The results of reading [`FINGERPRINT_ATTRIBUTES`] from an object.
type Fingerprint = [CkResult<Vec<u8>>; FINGERPRINT_ATTRIBUTES.len()];

/// An object that the probe has created.
pub(crate) struct OwnObject {
    pub(crate) handle: u64,
    /// The number at the end of the object's label.
    pub(crate) label_number: usize,
    /// Whether the object outlasts its session.
    pub(crate) is_stored: bool,
    /// Whether the object is kept for a whole group of questions, instead of being deleted after one
    /// question.
    pub(crate) is_kept: bool,
    /// The object's fingerprint right after its creation. It's needed only if neither the label nor the ID
    /// has the run's prefix.
    fingerprint: Option<Fingerprint>,
}

impl OwnObject {
    /// Records an object that was just created. `prefix` is the prefix of this run's labels.
    pub(crate) fn new(
        session: &Session<'_>,
        prefix: &str,
        handle: u64,
        label_number: usize,
        is_stored: bool,
    ) -> Self {
        let mut object = Self { handle, label_number, is_stored, is_kept: false, fingerprint: None };
        if !has_prefix(session, prefix, handle) {
            object.fingerprint = Some(read_fingerprint(session, handle));
        }
        object
    }

    /// Returns whether the object has the run's label or ID, so that a search finds it even after a crash.
    pub(crate) fn is_labeled(&self) -> bool {
        self.fingerprint.is_none()
    }

    /// Returns whether the handle still refers to an object of the probe.
    pub(crate) fn still_exists(&self, session: &Session<'_>, prefix: &str) -> bool {
        if has_prefix(session, prefix, self.handle) || self.matches_fingerprint(session, self.handle) {
            return true;
        }

        // A question may have changed the label. But if the handle refers to a session object, that object is
        // the probe's, because the session objects of other applications aren't visible.
        !self.is_stored && session.get_short(self.handle, A::TOKEN) == Ok(vec![CK_FALSE])
    }

    /// Returns whether this object is unlabeled, and the object behind `handle` has the same fingerprint.
    pub(crate) fn matches_fingerprint(&self, session: &Session<'_>, handle: u64) -> bool {
        let Some(fingerprint) = &self.fingerprint else { return false };

        // If the object was already gone when it was fingerprinted, every invalid handle would match. Such a
        // fingerprint therefore matches nothing.
        *fingerprint == read_fingerprint(session, handle)
            && !fingerprint.contains(&Err(ReturnCode::OBJECT_HANDLE_INVALID))
    }
}

/// Returns whether an object's label or ID starts with `prefix`.
fn has_prefix(session: &Session<'_>, prefix: &str, handle: u64) -> bool {
    [A::LABEL, A::ID].into_iter().any(|attribute| {
        session.get_short(handle, attribute).is_ok_and(|value| value.starts_with(prefix.as_bytes()))
    })
}

fn read_fingerprint(session: &Session<'_>, handle: u64) -> Fingerprint {
    FINGERPRINT_ATTRIBUTES.map(|attribute| session.get_short(handle, attribute))
}
