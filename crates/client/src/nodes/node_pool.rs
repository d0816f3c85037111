//! One node from the client's point of view: its address, its idle connections, and its recent failures.
//!
//! A caller prefers the connection that was last used on its own core. The node's thread for that connection
//! went to sleep on the same core, so neither side has to wake a thread on another core.

use std::fmt;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};

use strongroom_model::NodeId;

use crate::config::Endpoint;
use crate::connection::batching::RequestBatcher;
use crate::connection::dial::Address;
use crate::connection::{Connection, HELLO_TIMEOUT};
use crate::sync::lock;

/// How long the client avoids a node after its first failure, in milliseconds. Each further failure doubles
/// the backoff.
const INITIAL_BACKOFF_MS: u64 = 100;
/// The maximum time for which the client avoids a failed node, in milliseconds.
const MAX_BACKOFF_MS: u64 = 10_000;
/// The number of earlier failures at which the next failure gets the maximum backoff, because doubling
/// [`INITIAL_BACKOFF_MS`] this many times exceeds [`MAX_BACKOFF_MS`].
const FAILURES_FOR_MAX_BACKOFF: u32 = 7;
/// A refused connection that takes at least this many milliseconds is treated like a timeout, because it
/// costs about as much. Windows reports a closed port on another machine only after it has retransmitted its
/// SYN for a second or two.
const SLOW_REFUSAL_MS: u64 = 900;
/// The maximum number of idle connections, so that a burst of requests doesn't permanently use up the
/// process's file descriptors.
const MAX_IDLE_CONNECTIONS: usize = 64;
/// The value of `NodePool::node` while the node's ID is unknown.
const UNKNOWN_NODE: u32 = u32::MAX;

/// A node's pool of idle connections, and its backoff state.
///
/// All times are in milliseconds since the client was created. Some methods take the current time as a
/// closure, which they call only if the node has failed. Requests to a healthy node thus don't read the
/// clock.
#[derive(Debug)]
pub(crate) struct NodePool {
    pub(crate) address: Address,
    /// Whether the configuration lists the node. If not, the client has discovered it through another node.
    pub(crate) is_configured: bool,
    /// Whether requests try this node before others. That applies to nodes on this machine, and to configured
    /// nodes if the setting `prefer_listed` is on.
    pub(crate) is_preferred: bool,
    pub(crate) batcher: RequestBatcher,
    /// The node's ID, or [`UNKNOWN_NODE`].
    node: AtomicU32,
    idle: Mutex<Vec<Connection>>,
    /// Connections that are never used again, but stay open until there is a new connection. They were either
    /// inherited from the parent process, or retired after a timeout. Closing them early could lose session
    /// objects, which a node deletes when a process and its forked children have no connection left.
    held: Mutex<Vec<Connection>>,
    /// The number of consecutive failures.
    failures: AtomicU32,
    backoff_until_ms: AtomicU64,
}

impl NodePool {
    /// Creates the pool of a node that the configuration lists. The node's ID isn't known yet.
    pub(crate) fn configured(endpoint: Endpoint) -> Self {
        let is_configured = true;
        Self::new(endpoint, is_configured, None)
    }

    /// Creates the pool of a node that the client has found in the cluster's list of members.
    pub(crate) fn discovered(endpoint: Endpoint, node: NodeId) -> Self {
        let is_configured = false;
        Self::new(endpoint, is_configured, Some(node))
    }

    pub(super) fn new(endpoint: Endpoint, is_configured: bool, node: Option<NodeId>) -> Self {
        Self::with_address(Address::new(endpoint), is_configured, node)
    }

    /// Marks the node as preferred if `condition` is true. A local node is always preferred.
    pub(crate) fn prefer_if(mut self, condition: bool) -> Self {
        self.is_preferred |= condition;
        self
    }

    fn with_address(address: Address, is_configured: bool, node: Option<NodeId>) -> Self {
        Self {
            is_preferred: matches!(address.endpoint(), Endpoint::Unix(_)),
            address,
            is_configured,
            batcher: RequestBatcher::default(),
            node: AtomicU32::new(node.map_or(UNKNOWN_NODE, |node| node.0.into())),
            idle: Mutex::new(Vec::new()),
            held: Mutex::new(Vec::new()),
            failures: AtomicU32::new(0),
            backoff_until_ms: AtomicU64::new(0),
        }
    }

