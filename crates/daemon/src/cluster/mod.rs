//! A cluster that the daemon serves: its nodes, their sockets, and the faults injected into them.

pub(crate) mod addresses;
mod conditions;
mod error;
mod fault_injection;
pub(crate) mod fault_server;
mod members;
mod owner;
mod removal;
#[cfg(test)]
#[path = "../../../daemon-listener/src/test_client.rs"]
mod test_client;
pub(crate) mod tls_policy;

use std::collections::BTreeMap;
use std::fs;
use std::net::SocketAddrV4;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};
use strongroom_cluster::{Certificates, Cluster};
use strongroom_daemon_audit::Logs;
use strongroom_daemon_backups::Backups;
use strongroom_daemon_control::{BackupInfo, BackupReason, ClusterStatus, NodeState, NodeStatus};
use strongroom_daemon_home::{Home, HomeError, ListedCluster, check_socket_path, files};
use strongroom_daemon_listener::{ClusterInterceptor, Interceptor, Listener, SharedState, TlsPolicy};
use strongroom_model::{NodeId, Profile};
use strongroom_monitor::{Mark, MarkKind, Moment};
use strongroom_node::Node;
use strongroom_wire::{Member, quirks_file};

use crate::cluster::addresses::Addresses;

pub(crate) use conditions::{Condition, fault_command};
pub(crate) use error::{NotServedError, ServiceError};

/// How long a removed node may take to finish the calls that it has.
const REMOVAL_GRACE: Duration = Duration::from_secs(30);

/// The seconds for which other machines leave a due backup to the machine that has claimed it.
pub(crate) const BACKUP_CLAIM_SECONDS: u64 = 60;

/// A cluster with the sockets of its nodes.
pub(crate) struct ClusterService {
    home: Home,
    shared_state: Arc<SharedState>,
    logs: Arc<Logs>,
    addresses: Arc<Addresses>,
    cluster: Arc<Cluster>,
    tls_policy: Arc<TlsPolicy>,
    fault_server: Mutex<Option<fault_server::FaultServer>>,
    /// The last plan of a client whose faults must stay in this cluster.
    pub(crate) confined_plan: Mutex<std::sync::Weak<strongroom_daemon_listener::RunningPlan>>,
    interceptor: Arc<ClusterInterceptor>,
    node_entries: Mutex<BTreeMap<NodeId, NodeEntry>>,
    /// What the timeline knows of the nodes. Taken before `node_entries`.
    conditions: Mutex<BTreeMap<NodeId, Condition>>,
    /// Held while a fault is injected, so that nobody notes the change without its cause. Taken before
    /// `conditions`.
    injecting: Mutex<()>,
    /// Held while nodes are added or removed, or a backup is made. That can take half a minute, and reading
    /// the status doesn't wait for it. Taken before `node_entries`.
    change_lock: Mutex<ChangeLock>,
    /// True during `strongroom cluster delete`.
    is_being_deleted: AtomicBool,
}

/// The state that a change checks first.
#[derive(Default)]
struct ChangeLock {
    is_removed: bool,
}

/// A node and its socket.
struct NodeEntry {
    /// `None` while the node is stopped.
    running: Option<RunningNode>,
    is_disconnected: bool,
    interceptor: Arc<Interceptor>,
}

struct RunningNode {
    node: Arc<Node>,
    listener: Listener,
}

