//! Sends committed changes to the nodes, and connects and disconnects nodes.
//!
//! A running node is *connected* while it has all committed changes. The coordinator doesn't wait for a node that
//! doesn't answer: it counts as disconnected until it has caught up.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use strongroom_model::{Error, NodeId, ReturnCode, Role, UserName};
use strongroom_node::state::{Record, RecordKey, Replica, Revision, Update, Written};

use crate::ClusterError;
use crate::commit::coordinator::{CommitCoordinator, LeaderState};
use crate::commit::draft::Draft;
use crate::records::stale::StaleRecords;
use crate::replication::link::ReplicationLink;

impl CommitCoordinator {
    /// Returns how many nodes are connected. If the cluster has several machines, it counts those instead, because
    /// all nodes of a machine can fail at once.
    pub(crate) fn connected_count(&self) -> usize {
        let own = self.connected.load(Ordering::Acquire);
        if !self.is_shared() {
            return own;
        }
        match self.connected_machines() {
            Some(others) => others + usize::from(own > 0 && !self.is_stale()),
            None => own,
        }
    }

    /// Connects a node that starts. `start` creates it from the present state.
    pub(crate) fn attach<T>(
        &self,
        node: NodeId,
        cut: bool,
        start: impl FnOnce(&Arc<ReplicationLink>, Replica) -> T,
    ) -> T {
        // Commits continue while the node is created. `catch_up` sends it those changes.
        let replica = self.replica(node);
        let link = ReplicationLink::new(node, replica.revision(), cut);
        let started = start(&link, replica);
        let leader_state = self.leader_state.lock();
        self.roster.write().links.push(Arc::clone(&link));
        self.catch_up(&leader_state, &link);
        started
    }

    /// Disconnects a node that is stopped or removed.
    pub(crate) fn detach(&self, node: NodeId) {
        let _leader_state = self.leader_state.lock();
        self.roster.write().links.retain(|link| {
            if link.id() == node {
                link.set_stopped();
            }
            link.id() != node
        });
        self.count();
    }

    /// Disconnects a running node for `strongroom fault node cut`, so that it gets no changes.
    pub(crate) fn cut(&self, node: NodeId) {
        let _leader_state = self.leader_state.lock();
        if let Some(link) = self.link(node) {
            link.set_cut(true);
        }
        self.count();
    }

    /// Reconnects a node, and sends it the changes that it missed. Returns whether it has all of them.
    pub(crate) fn heal(&self, node: NodeId) -> bool {
        let leader_state = self.leader_state.lock();
        let Some(link) = self.link(node) else { return true };
        link.set_cut(false);
        self.catch_up(&leader_state, &link)
    }

    /// Tries to connect a node again that didn't answer. Returns whether it's connected.
    pub(crate) fn reconnect(&self, link: &Arc<ReplicationLink>) -> bool {
        if !link.gets_messages() {
            return false;
        }
        if self.is_stale() {
            self.follow(true);
        }
        let leader_state = self.leader_state.lock();
        self.catch_up(&leader_state, link) && !self.is_stale()
    }

    /// Returns the link to a node, if it runs.
    pub(crate) fn link(&self, node: NodeId) -> Option<Arc<ReplicationLink>> {
        self.roster.read().links.iter().find(|link| link.id() == node).cloned()
    }

    /// Returns the nodes that get no changes, on all machines. Stopped nodes are among them.
    ///
    /// The caller must not hold the lock of the registers.
    pub(crate) fn disconnected_nodes(&self) -> Vec<NodeId> {
        let mut nodes: Vec<NodeId> = {
            let roster = self.roster.read();
            let is_connected_here =
                |node| roster.links.iter().any(|link| link.id() == node && link.is_connected());
            roster.members.iter().map(|member| member.node).filter(|node| !is_connected_here(*node)).collect()
        };

        nodes.retain(|node| !self.is_elsewhere(*node) || self.is_disconnected_elsewhere(*node));
        nodes
    }

    /// Sends committed changes to all nodes, and waits for their answers. `news` has the changes for nodes that had
    /// everything before; `None` if these nodes need different ones.
    pub(crate) fn spread(&self, leader_state: &LeaderState, to: Revision, news: Option<&Arc<Update>>) {
        let links: Vec<_> =
            self.roster.read().links.iter().filter(|link| link.gets_messages()).cloned().collect();
        for link in &links {
            match news.filter(|_| link.is_connected()) {
                Some(update) => self.transport.send(link, update),
                None => self.transport.send(link, &Arc::new(self.update_for(leader_state, link))),
            }
        }
        let is_awaited = |link: &&Arc<ReplicationLink>| link.is_connected() && link.acked() < to;
        while links.iter().any(|link| is_awaited(&link)) && self.transport.wait() {
            for link in links.iter().filter(is_awaited) {
                self.transport.send(link, &Arc::new(self.update_for(leader_state, link)));
            }
        }
        links.iter().for_each(|link| link.set_silent(link.acked() < to));
        self.count();
    }

