//! The counter that spreads requests over the nodes of a cluster.

use std::sync::atomic::{AtomicUsize, Ordering};

use strongroom_wire::InstanceId;

use crate::sync::CachePadded;

/// The number of consecutive positions that select the same node. Requests stay with one node for a while,
/// because each switch wakes a different thread of the daemon, possibly on a sleeping core.
pub(crate) const RUN_LENGTH: usize = 64;

/// A position that each request advances. `position / RUN_LENGTH` selects a node, modulo the number of nodes.
#[derive(Debug)]
pub(crate) struct RoundRobin {
    position: CachePadded<AtomicUsize>,
    /// The amount that each request adds to `position`. It's normally 1, and [`RUN_LENGTH`] makes every
    /// request go to the next node.
    step: AtomicUsize,
}

impl RoundRobin {
    /// Creates a counter whose start depends on the process, so that short-lived processes don't all use the
    /// first node.
    pub(crate) fn new(instance: Option<InstanceId>) -> Self {
        let start = instance.map_or(0, position_for);
        Self { position: CachePadded(AtomicUsize::new(start)), step: AtomicUsize::new(1) }
    }

    /// Returns the current position without advancing it.
    pub(crate) fn position(&self) -> usize {
        self.position.0.load(Ordering::Relaxed)
    }

    /// Returns the current position, and advances it for the next request.
    pub(crate) fn advance(&self) -> usize {
        self.position.0.fetch_add(self.step.load(Ordering::Relaxed), Ordering::Relaxed)
    }

    /// Moves the position back to the first node.
    pub(crate) fn rewind(&self) {
        self.position.0.store(0, Ordering::Relaxed);
    }

    /// Returns whether every request goes to the next node, instead of every [`RUN_LENGTH`]th request.
    pub(crate) fn switches_every_request(&self) -> bool {
        self.step.load(Ordering::Relaxed) == RUN_LENGTH
    }

    /// Sets whether every request goes to the next node.
    pub(crate) fn set_switches_every_request(&self, is_enabled: bool) {
        self.step.store(if is_enabled { RUN_LENGTH } else { 1 }, Ordering::Relaxed);
    }
}

/// Derives a position from a process's random ID. The same ID always selects the same position.
pub(crate) fn position_for(InstanceId(id): InstanceId) -> usize {
    usize::from(id[0]) * RUN_LENGTH
}
