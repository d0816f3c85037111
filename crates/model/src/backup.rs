//! The metadata of backups, which the daemon, the `strongroom` command and the CloudHSM API share.
//!
//! A backup contains either one cluster or a whole *installation*: all clusters, AWS APIs and files of a
//! daemon's data directory. The data itself is in a separate file, the backup's *archive*.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::CloudHsmOptions;

/// The metadata of one backup.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupInfo {
    /// The backup's unique ID.
    pub id: String,
    /// Whether the backup can be restored.
    pub state: BackupState,
    /// The name of the backup's main cluster at the time of the backup. `serial`, `users` and `objects`
    /// describe this cluster. For a whole installation, it's the default cluster, or empty if there was none.
    pub cluster: String,
    /// The cluster's serial number, 16 hex digits.
    pub serial: String,
    /// When the backup was created or copied, in seconds since 1970.
    pub created: u64,
    /// The fractional part of `created`, in milliseconds.
    pub millis: u16,
    /// The event that triggered the backup.
    pub reason: BackupReason,
    /// Whether the backup is exempt from the retention policy.
    pub never_expires: bool,
    /// When the backup will be deleted, in seconds since 1970, if a deletion is scheduled.
    pub delete_at: Option<u64>,
    /// The ID of the original backup, if this backup is a copy.
    pub source: Option<String>,
    /// The size of the backup's archive, in bytes.
    pub bytes: u64,
    /// The number of officers and crypto users in the cluster.
    pub users: u64,
    /// The number of token objects in the cluster.
    pub objects: u64,
    /// The sequence number, which orders backups by creation. A copy from `strongroom backup copy` keeps the
    /// number of its original.
    pub number: u64,
    /// The HSM type, mode and quirks that the cluster emulated, if it had the `cloudhsm` profile.
    pub cloudhsm_options: Option<CloudHsmOptions>,
    /// The owner and source of the backup, if it's a copy that the CloudHSM API created.
    pub origin: Option<BackupOrigin>,
    /// What the backup contains besides `cluster`.
    pub parts: BackupParts,
}

/// What a backup contains besides its main cluster, [`BackupInfo::cluster`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct BackupParts {
    /// Whether the backup covers the whole installation.
    pub is_installation: bool,
    /// The names of the additional clusters.
    pub clusters: Vec<String>,
    /// The AWS APIs whose records the backup contains.
    pub apis: Vec<String>,
    /// What the backup is missing because the daemon couldn't read it, as phrases such as "cluster hsm".
    pub missing: Vec<String>,
    /// Whether the additional clusters or the APIs' records contain keys, or anything else that users
    /// created.
    pub has_data: bool,
    /// The serial number of each cluster, by name. The map is empty for backups from before format 5.
    pub serials: BTreeMap<String, String>,
    /// Whether the main cluster was deleted after this backup.
    pub is_final: bool,
    /// The files that the configuration refers to. They are only listed here, and aren't in the backup.
    pub referenced_files: Vec<String>,
}

impl BackupInfo {
    /// Returns the names of all clusters in the backup.
    pub fn clusters(&self) -> impl Iterator<Item = &str> {
        let names = std::iter::once(&self.cluster).chain(&self.parts.clusters);

        // The main cluster's name is empty if the installation had no default cluster.
        names.map(String::as_str).filter(|name| !name.is_empty())
    }

    /// Returns whether the backup contains keys, or anything else that users created.
    pub const fn has_data(&self) -> bool {
        self.objects > 0 || self.parts.has_data
    }

    /// Returns whether the backup contains the records of the AWS API `name`.
    pub fn has_api(&self, name: &str) -> bool {
        self.parts.apis.iter().any(|api| api == name)
    }

    /// Returns whether the backup can be restored and isn't a copy.
    pub fn is_ready_original(&self) -> bool {
        self.state == BackupState::Ready && self.source.is_none()
    }

    /// Returns the serial number of a cluster in the backup. Backups from before format 5 have a serial
    /// number only for the main cluster.
    pub fn serial_of(&self, cluster: &str) -> Option<&str> {
        if cluster == self.cluster {
            return Some(&self.serial);
        }

        self.parts.serials.get(cluster).map(String::as_str)
    }
}

impl BackupParts {
    /// Returns whether all fields have their defaults, as in a plain backup of one cluster.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

/// The source and the owner of a copy that the CloudHSM API created.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupOrigin {
    /// The account that owns the copy.
    pub account: String,
    /// The region of the copy.
    pub region: String,
    /// The region of the original backup.
    pub source_region: String,
    /// The cluster that was backed up.
    pub source_cluster: String,
    /// When the copy was created, in seconds since 1970.
    pub copied: u64,
    /// The ID of the new cluster whose first HSM will be restored from this copy, if any.
    pub seed_of: Option<String>,
}

/// The state of a backup. Incomplete and deleted backups aren't listed, so they have no state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum BackupState {
    /// The backup can be restored.
    Ready,
    /// The backup will be deleted within seven days.
    PendingDeletion,
    /// The backup's archive is missing or was modified. This state is never stored, because the intact
    /// archive may be put back.
    Damaged,
}

/// The event that triggered a backup.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum BackupReason {
    /// A user requested the backup.
    Requested,
    /// The cluster was activated, which created its first officer.
    Activated,
    /// A node was about to be added.
    NodeAdded,
    /// A node was about to be removed.
    NodeRemoved,
    /// A periodic backup was scheduled for this time.
    Scheduled,
    /// Another backup was copied.
    Copied,
}

impl fmt::Display for BackupReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Requested => "requested",
            Self::Activated => "activated",
            Self::NodeAdded => "node-added",
            Self::NodeRemoved => "node-removed",
            Self::Scheduled => "scheduled",
            Self::Copied => "copied",
        })
    }
}
