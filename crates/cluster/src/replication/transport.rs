//! The transport of messages from the commit coordinator to the nodes.

use std::sync::Arc;

use strongroom_node::state::Update;

use crate::replication::link::ReplicationLink;

/// Delivers messages to nodes, and returns their answers.
///
/// Messages can be lost, late, repeated or reordered. Nodes ignore messages that don't fit their revision, and the
/// coordinator repeats messages without an answer.
pub(crate) trait Transport: Send + Sync {
    /// Sends a message. Calls [`ReplicationLink::deliver`] when it arrives, and [`ReplicationLink::answered`] with the
    /// answer.
    fn send(&self, link: &Arc<ReplicationLink>, update: &Arc<Update>);

    /// Waits for messages that are on their way. Returns false if it isn't worth waiting any longer.
    fn wait(&self) -> bool;
}

/// The transport within one process, where each message arrives at once.
pub(crate) struct Direct;

impl Transport for Direct {
    fn send(&self, link: &Arc<ReplicationLink>, update: &Arc<Update>) {
        if let Some(revision) = link.deliver(update) {
            link.answered(revision);
        }
    }

    fn wait(&self) -> bool {
        false
    }
}
