//! Brings back clusters and AWS APIs that couldn't be served, without a backup, or gives them up.

use std::path::PathBuf;
use std::sync::Arc;

use strongroom_daemon_control::Part;
use strongroom_daemon_home::{AwsApi, HomeError, files};
use strongroom_model::is_service_cluster;
use strongroom_store::SledStore;

use super::api_records::is_of_cloudhsm_api;
use super::{Recovery, RecoveryError};
use crate::manager::inventory::listed_files::{Loss, paths_of};
use crate::manager::startup::opening::accepted_marker;
use crate::manager::unavailable::{RecoveryHint, UnavailableError};
use crate::manager::{ClusterManager, ManagerError};

/// Opens again what has failed for a reason that can pass, such as a full disk.
pub(crate) fn retry_unavailable(manager: &ClusterManager) {
    let is_waiting = |problem: Arc<UnavailableError>| problem.hint() == RecoveryHint::Retry;
    let has_waiting_api = AwsApi::ALL.into_iter().any(|api| manager.may_recover(api));
    if !has_waiting_api && !manager.clusters.problems().into_values().any(is_waiting) {
        return;
    }
    let _recovery = Recovery::begin(manager);
    for (name, problem) in manager.clusters.problems() {
        if is_waiting(problem) && manager.home().cluster(&name).exists() {
            // `status` has the error.
            let _ = manager.reopen(&name);
        }
    }
    if let Some(apis) = manager.apis() {
        apis.retry();
    }
}

