//! Advisory locks, which end when their file is closed. Unlike [`File::lock`] on Windows, they keep nobody
//! from reading or writing the file.

use std::fs::{self, File};
use std::io;
use std::path::Path;

use super::system;

/// How a lock is taken.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Locking {
    Exclusive,
    ExclusiveIfFree,
    SharedIfFree,
}

/// Locks a file exclusively, and waits for that as long as it takes.
pub fn lock(file: &File) -> io::Result<()> {
    system::lock(file, Locking::Exclusive).map(drop)
}

/// Locks a file exclusively. Returns false if somebody else has locked it.
pub fn try_lock(file: &File) -> io::Result<bool> {
    system::lock(file, Locking::ExclusiveIfFree)
}

/// Returns whether somebody has locked a file exclusively. This takes a shared lock for a moment.
pub fn is_locked(path: &Path) -> bool {
    File::open(path).is_ok_and(|file| matches!(system::lock(&file, Locking::SharedIfFree), Ok(false)))
}

/// Returns the id of the process that has locked a file exclusively, or `None` if there is none, or if it's
/// in another container. Linux knows that process. Elsewhere the file must have its id as the only line.
pub fn lock_holder(path: &Path) -> Option<u32> {
    #[cfg(target_os = "linux")]
    if !crate::is_portable() {
        return system::linux::lock_holder(path);
    }
    // An id without its line feed may be incomplete.
    is_locked(path).then(|| fs::read_to_string(path).ok()?.strip_suffix('\n')?.parse().ok())?
}

/// Takes a shared lock of the kind that other programs use for the content of a file: that of `fcntl` or
/// `LockFileEx`. Returns false if one of them has locked it for writing.
pub fn try_lock_records_shared(file: &File) -> io::Result<bool> {
    system::try_lock_records_shared(file)
}
