//! A node: its replica of the cluster's state, and its clients.

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

use parking_lot::{Mutex, RwLock};
use strongroom_crypto::password::HashCost;
use strongroom_model::{
    Error, Handle, Limits, NodeId, Profile, ProfileSettings, Quirk, Result, ReturnCode, Role, limits,
};
use strongroom_wire::{ClusterInfo, Hello, InstanceId, Welcome, common_protocol};

use crate::audit::{self, AuditSink, Beginning, Journal};
use crate::requests::connection::Connection;
use crate::sessions::counters::{Memory, SessionKeys};
use crate::sessions::process_group::ProcessGroup;
use crate::state::{ClusterHandle, Committed, MaskingKeys, RecordKey, Replica, Revision, Update};
use crate::users::NodeAuthState;

/// A source of the time.
pub trait Clock: Send + Sync {
    /// Returns the time in seconds since 1970.
    fn now(&self) -> u64;
}

/// What the nodes of a token in SoftHSM's place need of their daemon.
pub trait TokenHost: Send + Sync {
    /// Returns whether clients imitate another device. Its twin builds on the rules of `standard`.
    fn has_twin(&self) -> bool;

    /// Decrypts what a PIN protects, if it's right. A node calls this before it checks that PIN, and holds no
    /// lock meanwhile.
    ///
    /// # Errors
    ///
    /// The token is damaged.
    fn unlock(&self, role: Role, pin: &[u8]) -> Result<()>;
}

/// The parts of a new node.
pub struct NodeParts {
    /// The node's number.
    pub id: NodeId,
    /// How often the node has started, this time included; below [`Handle::MAX_BOOTS`]. It's part of the handles of session
    /// objects, so that none is used again.
    pub boot: u64,
    /// The cluster's name.
    pub cluster: String,
    /// The cluster's serial number.
    pub serial: String,
    /// The connection to the cluster.
    pub cluster_handle: Arc<dyn ClusterHandle>,
    /// The clock.
    pub clock: Arc<dyn Clock>,
    /// The cost of password hashes.
    pub hash_cost: HashCost,
    /// The cluster's masking key.
    pub masking: Arc<MaskingKeys>,
    /// The cluster's state at the start.
    pub replica: Replica,
}

/// One HSM.
pub struct Node {
    pub(crate) id: NodeId,
    boot: u64,
    cluster: String,
    serial: String,
    pub(crate) cluster_handle: Arc<dyn ClusterHandle>,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) hash_cost: HashCost,
    pub(crate) masking: Arc<MaskingKeys>,
    pub(crate) replica: RwLock<Replica>,
    pub(crate) journal: Journal,
    /// State of users that isn't replicated.
    pub(crate) auth: NodeAuthState,
    process_groups: Mutex<HashMap<InstanceId, Arc<ProcessGroup>>>,
    next_session_object: AtomicU64,
    /// The session objects with lower numbers ended in [`Self::lose_session_state`].
    lost_session_objects: AtomicU64,
    /// The session keys of all clients.
    pub(crate) session_keys: Arc<SessionKeys>,
    /// The memory that all clients use between their calls.
    pub(crate) memory: Arc<Memory>,
    /// The number of connected processes; changed only while `process_groups` is locked.
    clients: AtomicUsize,
    /// Whether the daemon's log says that the node is disconnected.
    disconnected: AtomicBool,
    /// Whether the node has crashed.
    crashed: AtomicBool,
    /// Whether the daemon limits the node to the capacity of an HSM.
    is_limited: AtomicBool,
    /// Set if the node serves a token in SoftHSM's place.
    pub(crate) token_host: OnceLock<Arc<dyn TokenHost>>,
}

