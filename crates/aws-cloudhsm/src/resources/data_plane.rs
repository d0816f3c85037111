//! The interface between the CloudHSM API and the real clusters that the API manages.
//!
//! [`ResourceManager`](super::ResourceManager) decides what happens and when, and a data plane only executes
//! those decisions. Each call is atomic. After a crash, the resource manager retries unfinished work, and
//! first calls [`DataPlane::nodes`] to learn which steps are already done.
//!
//! A *node* is the emulated device behind one of the API's HSMs, and an *archive* is the file of a backup.

use std::fmt;
use std::net::Ipv4Addr;
use std::sync::Arc;

use strongroom_aws::Exception;
use strongroom_model::{BackupInfo, BackupOrigin, BackupReason, CloudHsmOptions, NodeId};

use crate::errors;
use crate::shapes::{Certificates, Timestamp};

/// The clusters behind the API, and their backups. A cluster's name is its ID in the API.
///
/// A method may be slow if it creates, restores, closes or backs up a cluster, adds or removes a node, or
/// reads or copies an archive. All other methods must return at once, even while another thread is creating
/// or closing the same cluster.
pub trait DataPlane: Send + Sync {
    /// Returns the nodes of a cluster in the order of their IDs. Returns `None` if the data plane has no such
    /// cluster, which is the case while the cluster has no HSM. A cluster that another machine has created
    /// takes about a second to appear here.
    fn nodes(&self, cluster: &str) -> Option<Vec<PlacedNode>>;

    /// Returns whether a cluster exists but can't be served, for example because its store is corrupt.
    /// [`Self::nodes`] returns `None` for such a cluster, but no backup may be restored in its place.
    fn is_unavailable(&self, _cluster: &str) -> bool {
        false
    }

    /// Returns whether an archive must not expire because it's the newest backup of something that can be
    /// restored separately: a cluster, the records of an AWS API, or the configuration files.
    fn is_needed(&self, _archive: &str) -> bool {
        false
    }

    /// Chooses the address for a new node: the requested address, or else any free address. `reserved` lists
    /// the addresses of other nodes that are yet to be created.
    ///
    /// # Errors
    ///
    /// Fails if no node can listen at the address.
    fn find_address(
        &self,
        cluster: &str,
        requested: Option<Ipv4Addr>,
        reserved: &[Ipv4Addr],
    ) -> Result<Ipv4Addr, DataPlaneError>;

    /// Creates a cluster with one node, the `cloudhsm` profile, no users, and a CSR for the customer to sign.
    ///
    /// # Errors
    ///
    /// After an error, the cluster doesn't exist.
    fn create(
        &self,
        cluster: &str,
        options: CloudHsmOptions,
        address: Option<Ipv4Addr>,
    ) -> Result<PlacedNode, DataPlaneError>;

    /// Creates a cluster with one node from an archive. `options` can differ from the options in the archive.
    ///
    /// # Errors
    ///
    /// After an error, the cluster doesn't exist.
    fn restore(
        &self,
        cluster: &str,
        options: CloudHsmOptions,
        archive: &str,
        address: Option<Ipv4Addr>,
    ) -> Result<PlacedNode, DataPlaneError>;

    /// Adds a node to a cluster that already has at least one node.
    ///
    /// # Errors
    ///
    /// After an error, the cluster is unchanged.
    fn add_node(&self, cluster: &str, address: Option<Ipv4Addr>) -> Result<PlacedNode, DataPlaneError>;

    /// Removes a node that isn't the cluster's last node.
    ///
    /// # Errors
    ///
    /// After an error, the cluster is unchanged.
    fn remove_node(&self, cluster: &str, node: NodeId) -> Result<(), DataPlaneError>;

    /// Removes a cluster with all its nodes. If `back_up` is set, a final backup is created after the nodes
    /// have stopped accepting calls, so that the backup contains every acknowledged change.
    ///
    /// # Errors
    ///
    /// After an error, the cluster keeps serving clients.
    fn close(&self, cluster: &str, back_up: bool) -> Result<(), DataPlaneError>;

    /// Returns the certificates of a cluster that has nodes. The CSR is included only until the cluster is
    /// initialized.
    ///
    /// # Errors
    ///
    /// Fails if the cluster has no certificates.
    fn certificates(&self, cluster: &str) -> Result<Certificates, DataPlaneError>;

