//! Adding and removing nodes, and their TCP addresses.

use std::net::{Ipv4Addr, SocketAddrV4};

use strongroom_daemon_control::ClusterStatus;
use strongroom_model::NodeId;

use crate::cluster::{ClusterService, ServiceError};
use crate::manager::{ClusterManager, ManagerError};

impl ClusterManager {
    /// Adds a node to a cluster, after a backup. Returns its number and the cluster's new status.
    ///
    /// # Errors
    ///
    /// [`ManagerError`]. Then nothing has changed.
    pub fn add_node(&self, cluster: &str) -> Result<(NodeId, ClusterStatus), ManagerError> {
        self.add_node_at(cluster, None)
    }

    /// Adds a node as [`ClusterManager::add_node`] does, at a given address.
    ///
    /// # Errors
    ///
    /// [`ManagerError`], also if the address isn't free on this machine. Then nothing has changed.
    pub fn add_node_at(
        &self,
        cluster: &str,
        address: Option<Ipv4Addr>,
    ) -> Result<(NodeId, ClusterStatus), ManagerError> {
        self.follow_creation(cluster);
        self.change_nodes(cluster, |service| {
            let node = service.add_node(address, Some(&self.backups))?;
            Ok((node, service.status()))
        })
    }

    /// Returns the TCP address of a node, if it has one.
    pub fn address_of(&self, cluster: &str, node: NodeId) -> Option<SocketAddrV4> {
        self.addresses.get(cluster, node)
    }

    /// Gives a node a TCP address, also before the node or its cluster exists. A node that has an address
    /// keeps it, unless another is requested.
    ///
    /// # Errors
    ///
    /// [`ManagerError`] if another node has the address, or it isn't free on this machine. Then nothing has
    /// changed.
    pub fn reserve_address(
        &self,
        cluster: &str,
        node: NodeId,
        wanted: Option<Ipv4Addr>,
    ) -> Result<SocketAddrV4, ManagerError> {
        let address = self.addresses.assign(cluster, node, wanted)?;
        if let Some(service) = self.clusters.find(cluster) {
            service.listen_at_addresses()?;
        }
        Ok(address)
    }

    /// Starts listening for TLS on all nodes of a cluster. Returns the cluster's new status.
    ///
    /// # Errors
    ///
    /// [`ManagerError`].
    pub fn listen(&self, cluster: &str) -> Result<ClusterStatus, ManagerError> {
        self.with_cluster(cluster, |service| {
            service.listen()?;
            Ok(service.status())
        })
    }

    /// Frees the address of a node.
    pub fn free_address(&self, cluster: &str, node: NodeId) {
        self.addresses.free(cluster, node);
    }

    /// Removes a node from a cluster after a backup and after the node's calls have ended. Returns the
    /// cluster's new status.
    ///
    /// # Errors
    ///
    /// [`ManagerError`], also if it's the last node. Then nothing has changed.
    pub fn remove_node(&self, cluster: &str, node: NodeId) -> Result<ClusterStatus, ManagerError> {
        self.change_nodes(cluster, |service| {
            service.remove_node(node, Some(&self.backups))?;
            Ok(service.status())
        })
    }

    /// Calls `change` with a cluster, and notes its nodes afterward.
    pub(in crate::manager) fn change_nodes<T>(
        &self,
        cluster: &str,
        change: impl FnOnce(&ClusterService) -> Result<T, ServiceError>,
    ) -> Result<T, ManagerError> {
        self.with_cluster(cluster, |service| {
            change(service).inspect(|_| self.add_cluster_to_inventory(service))
        })
    }
}
