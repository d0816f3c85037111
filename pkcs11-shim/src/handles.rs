//! Makes the application's object handles differ from the cluster's where PKCS#11 or a device requires it.
//!
//! Three translations apply, in this order from the cluster to the application:
//!
//! 1. [`LogoutCounter`] adds a *logout mark* to the handles of private token objects. There is no mark before
//!    the first logout, and each logout changes the mark. A handle from before a logout therefore stays
//!    invalid after the next login (PKCS#11 3.2, section 5.6).
//! 2. [`HandleTable`] maps the 64-bit handles to 32 bits, for applications that can't hold more.
//! 3. [`HandleRotation`] adds an offset, so that handles differ between processes or after an injected fault.

mod rotation;
mod table;

use std::sync::atomic::{AtomicU64, Ordering};

use strongroom_model::{Handle, ObjectInfo, ObjectLocation};

pub(crate) use self::rotation::HandleRotation;
pub(crate) use self::table::{HandleTable, is_unknown};

/// The number of logouts from a slot, which determines the logout mark in the handles of private objects.
#[derive(Default)]
pub(crate) struct LogoutCounter(AtomicU64);

/// The validity of a handle from the application, according to its logout mark.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum MarkedHandle {
    /// The handle is valid. The value is the cluster's handle, without the mark.
    Valid(Handle),
    /// The handle has no mark although there has been a logout, so it's valid only if the object is public.
    IfPublic(Handle),
    /// The handle has the mark of an earlier login.
    Outdated,
}

/// The position of the logout mark's lowest bit. No cluster creates enough objects for an unmarked handle to
/// use this bit.
const MARK_SHIFT: u32 = 40;
/// The largest logout mark, which is also the mask of the mark's 20 bits.
const MAX_MARK: u64 = (1 << 20) - 1;

impl LogoutCounter {
    /// Counts a logout, which invalidates the application's handles of private objects.
    pub(crate) fn increment(&self) {
        self.0.fetch_add(1, Ordering::AcqRel);
    }

    /// Returns whether there has been no logout yet, so that no handle has a mark.
    pub(crate) fn is_zero(&self) -> bool {
        self.0.load(Ordering::Acquire) == 0
    }

    /// Copies the count for a forked child, so that the handles that the child inherits stay valid.
    pub(crate) fn for_forked_child(&self) -> Self {
        Self(AtomicU64::new(self.0.load(Ordering::Acquire)))
    }

    /// Adds the current logout mark to the handle of a private token object from a node's response.
    pub(crate) fn mark(&self, object: &mut ObjectInfo) {
        if object.private && can_be_marked(object.handle) {
            object.handle.0 |= self.current_mark() << MARK_SHIFT;
        }
    }

    /// Checks and removes the logout mark of a handle from the application.
    pub(crate) fn unmark(&self, handle: Handle) -> MarkedHandle {
        let current_mark = self.current_mark();
        // Only the handles of private token objects get a logout mark. Session objects and built-in objects
        // never do, so there is nothing to check or remove.
        let is_never_marked =
            handle.location() != ObjectLocation::Cluster || handle.0 >= Handle::FIRST_BUILT_IN;
        if current_mark == 0 || is_never_marked {
            return MarkedHandle::Valid(handle);
        }

        match (handle.0 >> MARK_SHIFT) & MAX_MARK {
            0 => MarkedHandle::IfPublic(handle),
            mark if mark == current_mark => MarkedHandle::Valid(Handle(handle.0 & !(MAX_MARK << MARK_SHIFT))),
            _ => MarkedHandle::Outdated,
        }
    }

    /// Returns the mark for new handles: 0 before the first logout, then cycling through 1 to [`MAX_MARK`].
    fn current_mark(&self) -> u64 {
        match self.0.load(Ordering::Acquire) {
            0 => 0,
            logouts => (logouts - 1) % MAX_MARK + 1,
        }
    }
}

/// Returns whether the handle refers to a token object and has free bits for a logout mark. Session objects
/// need no mark, because a logout destroys the private ones.
fn can_be_marked(handle: Handle) -> bool {
    handle.location() == ObjectLocation::Cluster && handle.0 < 1 << MARK_SHIFT
}

#[cfg(test)]
mod tests {
    use strongroom_model::{NodeId, ObjectClass, Usage};

    use super::*;

    fn marked(logouts: &LogoutCounter, handle: Handle, private: bool) -> Handle {
        let mut object = ObjectInfo {
            handle,
            class: ObjectClass::Data,
            key_type: None,
            size: 0,
            usage: Usage::default(),
            token: true,
            private,
            always_authenticate: false,
            allowed_mechanisms: Vec::new(),
            subprime_bits: 0,
        };
        logouts.mark(&mut object);
        object.handle
    }

    #[test]
    fn a_logout_outdates_the_handles_of_private_token_objects() {
        let (logouts, object) = (LogoutCounter::default(), Handle(7));
        assert_eq!(marked(&logouts, object, true), object);
        assert_eq!(logouts.unmark(object), MarkedHandle::Valid(object));
        let mut before = Vec::new();
        for _ in 0..3 {
            logouts.increment();
            let now = marked(&logouts, object, true);
            assert!(now != object && !before.contains(&now));
            assert_eq!(logouts.unmark(now), MarkedHandle::Valid(object));
            assert!(before.iter().all(|handle| logouts.unmark(*handle) == MarkedHandle::Outdated));
            before.push(now);
            assert_eq!(marked(&logouts, object, false), object);
            assert_eq!(logouts.unmark(object), MarkedHandle::IfPublic(object));
        }
        for other in [Handle::session(NodeId(3), 1, 9), Handle(Handle::FIRST_BUILT_IN | 5)] {
            assert_eq!(marked(&logouts, other, true), other);
            assert_eq!(logouts.unmark(other), MarkedHandle::Valid(other));
        }
    }
}