impl ClusterService {
    /// Starts listening on all nodes. `is_restored` says whether the cluster was just created from a backup.
    pub(crate) fn start(
        home: &Home,
        cluster: Cluster,
        is_restored: bool,
        shared_state: &Arc<SharedState>,
        logs: &Arc<Logs>,
        addresses: &Arc<Addresses>,
    ) -> Result<Self, ServiceError> {
        // Clients of other machines must reach the nodes here, too.
        if (addresses.network().enabled || cluster.is_shared()) && cluster.certificates().is_some() {
            for node in cluster.own_nodes() {
                addresses.assign(cluster.name(), node, None).map_err(|error| NotServedError {
                    name: cluster.name().to_owned(),
                    path: home.cluster(cluster.name()),
                    problem: Box::new(error.into()),
                })?;
            }
        }
        let nodes = cluster.nodes();
        let (home, shared_state, logs) = (home.clone(), Arc::clone(shared_state), Arc::clone(logs));
        let (addresses, cluster) = (Arc::clone(addresses), Arc::new(cluster));
        // All audit logs start before any node serves, because an action on one node is logged by the others
        // too.
        nodes.iter().try_for_each(|node| logs.attach(cluster.name(), node, is_restored))?;
        let tls_policy = tls_policy::of(&cluster, addresses.network().tls12);
        let interceptor = Arc::new(ClusterInterceptor::new(cluster.name()));
        let service = Self {
            home,
            shared_state,
            logs,
            addresses,
            cluster,
            tls_policy,
            fault_server: Mutex::default(),
            confined_plan: Mutex::default(),
            interceptor,
            node_entries: Mutex::default(),
            conditions: Mutex::default(),
            injecting: Mutex::default(),
            change_lock: Mutex::default(),
            is_being_deleted: AtomicBool::default(),
        };
        service.publish();
        service.publish_quirks(true);
        for node in nodes {
            service.start_listening(node)?;
        }
        service.interceptor.timeline.mark(Mark::new(MarkKind::Start, "The cluster started"), Moment::now());
        service.update_conditions(None);
        Ok(service)
    }

    /// Publishes the nodes' addresses for clients.
    fn publish(&self) {
        let (home, name) = (self.home.clone(), self.cluster.name().to_owned());
        let addresses = Arc::clone(&self.addresses);
        let published = self.cluster.set_sockets(move |node| Member {
            node,
            socket: home.socket(&name, node).to_string_lossy().into_owned(),
            address: addresses.advertised(&name, node).map(|address| address.to_string()),
        });
        if let Err(error) = published {
            tracing::warn!("other machines don't know the addresses of the nodes here: {error}");
        }
    }

    /// Writes the quirks for modules that haven't reached a node yet. Removes them if the cluster has none,
    /// or `exists` no more. They stay while the daemon is down, because a module must then fail as the
    /// profile says.
    fn publish_quirks(&self, exists: bool) {
        let info = self.cluster.info();
        let path = quirks_file::path(&self.home.sockets(), &info.name);
        let wanted = (exists && info.profile == Profile::CloudHsm)
            .then(|| quirks_file::content(info.cloudhsm_options.quirks));
        if fs::read_to_string(&path).ok() == wanted {
            return;
        }
        let changed = match wanted {
            Some(content) => files::replace(&path, content.as_bytes(), files::PUBLIC),
            None => files::remove(&path),
        };
        if let Err(error) = changed {
            tracing::warn!(
                "modules may number their slots wrongly, because {} is outdated: {error}",
                path.display()
            );
        }
    }

    /// Returns the cluster.
    pub(crate) fn cluster(&self) -> &Cluster {
        &self.cluster
    }

    /// Returns the cluster's serial number, and its nodes on this machine.
    pub(crate) fn listing(&self) -> ListedCluster {
        let nodes = self.cluster.own_nodes().into_iter().map(|node| node.0).collect();
        ListedCluster {
            serial: Some(self.cluster.info().serial),
            nodes,
            is_shared: self.cluster.is_shared(),
            ..ListedCluster::default()
        }
    }

    /// Returns the cluster's certificates, or `None` if it has no key.
    pub(crate) fn certificates(&self) -> Option<Certificates> {
        self.cluster.certificates()
    }

    /// Installs the certificate that the customer signed.
    pub(crate) fn initialize(&self, signed_cert: &str, trust_anchor: &str) -> Result<(), ServiceError> {
        Ok(self.cluster.initialize(signed_cert, trust_anchor)?)
    }

    /// Makes a backup.
    pub(crate) fn back_up(
        &self,
        backups: &Backups,
        reason: BackupReason,
    ) -> Result<BackupInfo, ServiceError> {
        let _change_guard = self.change_lock()?;
        self.make_backup(backups, reason)
    }

