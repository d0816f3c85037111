//! Repairs unavailable clusters and AWS APIs without a backup, or gives them up.

use std::path::PathBuf;
use std::sync::Arc;

use strongroom_daemon_control::Part;
use strongroom_daemon_home::{AwsApi, HomeError, files};
use strongroom_model::is_service_cluster;
use strongroom_store::SledStore;

use super::api_records::belongs_to_cloudhsm_api;
use super::{Recovery, RecoveryError};
use crate::manager::inventory::listed_files::{Loss, paths_of};
use crate::manager::startup::opening::accepted_marker;
use crate::manager::unavailable::{RecoveryHint, UnavailableError};
use crate::manager::{ClusterManager, ManagerError};

/// Tries again to open the clusters and APIs that have failed for a temporary reason, such as a full disk.
pub(crate) fn retry_unavailable(manager: &ClusterManager) {
    let has_waiting_api = AwsApi::ALL.into_iter().any(|api| manager.may_recover(api));
    if !has_waiting_api && !manager.clusters.problems().values().any(|problem| is_temporary(problem)) {
        return;
    }

    let _recovery = Recovery::start(manager);
    for (name, problem) in manager.clusters.problems() {
        if is_temporary(&problem) && manager.home().cluster(&name).exists() {
            // If the cluster stays unavailable, `strongroom status` reports why.
            let _ = manager.reopen(&name);
        }
    }

    if let Some(apis) = manager.apis() {
        apis.retry();
    }
}

fn is_temporary(problem: &UnavailableError) -> bool {
    problem.hint() == RecoveryHint::Retry
}

impl Recovery<'_> {
    /// Implements `strongroom store accept`. Serves a store in the home directory as it is, although it
    /// doesn't match its commit marker. API records or files that are lost are given up instead.
    pub(crate) fn accept_store(&self, part: &Part) -> Result<(), RecoveryError> {
        let manager = self.manager;
        match (part, manager.problem_of(part)) {
            (Part::Files, _) => return self.give_up_files(),
            (_, None) => return Err(RecoveryError::NothingToAccept(part.clone())),
            (Part::Cluster(name), Some(problem)) => self.accept_cluster(name, problem)?,
            (Part::Api(api), Some(problem)) => self.accept_records(*api, problem)?,
        }

        tracing::warn!("somebody has accepted the store of {part} as it is");
        if belongs_to_cloudhsm_api(part)
            && let Some(warning) = self.sync_hsm_records(Vec::new())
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
        // Restart the APIs, so that they open the accepted store.
        self.without_apis(|| Ok(()))
    }

    /// If `cluster` belongs to KMS or Private CA, retries the background work that has failed without it.
    /// Otherwise `strongroom status` would keep showing the error whose hint the user has just followed.
    fn retry_background_work(&self, cluster: &str) {
        if is_service_cluster(cluster) {
            self.manager.finish_scheduled_work();
        }
    }

    /// Removes the lost CAs and files from the inventory, and quarantines what is left of them.
    fn give_up_files(&self) -> Result<(), RecoveryError> {
        let manager = self.manager;
        // With a wrong root key, every CA would seem lost.
        manager.check_root_key()?;

        let lost = manager.lost_files();
        let had_unknown_slots = manager.give_up_unknown_slots();
        if lost.is_empty() && !had_unknown_slots {
            return Err(RecoveryError::NoLostFiles);
        }

        let mut quarantine = self.create_quarantine()?;
        for (file, loss) in lost {
            // An incomplete file stays in place, because its entries are in use.
            if loss != Loss::Incomplete {
                for path in paths_of(file, manager.home()) {
                    quarantine.move_in(path).map_err(|error| quarantine.move_error(error))?;
                }
            }
            manager.remove_file_from_inventory(file);
            tracing::warn!("somebody has given up {}", file.name());
        }
        quarantine.finish();

        // Drop the cached CAs, and restart the APIs, which then write the new root certificate for their
        // clients.
        manager.authorities.switch_root_keys(&manager.keys().roots());
        self.without_apis(|| Ok(()))
    }

    /// Deletes an unavailable cluster. No last backup can be created of such a cluster, so its files are
    /// quarantined instead. Returns the path of the quarantine.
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
        manager.backups().record_deletion(name, manager.inventory().get().serial(name));
        manager.remove_cluster_from_inventory(name);
        reservation.clear_unavailable();
        drop(reservation);
        self.retry_background_work(name);

        let directory = quarantine.path().to_owned();
        tracing::warn!(
            "deleted cluster {name}, which couldn't be served: its files are in {}",
            directory.display()
        );

        // A lost inventory is rebuilt from the newest backup, so that backup must no longer list the cluster.
        if let Err(error) = self.back_up_installation() {
            tracing::warn!("the backup after that has failed: {error}");
        }
        Ok(directory)
    }

    /// Records in etcd that a cluster which etcd has lost is given up, so that the other machines give it up
    /// too.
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