impl Recovery<'_> {
    /// Serves a store in the home directory as it is, although it doesn't match its commit marker. Gives up
    /// records or files that are lost.
    pub(crate) fn accept_store(&self, part: &Part) -> Result<(), RecoveryError> {
        let manager = self.manager;
        let problem = || manager.problem_of(part).ok_or_else(|| RecoveryError::NothingToAccept(part.clone()));
        match part {
            Part::Cluster(name) => self.accept_cluster(name, problem()?)?,
            Part::Api(api) => self.accept_records(*api, problem()?)?,
            Part::Files => return self.give_up_files(),
        }

        tracing::warn!("somebody has accepted the store of {part} as it is");
        if is_of_cloudhsm_api(part)
            && let Some(warning) = self.match_hsms(Vec::new())
        {
            tracing::warn!("{warning}");
        }

        match manager.problem_of(part) {
            Some(problem) => Err(ManagerError::Unavailable(problem).into()),
            None => Ok(()),
        }
    }

    fn accept_cluster(&self, name: &str, problem: Arc<UnavailableError>) -> Result<(), RecoveryError> {
        if let Some(stores) = self.manager.stores()
            && problem.hint() == RecoveryHint::AcceptOtherCluster
        {
            self.manager.remove_cluster_from_inventory(name);
            self.manager.serve_shared(&stores, name);
            return Ok(());
        }

        let home = self.manager.home();
        let is_in_etcd = self.manager.stores().is_some() && !home.cluster(name).exists();
        if is_in_etcd
            || problem.is_lost()
            || matches!(problem.hint(), RecoveryHint::Retry | RecoveryHint::InCause)
        {
            return Err(ManagerError::Unavailable(problem).into());
        }

        let marker = accepted_marker(home, name);
        files::replace(&marker, b"", files::PRIVATE)
            .map_err(|error| HomeError::io("write", &marker, error))?;
        SledStore::accept(&home.cluster(name))?;
        self.manager.local_stores.reset(&Part::Cluster(name.to_owned()));
        self.manager.reopen(name)?;

        self.retry_background_work(name);
        Ok(())
    }

    fn accept_records(&self, api: AwsApi, problem: Arc<UnavailableError>) -> Result<(), RecoveryError> {
        let manager = self.manager;
        if problem.hint() == RecoveryHint::InCause || manager.may_recover(api) {
            return Err(ManagerError::Unavailable(problem).into());
        }

        if problem.is_lost() {
            self.without_apis(|| Ok(manager.inventory().change(|inventory| inventory.apis.remove(&api))))?;
            return Ok(());
        }

        SledStore::accept(&manager.home().records_of(api))?;
        manager.local_stores.reset(&Part::Api(api));
        self.without_apis(|| Ok(()))
    }

    /// Retries the work that has failed without a service's cluster. Until its next attempt, `status` shows
    /// the last error, whose advice the user has just followed.
    fn retry_background_work(&self, cluster: &str) {
        if is_service_cluster(cluster) {
            self.manager.finish_scheduled_work();
        }
    }

    /// Takes the lost CAs and files out of the inventory, and moves what is left of them away.
    fn give_up_files(&self) -> Result<(), RecoveryError> {
        let manager = self.manager;
        // Under a wrong root key, every CA seems lost.
        manager.check_root_key()?;
        let lost = manager.lost_files();
        let had_unknown_slots = manager.give_up_unknown_slots();
        if lost.is_empty() && !had_unknown_slots {
            return Err(RecoveryError::NoLostFiles);
        }

        let mut quarantine = self.create_quarantine()?;
        for (file, loss) in lost {
            // An incomplete file has entries that are in use.
            if loss != Loss::Incomplete {
                for path in paths_of(file, manager.home()) {
                    quarantine.move_in(path).map_err(|error| quarantine.move_error(error))?;
                }
            }
            manager.remove_file_from_inventory(file);
            tracing::warn!("somebody has given up {}", file.name());
        }
        quarantine.finish();

        // A start of the APIs writes the new file that their clients must trust.
        manager.authorities.switch_root_keys(&manager.keys().roots());
        self.without_apis(|| Ok(()))
    }

    /// Deletes a cluster of the home directory that can't be served. It can't get a last backup, so this
    /// moves its files away, and returns their folder.
    pub(crate) fn delete_unavailable(&self, name: &str) -> Result<PathBuf, RecoveryError> {
        let manager = self.manager;
        manager.check_root_key()?;
        let problem = match manager.service(name) {
            Err(ManagerError::Unavailable(problem)) => problem,
            Err(error) => return Err(error.into()),
            Ok(_) => return Err(ManagerError::Exists.into()),
        };
        let may_be_in_etcd = manager.stores().is_some() && !manager.home().cluster(name).exists();
        if !problem.is_lost() && (may_be_in_etcd || AwsApi::of_cluster(name).is_some()) {
            return Err(ManagerError::Unavailable(problem).into());
        }

        let mut reservation = manager.clusters.reserve_or_take_over(name)?;
        let mut quarantine = self.create_quarantine()?;
        if let Err(error) = self.move_cluster(name, &mut quarantine).and_then(|()| self.give_up_in_etcd(name))
        {
            quarantine.undo();
            return Err(error);
        }

        manager.addresses.free_all(name);
        manager.backups().note_deletion(name, manager.inventory().get().serial(name));
        manager.remove_cluster_from_inventory(name);
        reservation.clear_unavailable();
        drop(reservation);
        self.retry_background_work(name);

        let directory = quarantine.path().to_owned();
        tracing::warn!(
            "deleted cluster {name}, which couldn't be served: its files are in {}",
            directory.display()
        );

        // The newest backup must not list the cluster, because it replaces a lost inventory.
        if let Err(error) = self.back_up_installation() {
            tracing::warn!("the backup after that has failed: {error}");
        }
        Ok(directory)
    }

    /// Tells the other machines that a cluster which etcd has lost is given up.
    fn give_up_in_etcd(&self, name: &str) -> Result<(), RecoveryError> {
        if let Some(stores) = self.manager.stores()
            && let Some(listed) = self.manager.inventory().get().clusters.get(name)
            && let Some(serial) = &listed.serial
            && listed.is_shared
        {
            stores.give_up(name, serial)?;
        }
        Ok(())
    }
}