    /// Makes a backup unless there is one for the same reason, which it returns then.
    pub(crate) fn back_up_once(
        &self,
        backups: &Backups,
        reason: BackupReason,
    ) -> Result<BackupInfo, ServiceError> {
        let _change_guard = self.change_lock()?;
        let serial = self.cluster.info().serial;
        let same = |info: &Arc<BackupInfo>| info.reason == reason && info.serial == serial;
        match backups.list(Some(self.cluster.name())).into_iter().find(same) {
            Some(info) => Ok(Arc::unwrap_or_clone(info)),
            None => self.make_backup(backups, reason),
        }
    }

    /// Makes a backup if one is due. Does nothing while the cluster is being changed.
    pub(crate) fn back_up_if_due(&self, backups: &Backups, now: u64) -> Result<(), ServiceError> {
        let Some(_change_guard) = self.change_lock.try_lock().filter(|change_lock| !change_lock.is_removed)
        else {
            return Ok(());
        };
        // One machine makes the backup for all.
        if let Some(reason) = backups.due(&self.cluster, now)
            && self.cluster.claim_backup(now, BACKUP_CLAIM_SECONDS)?
        {
            self.make_backup(backups, reason)?;
        }
        Ok(())
    }

    /// Returns the cluster's status.
    pub(crate) fn status(&self) -> ClusterStatus {
        let info = self.cluster.info();
        ClusterStatus {
            label: info.label,
            serial: info.serial,
            profile: info.profile,
            cloudhsm_options: info.cloudhsm_options,
            initialized: info.initialized,
            revision: info.revision,
            objects: info.objects as u64,
            is_shared: self.cluster.is_shared(),
            nodes: self.node_statuses(),
            name: info.name,
        }
    }

    fn node_statuses(&self) -> Vec<NodeStatus> {
        let own = |(id, node_entry): (&NodeId, &NodeEntry)| self.node_status(*id, node_entry);
        let mut nodes: Vec<_> = self.node_entries.lock().iter().map(own).collect();
        if self.cluster.stopped().is_some() {
            for node in nodes.iter_mut().filter(|node| node.state == NodeState::Running) {
                node.state = NodeState::Disconnected;
            }
        }

        nodes.extend(self.cluster.other_nodes().into_iter().map(|other| NodeStatus {
            node: other.node,
            socket: PathBuf::new(),
            state: if other.connected { NodeState::Running } else { NodeState::Disconnected },
            faults: Vec::new(),
            revision: 0,
            connections: 0,
            requests: 0,
            stale_records: 0,
            address: other.address.and_then(|address| address.parse().ok()),
            machine: Some(other.machine),
        }));
        nodes.sort_by_key(|node| node.node);
        nodes
    }

    /// Stops accepting calls. [`Self::wait`] waits for those that were accepted.
    pub(crate) fn stop(&self) {
        self.fault_server.lock().take();
        let mut node_entries = self.node_entries.lock();
        node_entries
            .values_mut()
            .filter_map(|node_entry| node_entry.running.as_mut())
            .for_each(|running| running.listener.stop());
    }

    /// Waits until all connections have ended, or for the deadline. Returns how many are left.
    pub(crate) fn wait(&self, deadline: Instant) -> usize {
        let node_entries = self.node_entries.lock();
        let running = node_entries.values().filter_map(|node_entry| node_entry.running.as_ref());
        let leaving: Vec<_> = running.map(|running| running.listener.connections()).collect();
        drop(node_entries);
        leaving.iter().map(|connections| connections.wait(deadline)).sum()
    }

