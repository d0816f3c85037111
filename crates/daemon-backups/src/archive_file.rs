//! An open backup archive, which may be a temporary file. Writes fail before they fill the disk completely.

use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};

use strongroom_daemon_home::files::{self, FileError};
use strongroom_os::files::{IfExists, PRIVATE, create_readable, flush, flush_data};

/// The number of bytes that must stay free on the disk when an archive is written. This is twice the space
/// that a cluster's database requires before it commits. The margin matters because a database that runs out
/// of space during a commit rejects all further commits until the daemon restarts.
const MIN_FREE_SPACE: u64 = 16 * 1024 * 1024;
/// The number of written bytes after which an archive is flushed. Flushes are kept small because the `fsync`
/// of a database commit may have to wait until another file's flush has finished.
const MAX_UNFLUSHED_LEN: usize = 4 * 1024 * 1024;

/// An open backup archive. A temporary archive is deleted when it's dropped.
pub struct ArchiveFile {
    // `file` must be declared, and therefore dropped, before `temporary`: Windows can't delete an open file.
    file: File,
    temporary: TemporaryPath,
    /// The number of bytes that were written since the last flush.
    unflushed_len: usize,
}

/// The path of a file to delete on drop, or `None` if the file is permanent.
struct TemporaryPath(Option<PathBuf>);

impl ArchiveFile {
    /// Opens an existing regular file for reading.
    pub(super) fn open(path: &Path) -> Result<Self, FileError> {
        let file = open_regular(path).map_err(|error| FileError::Read { path: path.to_owned(), error })?;
        Ok(Self { file, temporary: TemporaryPath(None), unflushed_len: 0 })
    }

    /// Creates an empty temporary file, replacing any file at `path`.
    pub(super) fn create(path: &Path) -> io::Result<Self> {
        files::remove(path)?;
        let file = create_readable(path, PRIVATE, IfExists::Fail)?;
        Ok(Self { file, temporary: TemporaryPath(Some(path.to_owned())), unflushed_len: 0 })
    }

    /// Seeks to the start of the file, and returns the file.
    pub(super) fn rewound(&self) -> io::Result<&File> {
        let mut file = &self.file;
        file.rewind()?;
        Ok(file)
    }

    pub(super) fn len(&self) -> io::Result<u64> {
        Ok(self.file.metadata()?.len())
    }

    /// Truncates the file to zero bytes, and seeks to its start.
    pub(super) fn clear(&mut self) -> io::Result<()> {
        self.file.set_len(0)?;
        self.file.rewind()
    }

    /// Flushes a temporary file, and makes it permanent by renaming it to `target`.
    pub(super) fn persist(self, target: &Path) -> io::Result<()> {
        let Self { file, mut temporary, .. } = self;
        flush(&file, target)?;
        drop(file);

        let path = temporary.0.as_deref().ok_or(io::ErrorKind::InvalidInput)?;
        files::rename(path, target)?;
        temporary.0 = None;
        Ok(())
    }
}

impl Read for ArchiveFile {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.file.read(buffer)
    }
}

impl Seek for ArchiveFile {
    fn seek(&mut self, position: SeekFrom) -> io::Result<u64> {
        self.file.seek(position)
    }
}

impl Write for ArchiveFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if let Some(directory) = self.temporary.0.as_deref().and_then(Path::parent) {
            check_space(directory, bytes.len())?;
        }
        if self.unflushed_len >= MAX_UNFLUSHED_LEN {
            self.flush()?;
        }

        let written = self.file.write(bytes)?;
        self.unflushed_len += written;
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.unflushed_len = 0;
        match &self.temporary.0 {
            Some(path) => flush_data(&self.file, path),
            // A permanent file is open only for reading, so it has nothing to flush.
            None => Ok(()),
        }
    }
}

impl Drop for TemporaryPath {
    fn drop(&mut self) {
        // Ignore errors, because the daemon's next start deletes leftover temporary files.
        if let Some(path) = &self.0 {
            let _ = fs::remove_file(path);
        }
    }
}

/// Opens `path` only if it's a regular file. Opening a named pipe would block until the pipe has a writer.
fn open_regular(path: &Path) -> io::Result<File> {
    if !fs::metadata(path)?.is_file() {
        return Err(io::Error::other("it isn't a file"));
    }
    File::open(path)
}

/// Fails if writing `size` more bytes to `directory` would leave less than [`MIN_FREE_SPACE`].
fn check_space(directory: &Path, size: usize) -> io::Result<()> {
    if files::free_space(directory)? < MIN_FREE_SPACE.saturating_add(size as u64) {
        return Err(io::ErrorKind::StorageFull.into());
    }
    Ok(())
}

#[cfg(test)]
impl ArchiveFile {
    /// Creates a temporary file that contains `bytes`.
    pub(super) fn with(bytes: &[u8]) -> Self {
        let path = std::env::temp_dir().join(super::catalog::new_id());
        let mut archive = Self::create(&path).unwrap();
        archive.write_all(bytes).unwrap();
        archive
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn image_leaves_reserved_disk_space() {
        let folder = tempfile::tempdir().unwrap();
        check_space(folder.path(), 1).unwrap();
        let all = files::free_space(folder.path()).unwrap();
        let refused = check_space(folder.path(), all as usize).unwrap_err();
        assert_eq!(refused.kind(), io::ErrorKind::StorageFull);
    }

    #[test]
    fn only_a_persisted_file_stays() {
        let folder = tempfile::tempdir().unwrap();
        let [kept, other] = ["a", "b"].map(|name| ArchiveFile::create(&folder.path().join(name)).unwrap());
        drop(other);
        kept.persist(&folder.path().join("image")).unwrap();
        let names: Vec<_> =
            fs::read_dir(folder.path()).unwrap().map(|file| file.unwrap().file_name()).collect();
        assert_eq!(names, ["image"]);
    }
}
