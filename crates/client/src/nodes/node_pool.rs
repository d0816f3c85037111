//! One node from the client's point of view: its address, its idle connections, and its recent failures.
//!
//! A caller takes the connection that was last used on its core. The node's thread for that connection then
//! slept on the same core, so neither thread has to wake another one.

use std::sync::Mutex;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};

use strongroom_model::NodeId;

use crate::config::Endpoint;
use crate::connection::batching::RequestBatcher;
use crate::connection::dial::Address;
use crate::connection::{Conn, HELLO_TIMEOUT};
use crate::sync::lock;

/// How long the client avoids a node after its first failure, in milliseconds. Each further failure doubles
/// it.
const BACKOFF_MS: u64 = 100;
/// The longest such time.
const MAX_BACKOFF_MS: u64 = 10_000;
/// The number of failures that gives the longest backoff.
const SILENT: u32 = 7;
/// From this time on, in milliseconds, a refusal costs about as much as silence. Windows reports another
/// machine's closed port only after it has retransmitted its SYN for a second or two.
const SLOW_REFUSAL_MS: u64 = 900;
/// The most idle connections. A burst of requests must not occupy the process's descriptors for good.
const MAX_IDLE: usize = 64;
/// Stands for a node whose number isn't known yet.
const NO_NODE: u32 = u32::MAX;

/// A node and its idle connections.
#[derive(Debug)]
pub(crate) struct NodePool {
    pub(crate) address: Address,
    /// True if the configuration lists the node. Otherwise the cluster did.
    pub(crate) configured: bool,
    /// True if it's preferred to others: it's on this machine, or the configuration says so.
    pub(crate) is_near: bool,
    pub(crate) batcher: RequestBatcher,
    node: AtomicU32,
    idle: Mutex<Vec<Conn>>,
    /// Connections that stay open unused until there is a new one: those of the parent process, and those to
    /// a node that doesn't answer. A node deletes the session objects of a process group when its last
    /// connection closes.
    held: Mutex<Vec<Conn>>,
    failures: AtomicU32,
    /// When the backoff ends, in milliseconds since the client was created.
    backoff_until: AtomicU64,
}

impl NodePool {
    pub(crate) fn new(endpoint: Endpoint, configured: bool, node: Option<NodeId>) -> Self {
        Self::at(Address::new(endpoint), configured, node)
    }

    /// Makes the client prefer the node to others.
    pub(crate) fn preferred(mut self, is_preferred: bool) -> Self {
        self.is_near |= is_preferred;
        self
    }

    fn at(address: Address, configured: bool, node: Option<NodeId>) -> Self {
        Self {
            is_near: matches!(address.endpoint(), Endpoint::Unix(_)),
            address,
            configured,
            batcher: RequestBatcher::default(),
            node: AtomicU32::new(node.map_or(NO_NODE, |node| node.0.into())),
            idle: Mutex::new(Vec::new()),
            held: Mutex::new(Vec::new()),
            failures: AtomicU32::new(0),
            backoff_until: AtomicU64::new(0),
        }
    }

    /// Returns the pool for a forked child.
    pub(crate) fn in_child(&self) -> Self {
        let mut child =
            Self::at(self.address.in_child(), self.configured, self.node()).preferred(self.is_near);
        // If another thread held the lock during the fork, it stays locked in the child. The connections then
        // stay open.
        for pool in [&self.idle, &self.held] {
            if let (Ok(mut pool), Ok(held)) = (pool.try_lock(), child.held.get_mut()) {
                held.append(&mut pool);
            }
        }
        child
    }

    /// Closes the connections that were held, since there is a new one.
    pub(crate) fn close_held(&self) {
        let held = std::mem::take(&mut *lock(&self.held));
        drop(held);
    }

    /// Keeps a connection open without using it again.
    pub(crate) fn hold(&self, conn: Conn) {
        lock(&self.held).push(conn);
    }

    /// Returns the node's number, if known.
    pub(crate) fn node(&self) -> Option<NodeId> {
        u16::try_from(self.node.load(Ordering::Relaxed)).ok().map(NodeId)
    }

    /// Records the node's number.
    pub(crate) fn set_node(&self, node: NodeId) {
        self.node.store(node.0.into(), Ordering::Relaxed);
    }

    /// Takes the connection that was last used on this core, or otherwise the one that was used last.
    pub(crate) fn take(&self) -> Option<Conn> {
        let core = strongroom_os::thread::core();
        let mut idle = lock(&self.idle);
        let near = idle.iter().rposition(|conn| conn.core == core);
        near.or(idle.len().checked_sub(1)).map(|at| idle.remove(at))
    }

    /// Returns a connection to the pool, unless it's broken.
    pub(crate) fn give(&self, mut conn: Conn) {
        if conn.broken {
            return;
        }
        conn.core = strongroom_os::thread::core();
        let mut idle = lock(&self.idle);
        if idle.len() < MAX_IDLE {
            idle.push(conn);
        } else {
            drop(idle);
            drop(conn);
        }
    }

