//! The clocks of the clusters. A fault plan can shift the clock of its cluster. The daemon's own clock is
//! never shifted, so a plan can't make backups expire.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use parking_lot::Mutex;
use strongroom_cluster::SystemClock;
use strongroom_node::Clock;

/// The system time, shifted by an offset in seconds.
#[derive(Debug, Default)]
pub(crate) struct HsmClock {
    offset: AtomicI64,
}

/// The clocks of all clusters, by name.
#[derive(Debug, Default)]
pub(crate) struct HsmClocks {
    clocks: Mutex<BTreeMap<String, Arc<HsmClock>>>,
    /// The clock of the default cluster (the one that commands use without `--cluster`). Until a plan shifts
    /// that clock, this is a placeholder without an offset.
    default_cluster: Mutex<Arc<HsmClock>>,
}

impl HsmClocks {
    /// Returns the clock of a cluster, creating it on first use.
    pub(crate) fn get(&self, cluster: &str) -> Arc<HsmClock> {
        Arc::clone(self.clocks.lock().entry(cluster.to_owned()).or_default())
    }

    /// Sets the offset of a cluster's clock from the system time. `is_default` must be true for the default
    /// cluster.
    pub(crate) fn set_offset(&self, cluster: &str, is_default: bool, seconds: i64) {
        let clock = self.get(cluster);
        clock.offset.store(seconds, Ordering::Relaxed);
        if is_default {
            *self.default_cluster.lock() = clock;
        }
    }

    /// Returns the offset for KMS or Private CA, given the clock of that service's own cluster. If that clock
    /// isn't shifted, the service follows the default cluster, because tests load plans without `--cluster`.
    pub(crate) fn offset_of_service(&self, cluster_clock: &HsmClock) -> i64 {
        match cluster_clock.offset() {
            0 => self.default_cluster.lock().offset(),
            seconds => seconds,
        }
    }
}

impl HsmClock {
    /// Returns the clock's offset from the system time, in seconds.
    pub(crate) fn offset(&self) -> i64 {
        self.offset.load(Ordering::Relaxed)
    }
}

impl Clock for HsmClock {
    fn now(&self) -> u64 {
        SystemClock.now().saturating_add_signed(self.offset())
    }
}
