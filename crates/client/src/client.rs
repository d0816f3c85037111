//! [`Client`], the handle to one cluster: its shared state, its view of the cluster, its sessions and its
//! behavior across a fork. `send.rs` has the methods that send requests.
//!
//! The client keeps track of three values that nodes send:
//!
//! - The *ticket* proves a login, and is presented to nodes in place of the password.
//! - The *revision* grows with each change to the cluster's state. Caches are valid until it changes.
//! - The *membership epoch* is the version of the cluster's list of nodes.

mod authentication;
pub(crate) mod login;
pub(crate) mod state;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Instant;

use strongroom_model::{NodeId, Result, ReturnCode};
use strongroom_wire::{ClusterInfo, InstanceId, Request};

use crate::calls::failures::Reports;
use crate::calls::removals::KnownRemovals;
use crate::calls::watch::Watch;
use crate::client::state::State;
use crate::config::ClusterConfig;
use crate::connection::NO_LOGIN;
use crate::connection::bulk::BulkLimiter;
use crate::connection::wait::WaitStrategy;
use crate::fork_safe::ForkSafeLock;
use crate::nodes::round_robin::RoundRobin;
use crate::nodes::selection::{self, Route};
use crate::output::log::{Level, Log, LogFn};
use crate::send::{ReconnectPolicy, SendOptions};

/// The value of `renew_at_ms` while there is no ticket to renew.
const NEVER: u64 = u64::MAX;
/// The value of `renew_at_ms` that makes the next request renew the ticket.
const IMMEDIATELY: u64 = 0;
/// How long caches may rely on a revision before the client checks it with a node again, in milliseconds.
const MAX_REVISION_AGE_MS: u64 = 1000;

/// The client of one cluster. It owns the connections to the nodes, and the login of this process.
///
/// Any number of threads may use a client at the same time. Their requests run concurrently.
#[derive(Debug)]
pub struct Client {
    pub(crate) config: ClusterConfig,
    pub(crate) log: Log,
    /// The random ID of this process. It's `None` if the operating system provided no random bytes, in which
    /// case the client can't connect.
    pub(crate) instance: Option<InstanceId>,
    /// The ID of the process that created the original client. Forked children inherit this ID, and all
    /// processes that have it share their session objects.
    pub(crate) process_group: Option<InstanceId>,
    pub(crate) state: ForkSafeLock<State>,

    /// The generation of the login in `state`, copied here so that requests can read it without the lock.
    pub(crate) login_generation: AtomicU64,
    /// The highest login generation that has been assigned. A logout resets only `login_generation`.
    last_login_generation: AtomicU64,
    /// When to renew the ticket, in milliseconds since `created`.
    renew_at_ms: AtomicU64,

    /// The highest revision that any reply has contained, plus `revision_offset`.
    pub(crate) revision: AtomicU64,
    /// When the client last checked the revision with a node, in milliseconds since `created`.
    revision_checked_at_ms: AtomicU64,
    /// The amount that is added to the revisions in replies. It's 0 unless another cluster has replaced the
    /// original one at the same address, and it keeps `revision` from going backward in that case.
    pub(crate) revision_offset: AtomicU64,
    /// The latest membership epoch that the client knows.
    pub(crate) epoch: AtomicU64,

    pub(crate) round_robin: RoundRobin,
    /// Whether the client has ever connected to a node.
    pub(crate) has_connected: AtomicBool,
    /// Whether [`Self::probe_with_reconnect`] has timed out since the last successful connection.
    pub(crate) reconnect_timed_out: AtomicBool,
    pub(crate) wait: WaitStrategy,
    pub(crate) bulk_limiter: BulkLimiter,

    pub(crate) watch: Watch,
    pub(crate) removals: KnownRemovals,
    pub(crate) reports: Reports,
    created: Instant,
}

impl Client {
    /// Creates a client. The first request opens the first connection.
    pub fn new(config: ClusterConfig) -> Self {
        let instance = random_id();
        let state = State::new(&config);
        let watch = Watch::default();
        watch.find_page(&config);

        // A process that wasn't forked starts a new process group.
        let process_group = instance;
        Self::from_parts(config, Log::NONE, instance, process_group, state, watch)
    }

    fn from_parts(
        config: ClusterConfig,
        log: Log,
        instance: Option<InstanceId>,
        process_group: Option<InstanceId>,
        state: State,
        watch: Watch,
    ) -> Self {
        Self {
            log,
            instance,
            process_group,
            state: ForkSafeLock::new(state),
            login_generation: AtomicU64::new(NO_LOGIN),
            last_login_generation: AtomicU64::new(NO_LOGIN),
            renew_at_ms: AtomicU64::new(NEVER),
            revision: AtomicU64::new(0),
            revision_checked_at_ms: AtomicU64::new(0),
            revision_offset: AtomicU64::new(0),
            epoch: AtomicU64::new(0),
            round_robin: RoundRobin::new(instance),
            has_connected: AtomicBool::new(false),
            reconnect_timed_out: AtomicBool::new(false),
            wait: WaitStrategy::new(config.spin_us, config.call_timeout()),
            bulk_limiter: BulkLimiter::default(),
            watch,
            removals: KnownRemovals::default(),
            reports: Reports::default(),
            created: Instant::now(),
            config,
        }
    }