    /// Installs the cluster certificate that the customer signed, and the customer's trust anchor, both in
    /// PEM.
    ///
    /// # Errors
    ///
    /// Returns [`DataPlaneError::Rejected`] if the certificates are invalid. The cluster is then unchanged.
    fn initialize(&self, cluster: &str, signed: &str, anchor: &str) -> Result<(), DataPlaneError>;

    /// Returns whether a cluster is activated, which means that it has its first officer (administrator).
    fn is_activated(&self, cluster: &str) -> bool;

    /// Changes the HSM type and the mode of a cluster. The quirks in `options` are ignored, and the cluster
    /// keeps its own.
    ///
    /// # Errors
    ///
    /// After an error, the cluster is unchanged.
    fn change_kind(&self, cluster: &str, options: CloudHsmOptions) -> Result<(), DataPlaneError>;

    /// Creates a backup of a cluster. A cluster has only one backup with [`BackupReason::Activated`], so a
    /// second call with that reason returns the existing backup.
    ///
    /// # Errors
    ///
    /// After an error, no new archive exists.
    fn back_up(&self, cluster: &str, reason: BackupReason) -> Result<BackupInfo, DataPlaneError>;

    /// Returns all archives, oldest first. A copy is never listed before its source.
    fn archives(&self) -> Vec<Arc<BackupInfo>>;

    /// Returns the cluster certificate in an archive as PEM, or `None` if the cluster had no certificate.
    ///
    /// # Errors
    ///
    /// Fails if the archive doesn't exist or can't be read.
    fn certificate_in(&self, archive: &str) -> Result<Option<String>, DataPlaneError>;

    /// Copies an archive, and records `origin` with the copy.
    ///
    /// # Errors
    ///
    /// After an error, no copy exists.
    fn copy_archive(&self, archive: &str, origin: BackupOrigin) -> Result<BackupInfo, DataPlaneError>;

    /// Schedules the deletion of an archive for the time `at`, in seconds since 1970.
    ///
    /// # Errors
    ///
    /// After an error, the archive is unchanged.
    fn delete_archive(&self, archive: &str, at: u64) -> Result<BackupInfo, DataPlaneError>;

    /// Cancels the scheduled deletion of an archive.
    ///
    /// # Errors
    ///
    /// After an error, the archive is unchanged.
    fn undelete_archive(&self, archive: &str) -> Result<BackupInfo, DataPlaneError>;

    /// Sets whether an archive is exempt from the retention policy.
    ///
    /// # Errors
    ///
    /// After an error, the archive is unchanged.
    fn keep_archive(&self, archive: &str, forever: bool) -> Result<BackupInfo, DataPlaneError>;

    /// Stops the data plane from expiring the backups of these clusters, because the resource manager applies
    /// their retention policies.
    fn manage_retention(&self, clusters: &[String]);
}

/// A node of a cluster, with its location and health.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PlacedNode {
    /// The node's ID, which is never reused within its cluster.
    pub node: NodeId,
    /// The address at which clients reach the node, on port 2223.
    pub address: Ipv4Addr,
    /// Whether the node is running and up to date.
    pub is_healthy: bool,
    /// Whether the node runs on this machine.
    pub is_local: bool,
}

/// Why a data plane didn't execute a call. The message says what happened and what to do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DataPlaneError {
    /// The request is invalid, or the API's caller must change something first.
    Rejected(String),
    /// Strongroom or its machine failed.
    Failed(String),
}

impl fmt::Display for DataPlaneError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Rejected(message) | Self::Failed(message) => f.write_str(message),
        }
    }
}

/// Converts a timestamp to whole seconds since 1970, which is how the data plane represents times.
pub(super) fn to_unix_seconds(time: Timestamp) -> u64 {
    u64::try_from(time.whole_seconds()).unwrap_or(0)
}

/// Converts seconds since 1970, as the data plane reports them, to a timestamp.
pub(super) fn from_unix_seconds(seconds: u64) -> Timestamp {
    Timestamp::from_seconds(i64::try_from(seconds).unwrap_or(i64::MAX))
}

impl From<DataPlaneError> for Exception {
    fn from(error: DataPlaneError) -> Self {
        match error {
            DataPlaneError::Rejected(message) => errors::invalid(message),
            DataPlaneError::Failed(message) => {
                tracing::error!("a call of the AWS API failed: {message}");
                errors::internal(message)
            }
        }
    }
}
