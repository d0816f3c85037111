//! Adds, removes, starts, stops, disconnects and reconnects a cluster's nodes.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard, RwLock};
use strongroom_crypto::password::HashCost;
use strongroom_model::{Handle, NodeId};
use strongroom_node::state::{Change, Expect, MaskingKeys, RecordKey, Replica, Revision};
use strongroom_node::{Clock, Node, NodeParts};
use strongroom_store::etcd::DaemonId;
use strongroom_wire::Member;

use crate::commit::coordinator::CommitCoordinator;
use crate::commit::draft::Draft;
use crate::commit::handle_allocator::{HandleAllocator, next_end};
use crate::records::keys;
use crate::records::members::Members;
use crate::records::registers::Machine;
use crate::replication::cluster_handle::NodeClusterHandle;
use crate::replication::updates::no_such_node;
use crate::{Cluster, ClusterError};

/// The status of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NodeStatus {
    /// True if it runs.
    pub running: bool,
    /// True if it has all committed changes, except those of its stale records.
    pub connected: bool,
    /// The last revision that it has; 0 while it's stopped.
    pub revision: Revision,
    /// The number of its stale records: users and others, of which the cluster has a newer version. Under `cloudhsm`, it
    /// doesn't get their changes later by itself.
    pub stale_records: usize,
}

/// A node on another machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OtherNode {
    /// Its number.
    pub node: NodeId,
    /// The daemon that serves it.
    pub daemon: DaemonId,
    /// The host name of its machine.
    pub machine: String,
    /// Its TCP address.
    pub address: Option<String>,
    /// True if it gets all changes.
    pub connected: bool,
}

/// The nodes of a cluster, and the values that each new node gets.
pub(crate) struct Nodes {
    /// The serial number as clients get it.
    serial: String,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) hash_cost: HashCost,
    pub(crate) masking: Arc<MaskingKeys>,
    /// The nodes of this daemon, running or not.
    node_entries: RwLock<BTreeMap<NodeId, NodeEntry>>,
    /// Locked while a node is added, removed, started, stopped, disconnected or reconnected.
    control: Mutex<()>,
}

#[derive(Default)]
struct NodeEntry {
    node: Option<Arc<Node>>,
    /// True while `strongroom fault node cut` disconnects it, also after a restart of the node.
    cut: bool,
}

impl Nodes {
    pub(crate) fn new(
        serial: String,
        clock: Arc<dyn Clock>,
        hash_cost: HashCost,
        masking: Arc<MaskingKeys>,
    ) -> Self {
        let (node_entries, control) = (RwLock::default(), Mutex::default());
        Self { serial, clock, hash_cost, masking, node_entries, control }
    }

    pub(crate) fn token_serial(&self) -> &str {
        strongroom_model::split_serial(&self.serial).0
    }

    /// Waits until no other thread changes the nodes, and prevents that until the result is dropped.
    pub(crate) fn lock(&self) -> MutexGuard<'_, ()> {
        self.control.lock()
    }

    /// Starts a node. `boot` is the number of the start: no other start has it, and it's below [`Handle::MAX_BOOTS`].
    pub(crate) fn run(&self, coordinator: &Arc<CommitCoordinator>, id: NodeId, boot: u64) -> Arc<Node> {
        let cut = self.node_entries.read().get(&id).is_some_and(|node_entry| node_entry.cut);
        let node = coordinator.attach(id, cut, |link, replica| {
            let node = Node::new(NodeParts {
                id,
                boot,
                cluster: coordinator.cluster().to_owned(),
                serial: self.serial.clone(),
                cluster_handle: NodeClusterHandle::new(Arc::clone(coordinator), Arc::clone(link)),
                clock: Arc::clone(&self.clock),
                hash_cost: self.hash_cost,
                masking: Arc::clone(&self.masking),
                replica,
            });
            link.set_node(&node);
            node
        });
        self.node_entries.write().entry(id).or_default().node = Some(Arc::clone(&node));
        node
    }
}

impl Cluster {
    /// Returns the running nodes of this daemon, in the order of their numbers.
    pub fn nodes(&self) -> Vec<Arc<Node>> {
        self.nodes.node_entries.read().values().filter_map(|node_entry| node_entry.node.clone()).collect()
    }

