//! Flushes files to disk, except in the directories for which flushing has been turned off.
//!
//! Each function takes the file's path, which determines whether the flush is skipped. A process that turns
//! flushing off for a temporary directory therefore still flushes the files that it writes elsewhere.

use std::fs::File;
use std::io;
use std::path::{Component, Path, PathBuf};
use std::sync::{PoisonError, RwLock};

use super::system;

/// As an entry of [`UNFLUSHED_DIRECTORIES`], the empty path matches every file.
const EVERYWHERE: &str = "";

/// The directories in which nothing is flushed.
static UNFLUSHED_DIRECTORIES: RwLock<Vec<PathBuf>> = RwLock::new(Vec::new());

/// Turns off all flushes in this process.
pub fn skip_flushes() {
    skip_flushes_in(Path::new(EVERYWHERE));
}

/// Turns off this process's flushes for a directory and everything in it. Data written there still survives a
/// crash of the process, but not a power failure.
///
/// Paths are compared lexically, without following symbolic links.
pub fn skip_flushes_in(directory: &Path) {
    let mut directories = UNFLUSHED_DIRECTORIES.write().unwrap_or_else(PoisonError::into_inner);
    if !directories.iter().any(|known| known == directory) {
        directories.push(directory.to_owned());
    }
}

/// Returns whether flushing is enabled for the file or directory at `path`.
pub fn is_flushed(path: &Path) -> bool {
    let directories = UNFLUSHED_DIRECTORIES.read().unwrap_or_else(PoisonError::into_inner);
    !directories.iter().any(|directory| contains(directory, path))
}

/// Returns whether `path` is lexically inside `directory`, with no `..` that could lead out of it.
fn contains(directory: &Path, path: &Path) -> bool {
    if directory.as_os_str() == EVERYWHERE {
        return true;
    }
    let Ok(relative) = path.strip_prefix(directory) else { return false };
    relative.components().all(|component| component != Component::ParentDir)
}

/// Makes the content of `file` durable. `path` only determines whether the flush is skipped.
pub fn flush(file: &File, path: &Path) -> io::Result<()> {
    if is_flushed(path) { file.sync_all() } else { Ok(()) }
}

/// Like [`flush`], but skips metadata that isn't needed to read the content back.
pub fn flush_data(file: &File, path: &Path) -> io::Result<()> {
    if is_flushed(path) { file.sync_data() } else { Ok(()) }
}

/// Opens the file at `path`, and makes its content durable.
pub fn flush_file(path: &Path) -> io::Result<()> {
    if is_flushed(path) { system::flush_file(path) } else { Ok(()) }
}

/// Makes the entries of a directory durable.
pub fn flush_directory(path: &Path) -> io::Result<()> {
    if is_flushed(path) { system::flush_directory(path) } else { Ok(()) }
}

/// Makes the creation, renaming or deletion of `path` durable, by flushing its parent directory.
pub fn flush_parent(path: &Path) -> io::Result<()> {
    // The parent of a bare file name is the empty path, which can't be opened, so `.` is used instead.
    let parent = path.parent().filter(|parent| !parent.as_os_str().is_empty());
    flush_directory(parent.unwrap_or(Path::new(".")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flushes_are_skipped_only_inside_the_folder() {
        skip_flushes_in(Path::new("/skipped/home"));

        for inside in ["/skipped/home", "/skipped/home/clusters/db"] {
            assert!(!is_flushed(Path::new(inside)), "{inside}");
        }
        for outside in ["/skipped", "/skipped/home2/db", "/skipped/home/../kept", "skipped/home", "db"] {
            assert!(is_flushed(Path::new(outside)), "{outside}");
        }
    }
}