    /// Records a failure and starts a backoff. Returns whether the node worked before.
    pub(crate) fn note_failure(&self, now_ms: u64) -> bool {
        let failures = self.failures.fetch_add(1, Ordering::Relaxed);
        let backoff = (BACKOFF_MS << failures.min(16)).min(MAX_BACKOFF_MS);
        self.backoff_until.store(now_ms + backoff, Ordering::Relaxed);
        failures == 0
    }

    /// Records that the node doesn't answer. Returns whether it worked before. Trying it again costs a caller
    /// seconds, so this starts the longest backoff, and the idle connections aren't used again.
    pub(crate) fn note_silence(&self, now_ms: u64) -> bool {
        let mut idle = std::mem::take(&mut *lock(&self.idle));
        lock(&self.held).append(&mut idle);
        self.start_longest_backoff(now_ms)
    }

    /// Records that the node's port is closed, which took from `begun_ms` until now to find out. Returns
    /// whether the node worked before.
    pub(crate) fn note_refusal(&self, begun_ms: u64, now_ms: u64) -> bool {
        let is_slow = now_ms.saturating_sub(begun_ms) >= SLOW_REFUSAL_MS;
        if is_slow { self.start_longest_backoff(now_ms) } else { self.note_failure(now_ms) }
    }

    fn start_longest_backoff(&self, now_ms: u64) -> bool {
        let failures = self.failures.fetch_max(SILENT, Ordering::Relaxed);
        self.note_failure(now_ms);
        failures == 0
    }

    /// Makes other callers avoid a failed node while this one tries it again.
    pub(crate) fn begin_retry(&self, now_ms: impl Fn() -> u64) {
        if self.failures.load(Ordering::Relaxed) > 0 {
            let patience = u64::try_from(HELLO_TIMEOUT.as_millis()).unwrap_or(MAX_BACKOFF_MS);
            self.backoff_until.store(now_ms() + patience, Ordering::Relaxed);
        }
    }

    /// Records that the node works. Returns whether it failed before.
    pub(crate) fn note_success(&self) -> bool {
        self.failures.load(Ordering::Relaxed) > 0 && self.failures.swap(0, Ordering::Relaxed) > 0
    }

    /// Reports whether other nodes are preferred to this one.
    pub(crate) fn is_backing_off(&self, now_ms: impl Fn() -> u64) -> bool {
        self.failures.load(Ordering::Relaxed) > 0 && now_ms() < self.backoff_until.load(Ordering::Relaxed)
    }

    /// Returns whether the node is in its longest backoff, as after a timeout.
    pub(crate) fn is_silent(&self, now_ms: impl Fn() -> u64) -> bool {
        self.failures.load(Ordering::Relaxed) > SILENT && self.is_backing_off(now_ms)
    }

    /// Returns when the backoff ends.
    pub(crate) fn backoff_until(&self) -> u64 {
        self.backoff_until.load(Ordering::Relaxed)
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
            node_pool.note_failure(1000);
            backoffs.push(node_pool.backoff_until() - 1000);
        }
        assert_eq!(backoffs, [100, 200, 400, 800, 1600, 3200, 6400, 10_000, 10_000]);
        assert!(node_pool.is_backing_off(|| 10_999) && !node_pool.is_backing_off(|| 11_000));
        assert!(node_pool.note_success() && !node_pool.note_success());
        assert!(!node_pool.is_backing_off(|| 1000));
    }

    #[test]
    fn only_a_slow_refusal_starts_the_longest_backoff() {
        for (took, backoff) in [(1, BACKOFF_MS), (2000, MAX_BACKOFF_MS)] {
            let node_pool = NodePool::new(Endpoint::Unix("/s".into()), true, None);
            assert!(node_pool.note_refusal(5000 - took, 5000));
            assert_eq!(node_pool.backoff_until(), 5000 + backoff);
        }
    }

    #[test]
    fn one_caller_at_a_time_tries_a_silent_node() {
        let node_pool = NodePool::new(Endpoint::Unix("/s".into()), true, None);
        node_pool.begin_retry(|| 1000);
        assert!(!node_pool.is_backing_off(|| 0), "a node that works has no backoff");
        assert!(node_pool.note_silence(1000) && !node_pool.note_silence(1000));
        assert!(node_pool.is_backing_off(|| 10_999) && !node_pool.is_backing_off(|| 11_000));
        node_pool.begin_retry(|| 11_000);
        assert!(node_pool.is_backing_off(|| 15_999) && !node_pool.is_backing_off(|| 16_000));
        assert!(node_pool.note_success());
        node_pool.note_failure(20_000);
        assert!(!node_pool.is_backing_off(|| 20_100), "a success resets the backoff");
    }
}
