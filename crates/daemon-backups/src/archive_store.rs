//! Stores and finds backup archives: in the data directory, in an optional S3 bucket, or on other machines.
//!
//! A new archive is always written to the local directory first. That is fast and needs no other service, so
//! an unreachable bucket never makes a backup fail. The archive is moved to the bucket later.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use strongroom_cluster::SealedArchive;
use strongroom_daemon_home::files::{self, FileError};
use strongroom_daemon_home::{KeyRing, archive_path, make_directory};
use strongroom_os::files::{IfExists, PRIVATE, PRIVATE_DIRECTORY, create, flush, flush_parent};
use strongroom_store::etcd::DaemonId;

use super::bucket::Bucket;
use super::catalog::new_id;
use super::{ArchiveFile, BackupError};

/// The archives of a data directory's backups.
///
/// The local directory contains `ID.image` for an archive, `ID.cached` for a cached copy of an archive in the
/// bucket, and `ID.new` for a temporary file.
pub(super) struct ArchiveStore {
    directory: PathBuf,
    bucket: Option<Bucket>,
    other_machines: OnceLock<Arc<dyn OtherMachines>>,
}

/// Access to the other machines that share their clusters and backups with this machine through etcd.
pub trait OtherMachines: Send + Sync {
    /// Copies the archive of the backup `id` from any other machine to `target`.
    ///
    /// # Errors
    ///
    /// [`BackupError::MachineUnreachable`] if no machine that has the archive responds.
    fn fetch(&self, id: &str, target: &mut dyn Write) -> Result<(), BackupError>;

    /// Checks that another machine has the archive of the backup `id`, without copying the archive.
    ///
    /// # Errors
    ///
    /// The same as [`Self::fetch`].
    fn probe(&self, id: &str) -> Result<(), BackupError>;

    /// Returns the IDs of the other daemons that are running.
    fn running(&self) -> BTreeSet<DaemonId>;

    /// Returns whether another machine has rotated the root keys, so that `keys` are outdated. Queries etcd,
    /// and uses etcd's previous response if etcd is unreachable.
    fn have_rotated(&self, keys: &KeyRing) -> bool;
}

impl ArchiveStore {
    pub(super) fn new(directory: &Path, bucket: Option<Bucket>) -> Self {
        Self { directory: directory.to_owned(), bucket, other_machines: OnceLock::new() }
    }

    /// Enables fetching archives from other machines. Only the first call has an effect.
    pub(super) fn set_other_machines(&self, other_machines: Arc<dyn OtherMachines>) {
        let _ = self.other_machines.set(other_machines);
    }

    pub(super) fn other_machines(&self) -> Option<&Arc<dyn OtherMachines>> {
        self.other_machines.get()
    }

    pub(super) const fn has_bucket(&self) -> bool {
        self.bucket.is_some()
    }

    /// Returns whether other machines are the only possible source of an archive: it isn't in the local
    /// directory, and there is no bucket.
    pub(super) fn is_only_on_other_machines(&self, id: &str) -> bool {
        self.bucket.is_none() && self.other_machines().is_some() && !self.path(id).exists()
    }

    /// Returns the path of a backup's archive in the local directory.
    pub(super) fn path(&self, id: &str) -> PathBuf {
        archive_path(&self.directory, id)
    }

    /// Creates a *draft*: a temporary file in the local directory, which [`Self::add`] can make permanent.
    pub(super) fn create_draft(&self) -> io::Result<ArchiveFile> {
        // Recreate the directory in case it was removed while the daemon ran. An error is ignored here,
        // because creating the file then fails, too.
        let _ = make_directory(&self.directory, PRIVATE_DIRECTORY);
        ArchiveFile::create(&self.path(&new_id()).with_extension("new"))
    }

    /// Makes a draft the archive of the backup `id`.
    pub(super) fn add(&self, id: &str, draft: ArchiveFile) -> Result<(), BackupError> {
        draft.persist(&self.path(id)).map_err(self.write_error(id))
    }

    /// Returns a function for `map_err`, which converts an I/O error from writing the archive of backup `id`.
    pub(super) fn write_error(&self, id: &str) -> impl Fn(io::Error) -> BackupError + use<> {
        let path = self.path(id);
        move |error| match error.kind() {
            io::ErrorKind::FileTooLarge => BackupError::TooLarge(error),
            _ => FileError::Replace { path: path.clone(), error }.into(),
        }
    }

