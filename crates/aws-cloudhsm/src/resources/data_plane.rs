//! The interface between the AWS API and the clusters that it manages.
//!
//! [`ResourceManager`](super::ResourceManager) decides what happens and when; a data plane only carries it
//! out. Each call does everything or nothing. After a crash the resource manager repeats what it had begun,
//! and asks [`DataPlane::nodes`] first what is done already.

use std::fmt;
use std::net::Ipv4Addr;
use std::sync::Arc;

use strongroom_model::{BackupInfo, BackupOrigin, BackupReason, CloudHsmOptions, NodeId};

use crate::shapes::Certificates;

/// The clusters behind the API, by the ids that the API gives them, and the images of their backups.
///
/// Calls that create, restore, close or back up a cluster, add or remove a node, or read or copy an image,
/// can take long. All others must return at once, also for a cluster that another thread is creating or
/// closing.
pub trait DataPlane: Send + Sync {
    /// Returns the nodes of a cluster by their numbers, or `None` if the cluster doesn't exist, as while it
    /// has no HSM. It takes a second until a machine knows of a cluster that another has created.
    fn nodes(&self, cluster: &str) -> Option<Vec<PlacedNode>>;

    /// Returns whether a cluster exists and can't be served, for example because its store is damaged.
    /// [`Self::nodes`] then returns `None`, but no backup may take the cluster's place.
    fn is_unserved(&self, _cluster: &str) -> bool {
        false
    }

    /// Returns whether an image is the newest with some part of the installation, and so must not expire.
    fn is_needed(&self, _image: &str) -> bool {
        false
    }

    /// Returns an address for a new node of a cluster: the requested one, or any that is free. `promised` are
    /// the addresses of other nodes that are still to be made.
    ///
    /// # Errors
    ///
    /// [`DataPlaneError`] if no node can listen there.
    fn find_address(
        &self,
        cluster: &str,
        requested: Option<Ipv4Addr>,
        promised: &[Ipv4Addr],
    ) -> Result<Ipv4Addr, DataPlaneError>;

    /// Creates a cluster with one node, the profile `cloudhsm`, no users, and a request for the customer to
    /// sign.
    ///
    /// # Errors
    ///
    /// [`DataPlaneError`]; then the cluster doesn't exist.
    fn create(
        &self,
        cluster: &str,
        options: CloudHsmOptions,
        address: Option<Ipv4Addr>,
    ) -> Result<PlacedNode, DataPlaneError>;

    /// Creates a cluster with one node from an image, which may have other options.
    ///
    /// # Errors
    ///
    /// [`DataPlaneError`]; then the cluster doesn't exist.
    fn restore(
        &self,
        cluster: &str,
        options: CloudHsmOptions,
        image: &str,
        address: Option<Ipv4Addr>,
    ) -> Result<PlacedNode, DataPlaneError>;

    /// Adds a node to a cluster that has one.
    ///
    /// # Errors
    ///
    /// [`DataPlaneError`]; then nothing has changed.
    fn add_node(&self, cluster: &str, address: Option<Ipv4Addr>) -> Result<PlacedNode, DataPlaneError>;

    /// Removes a node that isn't the last.
    ///
    /// # Errors
    ///
    /// [`DataPlaneError`]; then nothing has changed.
    fn remove_node(&self, cluster: &str, node: NodeId) -> Result<(), DataPlaneError>;

    /// Removes a cluster with all its nodes. With `keep`, makes a backup after the nodes have stopped taking
    /// calls, so that it has every change that a client saw acknowledged.
    ///
    /// # Errors
    ///
    /// [`DataPlaneError`]; then the cluster serves as before.
    fn close(&self, cluster: &str, keep: bool) -> Result<(), DataPlaneError>;

    /// Returns the certificates of a cluster that has nodes; the request only until the cluster is
    /// initialized.
    ///
    /// # Errors
    ///
    /// [`DataPlaneError`] if the cluster has none.
    fn certificates(&self, cluster: &str) -> Result<Certificates, DataPlaneError>;

    /// Installs the cluster's certificate that the customer signed, and the customer's trust anchor. Both are
    /// PEM.
    ///
    /// # Errors
    ///
    /// [`DataPlaneError::Refused`] says what is wrong with them; then nothing has changed.
    fn initialize(&self, cluster: &str, signed: &str, anchor: &str) -> Result<(), DataPlaneError>;

    /// Returns whether a cluster has its first officer.
    fn is_activated(&self, cluster: &str) -> bool;

    /// Changes the HSM type and mode of a cluster. It keeps its quirks.
    ///
    /// # Errors
    ///
    /// [`DataPlaneError`]; then nothing has changed.
    fn change_kind(&self, cluster: &str, options: CloudHsmOptions) -> Result<(), DataPlaneError>;

    /// Makes a backup of a cluster. A cluster has one backup for [`BackupReason::Activated`]: a second call
    /// returns the first.
    ///
    /// # Errors
    ///
    /// [`DataPlaneError`]; then there is no image.
    fn back_up(&self, cluster: &str, reason: BackupReason) -> Result<BackupInfo, DataPlaneError>;

    /// Returns all images, the oldest first; a copy has the position of its source, or a later one.
    fn images(&self) -> Vec<Arc<BackupInfo>>;

    /// Returns the certificate of the cluster in an image as PEM, or `None` if the cluster had none.
    ///
    /// # Errors
    ///
    /// [`DataPlaneError`] if the image doesn't exist or can't be read.
    fn certificate_in(&self, image: &str) -> Result<Option<String>, DataPlaneError>;

    /// Copies an image.
    ///
    /// # Errors
    ///
    /// [`DataPlaneError`]; then there is no copy.
    fn copy_image(&self, image: &str, origin: BackupOrigin) -> Result<BackupInfo, DataPlaneError>;

    /// Schedules the deletion of an image, in seconds since 1970.
    ///
    /// # Errors
    ///
    /// [`DataPlaneError`]; then nothing has changed.
    fn delete_image(&self, image: &str, at: u64) -> Result<BackupInfo, DataPlaneError>;

    /// Cancels the deletion of an image.
    ///
    /// # Errors
    ///
    /// [`DataPlaneError`]; then nothing has changed.
    fn undelete_image(&self, image: &str) -> Result<BackupInfo, DataPlaneError>;

    /// Sets whether the retention policy ignores an image.
    ///
    /// # Errors
    ///
    /// [`DataPlaneError`]; then nothing has changed.
    fn keep_image(&self, image: &str, forever: bool) -> Result<BackupInfo, DataPlaneError>;

    /// Stops the data plane from expiring the backups of these clusters: the resource manager does it.
    fn govern(&self, clusters: &[String]);
}

/// A node and its address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PlacedNode {
    /// Its number, which no other node of its cluster has or had.
    pub node: NodeId,
    /// Its address, where clients reach it on port 2223.
    pub address: Ipv4Addr,
    /// Whether it runs and is up to date.
    pub is_well: bool,
    /// Whether it's on this machine.
    pub is_here: bool,
}

/// Why a data plane didn't carry out a call. The message says what happened and what to do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DataPlaneError {
    /// The caller has to change something first.
    Refused(String),
    /// Strongroom or its machine failed.
    Failed(String),
}

impl fmt::Display for DataPlaneError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Refused(message) | Self::Failed(message) => f.write_str(message),
        }
    }
}
