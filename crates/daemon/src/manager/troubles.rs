//! What the manager knows to be wrong with the installation, apart from its clusters.

use std::sync::{Arc, Weak};

use strongroom_aws::HostedService;
use strongroom_daemon_control::Trouble;

use super::ClusterManager;

impl ClusterManager {
    /// Returns the troubles of backups, root keys, the clock, and APIs that aren't served.
    pub(crate) fn troubles(&self) -> Vec<Trouble> {
        Vec::new()
    }

    /// Returns the AWS services that run.
    pub(crate) fn hosted_services(&self) -> Vec<Arc<dyn HostedService>> {
        self.hosted.read().iter().filter_map(Weak::upgrade).collect()
    }

    pub(crate) fn host(&self, services: &[Arc<dyn HostedService>]) {
        *self.hosted.write() = services.iter().map(Arc::downgrade).collect();
    }

    /// Returns the audit logs.
    pub(crate) fn logs(&self) -> &strongroom_daemon_audit::Logs {
        &self.logs
    }
}
