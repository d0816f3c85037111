//! The interface through which a node commits changes and queries its cluster.
//!
//! A record is *stale* on a node if the node has missed a change to it, and keeps the outdated version until
//! an operator intervenes (see [`crate::records::stale`]).

use std::sync::Arc;
use std::sync::atomic::Ordering;

use strongroom_model::{Error, Handle, ReturnCode, Role, UserName};
use strongroom_node::state::{
    Change, ClusterHandle, CommitError, Expect, RecordKey, Revision, TicketAuthorization, TicketOrigin,
};
use strongroom_wire::Member;

use super::link::ReplicationLink;
use crate::commit::coordinator::CommitCoordinator;
use crate::records::stale::may_be_stale;

/// The [`ClusterHandle`] of one node. It rejects changes while the node's link is disconnected.
pub(crate) struct NodeClusterHandle {
    coordinator: Arc<CommitCoordinator>,
    link: Arc<ReplicationLink>,
}

impl NodeClusterHandle {
    pub(crate) fn new(coordinator: Arc<CommitCoordinator>, link: Arc<ReplicationLink>) -> Arc<Self> {
        Arc::new(Self { coordinator, link })
    }

    /// Tries once to reconnect a disconnected node. If that fails, the error explains why the node is
    /// disconnected.
    fn reconnect(&self) -> Result<(), Error> {
        if self.coordinator.reconnect(&self.link) {
            return Ok(());
        }

        let name = format!("node {} of cluster {}", self.link.id().0, self.coordinator.cluster_name());
        let message = if self.link.is_stopped() {
            format!("{name} was stopped: nothing was changed; use another node")
        } else if self.link.is_connected() {
            format!("{name} can't reach etcd: nothing was changed; use a node on another machine")
        } else {
            format!("{name} is disconnected from the other nodes: nothing was changed; use another node")
        };
        Err(Error::new(ReturnCode::DEVICE_ERROR, message))
    }

    fn ensure_connected(&self) -> Result<(), Error> {
        if self.is_connected() { Ok(()) } else { self.reconnect() }
    }

    /// Returns the error for a change that conflicted. If the change depends on a record that is stale on
    /// this node, a retry would conflict again, so the error is [`CommitError::Failed`] instead.
    fn conflict_error(&self, mut dependencies: Vec<(RecordKey, Expect)>) -> CommitError {
        // Ignore each record that only had to exist, and does exist, because it can't have caused the
        // conflict.
        self.coordinator.read(|state| {
            dependencies.retain(|(key, expect)| *expect != Expect::Present || state.version(key).is_none());
        });

        let keys: Vec<_> = dependencies.into_iter().map(|(key, _)| key).collect();
        match self.check_not_stale(&keys) {
            Ok(()) => CommitError::Conflict,
            Err(error) => CommitError::Failed(error),
        }
    }
}

/// Returns the records that `change` writes or checks, limited to the kinds that can become stale. Each comes
/// with the version that the change expects.
fn possibly_stale_dependencies(change: &Change) -> Vec<(RecordKey, Expect)> {
    let written = change.writes.iter().map(|write| (&write.key, write.expect));
    let checked = change.checks.iter().map(|(key, expect)| (key, *expect));
    written
        .chain(checked)
        .filter(|(key, _)| may_be_stale(key))
        .map(|(key, expect)| (key.clone(), expect))
        .collect()
}

impl ClusterHandle for NodeClusterHandle {
    fn commit(&self, change: Change) -> Result<Revision, CommitError> {
        if !self.is_connected() {
            // Report a conflict even if reconnecting succeeds. The node has built the change from an outdated
            // state, and a conflict makes it build the change again.
            self.reconnect().map_err(CommitError::Failed)?;
            return Err(CommitError::Conflict);
        }

        let dependencies = possibly_stale_dependencies(&change);
        match self.coordinator.commit(change) {
            Err(CommitError::Conflict) => Err(self.conflict_error(dependencies)),
            result => result,
        }
    }

    fn fresh_handle(&self) -> Result<Handle, Error> {
        self.ensure_connected()?;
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
        self.link.is_connected() && !self.coordinator.has_lost_read_lease()
    }

    fn has_disconnected_nodes(&self) -> bool {
        !self.coordinator.disconnected_nodes().is_empty()
    }

    fn synced_revision(&self) -> Revision {
        self.coordinator.synced_revision.load(Ordering::Acquire)
    }

    fn sync(&self, revision: Revision) {
        self.coordinator.sync(revision);
    }

    fn machine(&self) -> Option<[u8; 16]> {
        self.coordinator.daemon_id().map(|daemon| daemon.0)
    }

    fn authorize_ticket(&self, origin: &TicketOrigin, authorization: &mut TicketAuthorization) -> bool {
        self.coordinator.register_ticket(&self.link, origin, authorization)
    }

    fn sync_logout(&self, revision: Revision, origin: &TicketOrigin) {
        self.coordinator.sync_logout(revision, origin);
    }

    fn check_not_stale(&self, keys: &[RecordKey]) -> Result<(), Error> {
        let Some(stale) = self.coordinator.first_stale_record(self.link.id(), keys) else { return Ok(()) };

        let record = match &stale {
            RecordKey::User(role, name) => format!("the record of {role} {name}"),
            _ => "the policy".to_owned(),
        };
        let message = format!(
            "node {} has an older version of {record} than the cluster, from when it couldn't be reached: nothing was \
             changed; `strongroom user replicate` brings it up to date",
            self.link.id().0
        );
        Err(Error::new(ReturnCode::FUNCTION_FAILED, message))
    }

    fn is_logged_in(&self, role: Role, user: &UserName) -> bool {
        self.coordinator.is_logged_in(role, user)
    }

    fn replicate_user(&self, role: Role, user: &UserName) -> Result<(), Error> {
        self.ensure_connected()?;
        self.coordinator.replicate_user(role, user)
    }
}