    /// Sets the function that receives the client's log messages.
    #[must_use]
    pub fn log_to(mut self, log: LogFn) -> Self {
        self.log = Log::new(log);
        self
    }

    /// Returns the client's configuration.
    pub fn config(&self) -> &ClusterConfig {
        &self.config
    }

    /// Fetches information about the cluster from any node, without waiting for a daemon that is down.
    ///
    /// # Errors
    ///
    /// Returns `CKR_TOKEN_NOT_PRESENT` if no node is reachable. The message explains how to start the daemon.
    pub fn probe(&self) -> Result<Arc<ClusterInfo>> {
        self.fetch_cluster(ReconnectPolicy::Probe)
    }

    /// Like [`Self::probe`], but waits up to `reconnect_ms` for a restarting daemon if the client has reached
    /// the cluster before.
    ///
    /// The client waits only once per outage, so that an application that polls for the cluster isn't delayed
    /// every time.
    ///
    /// # Errors
    ///
    /// Returns `CKR_TOKEN_NOT_PRESENT` if no node is reachable.
    pub fn probe_with_reconnect(&self) -> Result<Arc<ClusterInfo>> {
        if self.reconnect_timed_out.load(Ordering::Relaxed) {
            return self.probe();
        }

        match self.fetch_cluster(ReconnectPolicy::Reconnect) {
            // The wait has timed out. Probe once more, to report the token as absent instead of as failed.
            Err(error) if error.code == ReturnCode::DEVICE_ERROR => {
                self.reconnect_timed_out.store(true, Ordering::Relaxed);
                self.probe()
            }
            result => result,
        }
    }

    fn fetch_cluster(&self, reconnect: ReconnectPolicy) -> Result<Arc<ClusterInfo>> {
        let options = SendOptions { reconnect, ..SendOptions::default() };
        let info = self.send(&Request::Info, options)?.response.into_cluster()?;
        Ok(self.update_cluster(info))
    }

    /// Returns the cached information about the cluster, or `None` if the client has never reached it.
    pub fn cluster(&self) -> Option<Arc<ClusterInfo>> {
        self.state.read().cluster.clone()
    }

    /// Returns the highest revision of the cluster's state that the client has seen. The value keeps growing
    /// even if another cluster replaces this one.
    pub fn revision(&self) -> u64 {
        self.revision.load(Ordering::Acquire)
    }

    /// Like [`Self::revision`], but first checks with a node if the last check is at least a second old. A
    /// cache that compares these revisions therefore notices changes by other processes.
    pub fn recent_revision(&self) -> u64 {
        let now = self.now_ms();
        let age = now.saturating_sub(self.revision_checked_at_ms.load(Ordering::Acquire));

        if age >= MAX_REVISION_AGE_MS {
            // Every reply updates `revision`, so the response itself isn't needed. An error can be ignored
            // too, because the operation that uses the cache will fail on its own.
            let options = SendOptions { reconnect: ReconnectPolicy::TryOnce, ..SendOptions::default() };
            let _ = self.send(&Request::Ping, options);
            self.revision_checked_at_ms.store(now, Ordering::Release);
        }
        self.revision()
    }

    /// Returns the nodes on which a session has created objects or started multi-part operations.
    pub fn used_nodes_for_session(&self, session: u64) -> Vec<NodeId> {
        self.state.read().sessions.get(&session).cloned().unwrap_or_default()
    }

    /// Returns the nodes that may hold session objects of this process, or of the processes that it was
    /// forked from. A search must query each of these nodes.
    pub fn used_nodes(&self) -> Vec<NodeId> {
        self.state.read().used_nodes().into_iter().collect()
    }

    /// Closes a session on each node where it has state. Errors are only logged, because an unreachable node
    /// has lost that state anyway.
    pub fn close_session(&self, session: u64) {
        // Check under the read lock first, so that a session without state doesn't need the write lock.
        if !self.state.read().sessions.contains_key(&session) {
            return;
        }

        let nodes = self.state.write(|state| state.sessions.remove(&session)).unwrap_or_default();
        for node in nodes {
            let options = SendOptions { session, ..SendOptions::probe(Route::Node(node)) };
            if let Err(error) = self.send(&Request::CloseSession, options) {
                self.log
                    .write(Level::Debug, format_args!("can't close a session on node {}: {error}", node.0));
            }
        }
    }