impl Node {
    /// Creates a node.
    pub fn new(parts: NodeParts) -> Arc<Self> {
        let NodeParts { id, boot, cluster, serial, cluster_handle, clock, hash_cost, masking, replica } =
            parts;
        Arc::new(Self {
            id,
            boot,
            cluster,
            serial,
            cluster_handle,
            clock,
            hash_cost,
            masking,
            replica: RwLock::new(replica),
            journal: Journal::default(),
            auth: NodeAuthState::default(),
            process_groups: Mutex::default(),
            next_session_object: AtomicU64::new(1),
            lost_session_objects: AtomicU64::new(0),
            session_keys: Arc::default(),
            memory: Arc::default(),
            clients: AtomicUsize::new(0),
            disconnected: AtomicBool::new(false),
            crashed: AtomicBool::new(false),
            is_limited: AtomicBool::new(false),
            token_host: OnceLock::new(),
        })
    }

    /// Simulates a crash: for connections that end from now on, the node neither deletes quorum tokens nor writes to its audit
    /// log.
    pub fn crash(&self) {
        self.crashed.store(true, Ordering::SeqCst);
    }

    /// Applies SoftHSM's rules for a token with one user: wrong PINs never lock, and every session can change
    /// the public objects.
    pub fn replace_softhsm(&self, host: Arc<dyn TokenHost>) {
        if self.token_host.set(host).is_ok() {
            // A token doesn't store its starts, so chance keeps handles apart from those of earlier daemons.
            let skipped = u32::from_le_bytes(strongroom_crypto::random::bytes()) / 2;
            self.next_session_object.fetch_add(skipped.into(), Ordering::Relaxed);
        }
    }

    pub(crate) fn is_softhsm_mode(&self) -> bool {
        self.token_host.get().is_some()
    }

    /// Returns whether objects have SoftHSM's attributes and values.
    pub(crate) fn imitates_softhsm(&self) -> bool {
        self.token_host.get().is_some_and(|host| !host.has_twin())
    }

    /// Tells clients whether the node has only the capacity of an HSM.
    pub fn set_limited(&self, is_limited: bool) {
        self.is_limited.store(is_limited, Ordering::Relaxed);
    }

    /// Deletes all session objects and ends all multi-part operations, as a restart of the HSM does.
    pub fn lose_session_state(&self) {
        self.lost_session_objects.store(self.next_session_object.load(Ordering::Relaxed), Ordering::Relaxed);
        self.process_groups().iter().for_each(|process_group| process_group.clear());
    }

    /// Returns whether a session object is from before the node's last start, or its last loss of all
    /// session objects.
    pub fn has_lost(&self, handle: Handle) -> bool {
        let serial = u32::try_from(self.lost_session_objects.load(Ordering::Relaxed)).unwrap_or(u32::MAX);
        (Handle::session(self.id, 0, 0)..Handle::session(self.id, self.boot, serial)).contains(&handle)
    }

    /// Connects a client. Dropping the connection ends it, and deletes the client's session objects after its last one.
    ///
    /// # Errors
    ///
    /// `CKR_DEVICE_ERROR` if the client's protocol is too old, `CKR_DEVICE_MEMORY` if the profile allows no more
    /// clients at the same time.
    pub fn connect(self: &Arc<Self>, hello: &Hello) -> Result<(Connection, Welcome)> {
        common_protocol(hello.protocol)?;
        let limit = Limits::of(self.profile()).clients;
        let process_group = {
            let mut process_groups = self.process_groups.lock();
            let known = process_groups
                .get(&hello.process_group)
                .is_some_and(|process_group| process_group.has_process(hello.instance));
            if !known && self.clients.load(Ordering::Relaxed) >= limit {
                return Err(Error::new(
                    ReturnCode::DEVICE_MEMORY,
                    format!("this node has {limit} clients, the maximum for its profile: stop one first"),
                ));
            }
            self.clients.fetch_add(usize::from(!known), Ordering::Relaxed);
            let process_group = Arc::clone(process_groups.entry(hello.process_group).or_default());
            process_group.connect(hello);
            process_group
        };
        self.journal.add_connection(hello.instance);
        let welcome = Welcome { node: self.id, cluster: self.info(), memory_channel: false };
        Ok((Connection::new(Arc::clone(self), process_group, hello.clone()), welcome))
    }

