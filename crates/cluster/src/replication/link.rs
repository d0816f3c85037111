//! The link from the commit coordinator to a running node.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, Weak};

use strongroom_model::{NodeId, Profile, Role, UserName};
use strongroom_node::Node;
use strongroom_node::state::{Replica, Revision, Update};

/// A link to a running node. Each start of the node creates a new link.
///
/// The node is connected unless one of three reasons holds: `cut`, `silent` or `stopped`.
#[derive(Debug)]
pub(crate) struct ReplicationLink {
    id: NodeId,
    node: OnceLock<Weak<Node>>,
    /// The last revision that the node acknowledged.
    acked: AtomicU64,
    /// True while `strongroom fault node cut` disconnects the node.
    cut: AtomicBool,
    /// True if the node didn't answer the last message.
    silent: AtomicBool,
    /// True if the node was stopped or removed.
    stopped: AtomicBool,
}

impl ReplicationLink {
    /// Creates the link to a node that starts from this revision.
    pub(crate) fn new(id: NodeId, revision: Revision, cut: bool) -> Arc<Self> {
        Arc::new(Self {
            id,
            node: OnceLock::new(),
            acked: AtomicU64::new(revision),
            cut: AtomicBool::new(cut),
            silent: AtomicBool::new(false),
            stopped: AtomicBool::new(false),
        })
    }

    /// Sets the node, once.
    pub(crate) fn set_node(&self, node: &Arc<Node>) {
        let _ = self.node.set(Arc::downgrade(node));
    }

    pub(crate) fn id(&self) -> NodeId {
        self.id
    }

    /// Returns whether messages reach the node.
    pub(crate) fn gets_messages(&self) -> bool {
        !self.cut.load(Ordering::Acquire) && !self.stopped.load(Ordering::Acquire)
    }

    /// Returns whether the node has all committed changes, or gets them before the present commit returns.
    pub(crate) fn is_connected(&self) -> bool {
        self.gets_messages() && !self.silent.load(Ordering::Acquire)
    }

    #[cfg(any(test, feature = "simulator"))]
    pub(crate) fn is_cut(&self) -> bool {
        self.cut.load(Ordering::Acquire)
    }

    pub(crate) fn is_stopped(&self) -> bool {
        self.stopped.load(Ordering::Acquire)
    }

    pub(crate) fn set_cut(&self, cut: bool) {
        self.cut.store(cut, Ordering::Release);
    }

    pub(crate) fn set_silent(&self, silent: bool) {
        self.silent.store(silent, Ordering::Release);
    }

    pub(crate) fn set_stopped(&self) {
        self.stopped.store(true, Ordering::Release);
    }

    pub(crate) fn acked(&self) -> Revision {
        self.acked.load(Ordering::Acquire)
    }

    /// Passes a message to the node. Returns the revision that the node has then, or `None` if the message doesn't
    /// reach it.
    pub(crate) fn deliver(&self, update: &Update) -> Option<Revision> {
        if !self.gets_messages() {
            return None;
        }
        Some(self.node.get()?.upgrade()?.receive(update))
    }

    /// Returns whether a user is logged in on the node; false if the node can't be asked.
    pub(crate) fn is_logged_in(&self, role: Role, user: &UserName) -> bool {
        let node = self.node.get().filter(|_| self.gets_messages()).and_then(Weak::upgrade);
        node.is_some_and(|node| node.is_logged_in(role, user))
    }

    /// Returns the users who are logged in on the node, under `cloudhsm`. Other profiles don't need them.
    pub(crate) fn logged_in(&self) -> BTreeSet<(Role, UserName)> {
        let node = self.node.get().and_then(Weak::upgrade);
        let node = node.filter(|node| node.read(Replica::profile) == Profile::CloudHsm);
        node.map(|node| node.logged_in()).unwrap_or_default()
    }

    /// Records the revision in the node's answer.
    pub(crate) fn answered(&self, revision: Revision) {
        if self.gets_messages() {
            self.acked.fetch_max(revision, Ordering::AcqRel);
        }
    }
}
