//! Exchanges the state of the nodes between the machines that share a cluster: which nodes are connected, and
//! which users are logged in.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicUsize, Ordering};

use parking_lot::RwLock;
use strongroom_formats::{read, v2, write};
use strongroom_model::{NodeId, Role, UserName};
use strongroom_store::SharedStore;
use strongroom_store::etcd::{DaemonId, OtherDaemon};

use crate::commit::coordinator::CommitCoordinator;
use crate::records::registers::Machine;

/// Node states are encrypted like a record, which is bound to its name in the store and to its version. They
/// aren't a record, so they use this fixed name and version.
const NODE_STATES_RECORD_KEY: &[u8] = b"nodes of a machine";
const NODE_STATES_VERSION: u64 = 0;

/// What this daemon knows about the nodes on other machines.
#[derive(Default)]
pub(crate) struct RemoteNodes {
    /// The number of other machines that have nodes.
    machine_count: AtomicUsize,
    /// The number of other machines that have a connected node.
    connected_machine_count: AtomicUsize,
    state: RwLock<State>,
}

#[derive(Default)]
struct State {
    /// The nodes on other machines that receive no changes.
    disconnected: BTreeSet<NodeId>,
    /// The users who are logged in on other machines.
    logged_in: BTreeSet<(Role, UserName)>,
    /// The state of the local nodes that this daemon has last published.
    published: Option<v2::NodeStates>,
    /// The inputs from which `disconnected` and `logged_in` were computed. While the inputs stay the same,
    /// nothing has to be decrypted again.
    inputs: Option<(Vec<OtherDaemon>, BTreeMap<DaemonId, Machine>)>,
}

impl RemoteNodes {
    /// Makes the next exchange encrypt and decrypt all states again. Call this when the cluster's encryption
    /// key may have changed.
    pub(crate) fn invalidate(&self) {
        let mut state = self.state.write();
        state.published = None;
        state.inputs = None;
    }

    /// Discards what is known about other machines. Call this when the cluster has moved to another store.
    pub(crate) fn clear(&self) {
        // `connected_machine_count` needs no reset, because it is ignored while this count is 0.
        self.machine_count.store(0, Ordering::Release);
        *self.state.write() = State::default();
    }
}

impl CommitCoordinator {
    /// Returns the number of other machines that have a connected node, or `None` if no other machine has any
    /// nodes.
    pub(crate) fn connected_machine_count(&self) -> Option<usize> {
        if self.remote_nodes.machine_count.load(Ordering::Acquire) == 0 {
            return None;
        }
        Some(self.remote_nodes.connected_machine_count.load(Ordering::Acquire))
    }

    /// Returns whether another machine serves `node`.
    pub(crate) fn is_remote(&self, node: NodeId) -> bool {
        let registers = self.registers.read();
        let own_id = self.daemon_id();
        registers.machine_of(node).is_some_and(|(id, _)| Some(id) != own_id)
    }

    /// Returns whether `node` is on another machine, and doesn't receive changes.
    pub(crate) fn is_disconnected_remotely(&self, node: NodeId) -> bool {
        self.remote_nodes.state.read().disconnected.contains(&node)
    }

    /// Returns whether a user is logged in on any node. A login on another machine becomes visible only after
    /// a short delay.
    pub(crate) fn is_logged_in(&self, role: Role, user: &UserName) -> bool {
        let links = self.roster.read().links.clone();
        links.iter().any(|link| link.is_logged_in(role, user))
            || self.remote_nodes.state.read().logged_in.contains(&(role, user.clone()))
    }

    /// Publishes the state of the local nodes, and reads the states that the other machines have published.
    pub(crate) fn exchange_node_states(&self, shared: &dyn SharedStore) {
        let local = self.local_node_states();
        if self.remote_nodes.state.read().published.as_ref() != Some(&local) {
            shared.set_nodes(self.sealer().seal(NODE_STATES_RECORD_KEY, NODE_STATES_VERSION, &write(&local)));
            self.remote_nodes.state.write().published = Some(local);
        }

        self.update_remote_nodes(shared);
    }

    fn update_remote_nodes(&self, shared: &dyn SharedStore) {
        let inputs = (shared.others(), self.registers.read().machines.clone());
        if self.remote_nodes.state.read().inputs.as_ref() == Some(&inputs) {
            return;
        }
        let (daemons, machines) = &inputs;

        let mut machine_count = 0;
        let mut connected_count = 0;
        let mut disconnected = BTreeSet::new();
        let mut logged_in = BTreeSet::new();
        for (id, machine) in machines.iter().filter(|(id, _)| **id != shared.daemon()) {
            machine_count += usize::from(!machine.nodes.is_empty());

            // All nodes of a machine count as disconnected if its daemon is unreachable or its state is
            // unreadable.
            let Some(states) = self.published_node_states(daemons, *id) else {
                disconnected.extend(machine.nodes.keys());
                continue;
            };

            connected_count +=
                usize::from(machine.nodes.keys().any(|node| !states.disconnected.contains(&node.0)));
            disconnected.extend(states.disconnected.into_iter().map(NodeId));
            for login in states.logged_in {
                // An invalid name can be skipped, because `is_logged_in` is only asked about valid ones.
                if let Ok(user) = login.user.parse() {
                    logged_in.insert((login.role.into(), user));
                }
            }
        }

        self.remote_nodes.machine_count.store(machine_count, Ordering::Release);
        self.remote_nodes.connected_machine_count.store(connected_count, Ordering::Release);
        let mut state = self.remote_nodes.state.write();
        state.disconnected = disconnected;
        state.logged_in = logged_in;
        state.inputs = Some(inputs);
    }

    /// Decrypts the node states that the daemon `id` has published, provided that the daemon is reachable.
    fn published_node_states(&self, daemons: &[OtherDaemon], id: DaemonId) -> Option<v2::NodeStates> {
        let daemon = daemons.iter().find(|daemon| daemon.id == id && daemon.is_reachable)?;
        let opened = self.sealer().open(NODE_STATES_RECORD_KEY, &daemon.nodes).ok()?;
        read(opened.format, &opened.plain).ok()
    }

    fn local_node_states(&self) -> v2::NodeStates {
        let roster = self.roster.read();
        let members = roster.members.clone();
        let links = roster.links.clone();
        drop(roster);

        // Report only the nodes in `members` as disconnected. Any other node is still being added, and hasn't
        // had a chance to connect.
        let own_nodes = self.registers.read().nodes_of(self.daemon_id());
        let disconnected = own_nodes
            .into_iter()
            .filter(|node| members.iter().any(|member| member.node == *node))
            .filter(|node| !links.iter().any(|link| link.id() == *node && link.is_connected()))
            .map(|node| node.0);

        let users: BTreeSet<_> = links.iter().flat_map(|link| link.logged_in()).collect();
        let logged_in =
            users.into_iter().map(|(role, user)| v2::LoggedIn { role: role.into(), user: user.to_string() });
        v2::NodeStates { disconnected: disconnected.collect(), logged_in: logged_in.collect() }
    }
}
