//! Adds nodes to a running cluster, removes them, and opens their TCP listeners.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Instant;

use strongroom_daemon_backups::Backups;
use strongroom_daemon_control::BackupReason;
use strongroom_daemon_home::HomeError;
use strongroom_daemon_listener::Connections;
use strongroom_model::NodeId;
use strongroom_node::Node;

use super::error::FaultyNode;
use super::{ClusterService, NodeEntry, REMOVAL_GRACE, RunningNode, ServiceError};

impl ClusterService {
    /// Starts listening for TLS on all nodes. Nodes without an address get one.
    pub(crate) fn listen(&self) -> Result<(), ServiceError> {
        if self.cluster.certificates().is_none() {
            return Err(ServiceError::NoTlsKey { cluster: self.name() });
        }

        let _change_guard = self.change_lock()?;
        for id in self.node_ids() {
            self.addresses.assign(self.cluster.name(), id, None)?;
        }
        self.listen_at_addresses()
    }

    /// Starts listening for TLS on the nodes that have an address.
    pub(crate) fn listen_at_addresses(&self) -> Result<(), ServiceError> {
        for (id, node_entry) in &mut *self.node_entries.lock() {
            if let Some(address) = self.addresses.get(self.cluster.name(), *id)
                && let Some(running) = &mut node_entry.running
            {
                running.listener.start_tls(address, &self.tls_policy)?;
            }
        }

        self.publish_addresses();
        Ok(())
    }

    /// Adds a node and starts its listener. The node gets a TCP address if one is requested or if the other
    /// nodes have addresses. If `backups` is given, creates a backup first.
    pub(crate) fn add_node(
        &self,
        address: Option<Ipv4Addr>,
        backups: Option<&Backups>,
    ) -> Result<NodeId, ServiceError> {
        let _change_guard = self.change_lock()?;
        if let Some(backups) = backups {
            self.create_backup(backups, BackupReason::NodeAdded)?;
        }

        let node = self.add_member(address)?;
        let id = node.id();

        let is_added = true;
        let attached = self.logs.attach(self.cluster.name(), &node, is_added);
        if let Err(error) = attached.and_then(|()| self.start_listening(Arc::clone(&node))) {
            self.undo_add_member(&node);
            return Err(error.into());
        }

        tracing::info!("{} was added", self.describe_node(id));
        Ok(id)
    }

    /// Makes a new node a member of the cluster, with a TCP address if it needs one.
    fn add_member(&self, address: Option<Ipv4Addr>) -> Result<Arc<Node>, ServiceError> {
        let name = self.cluster.name();

        // Assign the address first, because clients learn it as soon as the node is a member.
        let expected_id = self.cluster.next_node();
        if address.is_some() || self.has_addresses() {
            self.addresses.assign(name, expected_id, address)?;
        }
        let node = self.cluster.add_node().inspect_err(|_| self.addresses.free(name, expected_id))?;

        // If another machine has added a node in the meantime, this node has received a different ID, so its
        // address must be assigned again.
        if node.id() != expected_id {
            self.addresses.free(name, expected_id);
            if address.is_some() || self.has_addresses() {
                self.addresses.assign(name, node.id(), address)?;
            }
            self.publish_addresses();
        }
        Ok(node)
    }

    /// Removes a new node that can't listen.
    fn undo_add_member(&self, node: &Node) {
        let id = node.id();
        let removed = self.cluster.remove_node(id);
        self.logs.end(self.cluster.name(), node);
        self.addresses.free(self.cluster.name(), id);

        if let Err(error) = removed {
            tracing::error!("{} can't listen and can't be removed: {error}", self.describe_node(id));
        }
    }

    /// Removes a node after its calls in progress have finished. The node's session objects are lost. If
    /// `backups` is given, creates a backup first.
    pub(crate) fn remove_node(&self, id: NodeId, backups: Option<&Backups>) -> Result<(), ServiceError> {
        let _change_guard = self.change_lock()?;
        let is_remote = self.cluster.other_nodes().iter().any(|other| other.node == id);
        if !is_remote {
            self.check_removal(id)?;
        }

        if let Some(backups) = backups {
            self.create_backup(backups, BackupReason::NodeRemoved)?;
        }

        if is_remote {
            // Only end the node's membership. Its own machine then shuts it down, if that machine is running.
            return Ok(self.cluster.remove_node(id)?);
        }

        self.drain_node(id);
        if let Err(error) = self.cluster.remove_node(id) {
            let listen_error = self.listen_again(id).err().map(Box::new);
            return Err(ServiceError::NodeNotRemoved {
                cluster: self.name(),
                node: id,
                error: Box::new(error),
                listen_error,
            });
        }

        self.release_node(id);
        tracing::info!("{} was removed", self.describe_node(id));
        Ok(())
    }

