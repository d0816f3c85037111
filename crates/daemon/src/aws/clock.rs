//! The clock that the services behind the AWS APIs use.

use std::sync::Arc;

use strongroom_aws::{Clock, Timestamp};

use crate::manager::ClusterManager;
use crate::manager::faults::clock::HsmClock;

/// The system clock, together with the confirmed time, which decides when deletions take effect and doesn't
/// follow a sudden jump of the system clock.
///
/// A fault plan can shift the clocks of KMS and Private CA, so that tests don't have to wait for deletions,
/// rotations and the expiry of certificates.
pub(super) struct ServiceClock {
    manager: Arc<ClusterManager>,
    cluster_clock: Option<Arc<HsmClock>>,
}

impl ServiceClock {
    /// Creates the clock of a service that keeps its keys in `cluster`. Without a cluster, fault plans don't
    /// affect the clock.
    pub(super) fn new(manager: &Arc<ClusterManager>, cluster: Option<&str>) -> Arc<Self> {
        Arc::new(Self {
            manager: Arc::clone(manager),
            cluster_clock: cluster.map(|name| manager.clocks().get(name)),
        })
    }
}

impl Clock for ServiceClock {
    fn now(&self) -> Timestamp {
        let offset =
            self.cluster_clock.as_ref().map_or(0, |clock| self.manager.clocks().offset_of_service(clock));
        Timestamp::now().plus_seconds(offset)
    }

    fn confirmed(&self) -> Timestamp {
        // The lag is how far the confirmed time, which decides when deletions are due, is behind the system
        // time. Read it last: if the system clock jumps between the two reads, the result is then too early,
        // which only postpones deletions.
        let now = self.now();
        now.plus_seconds(-self.manager.confirmed_time().lag().cast_signed())
    }
}
