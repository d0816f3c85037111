//! Adds nodes to a cluster, removes them, and manages their TCP addresses.

use std::net::{Ipv4Addr, SocketAddrV4};

use strongroom_daemon_control::ClusterStatus;
use strongroom_model::NodeId;

use crate::cluster::{ClusterService, ServiceError};
use crate::manager::{ClusterManager, ManagerError};

impl ClusterManager {
    /// Creates a backup, and then adds a node to a cluster. Returns the node's ID and the cluster's new
    /// status.
    ///
    /// # Errors
    ///
    /// [`ManagerError`] if the backup fails or the node can't start. The cluster is unchanged in that case.
    pub fn add_node(&self, cluster: &str) -> Result<(NodeId, ClusterStatus), ManagerError> {
        self.add_node_at(cluster, None)
    }

    /// Like [`ClusterManager::add_node`], but lets the caller choose the node's IP address.
    ///
    /// # Errors
    ///
    /// As [`ClusterManager::add_node`], and also if the address isn't free on this machine.
    pub fn add_node_at(
        &self,
        cluster: &str,
        address: Option<Ipv4Addr>,
    ) -> Result<(NodeId, ClusterStatus), ManagerError> {
        // Another machine may have created the cluster so recently that this daemon doesn't serve it yet.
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

    /// Assigns a TCP address to a node, even if the node or its cluster doesn't exist yet. A running node
    /// starts listening on the address. A node that already has an address keeps it, unless another one is
    /// requested.
    ///
    /// # Errors
    ///
    /// [`ManagerError`] if another node has the address, or the address isn't free on this machine. Nothing
    /// is changed in that case.
    pub fn reserve_address(
        &self,
        cluster: &str,
        node: NodeId,
        requested: Option<Ipv4Addr>,
    ) -> Result<SocketAddrV4, ManagerError> {
        let address = self.addresses.assign(cluster, node, requested)?;
        if let Some(service) = self.clusters.wait_and_find(cluster) {
            service.listen_at_addresses()?;
        }
        Ok(address)
    }

    /// Starts listening for TLS on all nodes of a cluster. Returns the cluster's new status.
    ///
    /// # Errors
    ///
    /// [`ManagerError`] if there is no such cluster, it has no key for TLS, or a node can't listen.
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

    /// Creates a backup, waits for a node's calls in progress, and removes the node. Returns the cluster's
    /// new status.
    ///
    /// # Errors
    ///
    /// [`ManagerError`], for example if the node is the cluster's last one. The cluster is unchanged in that
    /// case.
    pub fn remove_node(&self, cluster: &str, node: NodeId) -> Result<ClusterStatus, ManagerError> {
        self.change_nodes(cluster, |service| {
            service.remove_node(node, Some(&self.backups))?;
            Ok(service.status())
        })
    }

    /// Applies `change` to a cluster, and then updates the cluster's nodes in the inventory, from which a
    /// restore takes the node numbers.
    pub(in crate::manager) fn change_nodes<T>(
        &self,
        cluster: &str,
        change: impl FnOnce(&ClusterService) -> Result<T, ServiceError>,
    ) -> Result<T, ManagerError> {
        self.with_cluster(cluster, |service| {
            let result = change(service)?;
            self.add_cluster_to_inventory(service);
            Ok(result)
        })
    }
}
