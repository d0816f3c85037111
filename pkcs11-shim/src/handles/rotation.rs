//! Handles of token objects that differ in each process, as with AWS's library. An application that stores a
//! handle, or takes a key reference for one, then fails here as it would there. A fault plan can change
//! them, too.

use std::hash::{BuildHasher, RandomState};
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};

use strongroom_model::Handle;

/// The handles that are rotated among themselves: those of token objects that fit in 31 bits.
const ROTATED: Range<u64> = 1..1 << 31;
const COUNT: u64 = ROTATED.end - ROTATED.start;
/// More objects than a cluster of the profile `cloudhsm` creates in its life. Offsets keep this distance from
/// zero.
const PLAUSIBLE: u64 = 1 << 24;

/// The offset of each slot since a fault plan last changed its handles, or zero. It outlasts `C_Finalize`.
/// Slots beyond these share an entry.
static AFTER_FAULT: [AtomicU64; 64] = [const { AtomicU64::new(0) }; 64];

/// Translates the handles of a slot.
pub(crate) struct HandleRotation {
    /// Zero if the handles are those of the cluster.
    offset: AtomicU64,
    after_fault: &'static AtomicU64,
}

impl HandleRotation {
    /// Creates the rotation of the slot with this index.
    pub(crate) fn for_slot(index: usize) -> Self {
        let after_fault = &AFTER_FAULT[index % AFTER_FAULT.len()];
        Self { offset: AtomicU64::new(after_fault.load(Ordering::Relaxed)), after_fault }
    }

    /// Says whether the handles differ in each process.
    pub(crate) fn set_per_process(&self, is_per_process: bool) {
        let offset = match self.after_fault.load(Ordering::Relaxed) {
            0 if is_per_process => offset_of_process(),
            offset => offset,
        };
        self.offset.store(offset, Ordering::Relaxed);
    }

    /// Changes all handles, because a fault plan has invalidated them.
    pub(crate) fn randomize(&self) {
        let offset = random_offset();
        self.after_fault.store(offset, Ordering::Relaxed);
        self.offset.store(offset, Ordering::Relaxed);
    }

    /// Returns the same offset for a forked child, which inherits the handles.
    pub(crate) fn for_forked_child(&self) -> Self {
        Self { offset: AtomicU64::new(self.offset()), after_fault: self.after_fault }
    }

    /// Returns the application's number for a handle of the cluster.
    pub(crate) fn to_application(&self, handle: u64) -> u64 {
        rotate(handle, self.offset())
    }

    /// Returns the cluster's handle for a number of the application.
    #[inline]
    pub(crate) fn to_cluster(&self, number: u64) -> u64 {
        rotate(number, COUNT - self.offset())
    }

    /// Reports whether this process can't have got the number for this handle from the module.
    pub(crate) fn is_foreign(&self, handle: Handle) -> bool {
        let is_per_process = self.offset() != 0 && self.after_fault.load(Ordering::Relaxed) == 0;
        is_per_process && is_implausible(handle)
    }

    /// Reports whether a fault plan has changed the handles, and this handle is none of the new ones.
    pub(crate) fn is_outdated(&self, handle: Handle) -> bool {
        self.after_fault.load(Ordering::Relaxed) != 0 && is_implausible(handle)
    }

    fn offset(&self) -> u64 {
        self.offset.load(Ordering::Relaxed)
    }
}

fn is_implausible(handle: Handle) -> bool {
    (PLAUSIBLE..ROTATED.end).contains(&handle.0)
}

fn rotate(number: u64, offset: u64) -> u64 {
    if ROTATED.contains(&number) { (number - ROTATED.start + offset) % COUNT + ROTATED.start } else { number }
}

/// Returns the offset, which outlasts `C_Finalize`. It's no `OnceLock`, since a fork could copy one that is
/// locked.
fn offset_of_process() -> u64 {
    static OFFSET: AtomicU64 = AtomicU64::new(0);
    let drawn = random_offset();
    OFFSET.compare_exchange(0, drawn, Ordering::Relaxed, Ordering::Relaxed).err().unwrap_or(drawn)
}

fn random_offset() -> u64 {
    PLAUSIBLE + RandomState::new().hash_one(std::process::id()) % (COUNT - 2 * PLAUSIBLE)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rotation_is_reversible_and_spares_other_handles() {
        let rotation = HandleRotation::for_slot(0);
        assert_eq!([rotation.to_application(7), rotation.to_cluster(7)], [7, 7]);
        rotation.set_per_process(true);
        for handle in [1, 7, PLAUSIBLE, ROTATED.end - 1] {
            let number = rotation.to_application(handle);
            assert!(number != handle && ROTATED.contains(&number));
            assert_eq!(rotation.for_forked_child().to_cluster(number), handle);
        }
        for other in [0, ROTATED.end, u64::MAX] {
            assert_eq!([rotation.to_application(other), rotation.to_cluster(other)], [other, other]);
        }
    }

    #[test]
    fn restart_changes_the_handles_of_one_slot_beyond_finalize() {
        let rotation = HandleRotation::for_slot(62);
        rotation.randomize();
        let first = rotation.to_application(7);
        rotation.randomize();

        let initialized_again = HandleRotation::for_slot(62);
        initialized_again.set_per_process(false);
        assert_eq!(initialized_again.to_application(7), rotation.to_application(7));
        assert!(![7, first].contains(&rotation.to_application(7)));
        assert_eq!(HandleRotation::for_slot(63).to_application(7), 7);
    }

    #[test]
    fn key_reference_as_handle_is_foreign() {
        let rotation = HandleRotation::for_slot(0);
        rotation.set_per_process(true);
        assert!(rotation.is_foreign(Handle(rotation.to_cluster(7))));
        assert!(!rotation.is_foreign(Handle(7)));
    }
}
