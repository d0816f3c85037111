//! The errors of backups.

use std::path::PathBuf;

use strongroom_cluster::ClusterError;
use strongroom_daemon_home::HomeError;
use strongroom_daemon_home::files::FileError;
use strongroom_store::RecordsError;

use super::bucket::BucketError;
use super::entry::EntryError;

/// Why a backup can't be made, read or changed.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    /// No backup has this ID.
    #[error("there is no backup {id}; `strongroom backup list` lists the backups")]
    Unknown {
        /// The backup's ID.
        id: String,
    },
    /// The backup's deletion is scheduled.
    #[error("{id} is being deleted: `strongroom backup undelete --id {id}` first")]
    BeingDeleted {
        /// The backup's ID.
        id: String,
    },
    /// A backup needs an image that only the bucket has.
    #[error("the daemon hasn't downloaded its image from the bucket yet")]
    NotDownloaded,
    /// There is no deletion to cancel.
    #[error("{id} isn't being deleted: there is nothing to undo")]
    NotBeingDeleted {
        /// The backup's ID.
        id: String,
    },
    /// An expired backup can't be deleted.
    #[error("{id} is due for deletion, but can't be deleted: {error}")]
    NotPurged {
        /// The backup's ID.
        id: String,
        /// The cause.
        error: Box<Self>,
    },
    /// A root key of the daemon isn't the one that users have stored.
    #[error(
        "root.key or maker.key has changed, so your copies couldn't decrypt a new backup: see `strongroom status`"
    )]
    ChangedKeys,
    /// Another machine has rotated the root keys.
    #[error(transparent)]
    OutdatedKeys(#[from] OutdatedKeysError),
    /// The installation doesn't fit into an image.
    #[error(
        "the backup can't be made: {0}. Back up each cluster with --cluster, and delete what isn't needed"
    )]
    TooLarge(std::io::Error),
    /// The keys that a user gave don't open the image.
    #[error(
        "the backup is refused: {0}. With --keys FOLDER, name the keys that the home directory had when it made the \
         backup"
    )]
    WrongKeys(&'static str),
    /// The records of the AWS APIs are closed already.
    #[error("the daemon is stopping: start it again with `strongroom up`")]
    Stopping,
    /// The image is missing.
    #[error(
        "{} isn't there; if it was moved to a bucket, name that in [backups.bucket] of the configuration",
        path.display()
    )]
    NoImage {
        /// The file.
        path: PathBuf,
    },
    /// The machine with the image is unreachable.
    #[error(
        "no running machine has the image of {id}: start the daemon on the machine that made it. If that machine \
         is lost, use another backup"
    )]
    MachineUnreachable {
        /// The backup's ID.
        id: String,
    },
    /// The image changed during its transfer.
    #[error("{id} changed while it was copied: try again")]
    ChangedWhileCopied {
        /// The backup's ID.
        id: String,
    },
    /// The backup's entry in the list is damaged.
    #[error("the properties of {id} can't be read: {error}")]
    UnreadableEntry {
        /// The backup's ID.
        id: String,
        /// The cause.
        error: EntryError,
    },
    /// The list of backups can't be written.
    #[error("the list of backups can't be changed: {0}")]
    ListUnchanged(Box<Self>),
    /// The list in etcd can't be used.
    #[error(transparent)]
    List(#[from] RecordsError),
    /// An image can't be made, or isn't intact.
    #[error(transparent)]
    Image(#[from] ClusterError),
    /// A request to the bucket failed.
    #[error(transparent)]
    Bucket(#[from] BucketError),
    /// A file can't be read or written.
    #[error(transparent)]
    File(#[from] FileError),
    /// An image can't be requested from other machines.
    #[error(transparent)]
    OtherMachines(Box<dyn std::error::Error + Send + Sync>),
}

/// This machine lacks the present root keys, so it seals nothing.
#[derive(Clone, Copy, Debug, thiserror::Error)]
#[error(
    "another machine has rotated the root keys, so this one makes no backups and creates no clusters: copy its \
     root.key and maker.key to a directory here, and run `strongroom root-keys rotate --keys FOLDER`. If those keys \
     are lost, add --force instead of --keys"
)]
pub struct OutdatedKeysError;

/// Why the backups of a home directory can't be opened.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// The folder of the backups can't be used.
    #[error(transparent)]
    Home(#[from] HomeError),
    /// The configuration of the bucket can't be used.
    #[error(transparent)]
    Bucket(#[from] BucketError),
}
