//! Advisory file locks, which are released when the file is closed. Unlike [`File::lock`] on Windows, these
//! locks don't prevent other processes from reading or writing the file.

use std::fs::{self, File};
use std::io;
use std::path::Path;

use super::system;

/// The kind of lock to take, and whether to wait for it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LockMode {
    Exclusive,
    TryExclusive,
    TryShared,
}

/// Locks a file exclusively, blocking until the lock is available.
pub fn lock(file: &File) -> io::Result<()> {
    system::lock(file, LockMode::Exclusive).map(drop)
}

/// Locks a file exclusively without blocking. Returns false if the file is already locked through another
/// handle.
pub fn try_lock(file: &File) -> io::Result<bool> {
    system::lock(file, LockMode::TryExclusive)
}

/// Returns whether a file is locked exclusively. The check briefly takes a shared lock.
pub fn is_locked(path: &Path) -> bool {
    File::open(path).is_ok_and(|file| matches!(system::lock(&file, LockMode::TryShared), Ok(false)))
}

/// Returns the ID of the process that holds the exclusive lock on a file. Returns `None` if the file isn't
/// locked, or if the holder is in another container, where its ID isn't visible.
///
/// Linux lists the holder in `/proc/locks`. In portable mode, the holder must have written its ID to the file
/// as the only line.
pub fn lock_holder(path: &Path) -> Option<u32> {
    #[cfg(target_os = "linux")]
    if !crate::is_portable() {
        return system::linux::lock_holder(path);
    }

    if !is_locked(path) {
        return None;
    }
    let content = fs::read_to_string(path).ok()?;
    // The line feed is required, because without it the holder may not have finished writing its ID.
    content.strip_suffix('\n')?.parse().ok()
}

/// Takes a shared record lock (`fcntl` or `LockFileEx`), the kind with which other programs protect a file's
/// content. Returns false if another program has locked the file for writing.
pub fn try_lock_records_shared(file: &File) -> io::Result<bool> {
    system::try_lock_records_shared(file)
}