    /// Opens an archive. If it isn't in the local directory, downloads it into a temporary file, from the
    /// bucket if there is one, and otherwise from another machine.
    pub(super) fn open(&self, id: &str) -> Result<ArchiveFile, BackupError> {
        let path = self.path(id);
        if path.exists() {
            return Ok(ArchiveFile::open(&path)?);
        }
        if self.bucket.is_none() && self.other_machines().is_none() {
            return Err(BackupError::ArchiveMissing { path });
        }

        let mut download = self.create_draft().map_err(self.write_error(id))?;
        if let Some(bucket) = &self.bucket {
            bucket.get(id, &mut download)?;
        } else if let Some(other_machines) = self.other_machines() {
            other_machines.fetch(id, &mut download)?;
        }
        Ok(download)
    }

    /// Opens an archive only if it's in the local directory.
    pub(super) fn open_local(&self, id: &str) -> Option<ArchiveFile> {
        // Validate the ID, because it may come from another machine, and could be a path outside the
        // directory.
        if !is_valid_id(id) {
            return None;
        }
        ArchiveFile::open(&self.path(id)).ok()
    }

    /// Opens an archive that is in the local directory, or the cached copy of an archive in the bucket.
    pub(super) fn open_cached(&self, id: &str) -> Option<ArchiveFile> {
        self.open_local(id).or_else(|| ArchiveFile::open(&self.cache_path(id)).ok())
    }

    /// Removes an archive and its cached copy from the local directory, but not from the bucket.
    pub(super) fn remove_local(&self, id: &str) -> Result<(), BackupError> {
        self.evict_cached(id)?;

        let path = self.path(id);
        files::remove(&path).map_err(|error| FileError::Change { path, error }.into())
    }

    /// Removes an archive from the bucket and from the local directory.
    pub(crate) fn remove(&self, id: &str) -> Result<(), BackupError> {
        // A local archive may be in the bucket as well, if the daemon was killed in `move_to_bucket` right
        // after the upload. So always delete from the bucket.
        if let Some(bucket) = &self.bucket {
            bucket.remove(id)?;
        }
        self.remove_local(id)
    }

    /// Uploads a local archive to the bucket, and keeps the local file as a cached copy. Returns false if
    /// there is no bucket, or no local archive.
    pub(super) fn move_to_bucket(&self, id: &str) -> Result<bool, BackupError> {
        let Some(bucket) = &self.bucket else { return Ok(false) };
        let path = self.path(id);
        if !path.exists() {
            return Ok(false);
        }

        bucket.put(id, &ArchiveFile::open(&path)?)?;
        fs::rename(&path, self.cache_path(id)).map_err(|error| FileError::Change { path, error })?;
        Ok(true)
    }

    /// Keeps a downloaded archive as the cached copy of the backup `id`.
    pub(super) fn cache(&self, id: &str, download: ArchiveFile) -> Result<(), BackupError> {
        download.persist(&self.cache_path(id)).map_err(self.write_error(id))
    }

    /// Deletes the cached copy of an archive, if there is one.
    pub(super) fn evict_cached(&self, id: &str) -> Result<(), BackupError> {
        let path = self.cache_path(id);
        if path.exists() {
            files::remove(&path).map_err(|error| FileError::Change { path, error })?;
        }
        Ok(())
    }

    /// Exports a backup's archive to the new file `target`. Tries a hard link first, which needs no space and
    /// so works on a full disk. If that fails, copies `archive`.
    pub(super) fn export(&self, id: &str, archive: &ArchiveFile, target: &Path) -> Result<(), FileError> {
        if fs::hard_link(self.path(id), target).is_ok() {
            return Ok(());
        }
        copy_to_new_file(archive, target)
            .map_err(|error| FileError::Create { path: target.to_owned(), error })
    }

    fn cache_path(&self, id: &str) -> PathBuf {
        self.path(id).with_extension("cached")
    }
}

/// Copies an archive to a new private file, and flushes the copy. Removes the file if copying or flushing
/// fails.
fn copy_to_new_file(archive: &ArchiveFile, target: &Path) -> io::Result<()> {
    let mut file = create(target, PRIVATE, IfExists::Fail)?;
    let copied = io::copy(&mut archive.rewound()?, &mut file).and_then(|_| flush(&file, target));
    drop(file);

    let result = copied.and_then(|()| flush_parent(target));
    if result.is_err() {
        let _ = fs::remove_file(target);
    }
    result
}

/// Returns whether an ID from an untrusted source is safe to use as a file name.
pub(super) fn is_valid_id(id: &str) -> bool {
    !id.is_empty() && id.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
}

/// Checks that a file's length and header are those of an archive. This needs no keys.
///
/// # Errors
///
/// [`BackupError::Archive`] if the file isn't an archive.
pub fn check_file(file: &File) -> Result<(), BackupError> {
    SealedArchive::parse(file)?;
    Ok(())
}