    /// Applies an update from the cluster, and returns the node's revision. Ignores old updates, and those that would leave a gap.
    pub fn receive(&self, update: &Update) -> Revision {
        // Indexing a whole state and dropping the old one takes long, so it happens without the lock.
        let mut whole = (update.base.is_none() && update.is_sound()).then(|| Replica::whole(update));
        let (before, revision, events) = {
            let mut replica = self.replica.write();
            let before = replica.revision();
            let news = update.writes.iter().filter(|write| write.version > before);
            let events = match update.base {
                Some(_) if update.helps(before) => self
                    .journal
                    .replication_events(&replica, news.map(|write| (&write.key, write.record.as_ref()))),
                // A node that copies the whole state doesn't log each record.
                _ => Vec::new(),
            };
            match &mut whole {
                Some(whole) if update.helps(before) => std::mem::swap(&mut *replica, whole),
                _ => _ = replica.update(update),
            }
            (before, replica.revision(), events)
        };
        drop(whole);
        self.journal.write_replication_events(&events);
        if revision > before {
            for write in update.writes.iter().filter(|write| write.version > before) {
                if let (RecordKey::Revocation(instance), Some(_)) = (&write.key, &write.record) {
                    self.log_out(*instance);
                }
            }
        }
        revision
    }

    /// Applies the next committed change.
    pub fn apply(&self, change: &Committed) {
        self.receive(&change.into());
    }

    /// Calls a function with the node's replica.
    pub fn read<T>(&self, look: impl FnOnce(&Replica) -> T) -> T {
        look(&self.replica.read())
    }

    /// Ends a process's login on this node, also if it logged out on another one.
    fn log_out(&self, instance: InstanceId) {
        self.journal.clear_logins(instance);
        self.process_groups().iter().for_each(|process_group| process_group.log_out(instance));
    }

    /// Waits until all nodes that may answer have a change; [`Revision::MAX`] stands for this node's last one.
    pub(crate) fn wait_for_replication(&self, observed: Revision) {
        let settled = self.cluster_handle.settled();
        if observed <= settled {
            return;
        }
        let observed = observed.min(self.revision());
        if observed > settled {
            self.cluster_handle.settle(observed);
        }
    }

    /// Returns the number of the last applied change.
    pub fn revision(&self) -> Revision {
        self.replica.read().revision()
    }

    /// Starts the audit log; `begin` is set for a new log. To be called before the node serves clients, because it doesn't log
    /// earlier requests.
    ///
    /// # Errors
    ///
    /// Those of [`AuditSink::write`].
    pub fn record_to(&self, sink: Arc<dyn AuditSink>, begin: Option<Beginning>) -> Result<()> {
        let events = begin.map(|how| audit::beginning(how, &self.replica.read()));
        if self.journal.start(sink) { self.journal.write(&events.unwrap_or_default()) } else { Ok(()) }
    }

    /// Ends the audit log of a node that is removed from its cluster.
    ///
    /// # Errors
    ///
    /// Those of [`AuditSink::write`].
    pub fn end_record(&self) -> Result<()> {
        self.journal.write(&[audit::end()])
    }

    /// Returns how often the node has started.
    pub fn boot(&self) -> u64 {
        self.boot
    }

    /// Returns the cluster's serial number, as clients get it.
    pub fn serial(&self) -> &str {
        &self.serial
    }

    /// Returns the cluster's name.
    pub(crate) fn cluster_name(&self) -> &str {
        &self.cluster
    }

    /// Returns the node's number.
    pub fn id(&self) -> NodeId {
        self.id
    }

    /// Returns the number of open connections.
    pub fn connection_count(&self) -> usize {
        self.process_groups.lock().values().map(|process_group| process_group.connection_count()).sum()
    }