    /// Shuts down the local nodes that another machine has removed from the cluster.
    pub(crate) fn shut_down_removed_nodes(&self) {
        for id in self.cluster.drop_removed_nodes() {
            // Close the connections without waiting for calls. The node is disconnected from the cluster, so
            // its clients have already switched to other nodes.
            if let Some(connections) = self.stop_listening(id) {
                connections.sever();
            }

            self.release_node(id);
            tracing::info!("{} was removed by another machine", self.describe_node(id));
        }
    }

    /// Stops a node's listener, and waits until the node has responded to the requests that it has received.
    /// Clients switch to other nodes immediately.
    fn drain_node(&self, id: NodeId) {
        let Some(connections) = self.stop_listening(id) else { return };

        let busy_connections = connections.wait(Instant::now() + REMOVAL_GRACE);
        if busy_connections > 0 {
            connections.sever();
            tracing::warn!(
                "{}: {busy_connections} connections were still busy after {} s and were closed",
                self.describe_node(id),
                REMOVAL_GRACE.as_secs()
            );
        }
    }

    /// Drops the entry of a removed node, ends its audit log, and frees its address.
    fn release_node(&self, id: NodeId) {
        let node_entry = self.node_entries.lock().remove(&id);
        if let Some(RunningNode { node, .. }) = node_entry.and_then(|node_entry| node_entry.running) {
            self.logs.end(self.cluster.name(), &node);
        }
        self.addresses.free(self.cluster.name(), id);
    }

    /// Checks that a local node exists, and that the cluster keeps working without it.
    fn check_removal(&self, id: NodeId) -> Result<(), ServiceError> {
        if !self.has_node(id) {
            return Err(self.no_such_node(id));
        }
        // A working node on another machine keeps the cluster available.
        if self.cluster.other_nodes().iter().any(|other| other.connected) {
            return Ok(());
        }

        let node_entries = self.node_entries.lock();
        if self.cluster.members().len() == 1 {
            return Err(ServiceError::LastNode { cluster: self.name(), node: id });
        }
        self.check_another_serves(&node_entries, id)
    }

    /// Checks that the node `id` is stopped anyway, or that another local node is at least as healthy.
    fn check_another_serves(
        &self,
        node_entries: &BTreeMap<NodeId, NodeEntry>,
        id: NodeId,
    ) -> Result<(), ServiceError> {
        let health = node_entries.get(&id).map_or(Health::Stopped, NodeEntry::health);
        let others = node_entries.iter().filter(|(other, _)| **other != id);
        if health == Health::Stopped || others.clone().any(|(_, entry)| entry.health() >= health) {
            return Ok(());
        }

        let others =
            others.map(|(other, entry)| FaultyNode { node: *other, is_stopped: entry.running.is_none() });
        Err(ServiceError::OnlyWorkingNode { cluster: self.name(), node: id, others: others.collect() })
    }

    /// Replaces the stopped listener of a node with a new one.
    pub(super) fn listen_again(&self, id: NodeId) -> Result<(), HomeError> {
        let stopped = self.node_entries.lock().get_mut(&id).and_then(|node_entry| node_entry.running.take());
        let Some(RunningNode { node, listener }) = stopped else { return Ok(()) };

        drop(listener);
        self.start_listening(node).inspect_err(|_| self.stop_unreachable_node(id))
    }

    /// Returns whether new nodes get TCP addresses.
    fn has_addresses(&self) -> bool {
        self.addresses.network().enabled
            || self.cluster.is_shared()
            || self.node_entries.lock().keys().any(|id| self.address(*id).is_some())
    }

    /// Stops accepting clients and calls on a node, and returns the node's open connections.
    fn stop_listening(&self, id: NodeId) -> Option<Arc<Connections>> {
        let mut node_entries = self.node_entries.lock();
        let listener = &mut node_entries.get_mut(&id)?.running.as_mut()?.listener;
        listener.stop();
        Some(listener.connections())
    }
}

/// How well a node serves its clients, from worst to best.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Health {
    Stopped,
    Disconnected,
    Working,
}

impl NodeEntry {
    fn health(&self) -> Health {
        match self.running {
            None => Health::Stopped,
            Some(_) if self.is_disconnected => Health::Disconnected,
            Some(_) => Health::Working,
        }
    }
}
