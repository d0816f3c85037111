//! The client of one cluster.

mod authentication;
pub(crate) mod login;
pub(crate) mod state;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::time::Instant;

use strongroom_model::{NodeId, Result, ReturnCode};
use strongroom_wire::{ClusterInfo, InstanceId, Request};

use crate::calls::failures::Reports;
use crate::calls::removals::KnownRemovals;
use crate::calls::watch::Watch;
use crate::client::state::State;
use crate::config::ClusterConfig;
use crate::connection::NOBODY;
use crate::connection::bulk::BulkRequests;
use crate::connection::wait::{OwnCacheLine, Wait};
use crate::fork_safe::ForkSafeLock;
use crate::nodes::selection;
pub use crate::nodes::selection::Route;
use crate::output::log::{Level, Log, LogFn};
pub use crate::send::{NodeResponse, Patience, SendOptions};

/// The value of `renew_at` without a ticket.
const NEVER: u64 = u64::MAX;
/// How long caches may rely on a revision before the client asks a node again, in milliseconds.
const MAX_REVISION_AGE_MS: u64 = 1000;

/// The client of one cluster. It has the connections to the nodes and the login of this process.
///
/// Any number of threads may use it at the same time. Their requests don't wait for each other.
#[derive(Debug)]
pub struct Client {
    pub(crate) config: ClusterConfig,
    pub(crate) log: Log,
    /// `None` if the operating system provided no random bytes. The client then can't connect.
    pub(crate) instance: Option<InstanceId>,
    pub(crate) process_group: Option<InstanceId>,
    pub(crate) state: ForkSafeLock<State>,
    /// The generation of the login in `state`.
    pub(crate) generation: AtomicU64,
    /// The generation of the last login.
    generations: AtomicU64,
    /// When to renew the ticket, in milliseconds since `created`.
    renew_at: AtomicU64,
    /// The highest revision of the cluster's state in an answer, plus `earlier`.
    pub(crate) revision: AtomicU64,
    /// When the client last asked a node for the revision, in milliseconds since `created`.
    revision_checked_at: AtomicU64,
    /// Added to the revisions of nodes, so that they keep growing if another cluster replaces this one.
    pub(crate) earlier: AtomicU64,
    /// The number of the last change of members that the client knows.
    pub(crate) epoch: AtomicU64,
    /// Counts requests, so that nodes take turns.
    pub(crate) turn: OwnCacheLine<AtomicUsize>,
    /// How much of a turn a request takes: 1, or [`selection::RUN`] if each goes to the next node.
    pub(crate) step: AtomicUsize,
    /// True if the client has ever reached the cluster.
    pub(crate) established: AtomicBool,
    /// True if [`Self::probe_patiently`] has timed out since the last connection.
    pub(crate) missed: AtomicBool,
    pub(crate) wait: Wait,
    pub(crate) bulk_requests: BulkRequests,
    pub(crate) watch: Watch,
    pub(crate) removals: KnownRemovals,
    pub(crate) reports: Reports,
    created: Instant,
}

impl Client {
    /// Creates a client. It connects when the first request is sent.
    pub fn new(config: ClusterConfig) -> Self {
        let instance = random_id();
        let state = State::new(&config);
        let watch = Watch::default();
        watch.find_page(&config);
        Self::with(config, Log::NONE, instance, instance, state, watch)
    }

