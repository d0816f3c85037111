//! Adds, removes, starts, stops, disconnects and reconnects a cluster's nodes.
//!
//! A *node* is one emulated HSM. If the cluster's store is in etcd, several machines can each run some of the
//! nodes. Every start of a daemon or of a single node gets a new *start number*. The handles of session
//! objects contain this number, so that they aren't reused after a restart.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard, RwLock};
use strongroom_crypto::password::HashCost;
use strongroom_model::{Handle, NodeId};
use strongroom_node::state::{Change, Expect, MaskingKeys, RecordKey, Revision};
use strongroom_node::{Clock, Node, NodeParts};
use strongroom_store::etcd::DaemonId;
use strongroom_wire::Member;

use crate::commit::coordinator::CommitCoordinator;
use crate::commit::draft::Draft;
use crate::commit::handle_allocator::HandleAllocator;
use crate::records::keys;
use crate::records::members::Members;
use crate::records::registers::Machine;
use crate::replication::cluster_handle::NodeClusterHandle;
use crate::{Cluster, ClusterError};

/// The status of one of this daemon's nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NodeStatus {
    /// Whether the node is running.
    pub running: bool,
    /// Whether the node has all committed changes, except those that `stale_records` counts.
    pub connected: bool,
    /// The last revision that the node has applied, or 0 while it is stopped.
    pub revision: Revision,
    /// The number of records, such as users, of which the node has an outdated version. With the `cloudhsm`
    /// profile, a node doesn't catch up on such changes by itself.
    pub stale_records: usize,
}

/// A node on another machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OtherNode {
    /// The node's number.
    pub node: NodeId,
    /// The daemon that serves the node.
    pub daemon: DaemonId,
    /// The host name of the node's machine.
    pub machine: String,
    /// The node's TCP address, if it has one.
    pub address: Option<String>,
    /// Whether the node receives all changes.
    pub connected: bool,
}

/// This daemon's nodes of a cluster, and the values with which each node is started.
pub(crate) struct Nodes {
    /// The serial number in the form that nodes report to clients (see [`strongroom_model::split_serial`]).
    serial: String,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) hash_cost: HashCost,
    pub(crate) masking: Arc<MaskingKeys>,
    /// The nodes of this daemon, whether they are running or not.
    entries: RwLock<BTreeMap<NodeId, NodeEntry>>,
    /// Locked while a node is added, removed, started, stopped, disconnected or reconnected.
    control: Mutex<()>,
}

#[derive(Default)]
struct NodeEntry {
    /// The running node, or `None` while it is stopped.
    node: Option<Arc<Node>>,
    /// Whether `strongroom fault node cut` has disconnected the node. This persists across restarts of the
    /// node.
    is_cut: bool,
}

impl Nodes {
    pub(crate) fn new(
        serial: String,
        clock: Arc<dyn Clock>,
        hash_cost: HashCost,
        masking: Arc<MaskingKeys>,
    ) -> Self {
        Self { serial, clock, hash_cost, masking, entries: RwLock::default(), control: Mutex::default() }
    }

    pub(crate) fn token_serial(&self) -> &str {
        let (token_serial, _hsm_serial) = strongroom_model::split_serial(&self.serial);
        token_serial
    }