    /// Returns the numbers of all nodes, in ascending order.
    pub fn members(&self) -> Vec<NodeId> {
        self.coordinator.registers.read().members.nodes.clone()
    }

    /// Returns the numbers of this daemon's nodes, in ascending order.
    pub fn own_nodes(&self) -> Vec<NodeId> {
        self.nodes.node_entries.read().keys().copied().collect()
    }

    /// Returns the nodes on other machines.
    pub fn other_nodes(&self) -> Vec<OtherNode> {
        let own = self.coordinator.store().shared().map(|shared| shared.daemon());
        let registers = self.coordinator.registers.read().clone();
        let others = registers.machines.iter().filter(|(id, _)| own.is_some_and(|own| own != **id));
        let nodes = others.flat_map(|(id, machine)| {
            machine.nodes.iter().map(|(node, address)| OtherNode {
                node: *node,
                daemon: *id,
                machine: machine.name.clone(),
                address: address.clone(),
                connected: !self.coordinator.is_disconnected_elsewhere(*node),
            })
        });
        nodes.collect()
    }

    /// Returns the number of the node that [`Cluster::add_node`] creates next.
    pub fn next_node(&self) -> NodeId {
        self.coordinator.registers.read().members.next()
    }

    /// Sets the addresses of this daemon's nodes, present and future, so that clients learn them.
    ///
    /// # Errors
    ///
    /// Those of the store, if other machines must learn them.
    pub fn set_sockets(
        &self,
        socket: impl Fn(NodeId) -> Member + Send + Sync + 'static,
    ) -> Result<(), ClusterError> {
        let _control = self.nodes.control.lock();
        self.coordinator.set_addresses(Box::new(socket));
        self.announce()
    }

    /// Stores the addresses of this daemon's nodes for the other machines, if they have changed.
    fn announce(&self) -> Result<(), ClusterError> {
        let Some(daemon) = self.coordinator.store().shared().map(|shared| shared.daemon()) else {
            return Ok(());
        };
        let members = self.coordinator.members().0;
        let address = |node: &NodeId| {
            let member = members.iter().find(|member| member.node == *node);
            (*node, member.and_then(|member| member.address.clone()))
        };
        let is_known = |machine: &Machine| machine.nodes.keys().map(address).eq(machine.nodes.clone());
        if self.coordinator.registers.read().machines.get(&daemon).is_none_or(is_known) {
            return Ok(());
        }
        self.coordinator.change_registers(|registers| {
            let machine = registers.machines.get(&daemon).cloned().unwrap_or_default();
            let nodes = machine.nodes.keys().map(address).collect();
            // Clients ask for the addresses again.
            let members = Members { epoch: registers.members.epoch + 1, ..registers.members.clone() };
            let draft = Draft::note(&keys::encode_machine(daemon), &Machine { nodes, ..machine })?;
            Ok::<_, ClusterError>((draft.and_note(keys::MEMBERS, &members)?, ()))
        })?;
        self.coordinator.publish();
        Ok(())
    }

    /// Returns the status of a node.
    ///
    /// # Errors
    ///
    /// [`ClusterError::Refused`] if the node doesn't exist.
    pub fn node_status(&self, id: NodeId) -> Result<NodeStatus, ClusterError> {
        let node_entries = self.nodes.node_entries.read();
        let node_entry = node_entries.get(&id).ok_or_else(|| no_such_node(self.name(), id))?;
        let node = node_entry.node.as_ref();
        Ok(NodeStatus {
            running: node.is_some(),
            connected: self.coordinator.link(id).is_some_and(|link| link.is_connected()),
            revision: node.map_or(0, |node| node.revision()),
            stale_records: self.coordinator.stale_record_count(id),
        })
    }

    /// Stops a node as a crash would: its session objects and its replica are lost. It stays a member, and runs again
    /// after [`Cluster::start_node`] or when the cluster is opened again. Does nothing if it's stopped already.
    ///
    /// # Errors
    ///
    /// [`ClusterError::Refused`] if the node doesn't exist.
    pub fn stop_node(&self, id: NodeId) -> Result<(), ClusterError> {
        let _control = self.nodes.control.lock();
        self.must_have(id)?;
        self.coordinator.detach(id);
        let mut node_entries = self.nodes.node_entries.write();
        node_entries.get_mut(&id).expect("no node is removed while `control` is locked").node = None;
        Ok(())
    }

