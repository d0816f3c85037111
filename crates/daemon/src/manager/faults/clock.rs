//! The clocks of the clusters. A fault plan moves that of its cluster; the daemon's own clock, which also
//! expires backups, stays right.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use parking_lot::Mutex;
use strongroom_cluster::SystemClock;
use strongroom_node::Clock;

/// The system's time, moved by some seconds.
#[derive(Debug, Default)]
pub(crate) struct HsmClock {
    moved_by: AtomicI64,
}

/// The clocks of all clusters, by name.
#[derive(Debug, Default)]
pub(crate) struct HsmClocks {
    clocks: Mutex<BTreeMap<String, Arc<HsmClock>>>,
    /// The clock of the cluster that commands use without `--cluster`, once a plan has moved it.
    first: Mutex<Arc<HsmClock>>,
}

impl HsmClocks {
    /// Returns the clock of a cluster.
    pub(crate) fn get(&self, cluster: &str) -> Arc<HsmClock> {
        Arc::clone(self.clocks.lock().entry(cluster.to_owned()).or_default())
    }

    /// Moves the clock of a cluster by so many seconds from the right time.
    pub(crate) fn move_by(&self, cluster: &str, is_first: bool, seconds: i64) {
        let clock = self.get(cluster);
        clock.moved_by.store(seconds, Ordering::Relaxed);
        if is_first {
            *self.first.lock() = clock;
        }
    }

    /// Returns the offset for a service with the clock `own`. Tests of KMS and Private CA load their plans
    /// without `--cluster`, so a service also follows the first cluster.
    pub(crate) fn offset_of_service(&self, own: &HsmClock) -> i64 {
        match own.moved_by() {
            0 => self.first.lock().moved_by(),
            seconds => seconds,
        }
    }
}

impl HsmClock {
    /// Returns by how many seconds the clock is moved from the right time.
    pub(crate) fn moved_by(&self) -> i64 {
        self.moved_by.load(Ordering::Relaxed)
    }
}

impl Clock for HsmClock {
    fn now(&self) -> u64 {
        SystemClock.now().saturating_add_signed(self.moved_by())
    }
}
