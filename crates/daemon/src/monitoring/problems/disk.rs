//! Warns of a disk that is full, or soon will be.

use std::path::Path;

use strongroom_daemon_control::{Severity, Trouble};

use crate::monitoring::disk::Space;

const MIB: u64 = 1024 * 1024;
/// A store refuses changes unless 8 MiB stay free after them.
const FULL: u64 = 9 * MIB;

pub(super) fn problem(space: Space, path: &Path) -> Option<Trouble> {
    let (severity, text) = match space.free {
        ..FULL => (Severity::Bad, "The disk is full"),
        free if free < (space.size / 10).clamp(16 * MIB, 1024 * MIB) => {
            (Severity::Warning, "The disk has little space")
        }
        _ => return None,
    };
    Some(Trouble::of_daemon(
        severity,
        text,
        format!(
            "The file system of {} has {} MiB free, and changes need {}. Free some space",
            path.display(),
            space.free / MIB,
            FULL / MIB
        ),
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn warning_precedes_a_full_disk_of_any_size() {
        for (size, enough) in [(64, 16), (1000, 100), (1_000_000, 1024)] {
            let with =
                |free| Some(problem(Space { size: size * MIB, free: free * MIB }, Path::new("/"))?.severity);
            assert_eq!(
                [enough, enough - 1, 8].map(with),
                [None, Some(Severity::Warning), Some(Severity::Bad)]
            );
        }
    }
}
