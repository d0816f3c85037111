//! A cluster that the daemon serves: its nodes, their sockets, and the faults injected into them.
//!
//! This file has the state of a [`ClusterService`], and its start, backups and status. Most submodules add
//! the methods for one subject.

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

/// How long a node that is being removed may take to finish its calls in progress.
const REMOVAL_GRACE: Duration = Duration::from_secs(30);

/// After a machine has claimed a scheduled backup, the other machines skip that backup for this long.
pub(crate) const BACKUP_CLAIM_SECONDS: u64 = 60;

/// A running cluster, together with the listeners through which clients reach its nodes.
pub(crate) struct ClusterService {
    home: Home,
    shared_state: Arc<SharedState>,
    logs: Arc<Logs>,
    addresses: Arc<Addresses>,
    cluster: Arc<Cluster>,
    tls_policy: Arc<TlsPolicy>,
    fault_server: Mutex<Option<fault_server::FaultServer>>,
    /// The last *confined* fault plan: one from a remote client whose faults may affect only this cluster.
    pub(crate) confined_plan: Mutex<std::sync::Weak<strongroom_daemon_listener::RunningPlan>>,
    interceptor: Arc<ClusterInterceptor>,
    node_entries: Mutex<BTreeMap<NodeId, NodeEntry>>,
    /// The nodes' conditions as last marked in the timeline. Locked before `node_entries`.
    conditions: Mutex<BTreeMap<NodeId, Condition>>,
    /// Held while a fault is injected, so that no other thread records the change without its cause. Locked
    /// before `conditions`.
    injecting: Mutex<()>,
    /// Held while nodes are added or removed, or a backup is created. These changes can take half a minute,
    /// so reading the status doesn't take this lock. Locked before `node_entries`.
    change_lock: Mutex<ChangeLock>,
    /// True during `strongroom cluster delete`.
    is_being_deleted: AtomicBool,
}

/// The state that the change lock protects. Each change first checks that the cluster wasn't removed.
#[derive(Default)]
struct ChangeLock {
    is_removed: bool,
}

