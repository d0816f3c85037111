//! Handles of token objects that differ in each process, as with AWS's library. An application that stores a
//! handle, or takes a key reference for one, then fails here as it would there.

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

/// The offset of a slot's handles; zero if they are those of the cluster.
#[derive(Default)]
pub(crate) struct Rotation(AtomicU64);

impl Rotation {
    /// Turns the rotation on or off.
    pub(crate) fn set(&self, is_on: bool) {
        self.0.store(if is_on { offset_of_process() } else { 0 }, Ordering::Relaxed);
    }

    /// Returns the same offset for a forked child, which inherits the handles.
    pub(crate) fn in_child(&self) -> Self {
        Self(AtomicU64::new(self.offset()))
    }

    /// Returns the application's number for a handle of the cluster.
    pub(crate) fn for_application(&self, handle: u64) -> u64 {
        rotate(handle, self.offset())
    }

    /// Returns the cluster's handle for a number of the application.
    #[inline]
    pub(crate) fn for_cluster(&self, number: u64) -> u64 {
        rotate(number, COUNT - self.offset())
    }

    /// Reports whether this process can't have got the number for this handle from the module.
    pub(crate) fn is_foreign(&self, handle: Handle) -> bool {
        self.offset() != 0 && (PLAUSIBLE..ROTATED.end).contains(&handle.0)
    }

    fn offset(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

fn rotate(number: u64, offset: u64) -> u64 {
    if ROTATED.contains(&number) { (number - ROTATED.start + offset) % COUNT + ROTATED.start } else { number }
}

/// Returns the offset, which outlasts `C_Finalize`. It's no `OnceLock`, since a fork could copy one that is
/// locked.
fn offset_of_process() -> u64 {
    static OFFSET: AtomicU64 = AtomicU64::new(0);
    let drawn = PLAUSIBLE + RandomState::new().hash_one(std::process::id()) % (COUNT - 2 * PLAUSIBLE);
    OFFSET.compare_exchange(0, drawn, Ordering::Relaxed, Ordering::Relaxed).err().unwrap_or(drawn)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rotation_is_reversible_and_spares_other_handles() {
        let rotation = Rotation::default();
        assert_eq!([rotation.for_application(7), rotation.for_cluster(7)], [7, 7]);
        rotation.set(true);
        for handle in [1, 7, PLAUSIBLE, ROTATED.end - 1] {
            let number = rotation.for_application(handle);
            assert!(number != handle && ROTATED.contains(&number));
            assert_eq!(rotation.in_child().for_cluster(number), handle);
        }
        for other in [0, ROTATED.end, u64::MAX] {
            assert_eq!([rotation.for_application(other), rotation.for_cluster(other)], [other, other]);
        }
    }

    #[test]
    fn key_reference_as_handle_is_foreign() {
        let rotation = Rotation::default();
        rotation.set(true);
        assert!(rotation.is_foreign(Handle(rotation.for_cluster(7))));
        assert!(!rotation.is_foreign(Handle(7)));
    }
}
