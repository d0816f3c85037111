//! The messages about backups.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use strongroom_model::Blob;
pub use strongroom_model::{BackupInfo, BackupOrigin, BackupReason, BackupState};

use super::ClusterStatus;

/// A request about backups. The response is [`ControlResponse::Backup`](super::ControlResponse::Backup)
/// unless another is named.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum BackupCommand {
    /// Makes a backup of a cluster.
    Create {
        /// The cluster's name.
        cluster: String,
    },
    /// Lists backups, the oldest first: [`ControlResponse::Backups`](super::ControlResponse::Backups).
    List {
        /// The cluster, or `None` for all.
        cluster: Option<String>,
    },
    /// Checks every byte of an image: [`ControlResponse::Verified`](super::ControlResponse::Verified).
    Verify {
        /// The image.
        source: BackupSource,
        /// The root keys of the home directory where it was made, if it's another one.
        keys: Option<KeyCopies>,
    },
    /// Copies a backup. The copy doesn't expire. With `to`, writes the image to a new file instead.
    Copy {
        /// The backup's id.
        id: String,
        /// The absolute path of the new file.
        to: Option<PathBuf>,
    },
    /// Deletes a backup after seven days.
    Delete {
        /// The backup's id.
        id: String,
    },
    /// Cancels the deletion of a backup.
    Undelete {
        /// The backup's id.
        id: String,
    },
    /// Sets whether the retention policy ignores a backup.
    Keep {
        /// The backup's id.
        id: String,
        /// Whether the backup never expires.
        forever: bool,
    },
    /// Creates a cluster from a backup: [`ControlResponse::Restored`](super::ControlResponse::Restored).
    Restore {
        /// The image.
        source: BackupSource,
        /// The new cluster's name.
        name: String,
        /// The number of nodes.
        nodes: u16,
        /// The root keys of the home directory where it was made, if it's another one.
        keys: Option<KeyCopies>,
        /// Whether it may take the place of a cluster without objects.
        replace: bool,
    },
}

/// Copies of the root keys of a home directory.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct KeyCopies {
    /// The content of `root.key`.
    pub root: Blob,
    /// The content of `maker.key`.
    pub maker: Blob,
}

/// The result of a restore.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Restored {
    /// The new cluster.
    pub cluster: ClusterStatus,
    /// Where the files are that it replaced: the former cluster's, and those under former root keys.
    pub set_aside: Option<PathBuf>,
    /// Whether the home directory keeps other root keys than those of the backup.
    pub has_other_keys: bool,
}

/// A cluster that the daemon can't serve.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnservedCluster {
    /// Its name.
    pub name: String,
    /// The error, and what to do.
    pub problem: String,
}

/// The location of an image.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum BackupSource {
    /// A backup in the home directory, by its id.
    Id(String),
    /// A file, by its absolute path.
    File(PathBuf),
}

/// The content of an image that is intact.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VerifiedBackup {
    /// The id of its backup.
    pub id: String,
    /// The serial number of its cluster.
    pub serial: String,
    /// When it was made, in seconds since 1970.
    pub created: u64,
    /// The number of officers and crypto users in it.
    pub users: u64,
    /// The number of token objects in it.
    pub objects: u64,
}