    /// Starts a stopped node with the cluster's present state. A disconnected node stays disconnected, and gets no
    /// later changes.
    ///
    /// # Errors
    ///
    /// [`ClusterError::Refused`] if the node doesn't exist or runs already; errors of the store, which records each
    /// start.
    pub fn start_node(&self, id: NodeId) -> Result<Arc<Node>, ClusterError> {
        let _control = self.nodes.control.lock();
        self.must_have(id)?;
        if self.nodes.node_entries.read().get(&id).is_some_and(|node_entry| node_entry.node.is_some()) {
            return Err(ClusterError::Refused(format!(
                "node {} of cluster {} is already running",
                id.0,
                self.name()
            )));
        }
        let boot = self.coordinator.change_registers(|registers| {
            let boot = check_boot(self.name(), registers.boots)?;
            Ok::<_, ClusterError>((Draft::note(keys::BOOTS, &(boot + 1))?, boot))
        })?;
        Ok(self.nodes.run(&self.coordinator, id, boot))
    }

    /// Disconnects a node from its cluster: it gets no changes, and can't commit any.
    ///
    /// # Errors
    ///
    /// [`ClusterError::Refused`] if the node doesn't exist.
    pub fn cut(&self, id: NodeId) -> Result<(), ClusterError> {
        let _control = self.nodes.control.lock();
        self.set_cut(id, true)?;
        self.coordinator.cut(id);
        Ok(())
    }

    /// Reconnects a node. It has all changes when this returns.
    ///
    /// # Errors
    ///
    /// [`ClusterError::Refused`] if the node doesn't exist or doesn't answer.
    pub fn heal(&self, id: NodeId) -> Result<(), ClusterError> {
        let _control = self.nodes.control.lock();
        self.set_cut(id, false)?;
        if self.coordinator.heal(id) {
            return Ok(());
        }
        let message = format!("node {} of cluster {} doesn't respond, retrying", id.0, self.name());
        Err(ClusterError::Refused(message))
    }

    /// Adds a node with the cluster's present state, and a number that no node has had.
    ///
    /// # Errors
    ///
    /// [`ClusterError::Refused`] if the cluster has as many nodes as it can have; errors of the store.
    pub fn add_node(&self) -> Result<Arc<Node>, ClusterError> {
        let _control = self.nodes.control.lock();
        let daemon = self.coordinator.store().shared().map(|shared| shared.daemon());
        let (id, boot) = self.coordinator.change_registers(|registers| {
            let (members, id) = registers.members.with_another(self.name())?;
            let boot = check_boot(self.name(), registers.boots)?;
            let mut draft = Draft::note(keys::BOOTS, &(boot + 1))?.and_note(keys::MEMBERS, &members)?;
            if let Some(daemon) = daemon {
                let mut machine = registers.machines.get(&daemon).cloned().unwrap_or_default();
                machine.nodes.insert(id, self.coordinator.address_of(id));
                draft = draft.and_note(&keys::encode_machine(daemon), &machine)?;
            }
            Ok::<_, ClusterError>((draft, (id, boot)))
        })?;
        let node = self.nodes.run(&self.coordinator, id, boot);
        self.coordinator.publish();
        Ok(node)
    }

    /// Removes a node for good, running or not. Its session objects are lost.
    ///
    /// # Errors
    ///
    /// [`ClusterError::Refused`] if the node doesn't exist or is the last one; errors of the store. Then it stays a
    /// member.
    pub fn remove_node(&self, id: NodeId) -> Result<(), ClusterError> {
        let _control = self.nodes.control.lock();
        self.coordinator.change_registers(|registers| {
            if !registers.members.nodes.contains(&id) {
                return Err(no_such_node(self.name(), id));
            }
            let members = registers.members.without(self.name(), id)?;
            let mut draft = self.coordinator.leftovers(&members.nodes)?.and_note(keys::MEMBERS, &members)?;
            if let Some((daemon, machine)) = registers.machine_of(id) {
                let mut machine = machine.clone();
                machine.nodes.remove(&id);
                draft = draft.and_note(&keys::encode_machine(daemon), &machine)?;
            }
            Ok((draft, ()))
        })?;
        self.forget(id);
        self.coordinator.publish();
        Ok(())
    }

