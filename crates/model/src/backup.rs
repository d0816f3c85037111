//! The description of a backup, for the daemon, its commands and the AWS API.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::CloudHsmOptions;

/// A backup.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupInfo {
    /// Its id.
    pub id: String,
    /// Its state.
    pub state: BackupState,
    /// The name of its cluster at that time. In a backup of an installation, this is the cluster that commands
    /// used by default, and empty if there was none. `serial`, `users` and `objects` describe that cluster.
    pub cluster: String,
    /// The cluster's serial number, 16 hex digits.
    pub serial: String,
    /// When it was made or copied, in seconds since 1970.
    pub created: u64,
    /// The milliseconds of that time.
    pub millis: u16,
    /// The reason for making it.
    pub reason: BackupReason,
    /// Whether the retention policy ignores it.
    pub never_expires: bool,
    /// When it will be deleted, in seconds since 1970, if that is scheduled.
    pub delete_at: Option<u64>,
    /// The backup that it's a copy of.
    pub source: Option<String>,
    /// The size of its image.
    pub bytes: u64,
    /// The number of officers and crypto users in it.
    pub users: u64,
    /// The number of token objects in it.
    pub objects: u64,
    /// Its place in the order in which backups were made. A copy by `strongroom backup copy` has its source's number.
    pub number: u64,
    /// The HSM type, mode and quirks that the cluster emulated, if it had the profile `cloudhsm`.
    pub cloudhsm_options: Option<CloudHsmOptions>,
    /// Its origin, if the AWS API copied it.
    pub origin: Option<BackupOrigin>,
    /// What it contains besides that cluster.
    pub parts: BackupParts,
}

/// The parts of an installation that a backup contains besides [`BackupInfo::cluster`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct BackupParts {
    /// Whether it's a backup of the whole installation.
    pub is_installation: bool,
    /// The names of the other clusters.
    pub clusters: Vec<String>,
    /// The AWS APIs whose records it contains.
    pub apis: Vec<String>,
    /// The parts that it lacks because the daemon couldn't read them, as phrases such as "cluster hsm".
    pub missing: Vec<String>,
    /// Whether the other clusters or the records have keys, or anything else that users have created.
    pub has_data: bool,
    /// The serial number of each cluster, by its name. Entries before format 5 have none.
    pub serials: BTreeMap<String, String>,
    /// Whether the cluster was deleted after this backup.
    pub is_final: bool,
    /// The files that the configuration refers to. No backup contains them.
    pub referenced_files: Vec<String>,
}

impl BackupInfo {
    /// Returns the names of all clusters in the backup.
    pub fn clusters(&self) -> impl Iterator<Item = &str> {
        let all = std::iter::once(&self.cluster).chain(&self.parts.clusters);
        all.map(String::as_str).filter(|name| !name.is_empty())
    }

    /// Returns whether it has keys, or anything else that users have created.
    pub const fn has_data(&self) -> bool {
        self.objects > 0 || self.parts.has_data
    }

    /// Returns whether it has the records of the AWS API with this name.
    pub fn has_api(&self, name: &str) -> bool {
        self.parts.apis.iter().any(|api| api == name)
    }

    /// Returns whether it's ready for a restore, and isn't a copy.
    pub fn is_ready_original(&self) -> bool {
        self.state == BackupState::Ready && self.source.is_none()
    }

    /// Returns the serial number of a cluster in the backup. Entries before format 5 know only the first's.
    pub fn serial_of(&self, cluster: &str) -> Option<&str> {
        let serial =
            if cluster == self.cluster { Some(&self.serial) } else { self.parts.serials.get(cluster) };
        serial.map(String::as_str)
    }
}

impl BackupParts {
    /// Returns whether the backup contains only its cluster.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

/// The origin and the owner of a copy that the AWS API made.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupOrigin {
    /// The account that owns the copy.
    pub account: String,
    /// The region of the copy.
    pub region: String,
    /// The region it was copied from.
    pub source_region: String,
    /// The cluster that was backed up.
    pub source_cluster: String,
    /// When it was copied, in seconds since 1970.
    pub copied: u64,
    /// The new cluster that the copy is for, if any.
    pub seed_of: Option<String>,
}

/// The state of a backup. A backup that is being made, or is deleted, isn't listed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum BackupState {
    /// It can be used.
    Ready,
    /// It will be deleted within seven days.
    PendingDeletion,
    /// Its image is missing or was changed. This state isn't stored, because the image can come back.
    Damaged,
}

/// Why a backup was made.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum BackupReason {
    /// A user requested it.
    Requested,
    /// The cluster had got its first officer.
    Activated,
    /// A node was about to be added.
    NodeAdded,
    /// A node was about to be removed.
    NodeRemoved,
    /// The schedule required it.
    Scheduled,
    /// It's a copy of another.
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
