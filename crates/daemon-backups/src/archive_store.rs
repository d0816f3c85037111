//! Where images are: a folder of the home, and the bucket that they move to if there is one.
//!
//! An image is written to the folder first, which is quick and needs nobody, so that a backup never fails for
//! a service that doesn't answer; it leaves the folder when the bucket has it. Other machines can have
//! further images.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use strongroom_cluster::SealedImage;
use strongroom_daemon_home::files::{self, FileError};
use strongroom_daemon_home::{KeyRing, make_directory};
use strongroom_os::files::{IfExists, PRIVATE, PRIVATE_FOLDER, create, flush, flush_parent};
use strongroom_store::etcd::DaemonId;

use super::bucket::Bucket;
use super::catalog::new_id;
use super::{BackupError, ImageFile};

/// The images of a home directory.
pub(super) struct Images {
    folder: PathBuf,
    bucket: Option<Bucket>,
    others: OnceLock<Arc<dyn OtherMachines>>,
}

/// The other machines of an installation.
pub trait OtherMachines: Send + Sync {
    /// Copies an image from one of them.
    ///
    /// # Errors
    ///
    /// [`BackupError::MachineUnreachable`] if no machine that has it answers.
    fn fetch(&self, id: &str, to: &mut dyn Write) -> Result<(), BackupError>;

    /// Checks that one of them has an image.
    ///
    /// # Errors
    ///
    /// As [`Self::fetch`].
    fn probe(&self, id: &str) -> Result<(), BackupError>;

    /// Returns those whose daemons run.
    fn running(&self) -> BTreeSet<DaemonId>;

    /// Returns whether one of them has replaced these root keys. It asks etcd, if that answers.
    fn have_replaced(&self, keys: &KeyRing) -> bool;
}

impl Images {
    pub(super) fn new(folder: &Path, bucket: Option<Bucket>) -> Self {
        Self { folder: folder.to_owned(), bucket, others: OnceLock::new() }
    }

    /// Creates a temporary file in the folder.
    pub(super) fn draft(&self) -> io::Result<ImageFile> {
        // Somebody may have removed the folder while the daemon runs. The next step reports any other
        // problem.
        let _ = make_directory(&self.folder, PRIVATE_FOLDER);
        ImageFile::create(&self.path(&new_id()).with_extension("new"))
    }

    /// Makes a draft the image of a backup.
    pub(super) fn add(&self, id: &str, draft: ImageFile) -> Result<(), BackupError> {
        draft.persist(&self.path(id)).map_err(self.unwritten(id))
    }

    /// Returns the conversion for errors in writing an image.
    pub(super) fn unwritten(&self, id: &str) -> impl Fn(io::Error) -> BackupError + use<> {
        let path = self.path(id);
        move |error| match error.kind() {
            io::ErrorKind::FileTooLarge => BackupError::TooLarge(error),
            _ => FileError::Replace { path: path.clone(), error }.into(),
        }
    }

    /// Opens an image. One that isn't in the folder is downloaded into a temporary file.
    pub(super) fn open(&self, id: &str) -> Result<ImageFile, BackupError> {
        let path = self.path(id);
        if path.exists() {
            return Ok(ImageFile::open(&path)?);
        }
        if self.bucket.is_none() && self.others().is_none() {
            return Err(BackupError::NoImage { path });
        }
        let mut image = self.draft().map_err(self.unwritten(id))?;
        match (&self.bucket, self.others()) {
            (Some(bucket), _) => bucket.get(id, &mut image)?,
            (None, others) => others.map_or(Ok(()), |others| others.fetch(id, &mut image))?,
        }
        Ok(image)
    }

    /// Opens an image that is in the folder.
    pub(super) fn open_here(&self, id: &str) -> Option<ImageFile> {
        // Another machine sends the id.
        if is_id(id) { ImageFile::open(&self.path(id)).ok() } else { None }
    }

    /// Uses the images of other machines from now on.
    pub(super) fn share(&self, others: Arc<dyn OtherMachines>) {
        let _ = self.others.set(others);
    }

    pub(super) fn others(&self) -> Option<&Arc<dyn OtherMachines>> {
        self.others.get()
    }

    /// Returns whether only another machine can have an image.
    pub(super) fn is_missing(&self, id: &str) -> bool {
        self.bucket.is_none() && self.others.get().is_some() && !self.path(id).exists()
    }

    /// Removes an image from the folder, after another machine has deleted the backup.
    pub(super) fn remove_here(&self, id: &str) -> Result<(), BackupError> {
        self.uncache(id)?;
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

    /// Moves an image to the bucket if it's still in the folder; whether it was. A cached copy stays.
    pub(super) fn move_out(&self, id: &str) -> Result<bool, BackupError> {
        let path = self.path(id);
        let Some(bucket) = self.bucket.as_ref().filter(|_| path.exists()) else { return Ok(false) };
        bucket.put(id, &ImageFile::open(&path)?)?;
        fs::rename(&path, self.cache_path(id)).map_err(|error| FileError::Change { path, error })?;
        Ok(true)
    }

    /// Opens an image that is in the folder, or the cached copy of one in the bucket.
    pub(super) fn open_cached(&self, id: &str) -> Option<ImageFile> {
        self.open_here(id).or_else(|| ImageFile::open(&self.cache_path(id)).ok())
    }

    /// Keeps a downloaded image.
    pub(super) fn cache(&self, id: &str, download: ImageFile) -> Result<(), BackupError> {
        download.persist(&self.cache_path(id)).map_err(self.unwritten(id))
    }

    /// Deletes the cached copy of an image, if there is one.
    pub(super) fn uncache(&self, id: &str) -> Result<(), BackupError> {
        let path = self.cache_path(id);
        if path.exists() {
            files::remove(&path).map_err(|error| FileError::Change { path, error })?;
        }
        Ok(())
    }

    fn cache_path(&self, id: &str) -> PathBuf {
        self.path(id).with_extension("cached")
    }

    /// Creates another file with an image. A hard link needs no space, so it works on a full disk.
    pub(super) fn export(&self, id: &str, image: &ImageFile, to: &Path) -> Result<(), FileError> {
        let copy = || {
            let mut file = create(to, PRIVATE, IfExists::Fail)?;
            let copied = io::copy(&mut image.rewound()?, &mut file).and_then(|_| flush(&file, to));
            drop(file);
            copied.and_then(|()| flush_parent(to)).inspect_err(|_| drop(fs::remove_file(to)))
        };
        let exported = fs::hard_link(self.path(id), to).or_else(|_| copy());
        exported.map_err(|error| FileError::Create { path: to.to_owned(), error })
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

/// Checks by its length and its header that an open file can be an image.
///
/// # Errors
///
/// [`BackupError::Image`] if it can't be one.
pub fn check_file(file: &File) -> Result<(), BackupError> {
    Ok(SealedImage::parse(file).map(drop)?)
}
