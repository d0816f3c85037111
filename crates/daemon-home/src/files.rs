//! Durable file operations. After a crash or a power failure, a replaced file is either complete or
//! unchanged.

use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

pub use strongroom_os::files::PRIVATE;
use strongroom_os::files::{self, IfExists, flush_parent};

/// The mode for a file that all users can read, but only its owner can write.
pub const PUBLIC: u32 = 0o644;

/// An I/O error, with the path of the file and the kind of operation that failed.
#[derive(Debug, thiserror::Error)]
pub enum FileError {
    /// The file can't be read.
    #[error("{} can't be read: {error}", path.display())]
    Read {
        /// The path of the file.
        path: PathBuf,
        /// The operating system's error.
        error: io::Error,
    },
    /// A new file can't be written.
    #[error("{} can't be written: {error}", path.display())]
    Create {
        /// The path of the file.
        path: PathBuf,
        /// The operating system's error.
        error: io::Error,
    },
    /// The file can't be replaced.
    #[error("{} can't be written: {error}; free some space or repair the disk, and try again", path.display())]
    Replace {
        /// The path of the file.
        path: PathBuf,
        /// The operating system's error.
        error: io::Error,
    },
    /// The file can't be modified in place, or can't be removed.
    #[error("{}: {error}", path.display())]
    Change {
        /// The path of the file.
        path: PathBuf,
        /// The operating system's error.
        error: io::Error,
    },
}

/// Creates or replaces a file atomically, through a temporary file with the extension `new`.
pub fn replace(path: &Path, content: &[u8], mode: u32) -> io::Result<()> {
    files::replace(path, &path.with_extension("new"), content, mode)
}

/// Creates a file that only its owner can access, and flushes it to disk. Fails if the file exists. If
/// writing fails, the partial file is removed.
pub fn write_new(path: &Path, content: &[u8]) -> Result<(), FileError> {
    create_and_flush(path, content).map_err(|error| FileError::Create { path: path.to_owned(), error })
}

fn create_and_flush(path: &Path, content: &[u8]) -> io::Result<()> {
    let mut file = files::create(path, PRIVATE, IfExists::Fail)?;
    let written = file.write_all(content).and_then(|()| files::flush(&file, path));
    drop(file);

    if let Err(error) = written {
        let _ = fs::remove_file(path);
        return Err(error);
    }
    flush_parent(path)
}

/// Removes a file so that the removal survives a power failure. A missing file isn't an error.
pub fn remove(path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        // Flush even if the file is missing, because an earlier removal may not have reached the disk.
        _ => flush_parent(path),
    }
}

/// Renames a file or directory so that the change survives a power failure.
pub fn rename(from: &Path, to: &Path) -> io::Result<()> {
    files::rename(from, to)?;
    flush_parent(to)?;
    flush_parent(from)
}

/// Returns the number of free bytes on the file system that contains `path`.
pub fn free_space(path: &Path) -> io::Result<u64> {
    files::space(path).map(|space| space.free)
}

/// Returns whether `path` is a readable directory with at least one entry.
pub(crate) fn has_entries(path: &Path) -> bool {
    fs::read_dir(path).is_ok_and(|mut entries| entries.next().is_some())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failed_write_leaves_no_file() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("backup.image");
        replace(&path, b"old", PRIVATE).unwrap();
        replace(&path, b"new", PRIVATE).unwrap();
        assert_eq!(fs::read(&path).unwrap(), b"new");
        // A directory at the path makes the final rename fail, after the content has been written.
        fs::remove_file(&path).unwrap();
        fs::create_dir(&path).unwrap();
        assert!(replace(&path, b"newer", PRIVATE).is_err());
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1);
    }
}
