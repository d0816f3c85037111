//! A node: one emulated HSM, with its replica of the cluster's state and its clients.
//!
//! A client is a process that has loaded the PKCS#11 module. A *process group* is such a process together
//! with its forked children, which share its session objects. In *SoftHSM mode*, the node serves a token for
//! a drop-in replacement of SoftHSM.

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

use parking_lot::{Mutex, RwLock};
use strongroom_crypto::password::HashCost;
use strongroom_model::{Error, Handle, Limits, NodeId, Profile, Result, ReturnCode, Role};
use strongroom_wire::{ClusterInfo, Hello, InstanceId, Welcome, common_protocol};

use crate::audit::{self, AuditSink, Beginning, Event, Journal};
use crate::requests::connection::Connection;
use crate::sessions::counters::{Memory, SessionKeys};
use crate::sessions::process_group::ProcessGroup;
use crate::state::{ClusterHandle, Committed, MaskingKeys, RecordKey, Replica, Revision, Update};
use crate::users::{NodeAuthState, PasswordLimits};

/// A source of the time.
pub trait Clock: Send + Sync {
    /// Returns the time in seconds since 1970.
    fn now(&self) -> u64;
}

/// The services that a node needs from its daemon in SoftHSM mode.
pub trait TokenHost: Send + Sync {
    /// Returns whether the token is a *twin*, which means that the PKCS#11 module imitates another device. A
    /// twin builds on the rules of the `standard` profile instead of SoftHSM's rules.
    fn has_twin(&self) -> bool;

    /// Decrypts the data that a PIN protects, if the PIN is correct. The node calls this method before it
    /// checks the PIN, and holds no lock during the call.
    ///
    /// # Errors
    ///
    /// Fails if the token is corrupt.
    fn unlock(&self, role: Role, pin: &[u8]) -> Result<()>;
}

/// The arguments of [`Node::new`].
pub struct NodeParts {
    /// The node's number.
    pub id: NodeId,
    /// The number of times that the node has started, including this start. It must be below
    /// [`Handle::MAX_BOOTS`]. The handles of session objects contain this number, so that a restarted node
    /// never reuses a handle.
    pub boot: u64,
    /// The cluster's name.
    pub cluster: String,
    /// The cluster's serial number.
    pub serial: String,
    /// The connection to the cluster.
    pub cluster_handle: Arc<dyn ClusterHandle>,
    /// The source of the time for everything that expires, such as logins and quorum tokens.
    pub clock: Arc<dyn Clock>,
    /// The cost of password hashes.
    pub hash_cost: HashCost,
    /// The key that encrypts the cluster's key material, and its predecessors.
    pub masking: Arc<MaskingKeys>,
    /// The cluster's state when the node starts.
    pub replica: Replica,
}

/// One emulated HSM. It holds a replica of the cluster's state, and the session objects of its clients.
pub struct Node {
    pub(crate) id: NodeId,
    boot: u64,
    cluster_name: String,
    serial: String,
    pub(crate) cluster_handle: Arc<dyn ClusterHandle>,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) hash_cost: HashCost,
    pub(crate) masking: Arc<MaskingKeys>,
    pub(crate) replica: RwLock<Replica>,
    pub(crate) journal: Journal,
    /// The authentication state that isn't replicated to other nodes.
    pub(crate) auth: NodeAuthState,
    /// The connected process groups, by the ID of each group's first process.
    process_groups: Mutex<HashMap<InstanceId, Arc<ProcessGroup>>>,
    /// The serial number for the handle of the next session object.
    next_object_serial: AtomicU64,
    /// Session objects with a serial number below this value were deleted by [`Self::lose_session_state`].
    lost_below_serial: AtomicU64,
    /// Counts the session keys of all clients.
    pub(crate) session_keys: Arc<SessionKeys>,
    /// The memory that all clients use between their calls.
    pub(crate) memory: Arc<Memory>,
    /// The number of connected processes. It changes only while `process_groups` is locked.
    client_count: AtomicUsize,
    /// Whether the daemon's log last reported the node as disconnected.
    logged_as_disconnected: AtomicBool,
    /// Whether [`Self::crash`] was called.
    crashed: AtomicBool,
    /// Whether the daemon limits the node to the capacity of a real HSM.
    is_limited: AtomicBool,
    /// The daemon's services for the token. This is set only in SoftHSM mode.
    pub(crate) token_host: OnceLock<Arc<dyn TokenHost>>,
}

