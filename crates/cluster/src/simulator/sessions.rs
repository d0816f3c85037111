//! Session keys. They exist on one node, and end with the node, their client, or its login.

use std::sync::Arc;

use strongroom_model::{Handle, NodeId, UserName};
use strongroom_node::Node;
use strongroom_node::state::Replica;
use strongroom_wire::{InstanceId, Request};

use super::action::Action;
use super::world::World;
use crate::Cluster;

/// A session key.
#[derive(Clone, Debug)]
pub(super) struct SessionKey {
    pub(super) handle: Handle,
    pub(super) node: NodeId,
    pub(super) instance: InstanceId,
    /// The client's number of the session.
    pub(super) session: u64,
    pub(super) owner: UserName,
    /// Whether its client has logged out, which the node may not know yet.
    pub(super) doomed: bool,
}

impl World {
    /// Closes the session of this step, which ends its keys on that node.
    pub(super) fn close_session(&mut self, client: usize, node: &Arc<Node>) -> Result<Action, String> {
        let answer = self.ask(client, node, None, Request::CloseSession)?;
        if !answer.is_ok() {
            return Err(format!("a session can't be closed: {}", answer.word()));
        }
        let (instance, session) = (self.clients[client].instance(), self.session);
        let closed =
            |key: &SessionKey| (key.instance, key.node, key.session) == (instance, node.id(), session);
        self.session_keys.retain(|key| !closed(key));
        Ok(Action::new("close session", format!("{}: {session}", self.doing)))
    }

    /// Records a logout. It ends the client's keys on nodes that know of it, and possibly on others. A failed
    /// logout may have ended the keys on that node.
    pub(super) fn end_session_keys(&mut self, instance: InstanceId, here: NodeId, done: bool) {
        // A logout doesn't wait for a machine where the client has no login any more.
        let has_all = |cluster: &Cluster| cluster.coordinator.read(Replica::revision) == self.disk.state().0;
        let knows = |node: &NodeId| self.is_connected(*node) && self.cluster_of(*node).is_some_and(has_all);
        let mut know: Vec<_> = self.members().into_iter().filter(knows).collect();
        know.push(here);
        self.session_keys.retain_mut(|key| {
            let concerned = key.instance == instance && (done || key.node == here);
            key.doomed |= concerned;
            !concerned || !done || !know.contains(&key.node)
        });
    }
}