    /// Returns the nodes of this daemon that another one has removed from the cluster, and forgets them.
    pub fn forget_removed(&self) -> Vec<NodeId> {
        let _control = self.nodes.control.lock();
        let members = self.members();
        let removed: Vec<_> = self.own_nodes().into_iter().filter(|id| !members.contains(id)).collect();
        removed.iter().for_each(|id| self.forget(*id));
        removed
    }

    fn forget(&self, id: NodeId) {
        self.coordinator.detach(id);
        self.nodes.node_entries.write().remove(&id);
    }

    fn must_have(&self, id: NodeId) -> Result<(), ClusterError> {
        if self.nodes.node_entries.read().contains_key(&id) {
            return Ok(());
        }
        Err(match self.coordinator.registers.read().machine_of(id) {
            Some((_, machine)) => ClusterError::Refused(format!(
                "node {} of cluster {} runs on {}: run the command there",
                id.0,
                self.name(),
                machine.name
            )),
            None => no_such_node(self.name(), id),
        })
    }

    fn set_cut(&self, id: NodeId, cut: bool) -> Result<(), ClusterError> {
        match self.nodes.node_entries.write().get_mut(&id) {
            Some(node_entry) => {
                node_entry.cut = cut;
                Ok(())
            }
            None => Err(no_such_node(self.name(), id)),
        }
    }
}

/// Returns the number of the next start, after `boots` starts.
pub(crate) fn check_boot(cluster: &str, boots: u64) -> Result<u64, ClusterError> {
    // A number that counts starts is the start's number too, from 0.
    if boots < Handle::MAX_BOOTS {
        Ok(boots)
    } else {
        Err(ClusterError::WornOut { cluster: cluster.to_owned(), starts: boots })
    }
}

impl CommitCoordinator {
    /// Records a start of this daemon, and reserves the first handles. Returns the start's number.
    pub(crate) fn start(&self) -> Result<u64, ClusterError> {
        let store = self.store();
        let shared = store.shared();
        let (boot, handles) = self.change_registers(|registers| {
            let boot = check_boot(self.cluster(), registers.boots)?;
            let (next, end) = (registers.handles, next_end(registers.handles)?);
            // Tokens stay valid for those who are connected to other machines.
            let is_alone = shared.is_none_or(|shared| shared.others().is_empty());
            let members = &registers.members.nodes;
            let ended = if is_alone { self.remains(members)? } else { self.leftovers(members)? };
            let mut draft = ended.and_note(keys::BOOTS, &(boot + 1))?.and_note(keys::HANDLES, &end)?;
            if let Some(shared) = shared {
                let machine = registers.machines.get(&shared.daemon()).cloned().unwrap_or_default();
                let machine = Machine { name: shared.machine().to_owned(), ..machine };
                draft = draft.and_note(&keys::encode_machine(shared.daemon()), &machine)?;
            }
            Ok::<_, ClusterError>((draft, (boot, HandleAllocator { next, end })))
        })?;
        *self.handle_allocator.lock() = handles;
        Ok(boot)
    }

    /// Returns a change that deletes the records of nodes that aren't in `members`, and all quorum tokens, because
    /// their requesters lost their connections when the daemon ended.
    pub(crate) fn remains(&self, members: &[NodeId]) -> Result<Draft, ClusterError> {
        self.ended(members, |key| matches!(key, RecordKey::Token(_)))
    }

    /// Returns a change that deletes the records of nodes that aren't in `members`.
    pub(crate) fn leftovers(&self, members: &[NodeId]) -> Result<Draft, ClusterError> {
        self.ended(members, |_| false)
    }

    fn ended(&self, members: &[NodeId], also: impl Fn(&RecordKey) -> bool) -> Result<Draft, ClusterError> {
        let gone = |node: &NodeId| !members.contains(node);
        let counts = |state: &Replica| {
            let has_ended =
                |key: &RecordKey| matches!(key, RecordKey::Failures(node, ..) if gone(node)) || also(key);
            state
                .keys()
                .filter(has_ended)
                .fold(Change::default(), |change, key| change.and(key, Expect::Anything, None))
        };
        let stale_records: Vec<_> = {
            let stale_records = self.stale_records.read();
            stale_records
                .iter()
                .filter(|(node, _)| gone(node))
                .map(|(node, key)| (node, key.clone()))
                .collect()
        };
        Ok(Draft::of(self.read(counts))?.and_end(stale_records))
    }
}
