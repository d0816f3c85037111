//! The errors of backups.

use std::path::PathBuf;

use strongroom_cluster::ClusterError;
use strongroom_store::RecordsError;

use super::bucket::BucketError;
use super::entry::EntryError;
use crate::home::files::FileError;
use crate::machines::MachinesError;

/// Why a backup can't be made, read or changed.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    #[error("there is no backup {id}; `strongroom backup list` shows those there are")]
    Unknown { id: String },
    #[error("{id} is being deleted: `strongroom backup undelete --id {id}` first")]
    BeingDeleted { id: String },
    #[error("{id} isn't being deleted: there is nothing to take back")]
    NotBeingDeleted { id: String },
    #[error("{id} should go, but can't: {error}")]
    NotPurged { id: String, error: Box<Self> },
    #[error(
        "{} isn't there; if it was moved to a bucket, name that in [backups.bucket] of the configuration",
        path.display()
    )]
    NoImage { path: PathBuf },
    #[error("{id} is on another machine, which doesn't answer: start the daemon there")]
    MachineSilent { id: String },
    #[error("{id} changed while it was copied: try again")]
    ChangedWhileCopied { id: String },
    #[error("the properties of {id} can't be read: {error}")]
    UnreadableEntry { id: String, error: EntryError },
    #[error("the list of backups can't be changed: {0}")]
    ListUnchanged(Box<Self>),
    /// The list in etcd can't be used.
    #[error(transparent)]
    List(#[from] RecordsError),
    /// An image can't be made, or isn't intact.
    #[error(transparent)]
    Image(#[from] ClusterError),
    #[error(transparent)]
    Bucket(#[from] BucketError),
    #[error(transparent)]
    File(#[from] FileError),
    #[error(transparent)]
    Machines(#[from] MachinesError),
}
