//! Recognizes the probe's objects behind their handles. A handle is free as soon as its object has gone, as
//! with the other half of a pair or a failover, and can then mean another application's new key.

use strongroom_model::{AttributeType as A, ReturnCode};

use crate::ffi::{Rv, Session};

/// What tells objects apart if they lack the probe's label.
const TRAITS: [A; 4] = [A::LABEL, A::ID, A::CLASS, A::TOKEN];

/// An object that the probe has created.
pub(crate) struct OwnObject {
    pub(crate) handle: u64,
    /// The number of its label.
    pub(crate) label: usize,
    pub(crate) is_stored: bool,
    /// True if it stays until the end of the group.
    pub(crate) is_kept: bool,
    /// What it showed when it was new, unless that was a label or an ID of the run.
    traits: Option<[Rv<Vec<u8>>; 4]>,
}

impl OwnObject {
    /// Describes an object that was just created. `prefix` begins the labels of the run.
    pub(crate) fn new(
        session: &Session<'_>,
        prefix: &str,
        handle: u64,
        label: usize,
        is_stored: bool,
    ) -> Self {
        let traits = (!has_prefix(session, prefix, handle)).then(|| traits(session, handle));
        Self { handle, label, is_stored, is_kept: false, traits }
    }

    /// Returns whether a search for the run's labels finds it, as after a crash.
    pub(crate) fn is_labeled(&self) -> bool {
        self.traits.is_none()
    }

    /// Returns whether its handle still means an object of the probe.
    pub(crate) fn is_there(&self, session: &Session<'_>, prefix: &str) -> bool {
        has_prefix(session, prefix, self.handle)
            || self.looks_like(session, self.handle)
            // A question may have renamed it. No other application's session object is visible here.
            || (!self.is_stored && session.get_short(self.handle, A::TOKEN) == Ok(vec![0]))
    }

    /// Returns whether an object without the run's label shows what this one showed when it was new.
    pub(crate) fn looks_like(&self, session: &Session<'_>, handle: u64) -> bool {
        self.traits.as_ref().is_some_and(|own| *own == traits(session, handle) && !own.contains(&Err(GONE)))
    }
}

const GONE: ReturnCode = ReturnCode::OBJECT_HANDLE_INVALID;

fn has_prefix(session: &Session<'_>, prefix: &str, handle: u64) -> bool {
    let has = |attribute| {
        session.get_short(handle, attribute).is_ok_and(|value| value.starts_with(prefix.as_bytes()))
    };
    has(A::LABEL) || has(A::ID)
}

fn traits(session: &Session<'_>, handle: u64) -> [Rv<Vec<u8>>; 4] {
    TRAITS.map(|attribute| session.get_short(handle, attribute))
}
