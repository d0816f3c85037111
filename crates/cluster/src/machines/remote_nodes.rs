//! What this daemon knows of the nodes on other machines, if the store is in etcd.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicUsize, Ordering};

use parking_lot::RwLock;
use strongroom_formats::{read, v2, write};
use strongroom_model::{NodeId, Role, UserName};
use strongroom_store::SharedStore;
use strongroom_store::etcd::{DaemonId, OtherDaemon};

use crate::commit::coordinator::CommitCoordinator;
use crate::records::registers::Machine;

/// The place of the state of a machine's nodes, for its encryption.
const PLACE: &[u8] = b"nodes of a machine";

/// The state of the nodes on other machines.
#[derive(Default)]
pub(crate) struct OtherMachines {
    /// The number of machines with nodes, and of those with a connected node.
    known: AtomicUsize,
    connected: AtomicUsize,
    state: RwLock<State>,
}

#[derive(Default)]
struct State {
    /// The nodes that don't get changes.
    disconnected: BTreeSet<NodeId>,
    logged_in: BTreeSet<(Role, UserName)>,
    /// What the others know of this daemon's nodes.
    told: Option<v2::NodeStates>,
    /// What this was read from.
    source: Option<(Vec<OtherDaemon>, BTreeMap<DaemonId, Machine>)>,
}

impl OtherMachines {
    /// Makes the next exchange seal and open the states again, because the masking key may be another.
    pub(crate) fn exchange_again(&self) {
        let mut state = self.state.write();
        (state.told, state.source) = (None, None);
    }

    /// Forgets everything, because the cluster has another store.
    pub(crate) fn forget(&self) {
        self.known.store(0, Ordering::Release);
        *self.state.write() = State::default();
    }
}

impl CommitCoordinator {
    /// Returns the number of other machines with a connected node; `None` if no other machine has nodes.
    pub(crate) fn connected_machines(&self) -> Option<usize> {
        let is_alone = self.other_machines.known.load(Ordering::Acquire) == 0;
        (!is_alone).then(|| self.other_machines.connected.load(Ordering::Acquire))
    }

    /// Returns whether another machine serves a node.
    pub(crate) fn is_elsewhere(&self, node: NodeId) -> bool {
        let registers = self.registers.read();
        let own = self.store().shared().map(|shared| shared.daemon());
        registers.machine_of(node).is_some_and(|(id, _)| Some(id) != own)
    }

    /// Returns whether a node on another machine doesn't get changes.
    pub(crate) fn is_disconnected_elsewhere(&self, node: NodeId) -> bool {
        self.other_machines.state.read().disconnected.contains(&node)
    }

    /// Returns whether a user is logged in on another machine. It takes a moment until others know of a login.
    pub(crate) fn is_logged_in_elsewhere(&self, role: Role, user: &UserName) -> bool {
        self.other_machines.state.read().logged_in.contains(&(role, user.clone()))
    }

    /// Exchanges the state of nodes with the other machines.
    pub(crate) fn exchange_states(&self, shared: &dyn SharedStore) {
        let own = self.own_states();
        if self.other_machines.state.read().told.as_ref() != Some(&own) {
            shared.set_nodes(self.sealer().seal(PLACE, 0, &write(&own)));
            self.other_machines.state.write().told = Some(own);
        }
        let source = (shared.others(), self.registers.read().machines.clone());
        if self.other_machines.state.read().source.as_ref() == Some(&source) {
            return;
        }
        let (others, machines) = &source;
        let (mut known, mut connected) = (0, 0);
        let (mut disconnected, mut logged_in) = (BTreeSet::new(), BTreeSet::new());
        for (id, machine) in machines.iter().filter(|(id, _)| **id != shared.daemon()) {
            known += usize::from(!machine.nodes.is_empty());
            let other = others.iter().find(|other| other.id == *id && other.is_reachable);
            let states = other.and_then(|other| {
                let opened = self.sealer().open(PLACE, &other.nodes).ok()?;
                read::<v2::NodeStates>(opened.format, &opened.plain).ok()
            });
            let Some(states) = states else {
                disconnected.extend(machine.nodes.keys());
                continue;
            };
            let its_disconnected: BTreeSet<_> = states.disconnected.into_iter().map(NodeId).collect();
            connected += usize::from(machine.nodes.keys().any(|node| !its_disconnected.contains(node)));
            disconnected.extend(its_disconnected);
            let users = states.logged_in.into_iter();
            logged_in.extend(users.filter_map(|user| Some((user.role.into(), user.user.parse().ok()?))));
        }
        self.other_machines.known.store(known, Ordering::Release);
        self.other_machines.connected.store(connected, Ordering::Release);
        let mut state = self.other_machines.state.write();
        (state.disconnected, state.logged_in, state.source) = (disconnected, logged_in, Some(source));
    }

    fn own_states(&self) -> v2::NodeStates {
        let (members, links) = {
            let roster = self.roster.read();
            (roster.members.clone(), roster.links.clone())
        };
        let own = self.registers.read().nodes_of(self.store().shared().map(|shared| shared.daemon()));
        let connected = |node: &NodeId| links.iter().any(|link| link.id() == *node && link.is_connected());
        // A node that is being added isn't a member yet for clients.
        let is_member = |node: &NodeId| members.iter().any(|member| member.node == *node);
        let disconnected = own.iter().filter(|node| is_member(node) && !connected(node)).map(|node| node.0);
        let users: BTreeSet<_> = links.iter().flat_map(|link| link.logged_in()).collect();
        let logged_in =
            users.into_iter().map(|(role, user)| v2::LoggedIn { role: role.into(), user: user.to_string() });
        v2::NodeStates { disconnected: disconnected.collect(), logged_in: logged_in.collect() }
    }
}