    /// Waits until no other thread changes the cluster, and locks it.
    fn change_lock(&self) -> Result<MutexGuard<'_, ChangeLock>, ServiceError> {
        let change_lock = self.change_lock.lock();
        if change_lock.is_removed {
            return Err(ServiceError::Removed { cluster: self.name() });
        }
        Ok(change_lock)
    }

    fn make_backup(&self, backups: &Backups, reason: BackupReason) -> Result<BackupInfo, ServiceError> {
        Ok(backups.make(&self.cluster, reason).inspect(|backup| self.mark_backup(backup))?)
    }

    /// Shows a backup in the console's timeline.
    pub(crate) fn mark_backup(&self, backup: &BackupInfo) {
        let mark = Mark::new(MarkKind::Backup, format!("The daemon made {}", backup.id));
        let cause = match backup.reason {
            BackupReason::Requested | BackupReason::Copied => "Somebody requested it",
            BackupReason::Activated => "The cluster had none",
            BackupReason::NodeAdded => "A node was about to be added",
            BackupReason::NodeRemoved => "A node was about to be removed",
            BackupReason::Scheduled => "It was due",
        };
        self.interceptor.timeline.mark(mark.because(cause), Moment::now());
    }

    /// Starts listening on a node.
    fn start_listening(&self, node: Arc<Node>) -> Result<(), HomeError> {
        let id = node.id();
        let path = self.socket(id);
        check_socket_path(&path)?;
        let known = self.node_entries.lock().get(&id).map(|node_entry| Arc::clone(&node_entry.interceptor));
        let interceptor = known.unwrap_or_else(|| Arc::new(Interceptor::new(&self.interceptor)));
        self.watch_requests_of(&interceptor);
        node.set_limited(self.capacity().is_some());
        let mut listener =
            Listener::start(self.cluster.name(), &node, &path, &interceptor, &self.shared_state)?;
        // Another program may have taken the port while the daemon was down. The node's socket and the other
        // nodes still work.
        if let Some(address) = self.address(id)
            && let Err(error) = listener.start_tls(address, &self.tls_policy)
        {
            tracing::error!("{} can't be reached over TCP: {error}; {}", self.name_of(id), free_the_port(id));
        }
        let mut node_entries = self.node_entries.lock();
        let node_entry = node_entries.entry(id).or_insert(NodeEntry {
            running: None,
            is_disconnected: false,
            interceptor,
        });
        node_entry.running = Some(RunningNode { node, listener });
        Ok(())
    }

    fn node_status(&self, id: NodeId, node_entry: &NodeEntry) -> NodeStatus {
        let running = node_entry.running.as_ref();
        let state = match running {
            None => NodeState::Stopped,
            Some(_) if node_entry.is_disconnected => NodeState::Disconnected,
            Some(_) => NodeState::Running,
        };
        let address = self.address(id);
        let tls_fault = address.filter(|_| running.is_some_and(|running| running.listener.lacks_tls()));
        let tls_fault = tls_fault.map(|address| format!("can't listen on {address}: {}", free_the_port(id)));
        NodeStatus {
            node: id,
            socket: self.socket(id),
            state,
            faults: node_entry.fault_descriptions().into_iter().chain(tls_fault).collect(),
            revision: running.map_or(0, |running| running.node.revision()),
            connections: running.map_or(0, |running| running.listener.connection_count() as u64),
            requests: running.map_or(0, |running| running.listener.request_count()),
            stale_records: self.cluster.node_status(id).map_or(0, |status| status.stale_records as u64),
            address,
            machine: None,
        }
    }

    fn socket(&self, id: NodeId) -> PathBuf {
        self.home.socket(self.cluster.name(), id)
    }

    /// Returns the TCP address of a node, if it has one.
    fn address(&self, id: NodeId) -> Option<SocketAddrV4> {
        self.addresses.get(self.cluster.name(), id)
    }

    fn has(&self, id: NodeId) -> bool {
        self.node_entries.lock().contains_key(&id)
    }

    fn name(&self) -> String {
        self.cluster.name().to_owned()
    }

    fn name_of(&self, id: NodeId) -> String {
        format!("node {} of cluster {}", id.0, self.cluster.name())
    }

    fn no_such(&self, id: NodeId) -> ServiceError {
        ServiceError::NoNode { cluster: self.name(), node: id, nodes: self.node_ids() }
    }
}

/// Returns the advice for a node whose port another program uses.
fn free_the_port(id: NodeId) -> String {
    format!("stop the program that uses the port, then run `strongroom fault node start {}`", id.0)
}
