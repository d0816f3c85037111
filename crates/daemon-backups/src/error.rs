//! The error types for operations on backups.

use std::path::PathBuf;

use strongroom_cluster::ClusterError;
use strongroom_daemon_home::HomeError;
use strongroom_daemon_home::files::FileError;
use strongroom_store::RecordsError;

use super::bucket::BucketError;
use super::entry::EntryError;

/// The reasons why a backup can't be created, read or changed.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    /// No backup has this ID.
    #[error("there is no backup {id}; `strongroom backup list` lists the backups")]
    Unknown {
        /// The backup's ID.
        id: String,
    },
    /// The backup's deletion is scheduled.
    #[error("{id} is being deleted: run `strongroom backup undelete --id {id}` first")]
    BeingDeleted {
        /// The backup's ID.
        id: String,
    },
    /// An archive can't be embedded in a new backup, because it's only in the bucket and isn't cached.
    #[error("the daemon hasn't downloaded the backup file from the bucket yet")]
    NotDownloaded,
    /// The backup has no scheduled deletion to cancel.
    #[error("{id} isn't being deleted: there is nothing to undo")]
    NotBeingDeleted {
        /// The backup's ID.
        id: String,
    },
    /// A backup's scheduled deletion has failed.
    #[error("{id} is due for deletion, but can't be deleted: {error}")]
    NotPurged {
        /// The backup's ID.
        id: String,
        /// The error of the deletion.
        error: Box<Self>,
    },
    /// `root.key` or `maker.key` differs from the key that the data directory has used so far.
    #[error(
        "root.key or maker.key has changed, so your copies of the keys couldn't decrypt a new backup: see \
         `strongroom status`"
    )]
    ChangedKeys,
    /// Another machine has rotated the root keys.
    #[error(transparent)]
    OutdatedKeys(#[from] OutdatedKeysError),
    /// The content exceeds the maximum size of an archive.
    #[error(
        "the backup can't be made: {0}. Back up each cluster with --cluster, and delete what isn't needed"
    )]
    TooLarge(std::io::Error),
    /// The root keys that the user provided don't open the archive. The string explains how they differ.
    #[error(
        "the backup can't be used: {0}. Add --keys DIR, where DIR contains the keys that the data directory \
         had when the backup was made"
    )]
    WrongKeys(&'static str),
    /// The daemon is stopping, and has already closed the stores of the AWS APIs.
    #[error("the daemon is stopping: start it again with `strongroom up`")]
    Stopping,
    /// The archive's file is missing, and there is no bucket or other machine to download it from.
    #[error(
        "{} isn't there; if the file was moved to a bucket, specify that bucket in [backups.bucket] of the \
         configuration",
        path.display()
    )]
    ArchiveMissing {
        /// The expected path of the archive.
        path: PathBuf,
    },
    /// No running machine has provided the archive.
    #[error(
        "no running machine has the backup file of {id}: start the daemon on the machine that made the \
         backup. If that machine is lost, use another backup"
    )]
    MachineUnreachable {
        /// The backup's ID.
        id: String,
    },
    /// The archive changed while it was being copied from another machine.
    #[error("{id} changed while it was copied: try again")]
    ChangedWhileCopied {
        /// The backup's ID.
        id: String,
    },
    /// The backup's catalog entry is corrupt, or was written by a later version.
    #[error("the properties of {id} can't be read: {error}")]
    UnreadableEntry {
        /// The backup's ID.
        id: String,
        /// What is wrong with the entry.
        error: EntryError,
    },
    /// A change can't be committed to the shared list of backups.
    #[error("the list of backups can't be changed: {0}")]
    ListUnchanged(Box<Self>),
    /// The shared list of backups in etcd can't be used.
    #[error(transparent)]
    List(#[from] RecordsError),
    /// An archive can't be written, or fails verification.
    #[error(transparent)]
    Archive(#[from] ClusterError),
    /// A request to the bucket failed.
    #[error(transparent)]
    Bucket(#[from] BucketError),
    /// A file can't be read or written.
    #[error(transparent)]
    File(#[from] FileError),
    /// A transfer from another machine failed. The error is boxed because its type belongs to the crate that
    /// implements [`OtherMachines`](super::OtherMachines), which depends on this crate.
    #[error(transparent)]
    OtherMachines(Box<dyn std::error::Error + Send + Sync>),
}

/// Another machine has rotated the root keys. This machine must not encrypt backups or clusters until it has
/// the new keys.
#[derive(Clone, Copy, Debug, thiserror::Error)]
#[error(
    "another machine has rotated the root keys, so this machine makes no backups and creates no clusters: \
     copy that machine's root.key and maker.key to a directory here, and run `strongroom root-keys rotate \
     --keys DIR`. If those keys are lost, add --force instead of --keys"
)]
pub struct OutdatedKeysError;

/// A [`RecordSource`](super::RecordSource) can't read an API's records.
#[derive(Debug, thiserror::Error)]
#[error("{reason}")]
pub struct ExportError {
    /// Why the API's store is unavailable or unreadable, for the daemon's log.
    pub reason: String,
}

/// The reasons why [`Backups::open`](super::Backups::open) can fail.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// The directory of the backups can't be used.
    #[error(transparent)]
    Home(#[from] HomeError),
    /// The bucket's configuration is invalid.
    #[error(transparent)]
    Bucket(#[from] BucketError),
}
