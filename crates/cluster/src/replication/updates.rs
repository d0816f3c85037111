//! Sends committed changes to the nodes, and connects and disconnects nodes.
//!
//! A running node is *connected* while it has all committed changes. A commit doesn't keep waiting for a node
//! that doesn't respond. Instead, the node counts as disconnected until it has caught up.
//!
//! With the `cloudhsm` profile, catching up omits the changes to users and policy. The outdated versions that
//! the node keeps are its [stale records](crate::records::stale).

use std::sync::Arc;
use std::sync::atomic::Ordering;

use strongroom_model::{Error, NodeId, ReturnCode, Role, UserName};
use strongroom_node::state::{Record, RecordKey, Replica, Revision, Update, Written};

use super::link::ReplicationLink;
use crate::commit::coordinator::{CommitCoordinator, LeaderState};
use crate::commit::draft::Draft;
use crate::records::stale::StaleRecords;

impl CommitCoordinator {
    /// Returns the number of connected nodes. If the cluster has nodes on several machines, this counts the
    /// machines with a connected node instead, because all nodes of one machine can fail together.
    pub(crate) fn connected_count(&self) -> usize {
        let local_nodes = self.connected_node_count.load(Ordering::Acquire);
        if !self.is_shared() {
            return local_nodes;
        }

        match self.connected_machine_count() {
            Some(other_machines) => {
                let is_connected_here = local_nodes > 0 && !self.has_lost_read_lease();
                other_machines + usize::from(is_connected_here)
            }
            None => local_nodes,
        }
    }

    /// Connects a starting node. `create_node` receives the node's link and its initial copy of the state.
    pub(crate) fn attach<T>(
        &self,
        node: NodeId,
        is_cut: bool,
        create_node: impl FnOnce(&Arc<ReplicationLink>, Replica) -> T,
    ) -> T {
        let replica = self.initial_replica(node);
        let link = ReplicationLink::new(node, replica.revision(), is_cut);
        let created = create_node(&link, replica);

        // Commits weren't blocked while the node was created, so the node may already have to catch up.
        let leader_state = self.leader_state.lock();
        self.roster.write().links.push(Arc::clone(&link));
        self.catch_up(&leader_state, &link);
        created
    }

    /// Disconnects a node that is being stopped or removed.
    pub(crate) fn detach(&self, node: NodeId) {
        let _leader_state = self.leader_state.lock();
        for link in self.roster.write().links.extract_if(.., |link| link.id() == node) {
            link.set_stopped();
        }
        self.update_connected_count();
    }

    /// Disconnects a running node for `strongroom fault node cut`, so that it receives no changes.
    pub(crate) fn cut(&self, node: NodeId) {
        let _leader_state = self.leader_state.lock();
        if let Some(link) = self.link(node) {
            link.set_cut(true);
        }
        self.update_connected_count();
    }

    /// Undoes [`Self::cut`], and sends the node the changes that it has missed. Returns `false` if the node
    /// is running, but hasn't caught up.
    pub(crate) fn heal(&self, node: NodeId) -> bool {
        let leader_state = self.leader_state.lock();
        let Some(link) = self.link(node) else { return true };
        link.set_cut(false);
        self.catch_up(&leader_state, &link)
    }

    /// Tries to reconnect a node that didn't respond, or whose daemon could no longer confirm with etcd that
    /// its state is current. Returns whether the node is connected afterward.
    pub(crate) fn reconnect(&self, link: &Arc<ReplicationLink>) -> bool {
        if !link.is_reachable() {
            return false;
        }
        if self.has_lost_read_lease() {
            self.renew_read_lease();
        }

        let leader_state = self.leader_state.lock();
        self.catch_up(&leader_state, link) && !self.has_lost_read_lease()
    }

    /// Returns the link to `node`, if the node is running in this daemon.
    pub(crate) fn link(&self, node: NodeId) -> Option<Arc<ReplicationLink>> {
        self.roster.read().links.iter().find(|link| link.id() == node).cloned()
    }

    /// Returns the nodes on all machines that receive no changes, including stopped nodes.
    ///
    /// The caller must not hold the lock on `registers`.
    pub(crate) fn disconnected_nodes(&self) -> Vec<NodeId> {
        let mut nodes: Vec<NodeId> = {
            let roster = self.roster.read();
            roster
                .members
                .iter()
                .map(|member| member.node)
                .filter(|node| !roster.links.iter().any(|link| link.id() == *node && link.is_connected()))
                .collect()
        };

        // Nodes on other machines have no link in this daemon, so all of them are in the list so far. Keep
        // only those that are known to be disconnected on their own machine.
        nodes.retain(|node| !self.is_remote(*node) || self.is_disconnected_remotely(*node));
        nodes
    }

    /// Brings all reachable nodes up to `revision`, and waits for their acknowledgments.
    ///
    /// `common_update` contains the latest changes, and is sent to all connected nodes. Every other node gets
    /// an update of its own, and so do all nodes if `common_update` is `None`.
    pub(crate) fn replicate(
        &self,
        leader_state: &LeaderState,
        revision: Revision,
        common_update: Option<&Arc<Update>>,
    ) {
        let links: Vec<_> =
            self.roster.read().links.iter().filter(|link| link.is_reachable()).cloned().collect();
        for link in &links {
            match common_update {
                Some(update) if link.is_connected() => self.transport.send(link, update),
                _ => self.send_missing_changes(leader_state, link),
            }
        }

        // Messages can be lost, so retry until each connected node has acknowledged, or the transport gives
        // up.
        let is_pending = |link: &ReplicationLink| link.is_connected() && link.acked() < revision;
        while links.iter().any(|link| is_pending(link)) && self.transport.wait() {
            for link in links.iter().filter(|link| is_pending(link)) {
                self.send_missing_changes(leader_state, link);
            }
        }

        for link in &links {
            link.set_unresponsive(link.acked() < revision);
        }
        self.update_connected_count();
    }

