//! The clocks of the clusters. A fault plan can shift the clock of its cluster. The daemon's own clock, which
//! also expires backups, is never shifted.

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
    /// The clock of the default cluster (the one that commands use without `--cluster`), once a plan has
    /// shifted that clock.
    default: Mutex<Arc<HsmClock>>,
}

impl HsmClocks {
    /// Returns the clock of a cluster.
    pub(crate) fn get(&self, cluster: &str) -> Arc<HsmClock> {
        Arc::clone(self.clocks.lock().entry(cluster.to_owned()).or_default())
    }

    /// Sets the offset of a cluster's clock from the system time. `is_default` is set for the default
    /// cluster.
    pub(crate) fn set_offset(&self, cluster: &str, is_default: bool, seconds: i64) {
        let clock = self.get(cluster);
        clock.offset.store(seconds, Ordering::Relaxed);
        if is_default {
            *self.default.lock() = clock;
        }
    }

    /// Returns the offset for a service whose cluster has the clock `own`. If that clock isn't shifted, the
    /// service follows the default cluster, because tests of KMS and Private CA load plans without
    /// `--cluster`.
    pub(crate) fn offset_of_service(&self, own: &HsmClock) -> i64 {
        match own.offset() {
            0 => self.default.lock().offset(),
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
