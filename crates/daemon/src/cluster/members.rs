//! Adding and removing nodes, and their TCP addresses.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Instant;

use strongroom_daemon_backups::Backups;
use strongroom_daemon_control::BackupReason;
use strongroom_daemon_home::HomeError;
use strongroom_daemon_listener::Connections;
use strongroom_model::NodeId;

use super::error::FaultyNode;
use super::{ClusterService, NodeEntry, REMOVAL_GRACE, RunningNode, ServiceError};

impl ClusterService {
    /// Starts listening for TLS on all nodes. Nodes without an address get one.
    pub(crate) fn listen(&self) -> Result<(), ServiceError> {
        if self.cluster.certificates().is_none() {
            return Err(ServiceError::NoTlsKey { cluster: self.name() });
        }
        let _change_guard = self.change_lock()?;
        let nodes: Vec<_> = self.node_entries.lock().keys().copied().collect();
        nodes.iter().try_for_each(|id| self.addresses.assign(self.cluster.name(), *id, None).map(drop))?;
        self.listen_at_addresses()
    }

    /// Starts listening for TLS on the nodes that have an address.
    pub(crate) fn listen_at_addresses(&self) -> Result<(), ServiceError> {
        for (id, node_entry) in &mut *self.node_entries.lock() {
            let address = self.addresses.get(self.cluster.name(), *id);
            if let (Some(address), Some(running)) = (address, &mut node_entry.running) {
                running.listener.start_tls(address, &self.tls_policy)?;
            }
        }
        self.publish();
        Ok(())
    }

    /// Adds a node and starts listening on it. It gets a TCP address if one is requested or the other nodes
    /// have one. With `backups`, makes a backup first.
    pub(crate) fn add_node(
        &self,
        address: Option<Ipv4Addr>,
        backups: Option<&Backups>,
    ) -> Result<NodeId, ServiceError> {
        let _change_guard = self.change_lock()?;
        if let Some(backups) = backups {
            self.make_backup(backups, BackupReason::NodeAdded)?;
        }
        let next = self.cluster.next_node();
        // Clients learn the address as soon as the node is a member.
        if address.is_some() || self.has_addresses() {
            self.addresses.assign(self.cluster.name(), next, address)?;
        }
        let node = self.cluster.add_node().inspect_err(|_| self.addresses.free(self.cluster.name(), next))?;
        let id = node.id();
        if id != next {
            // Another machine has added a node meanwhile.
            self.addresses.free(self.cluster.name(), next);
            if address.is_some() || self.has_addresses() {
                self.addresses.assign(self.cluster.name(), id, address)?;
            }
            self.publish();
        }
        let attached = self.logs.attach(self.cluster.name(), &node, true);
        if let Err(error) = attached.and_then(|()| self.start_listening(Arc::clone(&node))) {
            let undone = self.cluster.remove_node(id);
            self.logs.end(self.cluster.name(), &node);
            self.addresses.free(self.cluster.name(), id);
            if let Err(problem) = undone {
                tracing::error!("{} can't listen and can't be removed: {problem}", self.name_of(id));
            }
            return Err(error.into());
        }
        tracing::info!("{} was added", self.name_of(id));
        Ok(id)
    }

    /// Removes a node after it has finished the calls that it has. Its session objects are lost. With
    /// `backups`, makes a backup first.
    pub(crate) fn remove_node(&self, id: NodeId, backups: Option<&Backups>) -> Result<(), ServiceError> {
        let _change_guard = self.change_lock()?;
        let is_elsewhere = self.cluster.other_nodes().iter().any(|other| other.node == id);
        if !is_elsewhere {
            self.check_removal(id)?;
        }
        if let Some(backups) = backups {
            self.make_backup(backups, BackupReason::NodeRemoved)?;
        }
        if is_elsewhere {
            // Its machine ends it, if that still works.
            return Ok(self.cluster.remove_node(id)?);
        }
        let name = self.name_of(id);
        // Clients switch to other nodes at once. The node still answers what they had sent.
        if let Some(leaving) = self.stop_listening(id) {
            let left = leaving.wait(Instant::now() + REMOVAL_GRACE);
            if left > 0 {
                leaving.sever();
                tracing::warn!(
                    "{name}: {left} connections were still busy after {} s and were closed",
                    REMOVAL_GRACE.as_secs()
                );
            }
        }
        if let Err(error) = self.cluster.remove_node(id) {
            let listening = self.listen_again(id).err().map(Box::new);
            return Err(ServiceError::NodeNotRemoved {
                cluster: self.name(),
                node: id,
                error: Box::new(error),
                listening,
            });
        }
        let node_entry = self.node_entries.lock().remove(&id);
        if let Some(RunningNode { node, .. }) = node_entry.and_then(|node_entry| node_entry.running) {
            self.logs.end(self.cluster.name(), &node);
        }
        self.addresses.free(self.cluster.name(), id);
        tracing::info!("{name} was removed");
        Ok(())
    }