impl Node {
    /// Creates a node without clients and without an audit log.
    pub fn new(parts: NodeParts) -> Arc<Self> {
        let NodeParts { id, boot, cluster, serial, cluster_handle, clock, hash_cost, masking, replica } =
            parts;

        Arc::new(Self {
            id,
            boot,
            cluster_name: cluster,
            serial,
            cluster_handle,
            clock,
            hash_cost,
            masking,
            replica: RwLock::new(replica),
            journal: Journal::default(),
            auth: NodeAuthState::default(),
            process_groups: Mutex::default(),
            next_object_serial: AtomicU64::new(1),
            lost_below_serial: AtomicU64::new(0),
            session_keys: Arc::default(),
            memory: Arc::default(),
            client_count: AtomicUsize::new(0),
            logged_as_disconnected: AtomicBool::new(false),
            crashed: AtomicBool::new(false),
            is_limited: AtomicBool::new(false),
            token_host: OnceLock::new(),
        })
    }

    /// Simulates a crash. When a connection closes after this call, the node neither deletes the client's
    /// quorum tokens nor writes to its audit log.
    pub fn crash(&self) {
        self.crashed.store(true, Ordering::SeqCst);
    }

    /// Switches the node to SoftHSM mode, with SoftHSM's rules for a token with one user: wrong PINs never
    /// lock the user, and every session can change the public objects. Only the first call has an effect.
    pub fn replace_softhsm(&self, host: Arc<dyn TokenHost>) {
        if self.token_host.set(host).is_ok() {
            // In SoftHSM mode the number of starts isn't stored, so handles could repeat after a restart. A
            // random first serial number makes that unlikely. The offset is halved to leave at least 2^31
            // numbers.
            let offset = u32::from_le_bytes(strongroom_crypto::random::bytes()) / 2;
            self.next_object_serial.fetch_add(offset.into(), Ordering::Relaxed);
        }
    }

    pub(crate) fn is_softhsm_mode(&self) -> bool {
        self.token_host.get().is_some()
    }

    /// Returns whether objects have SoftHSM's attributes and values, which is true in SoftHSM mode unless the
    /// token is a twin of another device.
    pub(crate) fn imitates_softhsm(&self) -> bool {
        self.token_host.get().is_some_and(|host| !host.has_twin())
    }

    /// Sets whether the node reports to clients that it's limited to the capacity of a real HSM.
    pub fn set_limited(&self, is_limited: bool) {
        self.is_limited.store(is_limited, Ordering::Relaxed);
    }

    /// Deletes all session objects and ends all multi-part operations, as a restart of the HSM does.
    pub fn lose_session_state(&self) {
        self.lost_below_serial.store(self.next_object_serial.load(Ordering::Relaxed), Ordering::Relaxed);
        for process_group in self.process_groups() {
            process_group.clear();
        }
    }

    /// Returns whether a handle belongs to a session object that was lost when the node restarted, or in
    /// [`Self::lose_session_state`].
    pub fn has_lost(&self, handle: Handle) -> bool {
        // A node's handles are ordered by boot and then by serial number, so the lost handles form one range.
        let serial = u32::try_from(self.lost_below_serial.load(Ordering::Relaxed)).unwrap_or(u32::MAX);
        (Handle::session(self.id, 0, 0)..Handle::session(self.id, self.boot, serial)).contains(&handle)
    }

    /// Connects a client. Dropping the client's last connection deletes its session objects.
    ///
    /// # Errors
    ///
    /// `CKR_DEVICE_ERROR` if the client's protocol is too old, `CKR_DEVICE_MEMORY` if the profile allows no
    /// more clients at the same time.
    pub fn connect(self: &Arc<Self>, hello: &Hello) -> Result<(Connection, Welcome)> {
        // Only the check matters here, not the negotiated version.
        common_protocol(hello.protocol)?;
        let process_group = self.join_process_group(hello)?;
        self.journal.add_connection(hello.instance);

        // A node does no I/O. The daemon sets `memory_channel` if it can talk to this client through shared
        // memory.
        let welcome = Welcome { node: self.id, cluster: self.info(), memory_channel: false };
        Ok((Connection::new(Arc::clone(self), process_group, hello.clone()), welcome))
    }

    /// Adds a connection to the client's process group. Fails if the connection is the first of its process,
    /// and the node has reached its limit on clients.
    fn join_process_group(&self, hello: &Hello) -> Result<Arc<ProcessGroup>> {
        let limit = Limits::of(self.profile()).clients;
        let mut process_groups = self.process_groups.lock();

        let is_known_process = process_groups
            .get(&hello.process_group)
            .is_some_and(|process_group| process_group.has_process(hello.instance));
        if !is_known_process {
            if self.client_count.load(Ordering::Relaxed) >= limit {
                return Err(Error::new(
                    ReturnCode::DEVICE_MEMORY,
                    format!("this node has {limit} clients, the maximum for its profile: stop one first"),
                ));
            }
            self.client_count.fetch_add(1, Ordering::Relaxed);
        }

        let process_group = Arc::clone(process_groups.entry(hello.process_group).or_default());
        process_group.connect(hello);
        Ok(process_group)
    }

