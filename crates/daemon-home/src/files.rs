//! Writes files so that they are complete or don't exist, also after a power failure.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};

/// The mode of private files.
pub const PRIVATE: u32 = 0o600;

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
    let draft = path.with_extension("new");
    write_draft(&draft, content, mode).and_then(|()| fs::rename(&draft, path)).inspect_err(|_| {
        // On a full disk the draft would take space that other files need.
        let _ = fs::remove_file(&draft);
    })?;
    sync_folder(path)
}

fn write_draft(draft: &Path, content: &[u8], mode: u32) -> io::Result<()> {
    let mut file = OpenOptions::new().write(true).create(true).truncate(true).mode(mode).open(draft)?;
    // The umask limits the mode given above.
    file.set_permissions(fs::Permissions::from_mode(mode))?;
    file.write_all(content)?;
    file.sync_all()
}

/// Creates a file. Fails if it exists.
pub fn write_new(path: &Path, content: &[u8]) -> Result<(), FileError> {
    let write = || {
        let mut file = OpenOptions::new().write(true).create_new(true).mode(PRIVATE).open(path)?;
        let written = file.write_all(content).and_then(|()| file.sync_all());
        if written.is_err() {
            let _ = fs::remove_file(path);
        }
        written.and_then(|()| sync_folder(path))
    };
    write().map_err(|error| FileError::Create { path: path.to_owned(), error })
}

/// Removes a file so that it stays gone.
pub fn remove(path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => sync_folder(path),
    }
}

/// Renames a file or directory so that the change survives a power failure.
pub fn rename(from: &Path, to: &Path) -> io::Result<()> {
    fs::rename(from, to)?;
    sync_folder(to).and_then(|()| sync_folder(from))
}

/// Returns the bytes that are free on the file system of a path.
pub fn free_space(path: &Path) -> io::Result<u64> {
    let disk = rustix::fs::statvfs(path)?;
    Ok(disk.f_bavail.saturating_mul(disk.f_frsize))
}

fn sync_folder(path: &Path) -> io::Result<()> {
    let folder = path.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."));
    File::open(folder)?.sync_all()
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
