//! The link from the commit coordinator to a running node.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, Weak};

use strongroom_model::{NodeId, Profile, Role, UserName};
use strongroom_node::Node;
use strongroom_node::state::{Replica, Revision, Update};

/// The coordinator's connection to one running node. Each start of the node creates a new link.
///
/// The node is *reachable* unless it is cut or stopped. It is *connected* if it is also responsive.
#[derive(Debug)]
pub(crate) struct ReplicationLink {
    id: NodeId,
    /// A weak reference, because the node holds this link through its cluster handle.
    node: OnceLock<Weak<Node>>,
    /// The last revision that the node has acknowledged.
    acked: AtomicU64,
    /// Set while an injected fault (`strongroom fault node cut`) disconnects the node.
    is_cut: AtomicBool,
    /// Set if the node didn't acknowledge the last update.
    is_unresponsive: AtomicBool,
    /// Set once the node has been stopped or removed.
    is_stopped: AtomicBool,
}

impl ReplicationLink {
    /// Creates the link to a node whose initial replica has `revision`.
    pub(crate) fn new(id: NodeId, revision: Revision, is_cut: bool) -> Arc<Self> {
        Arc::new(Self {
            id,
            node: OnceLock::new(),
            acked: AtomicU64::new(revision),
            is_cut: AtomicBool::new(is_cut),
            is_unresponsive: AtomicBool::new(false),
            is_stopped: AtomicBool::new(false),
        })
    }

    /// Attaches the node, which is created after its link. Only the first call has an effect.
    pub(crate) fn set_node(&self, node: &Arc<Node>) {
        let _ = self.node.set(Arc::downgrade(node));
    }

    pub(crate) fn id(&self) -> NodeId {
        self.id
    }

    /// Returns whether updates are delivered to the node, which is the case unless the node is cut or
    /// stopped.
    pub(crate) fn is_reachable(&self) -> bool {
        !self.is_cut.load(Ordering::Acquire) && !self.is_stopped.load(Ordering::Acquire)
    }

    /// Returns whether the node has all committed changes, or will have them before the current commit
    /// returns.
    pub(crate) fn is_connected(&self) -> bool {
        self.is_reachable() && !self.is_unresponsive.load(Ordering::Acquire)
    }

    #[cfg(any(test, feature = "simulator"))]
    pub(crate) fn is_cut(&self) -> bool {
        self.is_cut.load(Ordering::Acquire)
    }

    pub(crate) fn is_stopped(&self) -> bool {
        self.is_stopped.load(Ordering::Acquire)
    }

    pub(crate) fn set_cut(&self, is_cut: bool) {
        self.is_cut.store(is_cut, Ordering::Release);
    }

    pub(crate) fn set_unresponsive(&self, is_unresponsive: bool) {
        self.is_unresponsive.store(is_unresponsive, Ordering::Release);
    }

    pub(crate) fn set_stopped(&self) {
        self.is_stopped.store(true, Ordering::Release);
    }

    /// Returns the last revision that the node has acknowledged.
    pub(crate) fn acked(&self) -> Revision {
        self.acked.load(Ordering::Acquire)
    }

    /// Passes an update to the node. Returns the node's revision afterward, or `None` if the node is
    /// unreachable.
    pub(crate) fn deliver(&self, update: &Update) -> Option<Revision> {
        if !self.is_reachable() {
            return None;
        }
        Some(self.node()?.receive(update))
    }

    /// Returns whether a user is logged in on the node. Returns `false` if the node is unreachable.
    pub(crate) fn is_logged_in(&self, role: Role, user: &UserName) -> bool {
        self.is_reachable() && self.node().is_some_and(|node| node.is_logged_in(role, user))
    }

    /// Returns the users who are logged in on the node. Only the `cloudhsm` profile needs this list, so it is
    /// empty with other profiles.
    pub(crate) fn logged_in(&self) -> BTreeSet<(Role, UserName)> {
        match self.node() {
            Some(node) if node.read(Replica::profile) == Profile::CloudHsm => node.logged_in(),
            _ => BTreeSet::new(),
        }
    }

    /// Records that the node has acknowledged `revision`. An acknowledgment from an unreachable node is
    /// dropped, as a broken network would drop it.
    pub(crate) fn record_ack(&self, revision: Revision) {
        if self.is_reachable() {
            self.acked.fetch_max(revision, Ordering::AcqRel);
        }
    }

    fn node(&self) -> Option<Arc<Node>> {
        self.node.get()?.upgrade()
    }
}
