//! Measures the space on the disk that holds the home directory.

use std::path::Path;

/// The size of a file system, and how much the daemon's user can still write to it, in bytes.
#[derive(Clone, Copy, Debug)]
pub(super) struct Space {
    pub(super) size: u64,
    pub(super) free: u64,
}

impl Space {
    /// Measures the file system that contains `path`. Returns `None` if the system reports an error.
    pub(super) fn query(path: &Path) -> Option<Self> {
        let space = strongroom_os::files::space(path).ok()?;
        Some(Self { size: space.size, free: space.free_for_new_files() })
    }
}
