//! Warns of a disk that is full, or soon will be.

use std::path::Path;

use strongroom_daemon_control::{Problem, Severity};

use crate::monitoring::disk::Space;

const MIB: u64 = 1024 * 1024;
/// With less free space than this, the disk counts as full: a store rejects a change unless 8 MiB remain
/// afterward.
const MIN_FREE_BYTES: u64 = 9 * MIB;

/// Returns a problem if the disk that holds `path` is full or low on space. The threshold for low space is a
/// tenth of the disk's size, but at least 16 MiB and at most 1 GiB.
pub(super) fn problem(space: Space, path: &Path) -> Option<Problem> {
    let warning_threshold = (space.total_bytes / 10).clamp(16 * MIB, 1024 * MIB);
    let (severity, text) = if space.free_bytes < MIN_FREE_BYTES {
        (Severity::Bad, "The disk is full")
    } else if space.free_bytes < warning_threshold {
        (Severity::Warning, "The disk is almost full")
    } else {
        return None;
    };

    let cause = format!(
        "The file system of {} has {} MiB free, and changes need at least {} MiB. Free some space",
        path.display(),
        space.free_bytes / MIB,
        MIN_FREE_BYTES / MIB
    );
    Some(Problem::of_daemon(severity, text, cause))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn warning_precedes_a_full_disk_of_any_size() {
        for (size, enough) in [(64, 16), (1000, 100), (1_000_000, 1024)] {
            let with = |free| {
                Some(
                    problem(Space { total_bytes: size * MIB, free_bytes: free * MIB }, Path::new("/"))?
                        .severity,
                )
            };
            assert_eq!(
                [enough, enough - 1, 8].map(with),
                [None, Some(Severity::Warning), Some(Severity::Bad)]
            );
        }
    }
}