    /// Closes all sessions that have state on any node.
    pub fn close_sessions(&self) {
        let sessions: Vec<u64> = self.state.read().sessions.keys().copied().collect();
        for session in sessions {
            self.close_session(session);
        }
    }

    /// Blocks changes to the client's state, and waits for the changes in progress. The forking thread calls
    /// this before the fork. It normally takes microseconds, and never more than a fraction of a second.
    pub fn before_fork(&self) {
        self.state.stop_writers();
    }

    /// Allows changes to the state again. The parent calls this after the fork, once for each
    /// [`Self::before_fork`].
    pub fn after_fork_parent(&self) {
        self.state.resume_writers();
    }

    /// Creates the client for a forked child. Call this in the child.
    ///
    /// The new client has its own instance ID but the parent's process group, and opens its own connections.
    /// Once a node has accepted such a connection, the client silently closes the inherited connections to
    /// that node. The client's first request exchanges the parent's ticket for a new one.
    pub fn fork_child(&self) -> Self {
        let state = match self.state.read_in_child() {
            Some(state) => state.in_child(),
            None => {
                self.log.write(
                    Level::Warn,
                    format_args!("the process forked while another thread changed the login; log in again"),
                );
                State::new(&self.config)
            }
        };
        let generation = state.login.as_ref().map_or(NO_LOGIN, |login| login.generation);

        let watch = self.watch.in_child();
        let mut child =
            Self::from_parts(self.config.clone(), self.log, random_id(), self.process_group, state, watch);
        child.removals = self.removals.in_child();

        child.login_generation.store(generation, Ordering::Release);
        child.last_login_generation.store(generation, Ordering::Release);

        // A ticket is the proof of a login. If the child has inherited one, its first request renews it, so
        // that the child gets its own.
        let renew_at_ms = if generation == NO_LOGIN { NEVER } else { IMMEDIATELY };
        child.renew_at_ms.store(renew_at_ms, Ordering::Release);

        child.revision.store(self.revision(), Ordering::Release);
        child.revision_offset.store(self.revision_offset.load(Ordering::Acquire), Ordering::Release);
        child.epoch.store(self.epoch.load(Ordering::Acquire), Ordering::Release);
        child.round_robin.set_switches_every_request(self.round_robin.switches_every_request());
        child.has_connected.store(self.has_connected.load(Ordering::Acquire), Ordering::Release);
        child
    }

    /// Returns the number of milliseconds since the client was created. The result is less than [`NEVER`].
    pub(crate) fn now_ms(&self) -> u64 {
        u64::try_from(self.created.elapsed().as_millis()).unwrap_or(NEVER - 1)
    }

    /// Stores a node's information about the cluster and updates the list of nodes, unless the client already
    /// has newer information.
    pub(crate) fn update_cluster(&self, info: ClusterInfo) -> Arc<ClusterInfo> {
        let info = Arc::new(info);
        self.watch.find_page(&self.config);

        let was_replaced = self.state.write(|state| self.store_cluster(state, &info));
        if was_replaced {
            let name = &self.config.name;
            self.log.write(
                Level::Warn,
                format_args!("another cluster has replaced {name:?}: its serial number is {}", info.serial),
            );
        }
        info
    }

    /// Implements the step of [`Self::update_cluster`] that needs the write lock. Returns whether `info`
    /// describes a different cluster than the client knew before.
    fn store_cluster(&self, state: &mut State, info: &Arc<ClusterInfo>) -> bool {
        let was_replaced = state.cluster.as_ref().is_some_and(|known| known.serial != info.serial);
        let is_outdated = state.cluster.as_ref().is_some_and(|known| known.epoch > info.epoch);

        // Ignore information that is older than what the client has. That doesn't apply if another cluster
        // has replaced the known one, because the epochs of different clusters can't be compared.
        if is_outdated && !was_replaced {
            return false;
        }

        // The new cluster's revisions may be lower than the old cluster's. Continue above the highest
        // revision seen so far, so that caches see a change.
        if was_replaced {
            let offset = self.revision().saturating_add(1);
            self.revision_offset.store(offset, Ordering::Release);
            self.revision.store(offset, Ordering::Release);
        }

        self.epoch.store(info.epoch, Ordering::Release);

        // Switch nodes after every request in two cases. If the nodes have a limited capacity, switching
        // spreads the load. Under a fault plan, it makes each call's node predictable.
        self.round_robin.set_switches_every_request(info.is_limited || self.has_plan());
        let has_tls = self.config.tls.is_some();
        state.node_pools = selection::update_pools(&state.node_pools, &info.members, has_tls);
        state.cluster = Some(Arc::clone(info));
        was_replaced
    }
}

fn random_id() -> Option<InstanceId> {
    let mut id = [0; 16];
    getrandom::fill(&mut id).ok().map(|()| InstanceId(id))
}
