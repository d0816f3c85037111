//! The control messages that request a restore from a backup, and describe its plan and its result.
//!
//! The *installation* is everything that a daemon stores. It consists of [`Part`]s, which are restored
//! independently: each cluster, the records of each AWS API, and the configuration files.

use std::net::SocketAddr;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use strongroom_model::Blob;

use super::backup::{BackupSource, KeyCopies, Part};

/// The parameters of a restore.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RestoreRequest {
    /// The backup archive to restore from.
    pub source: BackupSource,
    /// The root keys that decrypt the backup, if a different installation created it.
    pub keys: Option<KeyCopies>,
    /// The parts of the archive to restore.
    pub selection: Selection,
    /// Whether the restore may also replace clusters that have no objects, and unavailable parts that could
    /// be repaired without this backup.
    pub replace: bool,
    /// Whether to also restore the settings that run a program, weaken protection or send data elsewhere.
    pub all_settings: bool,
    /// Whether to only return the plan, without changing anything.
    pub is_dry_run: bool,
}

/// The parts of a backup archive that the user wants to restore.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Selection {
    /// All parts that are missing or corrupt in the installation.
    Everything,
    /// One part, provided that it's missing or corrupt in the installation.
    Only(Part),
    /// One cluster, either in place of the original cluster or as a clone of it.
    Cluster(ClusterSelection),
}

/// The options for restoring one cluster. The daemon chooses a value for each option that is `None`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterSelection {
    /// The name of the restored cluster.
    pub name: String,
    /// The name of the cluster in the archive.
    pub source: Option<String>,
    /// The number of nodes in the restored cluster.
    pub nodes: u16,
    /// The token label of the restored cluster.
    pub label: Option<String>,
}

/// The cluster that is created when a [`ClusterSelection`] is restored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlannedCluster {
    /// The token's label.
    pub label: String,
    /// The number of nodes.
    pub nodes: usize,
    /// The number of token objects.
    pub objects: u64,
}

/// A description of a restore's plan for the user. The descriptive strings are phrases without a final
/// period.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlanSummary {
    /// The ID of the backup.
    pub backup: String,
    /// When the backup was created, in seconds since 1970.
    pub created: u64,
    /// For [`Selection::Cluster`], the cluster's name in the archive. Archives in formats 1 and 2 don't store
    /// a name.
    pub source: Option<String>,
    /// The clusters and API records that are restored.
    pub restored: Vec<Part>,
    /// The clusters and API records that are left unchanged, because they work.
    pub kept: Vec<Part>,
    /// The cluster that is created, if the user has selected a single cluster.
    pub cluster: Option<PlannedCluster>,
    /// The clusters that aren't restored although they are missing, each with the reason.
    pub skipped: Vec<String>,
    /// Descriptions of the data that this restore loses.
    pub lost: Vec<String>,
    /// Descriptions of the items that the restore makes valid again, although they were deleted, replaced or
    /// revoked after the backup.
    pub revived: Vec<String>,
}

/// The result of a restore. A dry run returns the same result, except that `set_aside` and the warnings about
/// addresses are missing.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Restored {
    /// The plan that the restore has followed.
    pub plan: PlanSummary,
    /// The files that the restore has written.
    pub files: Vec<PathBuf>,
    /// The quarantine directory to which the restore has moved the files that it replaced.
    pub set_aside: Option<PathBuf>,
    /// The differences from the original installation, as messages without a final period.
    pub warnings: Vec<String>,
    /// Whether the data directory keeps its own root keys, which differ from the backup's root keys.
    pub has_other_keys: bool,
    /// Whether the daemon must be restarted before it can use the restored data.
    pub needs_restart: bool,
    /// The address at which the original installation served the AWS APIs.
    pub aws: Option<SocketAddr>,
    /// The new content of `client.toml`. The command writes this file, not the daemon.
    pub client_config: Option<Blob>,
    /// The new content of `secrets.json`. The command writes this file, not the daemon.
    pub secrets: Option<Blob>,
}
