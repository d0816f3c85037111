//! The clock of the HSMs. A fault plan can move it; the daemon's own clock, which also expires backups, stays
//! right.

use std::sync::atomic::{AtomicI64, Ordering};

use strongroom_cluster::SystemClock;
use strongroom_node::Clock;

/// The system's time, moved by some seconds.
#[derive(Debug, Default)]
pub(crate) struct HsmClock {
    moved_by: AtomicI64,
}

impl HsmClock {
    /// Returns by how many seconds the clock is moved from the right time.
    pub(crate) fn moved_by(&self) -> i64 {
        self.moved_by.load(Ordering::Relaxed)
    }

    /// Moves the clock by so many seconds from the right time.
    pub(crate) fn move_by(&self, seconds: i64) {
        self.moved_by.store(seconds, Ordering::Relaxed);
    }
}

impl Clock for HsmClock {
    fn now(&self) -> u64 {
        SystemClock.now().saturating_add_signed(self.moved_by())
    }
}