    /// Prevents other threads from changing the nodes until the returned guard is dropped.
    pub(crate) fn lock(&self) -> MutexGuard<'_, ()> {
        self.control.lock()
    }

    /// Starts the node `id`. The `start_number` must be below [`Handle::MAX_BOOTS`], and differ from the
    /// numbers of all earlier starts of this node.
    pub(crate) fn start(
        &self,
        coordinator: &Arc<CommitCoordinator>,
        id: NodeId,
        start_number: u64,
    ) -> Arc<Node> {
        let is_cut = self.entries.read().get(&id).is_some_and(|entry| entry.is_cut);

        let node = coordinator.attach(id, is_cut, |link, replica| {
            let node = Node::new(NodeParts {
                id,
                boot: start_number,
                cluster: coordinator.cluster_name().to_owned(),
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

        self.entries.write().entry(id).or_default().node = Some(Arc::clone(&node));
        node
    }
}

impl Cluster {
    /// Returns the running nodes of this daemon, in the order of their numbers.
    pub fn nodes(&self) -> Vec<Arc<Node>> {
        self.nodes.entries.read().values().filter_map(|entry| entry.node.clone()).collect()
    }

    /// Returns the numbers of the nodes on all machines, in ascending order.
    pub fn members(&self) -> Vec<NodeId> {
        self.coordinator.registers.read().members.nodes.clone()
    }

    /// Returns the numbers of this daemon's nodes, in ascending order.
    pub fn own_nodes(&self) -> Vec<NodeId> {
        self.nodes.entries.read().keys().copied().collect()
    }

    /// Returns the nodes on other machines.
    pub fn other_nodes(&self) -> Vec<OtherNode> {
        let Some(own_id) = self.coordinator.daemon_id() else { return Vec::new() };
        let machines = self.coordinator.registers.read().machines.clone();

        let mut nodes = Vec::new();
        for (daemon, machine) in machines.into_iter().filter(|(daemon, _)| *daemon != own_id) {
            for (node, address) in machine.nodes {
                let connected = !self.coordinator.is_disconnected_remotely(node);
                nodes.push(OtherNode { node, daemon, machine: machine.name.clone(), address, connected });
            }
        }
        nodes
    }

    /// Returns the number of the node that [`Cluster::add_node`] creates next.
    pub fn next_node(&self) -> NodeId {
        self.coordinator.registers.read().members.next_node()
    }

    /// Sets the function that provides the addresses of this daemon's current and future nodes. Clients learn
    /// these addresses from the list of nodes.
    ///
    /// # Errors
    ///
    /// Fails if the addresses must be stored for other machines, and that commit fails.
    pub fn set_addresses(
        &self,
        addresses: impl Fn(NodeId) -> Member + Send + Sync + 'static,
    ) -> Result<(), ClusterError> {
        let _control = self.nodes.lock();
        self.coordinator.set_addresses(Box::new(addresses));
        self.store_addresses()
    }

    /// Stores the TCP addresses of this daemon's nodes for the other machines, if the addresses have changed.
    fn store_addresses(&self) -> Result<(), ClusterError> {
        let Some(daemon) = self.coordinator.daemon_id() else { return Ok(()) };
        let (addresses, _) = self.coordinator.members();

        let stored = self.coordinator.registers.read().machines.get(&daemon).cloned();
        if stored.is_none_or(|machine| with_addresses(machine.clone(), &addresses) == machine) {
            return Ok(());
        }

        self.coordinator.change_registers(|registers| {
            let machine = with_addresses(registers.machine(daemon), &addresses);

            // Increment the epoch of the list of nodes, so that clients fetch the new addresses.
            let members = Members { epoch: registers.members.epoch + 1, ..registers.members.clone() };
            Draft::set_register(&keys::encode_machine(daemon), &machine)?
                .with_register(keys::MEMBERS, &members)
        })?;
        self.coordinator.publish_members();
        Ok(())
    }

    /// Returns the status of one of this daemon's nodes.
    ///
    /// # Errors
    ///
    /// [`ClusterError::Rejected`] if this daemon has no such node.
    pub fn node_status(&self, id: NodeId) -> Result<NodeStatus, ClusterError> {
        let entries = self.nodes.entries.read();
        let entry = entries.get(&id).ok_or_else(|| self.no_such_node_error(id))?;

        Ok(NodeStatus {
            running: entry.node.is_some(),
            connected: self.coordinator.link(id).is_some_and(|link| link.is_connected()),
            revision: entry.node.as_ref().map_or(0, |node| node.revision()),
            stale_records: self.coordinator.stale_record_count(id),
        })
    }

    /// Stops a node as a crash would, so its session objects and its copy of the state are lost. Does nothing
    /// if the node is already stopped.
    ///
    /// The node remains a member, and runs again after [`Cluster::start_node`] or when the cluster is next
    /// opened.
    ///
    /// # Errors
    ///
    /// [`ClusterError::Rejected`] if this daemon has no such node.
    pub fn stop_node(&self, id: NodeId) -> Result<(), ClusterError> {
        let _control = self.nodes.lock();
        self.check_own_node(id)?;

        self.coordinator.detach(id);
        let mut entries = self.nodes.entries.write();
        entries.get_mut(&id).expect("no node is removed while `control` is locked").node = None;
        Ok(())
    }

    /// Starts a stopped node with the cluster's current state. A node that [`Cluster::cut`] has disconnected
    /// stays disconnected, and receives no later changes.
    ///
    /// # Errors
    ///
    /// [`ClusterError::Rejected`] if this daemon has no such node, or the node is already running. Also fails
    /// if the start can't be recorded in the store.
    pub fn start_node(&self, id: NodeId) -> Result<Arc<Node>, ClusterError> {
        let _control = self.nodes.lock();
        self.check_own_node(id)?;
        if self.nodes.entries.read().get(&id).is_some_and(|entry| entry.node.is_some()) {
            return Err(ClusterError::Rejected(format!(
                "node {} of cluster {} is already running",
                id.0,
                self.name()
            )));
        }

        let start_number = self.coordinator.change_registers_returning(|registers| {
            let start_number = next_start_number(self.name(), registers.start_count)?;
            Ok::<_, ClusterError>((
                Draft::set_register(keys::START_COUNT, &(start_number + 1))?,
                start_number,
            ))
        })?;
        Ok(self.nodes.start(&self.coordinator, id, start_number))
    }

    /// Disconnects a node from its cluster, so that it neither receives nor commits changes.
    ///
    /// # Errors
    ///
    /// [`ClusterError::Rejected`] if this daemon has no such node.
    pub fn cut(&self, id: NodeId) -> Result<(), ClusterError> {
        let _control = self.nodes.lock();
        self.set_cut(id, true)?;
        self.coordinator.cut(id);
        Ok(())
    }

    /// Reconnects a node that [`Cluster::cut`] has disconnected. The node has caught up when this returns.
    ///
    /// # Errors
    ///
    /// [`ClusterError::Rejected`] if this daemon has no such node, or the node doesn't respond.
    pub fn heal(&self, id: NodeId) -> Result<(), ClusterError> {
        let _control = self.nodes.lock();
        self.set_cut(id, false)?;

        if !self.coordinator.heal(id) {
            let message = format!("node {} of cluster {} doesn't respond", id.0, self.name());
            return Err(ClusterError::Rejected(message));
        }
        Ok(())
    }

    /// Adds a node on this machine, with the cluster's current state and a number that no node has had
    /// before.
    ///
    /// # Errors
    ///
    /// [`ClusterError::Rejected`] if the cluster can't have another node. Also fails if the commit fails.
    pub fn add_node(&self) -> Result<Arc<Node>, ClusterError> {
        let _control = self.nodes.lock();
        let daemon = self.coordinator.daemon_id();

        let (id, start_number) = self.coordinator.change_registers_returning(|registers| {
            let (members, id) = registers.members.with_new_node(self.name())?;
            let start_number = next_start_number(self.name(), registers.start_count)?;
            let mut draft = Draft::set_register(keys::START_COUNT, &(start_number + 1))?
                .with_register(keys::MEMBERS, &members)?;

            if let Some(daemon) = daemon {
                let mut machine = registers.machine(daemon);
                machine.nodes.insert(id, self.coordinator.address_of(id));
                draft = draft.with_register(&keys::encode_machine(daemon), &machine)?;
            }
            Ok::<_, ClusterError>((draft, (id, start_number)))
        })?;

        let node = self.nodes.start(&self.coordinator, id, start_number);
        self.coordinator.publish_members();
        Ok(node)
    }

    /// Permanently removes a node of any machine, whether it is running or not. Its session objects are lost.
    ///
    /// # Errors
    ///
    /// [`ClusterError::Rejected`] if the node doesn't exist or is the last one. Also fails if the commit
    /// fails. The node remains a member after any error.
    pub fn remove_node(&self, id: NodeId) -> Result<(), ClusterError> {
        let _control = self.nodes.lock();

        self.coordinator.change_registers(|registers| {
            if !registers.members.nodes.contains(&id) {
                return Err(self.no_such_node_error(id));
            }
            let members = registers.members.without_node(self.name(), id)?;
            let cleanup = self.coordinator.cleanup_draft(&members.nodes, QuorumTokens::Keep)?;
            let mut draft = cleanup.with_register(keys::MEMBERS, &members)?;

            if let Some((daemon, machine)) = registers.machine_of(id) {
                let mut machine = machine.clone();
                machine.nodes.remove(&id);
                draft = draft.with_register(&keys::encode_machine(daemon), &machine)?;
            }
            Ok(draft)
        })?;

        self.drop_node(id);
        self.coordinator.publish_members();
        Ok(())
    }

    /// Drops this daemon's nodes that another daemon has removed from the cluster, and returns their numbers.
    pub fn drop_removed_nodes(&self) -> Vec<NodeId> {
        let _control = self.nodes.lock();
        let members = self.members();
        let removed: Vec<_> = self.own_nodes().into_iter().filter(|id| !members.contains(id)).collect();

        for id in &removed {
            self.drop_node(*id);
        }
        removed
    }

    fn drop_node(&self, id: NodeId) {
        self.coordinator.detach(id);
        self.nodes.entries.write().remove(&id);
    }

    /// Checks that the node `id` belongs to this daemon. If another machine serves it, the error names that
    /// machine.
    fn check_own_node(&self, id: NodeId) -> Result<(), ClusterError> {
        if self.nodes.entries.read().contains_key(&id) {
            return Ok(());
        }

        let registers = self.coordinator.registers.read();
        let Some((_, machine)) = registers.machine_of(id) else { return Err(self.no_such_node_error(id)) };
        Err(ClusterError::Rejected(format!(
            "node {} of cluster {} runs on {}: run the command there",
            id.0,
            self.name(),
            machine.name
        )))
    }

    fn set_cut(&self, id: NodeId, is_cut: bool) -> Result<(), ClusterError> {
        let mut entries = self.nodes.entries.write();
        let entry = entries.get_mut(&id).ok_or_else(|| self.no_such_node_error(id))?;
        entry.is_cut = is_cut;
        Ok(())
    }

    fn no_such_node_error(&self, id: NodeId) -> ClusterError {
        ClusterError::Rejected(format!("cluster {} has no node {}", self.name(), id.0))
    }
}

/// Returns `machine` with the TCP addresses that its nodes have in `members`.
fn with_addresses(mut machine: Machine, members: &[Member]) -> Machine {
    for (node, address) in &mut machine.nodes {
        let member = members.iter().find(|member| member.node == *node);
        *address = member.and_then(|member| member.address.clone());
    }
    machine
}

/// Returns the number of the next start, or fails if all numbers are used up. Starts are numbered from 0, so
/// the number equals `start_count`, the count of earlier starts.
fn next_start_number(cluster: &str, start_count: u64) -> Result<u64, ClusterError> {
    if start_count >= Handle::MAX_BOOTS {
        return Err(ClusterError::StartsExhausted { cluster: cluster.to_owned(), starts: start_count });
    }
    Ok(start_count)
}

/// Whether a cleanup also deletes all quorum tokens, which are users' pending requests for approval.
#[derive(Clone, Copy, PartialEq, Eq)]
enum QuorumTokens {
    Keep,
    Delete,
}

impl CommitCoordinator {
    /// Commits a start of this daemon, and returns the start number. The same commit reserves the first block
    /// of handles, and deletes obsolete records.
    pub(crate) fn record_start(&self) -> Result<u64, ClusterError> {
        let store = self.store();
        let shared = store.shared();

        let (start_number, handles) = self.change_registers_returning(|registers| {
            let start_number = next_start_number(self.cluster_name(), registers.start_count)?;
            let handles = HandleAllocator::with_block(registers.next_free_handle)?;

            // Delete the quorum tokens, because the users who requested them lost their connections when this
            // daemon exited. Keep them if there are other daemons, to which those users may be connected.
            let is_only_daemon = shared.is_none_or(|shared| shared.others().is_empty());
            let tokens = if is_only_daemon { QuorumTokens::Delete } else { QuorumTokens::Keep };
            let mut draft = self
                .cleanup_draft(&registers.members.nodes, tokens)?
                .with_register(keys::START_COUNT, &(start_number + 1))?
                .with_register(keys::HANDLES, &handles.end)?;

            // Register this machine, or update its host name.
            if let Some(shared) = shared {
                let machine =
                    Machine { name: shared.machine().to_owned(), ..registers.machine(shared.daemon()) };
                draft = draft.with_register(&keys::encode_machine(shared.daemon()), &machine)?;
            }
            Ok::<_, ClusterError>((draft, (start_number, handles)))
        })?;

        *self.handle_allocator.lock() = handles;
        Ok(start_number)
    }

    /// Returns a draft that deletes what removed nodes have left behind: their outdated versions of records,
    /// and their counts of failed logins. `members` are the remaining nodes.
    fn cleanup_draft(&self, members: &[NodeId], tokens: QuorumTokens) -> Result<Draft, ClusterError> {
        let stale_records: Vec<_> = self
            .stale_records
            .read()
            .iter()
            .filter(|(node, _)| !members.contains(node))
            .map(|(node, key)| (node, key.clone()))
            .collect();

        let deletions = self.read(|state| {
            let obsolete = state.keys().filter(|key| match key {
                RecordKey::Failures(node, ..) => !members.contains(node),
                RecordKey::Token(_) => tokens == QuorumTokens::Delete,
                _ => false,
            });
            obsolete.fold(Change::default(), |change, key| change.and(key, Expect::Anything, None))
        });
        Ok(Draft::from_change(deletions)?.refreshing(stale_records))
    }
}