    /// Sends a node the changes that it has missed, and waits for its acknowledgment. Returns whether the
    /// node is connected afterward.
    fn catch_up(&self, leader_state: &LeaderState, link: &Arc<ReplicationLink>) -> bool {
        let revision = self.read(Replica::revision);
        while link.is_reachable() && link.acked() < revision {
            self.send_missing_changes(leader_state, link);
            if link.acked() < revision && !self.transport.wait() {
                break;
            }
        }

        link.set_unresponsive(link.acked() < revision);
        self.update_connected_count();
        link.is_connected()
    }

    fn send_missing_changes(&self, leader_state: &LeaderState, link: &Arc<ReplicationLink>) {
        self.transport.send(link, &Arc::new(self.build_update(leader_state, link)));
    }

    /// Returns an update with the changes since the last revision that the node behind `link` has
    /// acknowledged. If the history doesn't reach back that far, the update contains the complete state.
    fn build_update(&self, leader_state: &LeaderState, link: &ReplicationLink) -> Update {
        let committed = self.committed.read();
        let stale_records = self.stale_records.read();
        let node = link.id();
        let base = link.acked();
        let revision = committed.revision();

        let Some(changed_keys) = leader_state.history.since(base) else {
            let writes = records_for_node(&committed, &stale_records, node)
                .map(|(key, version, record)| Written { key, version, record: Some(record) })
                .collect();
            return Update { base: None, to: revision, writes };
        };

        let writes = changed_keys.into_iter().map(|key| {
            let node_version = match stale_records.get(node, key) {
                Some(stale_record) => stale_record.clone(),
                None => committed.get(key),
            };
            match node_version {
                Some((version, record)) => Written { key: key.clone(), version, record: Some(record) },
                None => Written { key: key.clone(), version: revision, record: None },
            }
        });
        Update { base: Some(base), to: revision, writes: writes.collect() }
    }

    /// Returns the replica for a starting node: the committed state, overlaid with the node's stale records.
    fn initial_replica(&self, node: NodeId) -> Replica {
        let (revision, records): (_, Vec<_>) = {
            let committed = self.committed.read();
            let stale_records = self.stale_records.read();

            // Without stale records, clone the committed state. That is many times faster than rebuilding its
            // indexes.
            if stale_records.for_node(node).next().is_none() {
                return committed.clone();
            }
            (committed.revision(), records_for_node(&committed, &stale_records, node).collect())
        };
        Replica::load(revision, records)
    }

    /// Returns the first of the records in `keys` that is stale on `node`.
    pub(crate) fn first_stale_record(&self, node: NodeId, keys: &[RecordKey]) -> Option<RecordKey> {
        let stale_records = self.stale_records.read();
        keys.iter().find(|key| stale_records.get(node, key).is_some()).cloned()
    }

    /// Returns how many records are stale on `node`.
    pub(crate) fn stale_record_count(&self, node: NodeId) -> usize {
        self.stale_records.read().for_node(node).count()
    }

    /// Implements `strongroom user replicate`: sends the committed versions of a user's record, the policy
    /// and the rules for client certificates to each node on which they are stale. All nodes must be
    /// connected.
    pub(crate) fn replicate_user(&self, role: Role, user: &UserName) -> Result<(), Error> {
        if let Some(node) = self.disconnected_nodes().first() {
            let message = format!(
                "node {} of cluster {} can't be reached: nothing was changed; bring it back, or remove it, and try again",
                node.0,
                self.cluster_name()
            );
            return Err(Error::new(ReturnCode::DEVICE_ERROR, message));
        }

        let user_key = RecordKey::User(role, user.clone());
        let stale_records: Vec<_> = self
            .stale_records
            .read()
            .iter()
            .filter(|(_, key)| **key == user_key || matches!(key, RecordKey::Policy | RecordKey::ClientTrust))
            .map(|(node, key)| (node, key.clone()))
            .collect();

        // Reject an unknown user, unless some node still has a stale record of the user. In that case the
        // user was deleted, and the deletion is what must be replicated.
        let is_user_stale = stale_records.iter().any(|(_, key)| *key == user_key);
        if !is_user_stale && self.read(|state| state.version(&user_key)).is_none() {
            return Err(Error::new(ReturnCode::ARGUMENTS_BAD, format!("there is no {role} {user}")));
        }

        if stale_records.is_empty() {
            return Ok(());
        }
        self.commit_draft(Draft::default().refreshing(stale_records))
    }

    fn update_connected_count(&self) {
        let connected = self.roster.read().links.iter().filter(|link| link.is_connected()).count();
        self.connected_node_count.store(connected, Ordering::Release);
    }
}

/// Returns all records that `node` should have: the committed records, with the node's stale versions
/// substituted.
fn records_for_node(
    committed: &Replica,
    stale_records: &StaleRecords,
    node: NodeId,
) -> impl Iterator<Item = (RecordKey, Revision, Record)> {
    let current = committed.records().filter(move |(key, ..)| stale_records.get(node, key).is_none());
    let stale = stale_records.for_node(node).filter_map(|(key, stale_record)| {
        let (version, record) = stale_record.clone()?;
        Some((key.clone(), version, record))
    });
    current.chain(stale)
}