    /// Returns what anybody can know about the cluster.
    pub fn info(&self) -> ClusterInfo {
        let (members, epoch) = self.cluster_handle.members();
        let default_user = self.read(|replica| replica.policy()?.default_user.clone());
        let default = default_user.as_ref().map(|name| (Role::CryptoUser, name));
        let uncommitted = default.map_or(0, |(role, name)| self.uncommitted_failures(role, name));
        let replica = self.replica.read();
        let policy = replica.policy();
        let recorded = default.map_or(0, |(role, name)| self.recorded_failures(&replica, role, name));
        let failures = recorded.saturating_add(uncommitted);
        let profile = replica.profile();
        let limits = PasswordLimits::of(replica.profile_settings());
        ClusterInfo {
            name: self.cluster.clone(),
            label: policy.map_or_else(|| self.cluster.clone(), |policy| policy.label.clone()),
            serial: self.serial.clone(),
            profile,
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

    /// Returns whether the node receives its cluster's changes. Writes to the daemon's log if that has changed.
    pub fn is_connected(&self) -> bool {
        let connected = self.cluster_handle.is_connected();
        if self.disconnected.load(Ordering::Relaxed) == connected
            && self.disconnected.swap(!connected, Ordering::Relaxed) == connected
        {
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

    /// Returns the process groups, so that nobody waits to connect while the caller uses them.
    pub(crate) fn process_groups(&self) -> Vec<Arc<ProcessGroup>> {
        self.process_groups.lock().values().cloned().collect()
    }

    pub(crate) fn profile(&self) -> Profile {
        self.replica.read().profile()
    }

    /// Returns a handle for a new session object.
    pub(crate) fn new_session_handle(&self) -> Result<Handle> {
        let serial = self.next_session_object.fetch_add(1, Ordering::Relaxed);
        let serial = u32::try_from(serial).map_err(|_| {
            Error::new(
                ReturnCode::DEVICE_MEMORY,
                "the node has no handles left for session objects: restart the daemon",
            )
        })?;
        Ok(Handle::session(self.id, self.boot, serial))
    }

    pub(crate) fn disconnect(&self, process_group: &ProcessGroup, hello: &Hello) {
        let mut process_groups = self.process_groups.lock();
        let is_last = process_group.disconnect(hello);
        self.clients.fetch_sub(usize::from(!process_group.has_process(hello.instance)), Ordering::Relaxed);
        if is_last {
            process_groups.remove(&hello.process_group);
        }
        drop(process_groups);
        if self.crashed.load(Ordering::SeqCst) {
            return;
        }
        self.journal.remove_connection(hello);
        if !process_group.has_process(hello.instance) {
            self.delete_process_tokens(hello.instance);
        }
    }
}

/// A profile's rules for passwords.
#[derive(Clone, Copy, Debug)]
pub struct PasswordLimits {
    /// The shortest password, in bytes.
    pub min: u32,
    /// The longest password, in bytes.
    pub max: u32,
    /// The number of consecutive failed logins that locks a user.
    pub failures: u32,
}

impl PasswordLimits {
    /// Returns the rules of a profile.
    pub fn of(settings: ProfileSettings) -> Self {
        match settings.profile {
            Profile::Standard | Profile::Strict => Self {
                min: limits::MIN_PASSWORD as u32,
                max: limits::MAX_PASSWORD as u32,
                failures: limits::MAX_LOGIN_FAILURES,
            },
            // AWS CloudHSM User Guide, "AWS CloudHSM Quotas" (https://github.com/awsdocs/aws-cloudhsm-user-guide) and "login"
            // (https://docs.aws.amazon.com/cloudhsm/latest/userguide/cloudhsm_cli-login.html): locked after more than 5 failures.
            Profile::CloudHsm => {
                Self { min: if settings.has(Quirk::LongPasswords) { 8 } else { 7 }, max: 32, failures: 6 }
            }
        }
    }

    /// Checks the length of a new password. The error continues a sentence that names the password.
    pub fn check(settings: ProfileSettings, password: &[u8]) -> std::result::Result<(), String> {
        let Self { min, max, .. } = Self::of(settings);
        let length = strongroom_crypto::password::typed(password).len();
        if (min as usize..=max as usize).contains(&length) {
            return Ok(());
        }

        let rule = format!("must have {min} to {max} bytes");
        if settings.has(Quirk::LongPasswords) && length + 1 == min as usize {
            return Err(format!("{rule}; {}", Quirk::LongPasswords.remedy()));
        }
        Err(rule)
    }
}
