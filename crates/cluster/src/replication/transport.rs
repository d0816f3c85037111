//! Carries updates from the commit coordinator to the nodes. The daemon uses [`Direct`], and the simulator
//! substitutes an unreliable network.

use std::sync::Arc;

use strongroom_node::state::Update;

use super::link::ReplicationLink;

/// Delivers updates to nodes, and their acknowledgments to the coordinator.
///
/// Messages may be lost, delayed, duplicated or reordered. A node ignores an update that doesn't follow its
/// revision, and the coordinator retries an update that isn't acknowledged.
pub(crate) trait Transport: Send + Sync {
    /// Sends an update. The transport calls [`ReplicationLink::deliver`] when the update arrives, and
    /// [`ReplicationLink::record_ack`] when the node's response arrives.
    fn send(&self, link: &Arc<ReplicationLink>, update: &Arc<Update>);

    /// Waits for messages that are in flight. Returns `false` if there is no point in waiting any longer, so
    /// that the coordinator should treat the nodes that haven't acknowledged as unresponsive.
    fn wait(&self) -> bool;
}

/// The in-process transport, which delivers each update synchronously.
pub(crate) struct Direct;

impl Transport for Direct {
    fn send(&self, link: &Arc<ReplicationLink>, update: &Arc<Update>) {
        if let Some(revision) = link.deliver(update) {
            link.record_ack(revision);
        }
    }

    fn wait(&self) -> bool {
        // `send` has already delivered everything.
        false
    }
}
