//! Files with images, also temporary ones.

use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};

use strongroom_daemon_home::files::{self, FileError};
use strongroom_os::files::{IfExists, PRIVATE, create_readable, flush, flush_data};

/// Disk space that an image leaves, in bytes: twice what a store wants to be free before it commits. One that
/// runs out of space in the middle of a commit takes no more until the daemon is started again.
const LEFT: u64 = 16 * 1024 * 1024;
/// How many bytes are written between two flushes. A commit's `fsync` can wait for a whole flush of another
/// file.
const FLUSH_EVERY: usize = 4 * 1024 * 1024;

/// An open image. A temporary one is deleted when it's dropped.
pub struct ImageFile {
    // Fields are dropped in order, and Windows deletes no open file.
    file: File,
    temporary: Temporary,
    unflushed: usize,
}

struct Temporary(Option<PathBuf>);

impl ImageFile {
    /// Opens a regular file.
    pub(super) fn open(path: &Path) -> Result<Self, FileError> {
        // Opening a pipe would wait for its writer.
        let open = || {
            if fs::metadata(path)?.is_file() {
                File::open(path)
            } else {
                Err(io::Error::other("it isn't a file"))
            }
        };
        let file = open().map_err(|error| FileError::Read { path: path.to_owned(), error })?;
        Ok(Self { file, temporary: Temporary(None), unflushed: 0 })
    }

    /// Creates an empty temporary file.
    pub(super) fn create(path: &Path) -> io::Result<Self> {
        files::remove(path)?;
        let file = create_readable(path, PRIVATE, IfExists::Fail)?;
        Ok(Self { file, temporary: Temporary(Some(path.to_owned())), unflushed: 0 })
    }

    /// Returns the file, at its start.
    pub(super) fn rewound(&self) -> io::Result<&File> {
        (&self.file).rewind().map(|()| &self.file)
    }

    pub(super) fn len(&self) -> io::Result<u64> {
        Ok(self.file.metadata()?.len())
    }

    /// Discards what was written.
    pub(super) fn clear(&mut self) -> io::Result<()> {
        self.file.set_len(0).and_then(|()| self.file.rewind())
    }

    /// Gives a temporary file a lasting name.
    pub(super) fn persist(self, to: &Path) -> io::Result<()> {
        let Self { file, mut temporary, .. } = self;
        flush(&file, to)?;
        drop(file);
        files::rename(temporary.0.as_deref().ok_or(io::ErrorKind::InvalidInput)?, to)?;
        temporary.0 = None;
        Ok(())
    }
}

impl Read for ImageFile {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.file.read(buffer)
    }
}

impl Seek for ImageFile {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        self.file.seek(to)
    }
}

impl Write for ImageFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if let Some(folder) = self.temporary.0.as_deref().and_then(Path::parent) {
            check_space(folder, bytes.len())?;
        }
        if self.unflushed >= FLUSH_EVERY {
            self.flush()?;
        }
        self.file.write(bytes).inspect(|len| self.unflushed += len)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.unflushed = 0;
        // Only a temporary file is written.
        self.temporary.0.as_deref().map_or(Ok(()), |path| flush_data(&self.file, path))
    }
}

impl Drop for Temporary {
    fn drop(&mut self) {
        // The next start deletes what is left.
        if let Some(path) = &self.0 {
            let _ = fs::remove_file(path);
        }
    }
}

/// Refuses so many more bytes if they would leave too little to others.
fn check_space(folder: &Path, size: usize) -> io::Result<()> {
    let free = files::free_space(folder)?;
    if free >= LEFT.saturating_add(size as u64) { Ok(()) } else { Err(io::ErrorKind::StorageFull.into()) }
}

#[cfg(test)]
impl ImageFile {
    /// Returns a temporary file with some bytes.
    pub(super) fn with(bytes: &[u8]) -> Self {
        let path = std::env::temp_dir().join(super::catalog::new_id());
        let mut image = Self::create(&path).unwrap();
        image.write_all(bytes).unwrap();
        image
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
        let [kept, other] = ["a", "b"].map(|name| ImageFile::create(&folder.path().join(name)).unwrap());
        drop(other);
        kept.persist(&folder.path().join("image")).unwrap();
        let names: Vec<_> =
            fs::read_dir(folder.path()).unwrap().map(|file| file.unwrap().file_name()).collect();
        assert_eq!(names, ["image"]);
    }
}