    /// Applies an update from the cluster, and returns the node's revision. Updates that are outdated or
    /// would leave a gap are ignored.
    pub fn receive(&self, update: &Update) -> Revision {
        // Indexing a snapshot of the whole state is slow, and so is dropping the old replica. Both happen
        // without the replica's lock: the new replica is built here, swapped in under the lock, and the old
        // one is dropped afterwards.
        let is_snapshot = update.base.is_none() && update.is_well_formed();
        let mut snapshot = if is_snapshot { Some(Replica::from_snapshot(update)) } else { None };

        let mut replica = self.replica.write();
        let old_revision = replica.revision();
        let events = self.audit_events(&replica, update);
        if let Some(snapshot) = &mut snapshot
            && update.advances(old_revision)
        {
            std::mem::swap(&mut *replica, snapshot);
        } else {
            replica.update(update);
        }
        let revision = replica.revision();
        drop(replica);
        drop(snapshot);

        self.journal.write_best_effort(&events);
        if revision > old_revision {
            self.apply_logouts(update, old_revision);
        }
        revision
    }

    /// Returns the audit events for an update that is about to be applied to `replica`.
    fn audit_events(&self, replica: &Replica, update: &Update) -> Vec<Event> {
        // An update without a base is a snapshot of the whole state. Its records aren't logged one by one.
        let revision = replica.revision();
        if update.base.is_none() || !update.advances(revision) {
            return Vec::new();
        }

        let new_writes = update.writes.iter().filter(|write| write.version > revision);
        self.journal.replication_events(replica, new_writes.map(|write| (&write.key, write.record.as_ref())))
    }

    /// Applies the logouts that an update has added since `old_revision` to this node's clients.
    fn apply_logouts(&self, update: &Update, old_revision: Revision) {
        for write in &update.writes {
            if let RecordKey::Revocation(instance) = write.key
                && write.version > old_revision
                && write.record.is_some()
            {
                self.log_out(instance);
            }
        }
    }

    /// Applies the next committed change.
    pub fn apply(&self, change: &Committed) {
        self.receive(&change.into());
    }

    /// Calls a function with the node's replica, which stays locked for reading during the call.
    pub fn read<T>(&self, reader: impl FnOnce(&Replica) -> T) -> T {
        reader(&self.replica.read())
    }

    /// Ends a process's login on this node. The process may have sent its logout to another node.
    fn log_out(&self, instance: InstanceId) {
        self.journal.clear_logins(instance);
        for process_group in self.process_groups() {
            process_group.log_out(instance);
        }
    }

    /// Waits until a revision has reached every node that may respond to clients. A response that reveals the
    /// revision must wait for this, or the client could miss the change on another node. [`Revision::MAX`]
    /// means this node's latest revision.
    pub(crate) fn wait_for_replication(&self, revision: Revision) {
        // Usually all nodes already have the revision. Checking that first avoids the lock that
        // `self.revision()` takes.
        let synced = self.cluster_handle.synced_revision();
        if revision <= synced {
            return;
        }

        let revision = revision.min(self.revision());
        if revision > synced {
            self.cluster_handle.sync(revision);
        }
    }

    /// Returns the number of the last applied change.
    pub fn revision(&self) -> Revision {
        self.replica.read().revision()
    }

    /// Starts the audit log. `new_log` selects the first events of a new log, and is `None` if the sink
    /// continues an existing log.
    ///
    /// Call this method before the node serves clients, because earlier requests aren't logged. Only the
    /// first call has an effect.
    ///
    /// # Errors
    ///
    /// Fails if [`AuditSink::write`] fails.
    pub fn start_audit_log(&self, sink: Arc<dyn AuditSink>, new_log: Option<Beginning>) -> Result<()> {
        let events = new_log.map(|kind| audit::beginning(kind, &self.replica.read())).unwrap_or_default();
        let is_first_call = self.journal.start(sink);
        if !is_first_call {
            return Ok(());
        }
        self.journal.write(&events)
    }

    /// Ends the audit log of a node that is removed from its cluster.
    ///
    /// # Errors
    ///
    /// Fails if [`AuditSink::write`] fails.
    pub fn end_audit_log(&self) -> Result<()> {
        self.journal.write(&[audit::end()])
    }

