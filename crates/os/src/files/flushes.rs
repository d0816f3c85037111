//! Makes files durable, unless they are temporary.
//!
//! Each function takes the file's path, which decides that. So a process that works in a temporary folder
//! still flushes what it writes elsewhere.

use std::fs::File;
use std::io;
use std::path::{Component, Path, PathBuf};
use std::sync::{PoisonError, RwLock};

use super::system;

/// The folders in which nothing is flushed. The empty path stands for all.
static UNFLUSHED: RwLock<Vec<PathBuf>> = RwLock::new(Vec::new());

/// Turns all flushes of this process off.
pub fn skip_flushes() {
    skip_flushes_in(Path::new(""));
}

/// Turns this process's flushes off for a folder and all that is in it. What is written there still survives
/// the end of the process, but not a power failure.
///
/// Paths are compared by their names, without following links.
pub fn skip_flushes_in(folder: &Path) {
    let mut folders = UNFLUSHED.write().unwrap_or_else(PoisonError::into_inner);
    if !folders.iter().any(|known| known == folder) {
        folders.push(folder.to_owned());
    }
}

/// Returns whether this process flushes a file or folder.
pub fn is_flushed(path: &Path) -> bool {
    let stays_inside = |rest: &Path| rest.components().all(|part| part != Component::ParentDir);
    let covers =
        |folder: &PathBuf| folder.as_os_str().is_empty() || path.strip_prefix(folder).is_ok_and(stays_inside);
    !UNFLUSHED.read().unwrap_or_else(PoisonError::into_inner).iter().any(covers)
}

/// Makes the content of the open file at `path` durable.
pub fn flush(file: &File, path: &Path) -> io::Result<()> {
    if is_flushed(path) { file.sync_all() } else { Ok(()) }
}

/// Does what [`flush`] does, but leaves out metadata that reading doesn't need.
pub fn flush_data(file: &File, path: &Path) -> io::Result<()> {
    if is_flushed(path) { file.sync_data() } else { Ok(()) }
}

/// Makes the content of a file durable that isn't open.
pub fn flush_file(path: &Path) -> io::Result<()> {
    if is_flushed(path) { system::flush_file(path) } else { Ok(()) }
}

/// Makes the entries of a folder durable.
pub fn flush_folder(path: &Path) -> io::Result<()> {
    if is_flushed(path) { system::flush_folder(path) } else { Ok(()) }
}

/// Makes it durable that a file or folder exists, or that it doesn't.
pub fn flush_parent(path: &Path) -> io::Result<()> {
    flush_folder(path.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new(".")))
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
