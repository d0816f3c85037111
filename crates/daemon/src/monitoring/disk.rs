//! Measures the space on the disk that holds the data directory.

use std::path::Path;

/// The size of a file system, and its free space.
#[derive(Clone, Copy, Debug)]
pub(super) struct Space {
    pub(super) total_bytes: u64,
    /// How much the daemon's user can still write.
    pub(super) free_bytes: u64,
}

impl Space {
    /// Measures the file system that contains `path`. Returns `None` if the system reports an error.
    pub(super) fn query(path: &Path) -> Option<Self> {
        let space = strongroom_os::files::space(path).ok()?;
        Some(Self { total_bytes: space.size, free_bytes: space.free_for_new_files() })
    }
}
