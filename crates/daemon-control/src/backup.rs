//! The control messages that create, verify and manage backups.
//!
//! A backup covers either one cluster or the whole *installation*: all clusters, AWS APIs and configuration
//! files of the daemon. A backup's file is called its *archive*.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use strongroom_daemon_home::AwsApi;
use strongroom_model::Blob;
pub use strongroom_model::{BackupInfo, BackupOrigin, BackupReason, BackupState};

use super::restore::RestoreRequest;

/// An operation on backups. Unless a variant names another response, the daemon returns the affected backup
/// as [`ControlResponse::Backup`](crate::ControlResponse::Backup).
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum BackupCommand {
    /// Creates a backup of one cluster.
    Create {
        /// The cluster's name.
        cluster: String,
    },
    /// Creates a backup of the whole installation.
    CreateWhole,
    /// Restores a backup, or only plans the restore in a dry run. Returns
    /// [`ControlResponse::Restored`](crate::ControlResponse::Restored).
    Restore(RestoreRequest),
    /// Checks that the parts of the installation are consistent with each other. Returns
    /// [`ControlResponse::Disagreements`](crate::ControlResponse::Disagreements).
    CheckConsistency,
    /// Lists backups, oldest first. Returns [`ControlResponse::Backups`](crate::ControlResponse::Backups).
    List {
        /// The cluster whose backups to list, or `None` for all backups.
        cluster: Option<String>,
    },
    /// Verifies every byte of a backup archive. Returns
    /// [`ControlResponse::Verified`](crate::ControlResponse::Verified).
    Verify {
        /// The archive to verify.
        source: BackupSource,
        /// The root keys with which to decrypt the archive, or `None` to use the daemon's own keys.
        keys: Option<KeyCopies>,
    },
    /// Copies a backup to a new backup that never expires, or exports its archive to a file.
    Copy {
        /// The ID of the backup to copy.
        id: String,
        /// The absolute path of the new file to export to, or `None` to create a new backup.
        to: Option<PathBuf>,
    },
    /// Schedules a backup for deletion in seven days.
    Delete {
        /// The ID of the backup to delete.
        id: String,
    },
    /// Cancels the scheduled deletion of a backup.
    Undelete {
        /// The ID of the backup to keep.
        id: String,
    },
    /// Exempts a backup from the retention policy, or ends that exemption.
    Keep {
        /// The ID of the backup to change.
        id: String,
        /// True if the backup must never expire, and false if the retention policy applies.
        forever: bool,
    },
}

/// A part of an installation that can become corrupt, and be restored, independently of the other parts.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Part {
    /// The cluster with this name.
    Cluster(String),
    /// The records of an AWS API. Restoring the records also restores the clusters that the API uses.
    Api(AwsApi),
    /// The CAs, the configuration and the saved passwords.
    Files,
}

impl std::fmt::Display for Part {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Cluster(name) => write!(f, "cluster {name}"),
            Self::Api(api) => write!(f, "the records of {}", api.title()),
            Self::Files => f.write_str("the configuration"),
        }
    }
}

/// The result of rotating the root keys.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RotatedKeys {
    /// The ID of the first backup that is encrypted with the new keys.
    pub backup: String,
    /// Where the daemon reads its root keys from, or `None` if they are files in the data directory.
    pub external_source: Option<String>,
}

/// A copy of an installation's two root keys, which encrypt its clusters and backups.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct KeyCopies {
    /// The content of `root.key`.
    pub root: Blob,
    /// The content of `maker.key`.
    pub maker: Blob,
}

/// The location of a backup archive.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum BackupSource {
    /// The backup with this ID in the data directory.
    Id(String),
    /// The file at this absolute path.
    File(PathBuf),
}

/// A summary of the content of a backup archive that has passed verification.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VerifiedBackup {
    /// The ID of the backup.
    pub id: String,
    /// The serial number of the backed-up cluster.
    pub serial: String,
    /// When the backup was created, in seconds since 1970.
    pub created: u64,
    /// The number of users in the cluster, counting both officers and crypto users.
    pub users: u64,
    /// The number of token objects in the cluster.
    pub objects: u64,
    /// Whether the backup covers a whole installation. If so, `serial`, `users` and `objects` describe only
    /// the first cluster.
    pub is_installation: bool,
    /// Each cluster as `(name, number of users, number of objects)`. Archives in formats 1 and 2 don't store
    /// a name.
    pub clusters: Vec<(String, u64, u64)>,
    /// Each AWS API as `(name, resources)`, where each resource entry is `(kind, count)`.
    pub apis: Vec<(String, Vec<(String, u64)>)>,
    /// The names of the files and CAs in the archive.
    pub files: Vec<String>,
    /// The parts of the installation that are missing from the archive, because the daemon couldn't read them
    /// during the backup.
    pub missing: Vec<String>,
}
