//! Serves clusters that are opened after the daemon's start, and reports why a [`Part`] (a cluster, or the
//! records of an AWS API) is unavailable.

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
    /// Returns whether an API is unavailable, but can recover without a command on this machine.
    pub(crate) fn may_recover(&self, api: AwsApi) -> bool {
        match self.problem_of(&Part::Api(api)).map(|problem| problem.hint()) {
            Some(RecoveryHint::Retry) => true,
            // If the records are in etcd, another machine may restore them.
            Some(RecoveryHint::Restore | RecoveryHint::RestoreOrAccept) => {
                self.uses_etcd() && !self.home.records_of(api).exists()
            }
            _ => false,
        }
    }

    /// Returns why a part is unavailable, or `None` if it isn't.
    pub(crate) fn problem_of(&self, part: &Part) -> Option<Arc<UnavailableError>> {
        match part {
            Part::Cluster(name) => self.clusters.problems().remove(name),
            Part::Api(api) => self.apis()?.problem(*api),
            Part::Files => None,
        }
    }

    /// Tries again to open an unavailable cluster in the data directory. If opening fails, the call still
    /// succeeds, and the cluster remains unavailable with the new error.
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
        let served = opened.map_err(OpenError::from).and_then(|opened| self.serve(&mut reservation, opened));
        if let Err(error) = served {
            reservation.set_unavailable(UnavailableError::cluster(name.to_owned(), &error, &self.backups));
        }

        drop(reservation);
        self.register_lost_clusters();
        Ok(())
    }

    /// Serves a cluster whose store is at `path`, outside the data directory, as a token's store is in
    /// SoftHSM mode. `open` opens or creates the cluster.
    pub(crate) fn serve_external<E: From<ManagerError>>(
        &self,
        name: &str,
        store: Arc<dyn Store>,
        path: &Path,
        open: impl FnOnce(Arc<dyn Store>, Arc<dyn Clock>) -> Result<Cluster, E>,
    ) -> Result<(), E> {
        let reservation = self.clusters.reserve(name)?;
        let cluster = open(self.disk_space.wrap_store(store, path), self.clocks.get(name))?;

        // Start the cluster as if it were restored, so that its nodes start new audit logs. Otherwise the
        // missing logs of an existing cluster would count as deleted.
        let is_restored = true;
        let service = ClusterService::start(
            &self.home,
            cluster,
            is_restored,
            &self.shared_state,
            &self.logs,
            &self.addresses,
        );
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
                // The store has no complete cluster. Free the name if the store is local. A name in etcd
                // remains taken, because another machine may be restoring the cluster.
                if self.home.cluster(reservation.name()).exists() {
                    reservation.clear_unavailable();
                }
                return Ok(());
            }
            Opened::Unavailable(problem) => return Err(problem),
        };

        self.end_plans_that_affect(reservation.name());
        let service = start_service(&self.home, cluster, &self.shared_state, &self.logs, &self.addresses)?;
        self.add_cluster_to_inventory(&service);
        reservation.register(service);
        Ok(())
    }
}
