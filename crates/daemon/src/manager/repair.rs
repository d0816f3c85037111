//! Brings back clusters and AWS APIs that couldn't be served, without a backup.

use std::sync::Arc;

use strongroom_daemon_control::Part;
use strongroom_daemon_home::{AwsApi, HomeError, files};
use strongroom_store::SledStore;

use super::opening::{OpenError, Opened, accepted_marker, open};
use super::registry::NameReservation;
use super::unserved::{Remedy, Unserved};
use super::{ClusterManager, ManagerError};
use crate::cluster::ClusterService;

impl ClusterManager {
    /// Opens again what has failed for a reason that can pass, such as a full disk.
    pub(crate) fn retry_unserved(&self) {
        let is_waiting = |problem: Arc<Unserved>| problem.remedy() == Remedy::Retry;
        let has_waiting_api = AwsApi::ALL.into_iter().any(|api| self.may_recover(api));
        if !has_waiting_api && !self.clusters.problems().into_values().any(is_waiting) {
            return;
        }
        let _alone = self.maintenance.lock();
        for (name, problem) in self.clusters.problems() {
            if is_waiting(problem) && self.home.cluster(&name).exists() {
                // `status` has the error.
                let _ = self.reopen(&name);
            }
        }
        if let Some(apis) = self.apis() {
            apis.retry();
        }
    }

    /// Returns whether an API isn't served, and can come back without a command on this machine.
    pub(crate) fn may_recover(&self, api: AwsApi) -> bool {
        match self.problem_of(&Part::Api(api)).map(|problem| problem.remedy()) {
            Some(Remedy::Retry) => true,
            // Another machine may restore records in etcd.
            Some(Remedy::Restore) => self.stores().is_some() && !self.home.records_of(api).exists(),
            _ => false,
        }
    }

    /// Serves a store in the home directory as it is, although it doesn't match its commit marker.
    pub(crate) fn accept_store(&self, part: &Part) -> Result<(), ManagerError> {
        let _alone = self.maintenance.lock();
        let problem = self.problem_of(part).ok_or_else(|| ManagerError::NothingToAccept(part.clone()))?;
        if matches!(problem.remedy(), Remedy::Retry | Remedy::InCause) {
            return Err(ManagerError::Unserved(problem));
        }
        match part {
            Part::Cluster(name) => {
                let marker = accepted_marker(&self.home, name);
                files::replace(&marker, b"", files::PRIVATE)
                    .map_err(|error| HomeError::io("write", &marker, error))?;
                SledStore::accept(&self.home.cluster(name))?;
                self.reopen(name)?;
            }
            Part::Api(api) if self.may_recover(*api) => return Err(ManagerError::Unserved(problem)),
            Part::Api(api) => {
                SledStore::accept(&self.home.records_of(*api))?;
                self.without_apis(|| Ok(()))?;
            }
            Part::Files => {}
        }
        tracing::warn!("somebody has accepted the store of {part} as it is");
        self.problem_of(part).map_or(Ok(()), |problem| Err(ManagerError::Unserved(problem)))
    }

    /// Returns why a part isn't served.
    pub(crate) fn problem_of(&self, part: &Part) -> Option<Arc<Unserved>> {
        match part {
            Part::Cluster(name) => self.clusters.problems().remove(name),
            Part::Api(api) => self.apis()?.problem(*api),
            Part::Files => None,
        }
    }

    fn reopen(&self, name: &str) -> Result<(), ManagerError> {
        let reservation = self.clusters.reserve_again(name)?;
        let opened = open(&self.home, name, &self.keys(), &self.disk_space, &self.clocks, self.hash_cost);
        if let Err(error) = opened.map_err(OpenError::from).and_then(|opened| self.serve(reservation, opened))
        {
            self.clusters.update_problem(name, Unserved::cluster(name.to_owned(), &error, &self.backups));
        }
        Ok(())
    }

    /// Serves a cluster that was opened after the daemon's start.
    pub(super) fn serve(
        &self,
        mut reservation: NameReservation<'_>,
        opened: Opened,
    ) -> Result<(), OpenError> {
        let cluster = match opened {
            Opened::Cluster(cluster) => *cluster,
            Opened::Incomplete => {
                // In etcd, another machine may be restoring it.
                if self.home.cluster(reservation.name()).exists() {
                    reservation.forget_unserved();
                }
                return Ok(());
            }
            Opened::Unserved(problem) => return Err(problem),
        };
        self.protect_new_cluster(reservation.name());
        let service =
            ClusterService::start(&self.home, cluster, false, &self.common, &self.logs, &self.addresses);
        let service = service.inspect_err(|_| self.logs.forget(reservation.name(), false))?;
        reservation.fill(service);
        Ok(())
    }
}
