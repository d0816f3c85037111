//! A node's access to its cluster.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use strongroom_model::{Error, Handle, ReturnCode, Role, UserName};
use strongroom_node::state::{
    Admission, Change, ClusterHandle, CommitError, Expect, RecordKey, Revision, TicketOrigin,
};
use strongroom_wire::Member;

use crate::commit::coordinator::CommitCoordinator;
use crate::records::stale::may_be_stale;
use crate::replication::link::ReplicationLink;

/// Implements [`ClusterHandle`] for one node. Its link shows whether the node is connected.
pub(crate) struct NodeClusterHandle {
    coordinator: Arc<CommitCoordinator>,
    link: Arc<ReplicationLink>,
}

impl NodeClusterHandle {
    pub(crate) fn new(coordinator: Arc<CommitCoordinator>, link: Arc<ReplicationLink>) -> Arc<Self> {
        Arc::new(Self { coordinator, link })
    }

    /// Returns the error for a node that is disconnected from its cluster. First tries to connect it once more, and
    /// returns `None` if that succeeds.
    fn disconnected_error(&self) -> Option<Error> {
        if self.coordinator.reconnect(&self.link) {
            return None;
        }
        let name = format!("node {} of cluster {}", self.link.id().0, self.coordinator.cluster());
        let message = if self.link.is_stopped() {
            format!("{name} was stopped: nothing was changed; use another node")
        } else if self.link.is_connected() {
            format!("{name} can't reach etcd: nothing was changed; use a node on another machine")
        } else {
            format!("{name} is disconnected from the others: nothing was changed; use another node")
        };
        Some(Error::new(ReturnCode::DEVICE_ERROR, message))
    }

    fn must_be_connected(&self) -> Result<(), Error> {
        if self.is_connected() { Ok(()) } else { self.disconnected_error().map_or(Ok(()), Err) }
    }

    /// Returns the error for a conflict that repeating can't resolve: one of these records is stale on the node.
    fn stale_error(&self, keys: &[RecordKey]) -> Option<Error> {
        let stale = self.coordinator.first_stale_record(self.link.id(), keys)?;
        let what = match &stale {
            RecordKey::User(role, name) => format!("the record of {role} {name}"),
            _ => "the policy".to_owned(),
        };
        let message = format!(
            "node {} has an older version of {what} than the cluster, from when it couldn't be reached: nothing was \
             changed; `strongroom user replicate` brings it up to date",
            self.link.id().0
        );
        Some(Error::new(ReturnCode::FUNCTION_FAILED, message))
    }
}

impl ClusterHandle for NodeClusterHandle {
    fn commit(&self, change: Change) -> Result<Revision, CommitError> {
        if !self.is_connected() {
            // If the node has caught up just now, it decided by stale records, and must decide again.
            return Err(self.disconnected_error().map_or(CommitError::Conflict, CommitError::Failed));
        }
        let written = change.writes.iter().map(|write| (&write.key, write.expect));
        let checked = change.checks.iter().map(|(key, expect)| (key, *expect));
        let mut keys: Vec<_> = written
            .chain(checked)
            .filter(|(key, _)| may_be_stale(key))
            .map(|(key, expect)| (key.clone(), expect))
            .collect();
        match self.coordinator.commit(change) {
            Err(CommitError::Conflict) => {
                // If a record only had to exist, a stale version is enough.
                self.coordinator.read(|state| {
                    keys.retain(|(key, expect)| *expect != Expect::Present || state.version(key).is_none());
                });
                let keys: Vec<_> = keys.into_iter().map(|(key, _)| key).collect();
                Err(self.stale_error(&keys).map_or(CommitError::Conflict, CommitError::Failed))
            }
            outcome => outcome,
        }
    }

    fn fresh_handle(&self) -> Result<Handle, Error> {
        self.must_be_connected()?;
        self.coordinator.fresh_handle()
    }

    fn members(&self) -> (Vec<Member>, u64) {
        self.coordinator.members()
    }

    fn epoch(&self) -> u64 {
        self.coordinator.epoch()
    }

    fn connected_count(&self) -> usize {
        self.coordinator.connected_count()
    }

    fn is_connected(&self) -> bool {
        self.link.is_connected() && !self.coordinator.is_stale()
    }

    fn has_disconnected_nodes(&self) -> bool {
        !self.coordinator.disconnected_nodes().is_empty()
    }

    fn settled(&self) -> Revision {
        self.coordinator.settled.load(Ordering::Acquire)
    }

    fn settle(&self, revision: Revision) {
        self.coordinator.settle(revision);
    }

    fn machine(&self) -> Option<[u8; 16]> {
        self.coordinator.store().shared().map(|shared| shared.daemon().0)
    }

    fn admit(&self, origin: &TicketOrigin, admission: &mut Admission) -> bool {
        self.coordinator.admit(&self.link, origin, admission)
    }

    fn settle_logout(&self, revision: Revision, origin: &TicketOrigin) {
        self.coordinator.settle_logout(revision, origin);
    }

    fn must_not_be_stale(&self, keys: &[RecordKey]) -> Result<(), Error> {
        self.stale_error(keys).map_or(Ok(()), Err)
    }

    fn is_logged_in(&self, role: Role, user: &UserName) -> bool {
        let links = self.coordinator.roster.read().links.clone();
        links.iter().any(|link| link.is_logged_in(role, user))
            || self.coordinator.is_logged_in_elsewhere(role, user)
    }

    fn replicate_user(&self, role: Role, user: &UserName) -> Result<(), Error> {
        self.must_be_connected()?;
        self.coordinator.replicate_user(role, user)
    }
}
