//! The space on the disk of the home directory.

use std::path::Path;

use strongroom_daemon_control::{About, Severity, Trouble};

const MIB: u64 = 1024 * 1024;
/// A store refuses changes unless 8 MiB stay free after them.
const FULL: u64 = 9 * MIB;

/// The size of a file system, and what the daemon's user can still write to it, in bytes.
#[derive(Clone, Copy, Debug)]
pub(super) struct Space {
    size: u64,
    pub(super) free: u64,
}

impl Space {
    pub(super) fn of(path: &Path) -> Option<Self> {
        let space = strongroom_os::files::space(path).ok()?;
        Some(Self { size: space.size, free: space.free_for_new_files() })
    }

    pub(super) fn trouble(self, path: &Path) -> Option<Trouble> {
        let (severity, text) = match self.free {
            ..FULL => (Severity::Bad, "The disk is full"),
            free if free < (self.size / 10).clamp(16 * MIB, 1024 * MIB) => {
                (Severity::Warning, "The disk has little space")
            }
            _ => return None,
        };
        Some(Trouble::new(severity, text.to_owned(), About::Daemon).because(format!(
            "The file system of {} has {} MiB free, and changes need {}. Free some space",
            path.display(),
            self.free / MIB,
            FULL / MIB
        )))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn warning_precedes_a_full_disk_of_any_size() {
        for (size, enough) in [(64, 16), (1000, 100), (1_000_000, 1024)] {
            let with =
                |free| Some(Space { size: size * MIB, free: free * MIB }.trouble(Path::new("/"))?.severity);
            assert_eq!(
                [enough, enough - 1, 8].map(with),
                [None, Some(Severity::Warning), Some(Severity::Bad)]
            );
        }
    }
}
