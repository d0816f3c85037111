//! The messages about restores.

use std::net::SocketAddr;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use strongroom_model::Blob;

use super::{BackupSource, KeyCopies, Part};

/// A request for a restore.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RestoreRequest {
    /// The image.
    pub source: BackupSource,
    /// The root keys of the home directory where it was made, if it's another one.
    pub keys: Option<KeyCopies>,
    /// What to restore.
    pub selection: Selection,
    /// Whether it may replace clusters without objects, and unserved parts that have no need of this backup.
    pub replace: bool,
    /// Whether to activate the settings that run a program, lower the protection or send data elsewhere.
    pub all_settings: bool,
    /// Whether to change nothing, and only return the plan.
    pub is_dry_run: bool,
}

/// What a user wants from an image.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Selection {
    /// All parts that are missing or damaged.
    Everything,
    /// One part, if it's missing or damaged.
    Only(Part),
    /// One cluster, in its place or as a clone.
    Cluster(ClusterSelection),
}

/// The options for the restore of one cluster. The plan chooses those that the user has left out.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterSelection {
    /// The name that it gets.
    pub name: String,
    /// The name that it has in the image.
    pub source: Option<String>,
    /// The number of nodes.
    pub nodes: u16,
    /// The token's label.
    pub label: Option<String>,
}

/// The cluster that the restore of a [`ClusterSelection`] creates.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlannedCluster {
    /// The token's label.
    pub label: String,
    /// The number of nodes.
    pub nodes: usize,
    /// The number of token objects.
    pub objects: u64,
}

/// A restore's plan, for people. All texts are phrases without a full stop.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlanSummary {
    /// The ID of the backup.
    pub backup: String,
    /// When it was made, in seconds since 1970.
    pub created: u64,
    /// For [`Selection::Cluster`], the cluster's name in the image. Formats 1 and 2 have none.
    pub source: Option<String>,
    /// The clusters and records that come back.
    pub restored: Vec<Part>,
    /// The clusters and records that work, and stay as they are.
    pub kept: Vec<Part>,
    /// The cluster, if the user has named one.
    pub cluster: Option<PlannedCluster>,
    /// The clusters that don't come back although they are missing, each with the reason.
    pub skipped: Vec<String>,
    /// What is lost.
    pub lost: Vec<String>,
    /// What was deleted, replaced or revoked, and is valid again.
    pub revived: Vec<String>,
}

/// The result of a restore. A dry run has the same, but for `set_aside` and warnings about addresses.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Restored {
    /// The plan that it has followed.
    pub plan: PlanSummary,
    /// The files that were written.
    pub files: Vec<PathBuf>,
    /// Where the files are that it replaced.
    pub set_aside: Option<PathBuf>,
    /// What differs from the original, as sentences without a full stop.
    pub warnings: Vec<String>,
    /// Whether the home directory keeps other root keys than those of the backup.
    pub has_other_keys: bool,
    /// Whether the daemon must restart to use what was restored.
    pub needs_restart: bool,
    /// The address at which the original served the AWS APIs.
    pub aws: Option<SocketAddr>,
    /// The new content of `client.toml`. The command writes this file, not the daemon.
    pub client_config: Option<Blob>,
    /// The new content of `secrets.json`, which the command writes, too.
    pub secrets: Option<Blob>,
}