    /// Returns the pool for a forked child, which holds the parent's connections open without using them.
    pub(crate) fn in_child(&self) -> Self {
        let mut child = Self::with_address(self.address.in_child(), self.is_configured, self.node())
            .prefer_if(self.is_preferred);

        // A lock that another thread held during the fork is never released in the child. The connections
        // behind such a lock simply stay open.
        for connections in [&self.idle, &self.held] {
            if let Ok(mut connections) = connections.try_lock()
                && let Ok(held) = child.held.get_mut()
            {
                held.append(&mut connections);
            }
        }
        child
    }

    /// Closes the held connections. Call this after opening a new connection, which keeps the session objects
    /// alive from then on.
    pub(crate) fn close_held(&self) {
        // Take the connections out first, so that they are closed after the lock is released.
        let held = std::mem::take(&mut *lock(&self.held));
        drop(held);
    }

    /// Keeps a connection open without ever using it again.
    pub(crate) fn hold(&self, conn: Connection) {
        lock(&self.held).push(conn);
    }

    /// Returns the node's ID, if it's known.
    pub(crate) fn node(&self) -> Option<NodeId> {
        // `UNKNOWN_NODE` doesn't fit into a `u16`, so the conversion turns it into `None`.
        u16::try_from(self.node.load(Ordering::Relaxed)).ok().map(NodeId)
    }

    pub(crate) fn set_node(&self, node: NodeId) {
        self.node.store(node.0.into(), Ordering::Relaxed);
    }

    /// Takes the idle connection that was last used on this core, or else the most recently used one.
    pub(crate) fn take_idle(&self) -> Option<Connection> {
        let core = strongroom_os::thread::core();
        let mut idle = lock(&self.idle);

        match idle.iter().rposition(|conn| conn.last_core == core) {
            Some(index) => Some(idle.remove(index)),
            None => idle.pop(),
        }
    }

    /// Returns a connection to the pool. Closes the connection instead if it's broken or the pool is full.
    pub(crate) fn put_back(&self, mut conn: Connection) {
        if conn.is_broken {
            return;
        }

        conn.last_core = strongroom_os::thread::core();
        let mut idle = lock(&self.idle);
        if idle.len() < MAX_IDLE_CONNECTIONS {
            idle.push(conn);
        } else {
            // Close the socket outside the lock.
            drop(idle);
            drop(conn);
        }
    }

    /// Records a failure, and starts an exponential backoff. Returns whether the node was healthy until now.
    pub(crate) fn record_failure(&self, now_ms: u64) -> bool {
        let earlier_failures = self.failures.fetch_add(1, Ordering::Relaxed);
        let doublings = earlier_failures.min(FAILURES_FOR_MAX_BACKOFF);
        let backoff_ms = (INITIAL_BACKOFF_MS << doublings).min(MAX_BACKOFF_MS);
        self.backoff_until_ms.store(now_ms + backoff_ms, Ordering::Relaxed);
        earlier_failures == 0
    }

    /// Records a timeout. Returns whether the node was healthy until now.
    ///
    /// Each further attempt could cost a caller seconds, so this starts the maximum backoff immediately. It
    /// also moves the idle connections to `held`, so that they aren't used again.
    pub(crate) fn record_timeout(&self, now_ms: u64) -> bool {
        let mut idle = std::mem::take(&mut *lock(&self.idle));
        lock(&self.held).append(&mut idle);
        self.start_max_backoff(now_ms)
    }

    /// Records that a connection attempt, which started at `started_ms`, was refused. Returns whether the
    /// node was healthy until now.
    pub(crate) fn record_connection_refused(&self, started_ms: u64, now_ms: u64) -> bool {
        let is_slow = now_ms.saturating_sub(started_ms) >= SLOW_REFUSAL_MS;
        if is_slow { self.start_max_backoff(now_ms) } else { self.record_failure(now_ms) }
    }

    /// Records a failure with the maximum backoff. Returns whether the node was healthy until now.
    fn start_max_backoff(&self, now_ms: u64) -> bool {
        let earlier_failures = self.failures.fetch_max(FAILURES_FOR_MAX_BACKOFF, Ordering::Relaxed);
        self.record_failure(now_ms);
        earlier_failures == 0
    }

