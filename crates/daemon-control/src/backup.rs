//! The messages about backups.

use std::net::SocketAddr;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use strongroom_daemon_home::AwsApi;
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
    /// Makes a backup of the whole installation.
    CreateWhole,
    /// Restores the parts of an installation that are missing or damaged:
    /// [`ControlResponse::RestoredParts`](super::ControlResponse::RestoredParts).
    RestoreParts {
        /// The image.
        source: BackupSource,
        /// The root keys of the home directory where it was made, if it's another one.
        keys: Option<KeyCopies>,
        /// The only part to restore.
        only: Option<Part>,
        /// Whether clusters without objects may be replaced.
        replace: bool,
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
    /// Does the same as [`Self::RestoreParts`], and also activates the backup's settings that run a program,
    /// lower the protection or send data elsewhere.
    RestoreWithAllSettings {
        /// The image.
        source: BackupSource,
        /// The root keys of the home directory where it was made, if it's another one.
        keys: Option<KeyCopies>,
        /// The only part to restore.
        only: Option<Part>,
        /// Whether clusters without objects may be replaced.
        replace: bool,
    },
}

/// A part of an installation that can be damaged and restored by itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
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

/// The result of a restore of several parts.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct RestoredParts {
    /// When the backup was made, in seconds since 1970.
    pub created: u64,
    /// The clusters and records that were restored.
    pub restored: Vec<Part>,
    /// The clusters and records that work, and weren't changed.
    pub kept: Vec<Part>,
    /// The files that were written.
    pub files: Vec<PathBuf>,
    /// Where the files are that it replaced.
    pub set_aside: Option<PathBuf>,
    /// What differs from the original, as sentences without a full stop.
    pub warnings: Vec<String>,
    /// Whether the daemon must restart to use what was restored.
    pub needs_restart: bool,
    /// The address at which the original served the AWS APIs.
    pub aws: Option<SocketAddr>,
    /// The backup's `client.toml`. The command writes this file, not the daemon.
    pub client_config: Option<Blob>,
    /// The backup's `secrets.json`, which the command writes, too.
    pub secrets: Option<Blob>,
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

/// The result of a restore.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Restored {
    /// The new cluster.
    pub cluster: ClusterStatus,
    /// Where the files are that it replaced: the former cluster's, and those under former root keys.
    pub set_aside: Option<PathBuf>,
    /// Whether the home directory keeps other root keys than those of the backup.
    pub has_other_keys: bool,
    /// When the backup was made, in seconds since 1970.
    pub created: u64,
    /// What else the user must know, as sentences without a full stop.
    pub warnings: Vec<String>,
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