/// A node on this machine, whether it's running or stopped.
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
    /// Starts the listeners of all nodes. `is_restored` is set if the cluster was just created from a backup.
    pub(crate) fn start(
        home: &Home,
        cluster: Cluster,
        is_restored: bool,
        shared_state: &Arc<SharedState>,
        logs: &Arc<Logs>,
        addresses: &Arc<Addresses>,
    ) -> Result<Self, ServiceError> {
        // The nodes of a cluster in etcd always need addresses, so that clients on other machines reach them.
        if (addresses.network().enabled || cluster.is_shared()) && cluster.certificates().is_some() {
            for node in cluster.own_nodes() {
                addresses.assign(cluster.name(), node, None).map_err(|error| NotServedError {
                    name: cluster.name().to_owned(),
                    path: home.cluster(cluster.name()),
                    problem: Box::new(error.into()),
                })?;
            }
        }

        // Open all audit logs before any node serves, because an action on one node is also recorded in the
        // logs of the other nodes.
        let nodes = cluster.nodes();
        for node in &nodes {
            logs.attach(cluster.name(), node, is_restored)?;
        }

        let cluster = Arc::new(cluster);
        let tls_policy = tls_policy::for_cluster(&cluster, addresses.network().tls12);
        let interceptor = Arc::new(ClusterInterceptor::new(cluster.name()));
        let service = Self {
            home: home.clone(),
            shared_state: Arc::clone(shared_state),
            logs: Arc::clone(logs),
            addresses: Arc::clone(addresses),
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

        service.publish_addresses();
        service.publish_quirks();
        for node in nodes {
            service.start_listening(node)?;
        }

        service.interceptor.timeline.mark(Mark::new(MarkKind::Start, "The cluster started"), Moment::now());
        service.update_conditions(None);
        Ok(service)
    }

    /// Publishes the nodes' addresses for clients.
    fn publish_addresses(&self) {
        let home = self.home.clone();
        let name = self.name();
        let addresses = Arc::clone(&self.addresses);

        let published = self.cluster.set_addresses(move |node| Member {
            node,
            socket: home.socket(&name, node).to_string_lossy().into_owned(),
            address: addresses.advertised(&name, node).map(|address| address.to_string()),
        });

        if let Err(error) = published {
            tracing::warn!("other machines don't know the addresses of this machine's nodes: {error}");
        }
    }

    /// Publishes the cluster's quirks (the optional behaviors of CloudHSM that it imitates) in a file, for
    /// PKCS#11 modules that haven't reached a node yet. Only the `cloudhsm` profile has quirks.
    ///
    /// The file isn't removed when the daemon stops, because a module must then fail in the way that the
    /// profile prescribes.
    fn publish_quirks(&self) {
        let info = self.cluster.info();
        let has_quirks = info.profile == Profile::CloudHsm;
        let content =
            if has_quirks { Some(quirks_file::content(info.cloudhsm_options.quirks)) } else { None };
        self.update_quirks_file(content);
    }

    /// Writes the file of [`Self::publish_quirks`], or removes the file if `content` is `None`.
    fn update_quirks_file(&self, content: Option<String>) {
        let path = quirks_file::path(&self.home.sockets(), self.cluster.name());
        if fs::read_to_string(&path).ok() == content {
            return;
        }

        let changed = match content {
            Some(content) => files::replace(&path, content.as_bytes(), files::PUBLIC),
            None => files::remove(&path),
        };
        if let Err(error) = changed {
            tracing::warn!(
                "modules may assign the wrong slot numbers, because {} is outdated: {error}",
                path.display()
            );
        }
    }

    /// Returns the cluster's replicated state and its nodes.
    pub(crate) fn cluster(&self) -> &Cluster {
        &self.cluster
    }

    /// Returns the cluster's entry for the inventory, the list of what the installation must have.
    pub(crate) fn inventory_entry(&self) -> ListedCluster {
        let nodes = self.cluster.own_nodes().into_iter().map(|node| node.0).collect();
        ListedCluster {
            serial: Some(self.cluster.info().serial),
            nodes,
            is_shared: self.cluster.is_shared(),
            ..ListedCluster::default()
        }
    }

    /// Returns the cluster's certificates, or `None` if the cluster has no TLS key.
    pub(crate) fn certificates(&self) -> Option<Certificates> {
        self.cluster.certificates()
    }

    /// Installs the certificate that the customer signed.
    pub(crate) fn initialize(&self, signed_cert: &str, trust_anchor: &str) -> Result<(), ServiceError> {
        Ok(self.cluster.initialize(signed_cert, trust_anchor)?)
    }

    /// Creates a backup, after waiting for any change in progress.
    pub(crate) fn back_up(
        &self,
        backups: &Backups,
        reason: BackupReason,
    ) -> Result<BackupInfo, ServiceError> {
        let _change_guard = self.change_lock()?;
        self.create_backup(backups, reason)
    }

    /// Returns the cluster's existing backup with this reason, or creates one if there is none.
    pub(crate) fn back_up_once(
        &self,
        backups: &Backups,
        reason: BackupReason,
    ) -> Result<BackupInfo, ServiceError> {
        let _change_guard = self.change_lock()?;

        let serial = self.cluster.info().serial;
        let existing = backups.list(Some(self.cluster.name()));
        match existing.into_iter().find(|info| info.reason == reason && info.serial == serial) {
            Some(info) => Ok(Arc::unwrap_or_clone(info)),
            None => self.create_backup(backups, reason),
        }
    }

    /// Creates a backup if the schedule calls for one. Does nothing while the cluster is being changed.
    pub(crate) fn back_up_if_due(&self, backups: &Backups, now: u64) -> Result<(), ServiceError> {
        let Some(change_guard) = self.change_lock.try_lock() else { return Ok(()) };
        if change_guard.is_removed {
            return Ok(());
        }

        // Of the machines that share the cluster, only the one that claims the backup creates it.
        if let Some(reason) = backups.reason_to_back_up(&self.cluster, now)
            && self.cluster.claim_backup(now, BACKUP_CLAIM_SECONDS)?
        {
            self.create_backup(backups, reason)?;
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

    /// Returns the status of each node, including the nodes on other machines.
    fn node_statuses(&self) -> Vec<NodeStatus> {
        let mut nodes: Vec<_> =
            self.node_entries.lock().iter().map(|(id, entry)| self.node_status(*id, entry)).collect();

        // If this machine has stopped using the cluster's store in etcd, its nodes receive no more changes.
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

    /// Stops accepting calls. Use [`Self::wait`] to wait for the calls in progress.
    pub(crate) fn stop(&self) {
        self.fault_server.lock().take();

        for running in self.node_entries.lock().values_mut().filter_map(|entry| entry.running.as_mut()) {
            running.listener.stop();
        }
    }

    /// Waits until all connections have closed, or until the deadline. Returns the number still open.
    pub(crate) fn wait(&self, deadline: Instant) -> usize {
        let node_entries = self.node_entries.lock();
        let running = node_entries.values().filter_map(|node_entry| node_entry.running.as_ref());
        let open_connections: Vec<_> = running.map(|running| running.listener.connections()).collect();
        drop(node_entries);

        open_connections.iter().map(|connections| connections.wait(deadline)).sum()
    }

    /// Waits until no other thread is changing the cluster, and takes the change lock. Fails if the cluster
    /// was removed.
    fn change_lock(&self) -> Result<MutexGuard<'_, ChangeLock>, ServiceError> {
        let change_lock = self.change_lock.lock();
        if change_lock.is_removed {
            return Err(ServiceError::Removed { cluster: self.name() });
        }
        Ok(change_lock)
    }

    /// Creates a backup. The caller must hold the change lock.
    fn create_backup(&self, backups: &Backups, reason: BackupReason) -> Result<BackupInfo, ServiceError> {
        let backup = backups.create(&self.cluster, reason)?;
        self.mark_backup(&backup);
        Ok(backup)
    }

    /// Shows a backup in the console's timeline.
    pub(crate) fn mark_backup(&self, backup: &BackupInfo) {
        let mark = Mark::new(MarkKind::Backup, format!("The daemon created {}", backup.id));
        let cause = match backup.reason {
            BackupReason::Requested | BackupReason::Copied => "The backup was requested",
            BackupReason::Activated => "The cluster had no backup yet",
            BackupReason::NodeAdded => "A node was about to be added",
            BackupReason::NodeRemoved => "A node was about to be removed",
            BackupReason::Scheduled => "A scheduled backup was due",
        };
        self.interceptor.timeline.mark(mark.because(cause), Moment::now());
    }

    /// Starts a node's listener, and marks the node as running.
    fn start_listening(&self, node: Arc<Node>) -> Result<(), HomeError> {
        let id = node.id();
        let path = self.socket(id);
        check_socket_path(&path)?;

        // A restarted node keeps its interceptor, and with it its injected faults and statistics.
        let existing = self.node_entries.lock().get(&id).map(|entry| Arc::clone(&entry.interceptor));
        let interceptor = existing.unwrap_or_else(|| Arc::new(Interceptor::new(&self.interceptor)));
        self.watch_requests_of(&interceptor);
        node.set_limited(self.capacity().is_some());

        let mut listener =
            Listener::start(self.cluster.name(), &node, &path, &interceptor, &self.shared_state)?;
        // Another program may have taken the port while the daemon was down. Only log that error, because the
        // node's local socket and the other nodes still work.
        if let Some(address) = self.address(id)
            && let Err(error) = listener.start_tls(address, &self.tls_policy)
        {
            tracing::error!(
                "{} can't be reached over TCP: {error}; {}",
                self.describe_node(id),
                port_in_use_hint(id)
            );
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
        let mut faults = node_entry.fault_descriptions();
        if let Some(address) = address
            && running.is_some_and(|running| running.listener.is_local_only())
        {
            faults.push(format!("can't listen on {address}: {}", port_in_use_hint(id)));
        }

        NodeStatus {
            node: id,
            socket: self.socket(id),
            state,
            faults,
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

    fn has_node(&self, id: NodeId) -> bool {
        self.node_entries.lock().contains_key(&id)
    }

    fn name(&self) -> String {
        self.cluster.name().to_owned()
    }

    fn describe_node(&self, id: NodeId) -> String {
        format!("node {} of cluster {}", id.0, self.cluster.name())
    }

    fn no_such_node(&self, id: NodeId) -> ServiceError {
        ServiceError::NoNode { cluster: self.name(), node: id, nodes: self.node_ids() }
    }
}

/// Returns the hint for a node whose port is used by another program.
fn port_in_use_hint(id: NodeId) -> String {
    format!("stop the program that uses the port, then run `strongroom fault node start {}`", id.0)
}