    /// Extends the backoff of a failed node for the duration of a connection attempt, so that only the
    /// current caller waits for the node. Does nothing for a healthy node.
    pub(crate) fn extend_backoff_for_attempt(&self, now_ms: impl Fn() -> u64) {
        if self.failures.load(Ordering::Relaxed) > 0 {
            let timeout_ms = u64::try_from(HELLO_TIMEOUT.as_millis()).unwrap_or(MAX_BACKOFF_MS);
            self.backoff_until_ms.store(now_ms() + timeout_ms, Ordering::Relaxed);
        }
    }

    /// Records a successful request, which ends any backoff. Returns whether the node had been failing.
    pub(crate) fn record_success(&self) -> bool {
        // Load first, so that requests to a healthy node don't write to the shared counter.
        self.failures.load(Ordering::Relaxed) > 0 && self.failures.swap(0, Ordering::Relaxed) > 0
    }

    /// Returns whether requests should currently avoid this node.
    pub(crate) fn is_backing_off(&self, now_ms: impl Fn() -> u64) -> bool {
        self.failures.load(Ordering::Relaxed) > 0 && now_ms() < self.backoff_until_ms()
    }

    /// Returns whether the node is in its maximum backoff, as it is after a timeout.
    pub(crate) fn is_unresponsive(&self, now_ms: impl Fn() -> u64) -> bool {
        self.failures.load(Ordering::Relaxed) > FAILURES_FOR_MAX_BACKOFF && self.is_backing_off(now_ms)
    }

    /// Returns the time at which the last backoff ends.
    pub(crate) fn backoff_until_ms(&self) -> u64 {
        self.backoff_until_ms.load(Ordering::Relaxed)
    }
}

/// Names the node in messages, by its ID if that is known and by its address.
impl fmt::Display for NodePool {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(node) = self.node() {
            write!(f, "node {} at ", node.0)?;
        }
        write!(f, "{}", self.address)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_failure_doubles_the_backoff() {
        let node_pool = NodePool::new(Endpoint::Unix("/s".into()), true, None);
        assert!(!node_pool.is_backing_off(|| 0));
        let mut backoffs = Vec::new();
        for _ in 0..9 {
            node_pool.record_failure(1000);
            backoffs.push(node_pool.backoff_until_ms() - 1000);
        }
        assert_eq!(backoffs, [100, 200, 400, 800, 1600, 3200, 6400, 10_000, 10_000]);
        assert!(node_pool.is_backing_off(|| 10_999) && !node_pool.is_backing_off(|| 11_000));
        assert!(node_pool.record_success() && !node_pool.record_success());
        assert!(!node_pool.is_backing_off(|| 1000));
    }

    #[test]
    fn only_a_slow_refusal_starts_the_longest_backoff() {
        for (took, backoff) in [(1, INITIAL_BACKOFF_MS), (2000, MAX_BACKOFF_MS)] {
            let node_pool = NodePool::new(Endpoint::Unix("/s".into()), true, None);
            assert!(node_pool.record_connection_refused(5000 - took, 5000));
            assert_eq!(node_pool.backoff_until_ms(), 5000 + backoff);
        }
    }

    #[test]
    fn one_caller_at_a_time_tries_a_silent_node() {
        let node_pool = NodePool::new(Endpoint::Unix("/s".into()), true, None);
        node_pool.extend_backoff_for_attempt(|| 1000);
        assert!(!node_pool.is_backing_off(|| 0), "a node that works has no backoff");
        assert!(node_pool.record_timeout(1000) && !node_pool.record_timeout(1000));
        assert!(node_pool.is_backing_off(|| 10_999) && !node_pool.is_backing_off(|| 11_000));
        node_pool.extend_backoff_for_attempt(|| 11_000);
        assert!(node_pool.is_backing_off(|| 15_999) && !node_pool.is_backing_off(|| 16_000));
        assert!(node_pool.record_success());
        node_pool.record_failure(20_000);
        assert!(!node_pool.is_backing_off(|| 20_100), "a success resets the backoff");
    }
}
