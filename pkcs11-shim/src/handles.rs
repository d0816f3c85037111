//! The handles that the application has. They are those of the cluster until the user logs out. From then on, private objects get
//! handles with a mark, and each further logout changes the mark. So handles from before a logout stay invalid after the next login
//! (PKCS#11 3.2, section 5.6).
//!
//! These handles have 64 bits. Where the application's have 32, [`HandleTable`] translates them at the entry points.

mod rotation;
mod table;

use std::sync::atomic::{AtomicU64, Ordering};

use strongroom_model::{Handle, ObjectInfo, ObjectLocation};

pub(crate) use self::rotation::HandleRotation;
pub(crate) use self::table::{HandleTable, is_unknown};

/// The number of logouts.
#[derive(Default)]
pub(crate) struct LogoutCounter(AtomicU64);

/// What the mark of a handle says.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum MarkedHandle {
    /// The object's handle in the cluster.
    Valid(Handle),
    /// This handle is valid only if the object is public.
    IfPublic(Handle),
    /// The handle is from before a logout.
    Outdated,
}

/// The place of the mark. No cluster creates so many objects that their handles reach it.
const SHIFT: u32 = 40;
const MARKS: u64 = (1 << 20) - 1;

impl LogoutCounter {
    /// Makes the handles of private objects invalid.
    pub(crate) fn count(&self) {
        self.0.fetch_add(1, Ordering::AcqRel);
    }

    /// Reports whether all handles are those of the cluster.
    pub(crate) fn is_none(&self) -> bool {
        self.0.load(Ordering::Acquire) == 0
    }

    /// Returns the same number for a forked child, which inherits the handles.
    pub(crate) fn for_forked_child(&self) -> Self {
        Self(AtomicU64::new(self.0.load(Ordering::Acquire)))
    }

    /// Replaces the handle from a node by that for the application.
    pub(crate) fn mark(&self, object: &mut ObjectInfo) {
        if object.private && has_room(object.handle) {
            object.handle.0 |= self.current() << SHIFT;
        }
    }

    /// Reads a handle from the application.
    pub(crate) fn read(&self, handle: Handle) -> MarkedHandle {
        let (current, mark) = (self.current(), handle.0 >> SHIFT & MARKS);
        if current == 0 || handle.location() != ObjectLocation::Cluster || handle.0 >= Handle::FIRST_BUILT_IN
        {
            MarkedHandle::Valid(handle)
        } else if mark == 0 {
            MarkedHandle::IfPublic(handle)
        } else if mark == current {
            MarkedHandle::Valid(Handle(handle.0 & !(MARKS << SHIFT)))
        } else {
            MarkedHandle::Outdated
        }
    }

    /// Returns the mark; 0 before the first logout, and never again.
    fn current(&self) -> u64 {
        match self.0.load(Ordering::Acquire) {
            0 => 0,
            logouts => (logouts - 1) % MARKS + 1,
        }
    }
}

/// Session objects need no mark: a logout destroys the private ones.
fn has_room(handle: Handle) -> bool {
    handle.location() == ObjectLocation::Cluster && handle.0 < 1 << SHIFT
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
        assert_eq!(logouts.read(object), MarkedHandle::Valid(object));
        let mut before = Vec::new();
        for _ in 0..3 {
            logouts.count();
            let now = marked(&logouts, object, true);
            assert!(now != object && !before.contains(&now));
            assert_eq!(logouts.read(now), MarkedHandle::Valid(object));
            assert!(before.iter().all(|handle| logouts.read(*handle) == MarkedHandle::Outdated));
            before.push(now);
            assert_eq!(marked(&logouts, object, false), object);
            assert_eq!(logouts.read(object), MarkedHandle::IfPublic(object));
        }
        for other in [Handle::session(NodeId(3), 1, 9), Handle(Handle::FIRST_BUILT_IN | 5)] {
            assert_eq!(marked(&logouts, other, true), other);
            assert_eq!(logouts.read(other), MarkedHandle::Valid(other));
        }
    }
}