    /// Returns the number of times that the node has started, including this start.
    pub fn boot(&self) -> u64 {
        self.boot
    }

    /// Returns the cluster's serial number, as reported to clients.
    pub fn serial(&self) -> &str {
        &self.serial
    }

    /// Returns the cluster's name.
    pub(crate) fn cluster_name(&self) -> &str {
        &self.cluster_name
    }

    /// Returns the node's number.
    pub fn id(&self) -> NodeId {
        self.id
    }

    /// Returns the number of open connections.
    pub fn connection_count(&self) -> usize {
        self.process_groups.lock().values().map(|process_group| process_group.connection_count()).sum()
    }

    /// Returns the information about the cluster that any client can read without a login.
    pub fn info(&self) -> ClusterInfo {
        let (members, epoch) = self.cluster_handle.members();

        // The default user's failed logins are read in two steps, because `uncommitted_failures` must be
        // called without a lock on the replica.
        let default_user = self.read(|replica| replica.policy()?.default_user.clone());
        let uncommitted =
            default_user.as_ref().map_or(0, |name| self.uncommitted_failures(Role::CryptoUser, name));

        let replica = self.replica.read();
        let committed =
            default_user.as_ref().map_or(0, |name| self.committed_failures(&replica, Role::CryptoUser, name));
        let failures = committed.saturating_add(uncommitted);
        let limits = PasswordLimits::of(replica.profile_settings());

        ClusterInfo {
            name: self.cluster_name.clone(),
            label: replica.policy().map_or_else(|| self.cluster_name.clone(), |policy| policy.label.clone()),
            serial: self.serial.clone(),
            profile: replica.profile(),
            cloudhsm_options: replica.profile_settings().cloudhsm_options,
            initialized: replica.is_initialized(),
            default_user,
            default_user_failing: failures > 0,
            default_user_final_try: failures.checked_add(1) == Some(limits.failures),
            default_user_locked: failures >= limits.failures,
            min_password: limits.min,
            max_password: limits.max,
            members,
            epoch,
            is_limited: self.is_limited.load(Ordering::Relaxed),
        }
    }

    /// Returns whether the node receives its cluster's changes. If the result differs from that of the
    /// previous call, this method also writes a line to the daemon's log.
    pub fn is_connected(&self) -> bool {
        let connected = self.cluster_handle.is_connected();

        // Every request gets here, so `logged_as_disconnected` is read first to avoid an atomic write. If
        // several threads see a change, the swap lets only one of them log it.
        let disconnected = !connected;
        let has_changed = self.logged_as_disconnected.load(Ordering::Relaxed) != disconnected
            && self.logged_as_disconnected.swap(disconnected, Ordering::Relaxed) != disconnected;

        if has_changed {
            let node = self.id.0;
            if connected {
                tracing::info!(node, "the node is connected to its cluster again");
            } else {
                tracing::warn!(
                    node,
                    "the node is disconnected from its cluster, so its state may be out of date"
                );
            }
        }
        connected
    }

    /// Returns a copy of the list of process groups, so that new connections needn't wait while the caller
    /// iterates.
    pub(crate) fn process_groups(&self) -> Vec<Arc<ProcessGroup>> {
        self.process_groups.lock().values().cloned().collect()
    }

    pub(crate) fn profile(&self) -> Profile {
        self.replica.read().profile()
    }

    /// Returns a handle for a new session object.
    pub(crate) fn new_session_handle(&self) -> Result<Handle> {
        let serial = self.next_object_serial.fetch_add(1, Ordering::Relaxed);
        let serial = u32::try_from(serial).map_err(|_| {
            Error::new(
                ReturnCode::DEVICE_MEMORY,
                "the node has no handles left for session objects: restart the daemon",
            )
        })?;
        Ok(Handle::session(self.id, self.boot, serial))
    }

    /// Removes a closed connection. After the last connection of a process, also deletes the process's quorum
    /// tokens.
    pub(crate) fn disconnect(&self, process_group: &ProcessGroup, hello: &Hello) {
        let mut process_groups = self.process_groups.lock();
        let is_group_empty = process_group.disconnect(hello);
        if !process_group.has_process(hello.instance) {
            self.client_count.fetch_sub(1, Ordering::Relaxed);
        }
        if is_group_empty {
            process_groups.remove(&hello.process_group);
        }
        drop(process_groups);

        // A crashed node can't clean up, so the client's departure is neither logged nor committed.
        if self.crashed.load(Ordering::SeqCst) {
            return;
        }

        self.journal.remove_connection(hello);
        if !process_group.has_process(hello.instance) {
            self.delete_process_tokens(hello.instance);
        }
    }
}
