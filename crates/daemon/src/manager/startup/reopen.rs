//! Tells why a part isn't served, and serves a cluster that opens after the daemon's start.

use std::path::Path;
use std::sync::Arc;

use strongroom_cluster::Cluster;
use strongroom_daemon_control::Part;
use strongroom_daemon_home::AwsApi;
use strongroom_node::Clock;
use strongroom_store::Store;

use crate::cluster::ClusterService;
use crate::manager::registry::NameReservation;
use crate::manager::startup::opening::{OpenError, Opened, open, start_service};
use crate::manager::unavailable::{RecoveryHint, UnavailableError};
use crate::manager::{ClusterManager, ManagerError};

impl ClusterManager {
    /// Returns whether an API isn't served, and can come back without a command on this machine.
    pub(crate) fn may_recover(&self, api: AwsApi) -> bool {
        match self.problem_of(&Part::Api(api)).map(|problem| problem.hint()) {
            Some(RecoveryHint::Retry) => true,
            // Another machine may restore records in etcd.
            Some(RecoveryHint::Restore | RecoveryHint::RestoreOrAccept) => {
                self.stores().is_some() && !self.home.records_of(api).exists()
            }
            _ => false,
        }
    }

    /// Returns why a part isn't served.
    pub(crate) fn problem_of(&self, part: &Part) -> Option<Arc<UnavailableError>> {
        match part {
            Part::Cluster(name) => self.clusters.problems().remove(name),
            Part::Api(api) => self.apis()?.problem(*api),
            Part::Files => None,
        }
    }

    /// Opens a cluster in the home directory again.
    pub(crate) fn reopen(&self, name: &str) -> Result<(), ManagerError> {
        let mut reservation = self.clusters.reserve_or_take_over(name)?;
        let opened = open(
            &self.home,
            name,
            &self.keys(),
            &self.local_stores,
            &self.disk_space,
            &self.clocks,
            self.hash_cost,
        );
        if let Err(error) =
            opened.map_err(OpenError::from).and_then(|opened| self.serve(&mut reservation, opened))
        {
            reservation.set_unavailable(UnavailableError::cluster(name.to_owned(), &error, &self.backups));
        }
        drop(reservation);
        self.register_lost_clusters();
        Ok(())
    }

    /// Serves the cluster that `open` finds or creates in a store at `path`, outside the home directory.
    pub(crate) fn serve_external<E: From<ManagerError>>(
        &self,
        name: &str,
        store: Arc<dyn Store>,
        path: &Path,
        open: impl FnOnce(Arc<dyn Store>, Arc<dyn Clock>) -> Result<Cluster, E>,
    ) -> Result<(), E> {
        let reservation = self.clusters.reserve(name)?;
        let cluster = open(self.disk_space.limit(store, path), self.clocks.get(name))?;
        // As after a restore, the cluster is older than its audit logs.
        let service =
            ClusterService::start(&self.home, cluster, true, &self.shared_state, &self.logs, &self.addresses);
        reservation.register(service.map_err(ManagerError::from)?);
        Ok(())
    }

    /// Serves a cluster that was opened after the daemon's start.
    pub(in crate::manager) fn serve(
        &self,
        reservation: &mut NameReservation<'_>,
        opened: Opened,
    ) -> Result<(), OpenError> {
        let cluster = match opened {
            Opened::Cluster(cluster) => *cluster,
            Opened::Incomplete => {
                // In etcd, another machine may be restoring it.
                if self.home.cluster(reservation.name()).exists() {
                    reservation.clear_unavailable();
                }
                return Ok(());
            }
            Opened::Unavailable(problem) => return Err(problem),
        };
        self.protect_new_cluster(reservation.name());
        let service = start_service(&self.home, cluster, &self.shared_state, &self.logs, &self.addresses)?;
        self.add_cluster_to_inventory(&service);
        reservation.register(service);
        Ok(())
    }
}
