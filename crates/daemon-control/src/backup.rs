//! The messages about backups.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use strongroom_daemon_home::AwsApi;
use strongroom_model::Blob;
pub use strongroom_model::{BackupInfo, BackupOrigin, BackupReason, BackupState};

use super::RestoreRequest;

/// A request about backups. The response is [`ControlResponse::Backup`](super::ControlResponse::Backup)
/// unless another is named.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum BackupCommand {
    /// Makes a backup of a cluster.
    Create {
        /// The cluster's name.
        cluster: String,
    },
    /// Makes a backup of the whole installation.
    CreateWhole,
    /// Restores a backup, or only plans that:
    /// [`ControlResponse::Restored`](super::ControlResponse::Restored).
    Restore(RestoreRequest),
    /// Compares the parts of the installation now:
    /// [`ControlResponse::Disagreements`](super::ControlResponse::Disagreements).
    CheckConsistency,
    /// Lists backups, the oldest first: [`ControlResponse::Backups`](super::ControlResponse::Backups).
    List {
        /// The cluster, or `None` for all.
        cluster: Option<String>,
    },
    /// Checks every byte of an image: [`ControlResponse::Verified`](super::ControlResponse::Verified).
    Verify {
        /// The image.
        source: BackupSource,
        /// The only root keys to try; `None` for those of the daemon.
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
}

/// A part of an installation that can be damaged and restored by itself.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Part {
    /// The cluster with this name.
    Cluster(String),
    /// The records of an AWS API. A restore includes the API's clusters.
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

/// The result of a rotation of the root keys.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RotatedKeys {
    /// The first backup under the new keys.
    pub backup: String,
    /// The source of the keys, if it isn't the home directory.
    pub external_source: Option<String>,
}

/// Copies of the root keys of a home directory.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct KeyCopies {
    /// The content of `root.key`.
    pub root: Blob,
    /// The content of `maker.key`.
    pub maker: Blob,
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
    /// Whether it's of a whole installation. Then the members above describe its first cluster.
    pub is_installation: bool,
    /// The name, the users and the objects of each cluster. Formats 1 and 2 have no name.
    pub clusters: Vec<(String, u64, u64)>,
    /// The name of each API, and its resources by kind.
    pub apis: Vec<(String, Vec<(String, u64)>)>,
    /// The names of its files and CAs.
    pub files: Vec<String>,
    /// The parts that the daemon couldn't read when it made the backup.
    pub missing: Vec<String>,
}
