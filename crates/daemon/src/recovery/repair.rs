//! Repairs unavailable clusters and AWS APIs without a backup.
//!
//! The daemon *retries* a store that has failed for a temporary reason. The user can *accept* a store as it
//! is, although it fails a check. The user can also *give up* something that is lost, which removes it from
//! the inventory (the list of what the installation must have).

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
            // Ignore an error. If the cluster remains unavailable, `strongroom status` reports why.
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
    /// Implements `strongroom store accept`. Serves a store in the data directory as it is, although it
    /// doesn't match its commit marker (the file with its last acknowledged revision). API records or files
    /// that are lost are given up instead.
    pub(crate) fn accept_store(&self, part: &Part) -> Result<(), RecoveryError> {
        let manager = self.manager;
        match (part, manager.problem_of(part)) {
            (Part::Files, _) => return self.give_up_files(),
            (_, None) => return Err(RecoveryError::NothingToAccept(part.clone())),
            (Part::Cluster(name), Some(problem)) => self.accept_cluster(name, problem)?,
            (Part::Api(api), Some(problem)) => self.accept_records(*api, problem)?,
        }

        tracing::warn!("the store of {part} was accepted as it is");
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
            // etcd has a different cluster with this name. Give up the expected cluster, and serve that one.
            self.manager.remove_cluster_from_inventory(name);
            self.manager.serve_shared(&stores, name);
            return Ok(());
        }

        let home = self.manager.home();
        // Accepting helps only a local store that exists and has failed a check.
        let is_in_etcd = self.manager.uses_etcd() && !home.cluster(name).exists();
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
        // Check the root key first, because with a wrong key every CA would seem lost.
        manager.check_root_key()?;

        let lost = manager.lost_files();
        let had_unknown_slots = manager.give_up_unknown_slots();
        if lost.is_empty() && !had_unknown_slots {
            return Err(RecoveryError::NoLostFiles);
        }

        let mut quarantine = self.create_quarantine()?;
        for (file, loss) in lost {
            // Keep an incomplete file in place, because its entries are in use.
            if loss != Loss::Incomplete {
                for path in paths_of(file, manager.home()) {
                    quarantine.move_in(path).map_err(|error| quarantine.move_error(error))?;
                }
            }
            manager.remove_file_from_inventory(file);
            tracing::warn!("the loss of {} was accepted", file.name());
        }
        quarantine.finish();

        // Setting the same root keys again drops the cached CAs. Then restart the APIs, so that they write
        // the new root certificate for their clients.
        manager.authorities.switch_root_keys(&manager.keys().roots());
        self.without_apis(|| Ok(()))
    }

    /// Deletes an unavailable cluster. Such a cluster can't be backed up first, so its files are moved into a
    /// new directory in `replaced/` instead. Returns that directory's path.
    pub(crate) fn delete_unavailable(&self, name: &str) -> Result<PathBuf, RecoveryError> {
        let manager = self.manager;
        manager.check_root_key()?;

        let problem = match manager.service(name) {
            Err(ManagerError::Unavailable(problem)) => problem,
            Err(error) => return Err(error.into()),
            Ok(_) => return Err(ManagerError::Exists.into()),
        };

        // Unless the cluster is lost anyway, don't delete one that other machines or an AWS API may depend
        // on.
        let may_be_in_etcd = manager.uses_etcd() && !manager.home().cluster(name).exists();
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

        // Create a backup without the cluster. If the inventory is ever lost, it's rebuilt from the newest
        // backup, and would otherwise list the cluster again.
        if let Err(error) = self.back_up_installation() {
            tracing::warn!("the backup after the cluster's deletion failed: {error}");
        }
        Ok(directory)
    }

    /// If the cluster was stored in etcd, records there that it was given up, so that the other machines stop
    /// expecting it too.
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
