//! The clock of an AWS API.

use std::sync::Arc;

use strongroom_aws::{Clock, Timestamp};

use crate::manager::ClusterManager;
use crate::manager::faults::clock::HsmClock;

/// The system's clock, with the daemon's guard against jumps. Fault plans move that of KMS and Private CA, so
/// that tests needn't wait for deletions, rotations and the end of certificates.
pub(super) struct ServiceClock {
    manager: Arc<ClusterManager>,
    of_cluster: Option<Arc<HsmClock>>,
}

impl ServiceClock {
    /// Returns the clock of a service with this cluster. No plan moves that of a service without one.
    pub(super) fn new(manager: &Arc<ClusterManager>, cluster: Option<&str>) -> Arc<Self> {
        Arc::new(Self {
            manager: Arc::clone(manager),
            of_cluster: cluster.map(|name| manager.clocks().get(name)),
        })
    }
}

impl Clock for ServiceClock {
    fn now(&self) -> Timestamp {
        let offset = self.of_cluster.as_ref().map_or(0, |own| self.manager.clocks().offset_of_service(own));
        Timestamp::now().plus_seconds(offset)
    }

    fn confirmed(&self) -> Timestamp {
        // In this order, a jump between the two looks makes the result earlier and not later.
        let now = self.now();
        now.plus_seconds(-self.manager.confirmed_time().lag().cast_signed())
    }
}