    fn with(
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
            generation: AtomicU64::new(NOBODY),
            generations: AtomicU64::new(NOBODY),
            renew_at: AtomicU64::new(NEVER),
            revision: AtomicU64::new(0),
            revision_checked_at: AtomicU64::new(0),
            earlier: AtomicU64::new(0),
            epoch: AtomicU64::new(0),
            turn: OwnCacheLine(AtomicUsize::new(first_turn(instance))),
            step: AtomicUsize::new(1),
            established: AtomicBool::new(false),
            missed: AtomicBool::new(false),
            wait: Wait::new(config.spin_us, config.call_timeout()),
            bulk_requests: BulkRequests::default(),
            watch,
            removals: KnownRemovals::default(),
            reports: Reports::default(),
            created: Instant::now(),
            config,
        }
    }

    /// Makes the client log to `log`.
    #[must_use]
    pub fn log_to(mut self, log: LogFn) -> Self {
        self.log = Log::to(log);
        self
    }

    /// Returns the client's configuration.
    pub fn config(&self) -> &ClusterConfig {
        &self.config
    }

    /// Asks any node about the cluster, without waiting for a daemon that is down.
    ///
    /// # Errors
    ///
    /// `CKR_TOKEN_NOT_PRESENT` if no node can be reached; the message says how to start one.
    pub fn probe(&self) -> Result<Arc<ClusterInfo>> {
        self.ask_for_cluster(Patience::Probe)
    }

    /// Asks any node about the cluster. If the client has reached the cluster before, it waits up to
    /// `reconnect_ms` for a daemon that restarts. It does so only once until the daemon is back, so that an
    /// application that polls for the cluster isn't held up each time.
    ///
    /// # Errors
    ///
    /// As [`Self::probe`].
    pub fn probe_patiently(&self) -> Result<Arc<ClusterInfo>> {
        if self.missed.load(Ordering::Relaxed) {
            return self.probe();
        }
        match self.ask_for_cluster(Patience::Reconnect) {
            Err(error) if error.code == ReturnCode::DEVICE_ERROR => {
                self.missed.store(true, Ordering::Relaxed);
                self.probe()
            }
            found => found,
        }
    }

    fn ask_for_cluster(&self, patience: Patience) -> Result<Arc<ClusterInfo>> {
        let response =
            self.send(&Request::Info, SendOptions { patience, ..SendOptions::default() })?.response;
        Ok(self.learn(response.into_cluster()?))
    }

    /// Returns what the client knows about the cluster, if it has reached it before. Does no I/O.
    pub fn cluster(&self) -> Option<Arc<ClusterInfo>> {
        self.state.read().cluster.clone()
    }

    /// Returns the highest revision of the cluster's state in an answer. It keeps growing if another cluster
    /// replaces this one.
    pub fn revision(&self) -> u64 {
        self.revision.load(Ordering::Acquire)
    }

    /// Returns the revision as [`Self::revision`] does, after asking a node if the last check is a second
    /// old. A cache that compares revisions thereby notices changes by other processes.
    pub fn recent_revision(&self) -> u64 {
        let now = self.now_ms();
        if now.saturating_sub(self.revision_checked_at.load(Ordering::Acquire)) >= MAX_REVISION_AGE_MS {
            // If no node responds, the operation that needs the cache reports that with its own request.
            let options = SendOptions { patience: Patience::TryOnce, ..SendOptions::default() };
            let _ = self.send(&Request::Ping, options);
            self.revision_checked_at.store(now, Ordering::Release);
        }
        self.revision()
    }

    /// Returns the nodes on which a session created objects or began multi-part operations.
    pub fn used_nodes_for_session(&self, session: u64) -> Vec<NodeId> {
        self.state.read().sessions.get(&session).cloned().unwrap_or_default()
    }

    /// Returns the nodes that may have session objects that this process can see: those on which its own
    /// sessions or the processes that it was forked from created some. A search has to ask each of them.
    pub fn used_nodes(&self) -> Vec<NodeId> {
        self.state.read().used_nodes().into_iter().collect()
    }

    /// Closes a session on the nodes on which it created something. A node that can't be reached has lost
    /// that anyway.
    pub fn close_session(&self, session: u64) {
        if !self.state.read().sessions.contains_key(&session) {
            return;
        }
        let nodes = self.state.write(|state| state.sessions.remove(&session)).unwrap_or_default();
        for node in nodes {
            let options = SendOptions {
                route: Route::Node(node),
                session,
                patience: Patience::Probe,
                ..SendOptions::default()
            };
            if let Err(error) = self.send(&Request::CloseSession, options) {
                self.log.say(Level::Debug, format_args!("can't close a session on node {}: {error}", node.0));
            }
        }
    }

    /// Closes all sessions that have created something.
    pub fn close_sessions(&self) {
        let sessions: Vec<u64> = self.state.read().sessions.keys().copied().collect();
        sessions.into_iter().for_each(|session| self.close_session(session));
    }

    /// Waits until no other thread changes the client's state, and keeps them from doing so. The thread that
    /// forks calls this before the fork. It takes microseconds, and never more than a fraction of a second.
    pub fn before_fork(&self) {
        self.state.stop_writers();
    }

    /// Lets other threads change the state again. The parent calls this after the fork, once for each
    /// [`Self::before_fork`].
    pub fn after_fork_parent(&self) {
        self.state.resume_writers();
    }

    /// Creates the client for a forked child; the child calls it. The new client is another instance of the
    /// same process group, with its own connections. It closes the inherited ones without a message when a
    /// node has accepted it, and exchanges the parent's ticket for its own with its first request.
    pub fn fork_child(&self) -> Self {
        let state = match self.state.read_in_child() {
            Some(state) => state.in_child(),
            None => {
                self.log.say(
                    Level::Warn,
                    format_args!("the process forked while another thread changed the login; log in again"),
                );
                State::new(&self.config)
            }
        };
        let generation = state.login.as_ref().map_or(NOBODY, |login| login.generation);
        let watch = self.watch.in_child();
        let mut child =
            Self::with(self.config.clone(), self.log, random_id(), self.process_group, state, watch);
        child.removals = self.removals.in_child();
        child.generation.store(generation, Ordering::Release);
        child.generations.store(generation, Ordering::Release);
        child.renew_at.store(if generation == NOBODY { NEVER } else { 0 }, Ordering::Release);
        child.revision.store(self.revision(), Ordering::Release);
        child.earlier.store(self.earlier.load(Ordering::Acquire), Ordering::Release);
        child.epoch.store(self.epoch.load(Ordering::Acquire), Ordering::Release);
        child.step.store(self.step.load(Ordering::Relaxed), Ordering::Relaxed);
        child.established.store(self.established.load(Ordering::Acquire), Ordering::Release);
        child
    }

    /// Returns the milliseconds since the client was created.
    pub(crate) fn now_ms(&self) -> u64 {
        u64::try_from(self.created.elapsed().as_millis()).unwrap_or(NEVER - 1)
    }

    /// Stores what a node reported about the cluster, unless another node has reported something newer.
    pub(crate) fn learn(&self, info: ClusterInfo) -> Arc<ClusterInfo> {
        let info = Arc::new(info);
        self.watch.find_page(&self.config);
        let replaced = self.state.write(|state| {
            let known = state.cluster.as_ref().filter(|known| known.serial == info.serial);
            if known.is_some_and(|known| known.epoch > info.epoch) {
                return false;
            }
            let replaced = known.is_none() && state.cluster.is_some();
            if replaced {
                let earlier = self.revision().saturating_add(1);
                self.earlier.store(earlier, Ordering::Release);
                self.revision.store(earlier, Ordering::Release);
            }
            self.epoch.store(info.epoch, Ordering::Release);
            let is_in_turn = info.is_limited || self.has_plan();
            self.step.store(if is_in_turn { selection::RUN } else { 1 }, Ordering::Relaxed);
            state.node_pools = selection::follow(&state.node_pools, &info.members, self.config.tls.is_some());
            state.cluster = Some(Arc::clone(&info));
            replaced
        });
        if replaced {
            let Self { config: ClusterConfig { name, .. }, .. } = self;
            self.log.say(
                Level::Warn,
                format_args!("another cluster has replaced {name:?}: its serial number is {}", info.serial),
            );
        }
        info
    }
}

/// Returns the first turn. It's different in each process, so that short-lived ones don't all use the first
/// node.
fn first_turn(instance: Option<InstanceId>) -> usize {
    instance.map_or(0, |InstanceId(id)| usize::from(id[0]) * selection::RUN)
}

fn random_id() -> Option<InstanceId> {
    let mut id = [0; 16];
    getrandom::fill(&mut id).ok().map(|()| InstanceId(id))
}