    /// Ends the nodes that another machine has removed from the cluster.
    pub(crate) fn shut_down_removed_nodes(&self) {
        for id in self.cluster.forget_removed() {
            if let Some(leaving) = self.stop_listening(id) {
                // They are disconnected, so their clients have gone to other nodes.
                leaving.sever();
            }
            let node_entry = self.node_entries.lock().remove(&id);
            if let Some(RunningNode { node, .. }) = node_entry.and_then(|node_entry| node_entry.running) {
                self.logs.end(self.cluster.name(), &node);
            }
            self.addresses.free(self.cluster.name(), id);
            tracing::info!("{} was removed by another machine", self.name_of(id));
        }
    }

    /// Checks that a node can be removed.
    fn check_removal(&self, id: NodeId) -> Result<(), ServiceError> {
        if !self.has(id) {
            return Err(self.no_such(id));
        }
        if self.cluster.other_nodes().iter().any(|other| other.connected) {
            return Ok(());
        }
        let node_entries = self.node_entries.lock();
        if self.cluster.members().len() == 1 {
            return Err(ServiceError::LastNode { cluster: self.name(), node: id });
        }
        self.check_another_serves(&node_entries, id)
    }

    /// Checks that another node serves as well as the one to be removed.
    fn check_another_serves(
        &self,
        node_entries: &BTreeMap<NodeId, NodeEntry>,
        id: NodeId,
    ) -> Result<(), ServiceError> {
        let worth = |node_entry: &NodeEntry| match (&node_entry.running, node_entry.is_disconnected) {
            (None, _) => 0,
            (Some(_), true) => 1,
            (Some(_), false) => 2,
        };
        let own = node_entries.get(&id).map_or(0, worth);
        let others = || node_entries.iter().filter(|(other, _)| **other != id);
        if own == 0 || others().any(|(_, node_entry)| worth(node_entry) >= own) {
            return Ok(());
        }
        let others = others()
            .map(|(other, node_entry)| FaultyNode { node: *other, is_stopped: node_entry.running.is_none() });
        Err(ServiceError::OnlyWorkingNode { cluster: self.name(), node: id, others: others.collect() })
    }

    /// Starts listening again on a node that stopped listening.
    pub(super) fn listen_again(&self, id: NodeId) -> Result<(), HomeError> {
        let stopped = self.node_entries.lock().get_mut(&id).and_then(|node_entry| node_entry.running.take());
        match stopped {
            Some(RunningNode { node, listener }) => {
                drop(listener);
                self.start_listening(node).inspect_err(|_| self.give_up(id))
            }
            None => Ok(()),
        }
    }

    /// Returns whether new nodes get TCP addresses.
    fn has_addresses(&self) -> bool {
        self.addresses.network().enabled
            || self.cluster.is_shared()
            || self.node_entries.lock().keys().any(|id| self.address(*id).is_some())
    }

    /// Stops accepting clients and calls on a node. Returns its connections.
    fn stop_listening(&self, id: NodeId) -> Option<Arc<Connections>> {
        let mut node_entries = self.node_entries.lock();
        let listener = &mut node_entries.get_mut(&id)?.running.as_mut()?.listener;
        listener.stop();
        Some(listener.connections())
    }
}
