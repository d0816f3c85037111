//! Where images are: a folder of the home, and the bucket that they move to if there is one.
//!
//! An image is written to the folder first, which is quick and needs nobody, so that a backup never fails for
//! a service that doesn't answer; it leaves the folder when the bucket has it. Other machines can have
//! further images.

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use strongroom_cluster::{IMAGE_START, MAX_IMAGE, SealedImage};
use strongroom_daemon_home::files::{self, FileError};

use super::BackupError;
use super::bucket::Bucket;

/// Disk space that an image leaves, in bytes: twice what a store wants to be free before it commits. One that
/// runs out of space in the middle of a commit takes no more until the daemon is started again.
const LEFT: u64 = 16 * 1024 * 1024;

/// The images of a home directory.
pub(super) struct Images {
    folder: PathBuf,
    bucket: Option<Bucket>,
    others: OnceLock<Arc<dyn OtherImages>>,
}

/// The images of other machines.
pub trait OtherImages: Send + Sync {
    /// Returns an image.
    ///
    /// # Errors
    ///
    /// [`BackupError::MachineUnreachable`] if no machine that has it answers.
    fn fetch(&self, id: &str) -> Result<Vec<u8>, BackupError>;
}

impl Images {
    pub(super) fn new(folder: &Path, bucket: Option<Bucket>) -> Self {
        Self { folder: folder.to_owned(), bucket, others: OnceLock::new() }
    }

    pub(super) fn add(&self, id: &str, image: &[u8]) -> Result<(), BackupError> {
        let path = self.path(id);
        check_space(&self.folder, image.len())
            .and_then(|()| files::replace(&path, image, files::PRIVATE))
            .map_err(|error| FileError::Replace { path, error }.into())
    }

    pub(super) fn read(&self, id: &str) -> Result<Vec<u8>, BackupError> {
        let path = self.path(id);
        match (&self.bucket, self.others.get()) {
            (Some(bucket), _) if !path.exists() => Ok(bucket.get(id)?),
            (None, Some(others)) if !path.exists() => others.fetch(id),
            (None, None) if !path.exists() => Err(BackupError::NoImage { path }),
            _ => Ok(read_image(&path)?),
        }
    }

    /// Reads an image that is in the folder.
    pub(super) fn read_here(&self, id: &str) -> Option<Vec<u8>> {
        let path = self.path(id);
        // Another machine sends the id.
        if is_id(id) && path.exists() { read_image(&path).ok() } else { None }
    }

    /// Uses the images of other machines from now on.
    pub(super) fn share(&self, others: Arc<dyn OtherImages>) {
        let _ = self.others.set(others);
    }

    /// Returns whether only another machine can have an image.
    pub(super) fn is_missing(&self, id: &str) -> bool {
        self.bucket.is_none() && self.others.get().is_some() && !self.path(id).exists()
    }

    /// Removes an image from the folder, after another machine has deleted the backup.
    pub(super) fn remove_here(&self, id: &str) -> Result<(), BackupError> {
        let path = self.path(id);
        files::remove(&path).map_err(|error| FileError::Change { path, error }.into())
    }

    /// Removes an image from wherever it is.
    pub(crate) fn remove(&self, id: &str) -> Result<(), BackupError> {
        // Also while it's in the folder: it may have been copied just before the daemon was killed.
        if let Some(bucket) = &self.bucket {
            bucket.remove(id)?;
        }
        self.remove_here(id)
    }

    /// Moves an image to the bucket if it's still in the folder; whether it was.
    pub(super) fn move_out(&self, id: &str) -> Result<bool, BackupError> {
        let path = self.path(id);
        let Some(bucket) = self.bucket.as_ref().filter(|_| path.exists()) else { return Ok(false) };
        bucket.put(id, &read_image(&path)?)?;
        fs::remove_file(&path).map_err(|error| FileError::Change { path, error })?;
        Ok(true)
    }

    /// Creates another file with an image. A hard link needs no space, so it works on a full disk.
    pub(super) fn export(&self, id: &str, image: &[u8], to: &Path) -> Result<(), FileError> {
        fs::hard_link(self.path(id), to).or_else(|_| files::write_new(to, image))
    }

    /// Returns whether images can be in a bucket.
    pub(super) const fn has_bucket(&self) -> bool {
        self.bucket.is_some()
    }

    pub(super) fn path(&self, id: &str) -> PathBuf {
        self.folder.join(id).with_extension("image")
    }
}

/// Returns whether a text from elsewhere can name a file in the folder.
pub(super) fn is_id(id: &str) -> bool {
    !id.is_empty() && id.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
}

/// Refuses a file of this size that would leave too little to others.
fn check_space(folder: &Path, size: usize) -> io::Result<()> {
    let free = files::free_space(folder)?;
    if free >= LEFT.saturating_add(size as u64) { Ok(()) } else { Err(io::ErrorKind::StorageFull.into()) }
}

/// Checks by its length and its header that an open file can be an image. It reads from the present position.
///
/// # Errors
///
/// [`BackupError::Image`] if it can't be one; [`BackupError::File`].
pub fn check_file(file: &File, path: &Path) -> Result<(), BackupError> {
    let mut start = Vec::new();
    let len = file.take(IMAGE_START as u64).read_to_end(&mut start).and_then(|_| file.metadata());
    let len = len.map_err(|error| FileError::Read { path: path.to_owned(), error })?.len();
    Ok(SealedImage::check_start(len, &start)?)
}

/// Reads a file that a user has named, if it can be an image.
pub(super) fn read_named(path: &Path) -> Result<Vec<u8>, BackupError> {
    // `read_image` explains a failure to open it, and opening a pipe would wait.
    if let Some(Ok(file)) = path.is_file().then(|| File::open(path)) {
        check_file(&file, path)?;
    }
    Ok(read_image(path)?)
}

/// An image, of no more than the largest there can be.
fn read_image(path: &Path) -> Result<Vec<u8>, FileError> {
    let read = || {
        let file = File::open(path)?;
        if !file.metadata()?.is_file() {
            return Err(io::Error::other("it isn't a file"));
        }
        let len = usize::try_from(file.metadata()?.len()).ok().filter(|len| *len <= MAX_IMAGE);
        let mut image = Vec::new();
        image.try_reserve_exact(len.ok_or_else(|| io::Error::other("it's larger than any backup"))?)?;
        file.take(MAX_IMAGE as u64 + 1).read_to_end(&mut image)?;
        Ok(image)
    };
    read().map_err(|error| FileError::Read { path: path.to_owned(), error })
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
}
