//! Writes files so that they are complete or don't exist, also after a power failure.

use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

pub use strongroom_os::files::PRIVATE;
use strongroom_os::files::{self, IfExists, flush_parent};

/// The mode of a file that everybody can read, and only its owner can write.
pub const PUBLIC: u32 = 0o644;

/// Why a file can't be used.
#[derive(Debug, thiserror::Error)]
pub enum FileError {
    /// The file can't be read.
    #[error("{} can't be read: {error}", path.display())]
    Read {
        /// The file.
        path: PathBuf,
        /// The cause.
        error: io::Error,
    },
    /// A new file can't be written.
    #[error("{} can't be written: {error}", path.display())]
    Create {
        /// The file.
        path: PathBuf,
        /// The cause.
        error: io::Error,
    },
    /// The file can't be replaced.
    #[error("{} can't be written: {error}; free some space or repair the disk, and try again", path.display())]
    Replace {
        /// The file.
        path: PathBuf,
        /// The cause.
        error: io::Error,
    },
    /// The file can't be changed in place, or removed.
    #[error("{}: {error}", path.display())]
    Change {
        /// The file.
        path: PathBuf,
        /// The cause.
        error: io::Error,
    },
}

/// Creates or replaces a file.
pub fn replace(path: &Path, content: &[u8], mode: u32) -> io::Result<()> {
    files::replace(path, &path.with_extension("new"), content, mode)
}

/// Creates a file. Fails if it exists.
pub fn write_new(path: &Path, content: &[u8]) -> Result<(), FileError> {
    let write = || {
        let mut file = files::create(path, PRIVATE, IfExists::Fail)?;
        let written = file.write_all(content).and_then(|()| files::flush(&file, path));
        drop(file);
        if written.is_err() {
            let _ = fs::remove_file(path);
        }
        written.and_then(|()| flush_parent(path))
    };
    write().map_err(|error| FileError::Create { path: path.to_owned(), error })
}

/// Removes a file so that it stays gone.
pub fn remove(path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => flush_parent(path),
    }
}

/// Renames a file or directory so that the change survives a power failure.
pub fn rename(from: &Path, to: &Path) -> io::Result<()> {
    files::rename(from, to)?;
    flush_parent(to).and_then(|()| flush_parent(from))
}

/// Returns the bytes that are free on the file system of a path.
pub fn free_space(path: &Path) -> io::Result<u64> {
    files::space(path).map(|space| space.free)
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
        // A folder in its place lets the last step fail, after all has been written.
        fs::remove_file(&path).unwrap();
        fs::create_dir(&path).unwrap();
        assert!(replace(&path, b"newer", PRIVATE).is_err());
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1);
    }
}
