//! Adds a random offset to the handles of token objects, modulo the size of their range.
//!
//! With AWS CloudHSM's library, handles differ in each process. The offset imitates that. An application that
//! stores a handle, or uses the key reference that a tool prints as a handle, then fails as it would on
//! CloudHSM. A fault plan, which injects failures for tests, changes the offset to invalidate all handles.

use std::hash::{BuildHasher, RandomState};
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};

use strongroom_model::Handle;

/// The handles that are rotated: those of token objects that fit in 31 bits. The result is in the same range.
const ROTATED: Range<u64> = 1..1 << 31;
const ROTATED_COUNT: u64 = ROTATED.end - ROTATED.start;
/// An upper bound on the number of objects that a cluster with the `cloudhsm` profile ever creates. Offsets
/// are at least this far from zero in both directions, so that a handle without the offset never resolves to
/// an existing object.
const MAX_PLAUSIBLE_HANDLE: u64 = 1 << 24;

/// The offset that a fault plan last set for each slot, or zero. It's static so that it outlasts
/// `C_Finalize`. With more than 64 slots, several slots share an entry.
static FAULT_OFFSETS: [AtomicU64; 64] = [const { AtomicU64::new(0) }; 64];

/// The offset between the cluster's handles of a slot and the application's.
pub(crate) struct HandleRotation {
    /// The current offset, or zero if the application sees the cluster's handles unchanged.
    offset: AtomicU64,
    /// The slot's entry in [`FAULT_OFFSETS`].
    fault_offset: &'static AtomicU64,
}

impl HandleRotation {
    /// Creates the rotation for the slot at `index`, with the offset that a fault plan last set for that
    /// slot.
    pub(crate) fn for_slot(index: usize) -> Self {
        let fault_offset = &FAULT_OFFSETS[index % FAULT_OFFSETS.len()];
        Self { offset: AtomicU64::new(fault_offset.load(Ordering::Relaxed)), fault_offset }
    }

    /// Sets whether handles differ in each process. An offset from a fault plan takes precedence.
    pub(crate) fn set_per_process(&self, is_per_process: bool) {
        let offset = match self.fault_offset.load(Ordering::Relaxed) {
            0 if is_per_process => process_offset(),
            offset => offset,
        };
        self.offset.store(offset, Ordering::Relaxed);
    }

    /// Chooses a new random offset, because a fault plan has invalidated the application's handles.
    pub(crate) fn randomize(&self) {
        let offset = random_offset();
        self.fault_offset.store(offset, Ordering::Relaxed);
        self.offset.store(offset, Ordering::Relaxed);
    }

    /// Copies the offset for a forked child, so that the handles that the child inherits stay valid.
    pub(crate) fn for_forked_child(&self) -> Self {
        Self { offset: AtomicU64::new(self.offset()), fault_offset: self.fault_offset }
    }

    /// Adds the offset to a handle that goes to the application.
    pub(crate) fn to_application(&self, handle: u64) -> u64 {
        rotate(handle, self.offset())
    }

    /// Removes the offset from a handle that comes from the application.
    #[inline]
    pub(crate) fn to_cluster(&self, number: u64) -> u64 {
        rotate(number, ROTATED_COUNT - self.offset())
    }

    /// Returns whether handles differ in each process, and `handle` can't have been issued to this process.
    /// `handle` is the result of [`Self::to_cluster`].
    pub(crate) fn is_foreign(&self, handle: Handle) -> bool {
        let is_per_process = self.offset() != 0 && self.fault_offset.load(Ordering::Relaxed) == 0;
        is_per_process && is_implausible(handle)
    }

    /// Returns whether a fault plan has changed the offset, and `handle` can't have been issued since then.
    /// `handle` is the result of [`Self::to_cluster`].
    pub(crate) fn is_outdated(&self, handle: Handle) -> bool {
        self.fault_offset.load(Ordering::Relaxed) != 0 && is_implausible(handle)
    }

    fn offset(&self) -> u64 {
        self.offset.load(Ordering::Relaxed)
    }
}

/// Returns whether a handle is in the rotated range, but is too large for any object. Removing the current
/// offset from a handle that had another offset usually yields such a handle.
fn is_implausible(handle: Handle) -> bool {
    (MAX_PLAUSIBLE_HANDLE..ROTATED.end).contains(&handle.0)
}

fn rotate(number: u64, offset: u64) -> u64 {
    if ROTATED.contains(&number) {
        (number - ROTATED.start + offset) % ROTATED_COUNT + ROTATED.start
    } else {
        number
    }
}

/// Returns the random offset of this process, which outlasts `C_Finalize`.
fn process_offset() -> u64 {
    // Zero means unset. A `OnceLock` won't do, because a fork could copy it in the locked state and deadlock
    // the child.
    static OFFSET: AtomicU64 = AtomicU64::new(0);

    let candidate = random_offset();
    match OFFSET.compare_exchange(0, candidate, Ordering::Relaxed, Ordering::Relaxed) {
        Ok(_) => candidate,
        Err(existing) => existing,
    }
}

fn random_offset() -> u64 {
    MAX_PLAUSIBLE_HANDLE
        + RandomState::new().hash_one(std::process::id()) % (ROTATED_COUNT - 2 * MAX_PLAUSIBLE_HANDLE)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rotation_is_reversible_and_spares_other_handles() {
        let rotation = HandleRotation::for_slot(0);
        assert_eq!([rotation.to_application(7), rotation.to_cluster(7)], [7, 7]);
        rotation.set_per_process(true);
        for handle in [1, 7, MAX_PLAUSIBLE_HANDLE, ROTATED.end - 1] {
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