    /// Sends a node the changes that it missed. Returns whether it has all of them.
    fn catch_up(&self, leader_state: &LeaderState, link: &Arc<ReplicationLink>) -> bool {
        let to = self.read(Replica::revision);
        while link.gets_messages() && link.acked() < to {
            self.transport.send(link, &Arc::new(self.update_for(leader_state, link)));
            if link.acked() < to && !self.transport.wait() {
                break;
            }
        }
        link.set_silent(link.acked() < to);
        self.count();
        link.is_connected()
    }

    /// Returns the changes since the last revision that a node acknowledged.
    fn update_for(&self, leader_state: &LeaderState, link: &ReplicationLink) -> Update {
        let (master, stale_records) = (self.master.read(), self.stale_records.read());
        let (node, from, to) = (link.id(), link.acked(), master.revision());
        match leader_state.history.since(from) {
            Some(keys) => {
                let present = |key: &RecordKey| match stale_records.get(node, key) {
                    Some(stale_record) => written_as(key.clone(), stale_record.clone(), to),
                    None => written(key.clone(), &master),
                };
                Update { base: Some(from), to, writes: keys.into_iter().map(present).collect() }
            }
            None => {
                let writes = present(&master, &stale_records, node);
                let writes =
                    writes.map(|(key, version, record)| Written { key, version, record: Some(record) });
                Update { base: None, to, writes: writes.collect() }
            }
        }
    }

    /// Returns the state for a node that starts: the committed state, with the node's stale records.
    fn replica(&self, node: NodeId) -> Replica {
        let (revision, records): (_, Vec<_>) = {
            let (master, stale_records) = (self.master.read(), self.stale_records.read());
            // Copying the indexes is many times faster than building them.
            if stale_records.of(node).next().is_none() {
                return master.clone();
            }
            (master.revision(), present(&master, &stale_records, node).collect())
        };
        Replica::load(revision, records)
    }

    /// Returns the first of these records that is stale on a node.
    pub(crate) fn first_stale_record(&self, node: NodeId, keys: &[RecordKey]) -> Option<RecordKey> {
        let stale_records = self.stale_records.read();
        keys.iter().find(|key| stale_records.get(node, key).is_some()).cloned()
    }

    /// Returns how many records are stale on a node.
    pub(crate) fn stale_record_count(&self, node: NodeId) -> usize {
        self.stale_records.read().of(node).count()
    }

    /// Sends a user's record, the policy and the accepted clients to the nodes on which they are stale.
    pub(crate) fn replicate_user(&self, role: Role, user: &UserName) -> Result<(), Error> {
        if let Some(node) = self.disconnected_nodes().first() {
            let message = format!(
                "node {} of cluster {} can't be reached: nothing was changed; bring it back, or remove it, and try again",
                node.0,
                self.cluster()
            );
            return Err(Error::new(ReturnCode::DEVICE_ERROR, message));
        }
        let key = RecordKey::User(role, user.clone());
        let stale_records: Vec<_> = {
            let stale_records = self.stale_records.read();
            let wanted = |(_, stale): &(NodeId, &RecordKey)| {
                **stale == key || matches!(stale, RecordKey::Policy | RecordKey::ClientTrust)
            };
            stale_records.iter().filter(wanted).map(|(node, key)| (node, key.clone())).collect()
        };
        let known = stale_records.iter().any(|(_, stale)| *stale == key);
        if !known && self.read(|state| state.version(&key)).is_none() {
            return Err(Error::new(ReturnCode::ARGUMENTS_BAD, format!("there is no {role} {user}")));
        }
        if stale_records.is_empty() {
            return Ok(());
        }
        self.write(Draft::default().and_end(stale_records))
    }

    /// Updates the number of connected nodes.
    fn count(&self) {
        let connected = self.roster.read().links.iter().filter(|link| link.is_connected()).count();
        self.connected.store(connected, Ordering::Release);
    }
}

/// Returns the records of a node that has all changes: the committed ones, and its stale records in place of theirs.
fn present(
    master: &Replica,
    stale_records: &StaleRecords,
    node: NodeId,
) -> impl Iterator<Item = (RecordKey, Revision, Record)> {
    let stale = stale_records.of(node).filter_map(|(key, stale_record)| {
        let (version, record) = stale_record.clone()?;
        Some((key.clone(), version, record))
    });
    master.records().filter(move |(key, ..)| stale_records.get(node, key).is_none()).chain(stale)
}

/// Returns the write that gives a node the committed version of a record.
fn written(key: RecordKey, state: &Replica) -> Written {
    let found = state.get(&key);
    written_as(key, found, state.revision())
}

/// Returns the write that gives a node this version of a record; `None` deletes it.
fn written_as(key: RecordKey, found: Option<(Revision, Record)>, now: Revision) -> Written {
    match found {
        Some((version, record)) => Written { key, version, record: Some(record) },
        None => Written { key, version: now, record: None },
    }
}

/// Returns the error for a node that doesn't exist.
pub(crate) fn no_such_node(cluster: &str, node: NodeId) -> ClusterError {
    ClusterError::Refused(format!("cluster {cluster} has no node {}", node.0))
}
