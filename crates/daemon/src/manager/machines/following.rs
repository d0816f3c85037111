//! Follows what other machines do to the clusters in etcd: creations, deletions and repairs.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use strongroom_daemon_machines::{Fate, Messages, SharedStores};
use strongroom_model::is_service_cluster;

use crate::manager::ClusterManager;
use crate::manager::machines::open_shared;
use crate::manager::startup::opening::OpenError;
use crate::manager::unavailable::{RecoveryHint, UnavailableError};

/// The delay before a cluster is opened again after a failure.
const RETRY: Duration = Duration::from_secs(5);
/// The interval at which old invitations are deleted.
const TIDY_EVERY: Duration = Duration::from_secs(3600);

/// What a thread remembers that follows other machines.
#[derive(Default)]
pub(crate) struct FollowerState {
    /// When clusters that can't be opened are tried again.
    later: BTreeMap<String, Instant>,
    next_tidying: Option<Instant>,
    /// The clusters that this daemon has stopped serving, because they need somebody's attention.
    stopped: Vec<String>,
}

impl ClusterManager {
    /// Does what the work of other machines requires here. To be called every second, and more often after
    /// this has returned true.
    pub(crate) fn follow_machines(&self, followed: &mut FollowerState) -> bool {
        let Some(stores) = self.stores() else { return false };
        let mut is_copied = false;
        match stores.look() {
            Ok(messages) => {
                is_copied = self.answer_machines(&stores, &messages);
                self.follow_deletions(&stores, &messages, followed);
                self.follow_creations(&stores, &messages, followed);
                self.share_layout(&stores, &[]);
            }
            // The nodes notice that by themselves.
            Err(problem) => tracing::debug!("{problem}"),
        }

        for service in self.clusters.all().iter().filter(|service| service.cluster().is_shared()) {
            service.shut_down_removed_nodes();
            let name = service.cluster().name();
            if let Some(reason) = service.cluster().stopped()
                && !followed.stopped.iter().any(|stopped| stopped == name)
            {
                tracing::error!("cluster {name} isn't served here any more: {reason}");
                service.stop();
                followed.stopped.push(name.to_owned());
            }
        }

        if followed.next_tidying.is_none_or(|next| Instant::now() >= next) {
            followed.next_tidying = Some(Instant::now() + TIDY_EVERY);
            let _ = stores.delete_old_invitations();
        }
        is_copied
    }

    /// Serves a cluster at once if another machine has just created it.
    pub(in crate::manager) fn follow_creation(&self, name: &str) {
        if let Some(stores) = self.stores()
            && !self.clusters.has(name)
            && matches!(stores.fate(name, None), Ok(Fate::Present))
        {
            self.serve_shared(&stores, name);
        }
    }

    /// Takes the unserved clusters out of the inventory that are gone from etcd for a known reason. Others
    /// stay, and count as lost. `names` are the clusters in etcd.
    pub(in crate::manager) fn remove_deleted_clusters(&self, stores: &SharedStores, names: &[String]) {
        for (name, problem) in self.clusters.problems() {
            if names.contains(&name) || self.has_local_store(&name) {
                continue;
            }
            let Some(fate) = self.fate_of(stores, &name) else { continue };
            let is_deleted = self.is_deleted(&name, fate);
            if !is_deleted && matches!(problem.hint(), RecoveryHint::RestoreOrGiveUp | RecoveryHint::InCause)
            {
                continue;
            }

            // A restore may be creating the cluster.
            let Ok(mut reservation) = self.clusters.reserve_or_take_over(&name) else { continue };
            if is_deleted {
                self.remove_cluster_from_inventory(&name);
            }
            stores.forget(&name);
            reservation.clear_unavailable();
            drop(reservation);
            self.register_lost_clusters();
        }
    }

    /// Answers machines that want to join, or to copy a backup. Returns whether it sent a part of an image.
    fn answer_machines(&self, stores: &SharedStores, messages: &Messages) -> bool {
        // A machine with the present keys answers instead.
        if !self.has_outdated_keys() {
            for message in &messages.joining {
                if let Err(problem) = stores.answer(&self.home, &self.keys(), message) {
                    tracing::warn!("a machine can't join: {problem}");
                }
            }
        }

        let mut is_copied = false;
        for request in &messages.images {
            match stores.send_part(&self.backups, request) {
                Ok(was_sent) => is_copied |= was_sent,
                Err(problem) => tracing::warn!("another machine can't copy a backup: {problem}"),
            }
        }
        is_copied
    }

    /// Ends the clusters that etcd no longer has.
    fn follow_deletions(&self, stores: &SharedStores, messages: &Messages, followed: &mut FollowerState) {
        for service in self.clusters.all() {
            let name = service.cluster().name().to_owned();
            let is_present = messages.clusters.contains(&name) && !messages.replaced.contains(&name);
            if is_present || !service.cluster().is_shared() {
                continue;
            }
            let Some(fate) = self.fate_of(stores, &name) else { continue };

            // A move or a removal by this daemon may just have done the same.
            if service.shut_down_now().is_ok() {
                tracing::info!("cluster {name} is gone from etcd");
                drop(service);
                self.clusters.remove_with(&name, || {
                    stores.forget(&name);
                    if self.is_deleted(&name, fate) {
                        self.remove_cluster_from_inventory(&name);
                    }
                });
                self.register_lost_clusters();
                followed.stopped.retain(|stopped| *stopped != name);
            }
        }
        self.remove_deleted_clusters(stores, &messages.clusters);
    }

    /// Serves the clusters that other machines have created or repaired.
    fn follow_creations(&self, stores: &SharedStores, messages: &Messages, followed: &mut FollowerState) {
        followed.later.retain(|_, later| Instant::now() < *later);
        let problems = self.clusters.problems();

        for name in &messages.clusters {
            // Each attempt counts as a start of the cluster, and would find the same other cluster.
            let is_other_cluster =
                problems.get(name).is_some_and(|problem| problem.hint() == RecoveryHint::AcceptOtherCluster)
                    && !messages.replaced.contains(name);
            if is_other_cluster || followed.later.contains_key(name) || self.clusters.served(name).is_some() {
                continue;
            }
            if !self.serve_shared(stores, name) {
                followed.later.insert(name.clone(), Instant::now() + RETRY);
            }
        }
    }

    /// Opens and serves a cluster in etcd. After a failure, registers it as unserved and returns false.
    pub(crate) fn serve_shared(&self, stores: &SharedStores, name: &str) -> bool {
        let Ok(mut reservation) = self.clusters.reserve_or_take_over(name) else { return true };
        if reservation.replaces_unavailable() && self.has_local_store(name) {
            return true;
        }

        let inventory = self.inventory();
        let opened =
            open_shared(&self.home, stores, inventory, name, &self.keys(), &self.clocks, self.hash_cost);
        let served = opened.map_err(OpenError::from).and_then(|opened| self.serve(&mut reservation, opened));
        let Err(error) = served else { return true };

        tracing::warn!("{error}");
        reservation.set_unavailable(UnavailableError::cluster(name.to_owned(), &error, &self.backups));
        false
    }

    /// Returns why a cluster is gone from etcd; `None` if the cluster is there, or etcd can't tell.
    fn fate_of(&self, stores: &SharedStores, name: &str) -> Option<Fate> {
        let fate = stores.fate(name, self.inventory().get().serial(name));
        // After a rollback the store stops by itself, and its changes stay in memory for a backup.
        fate.ok().filter(|fate| !matches!(fate, Fate::Present | Fate::RolledBack))
    }

    /// Returns whether a cluster is gone on purpose.
    fn is_deleted(&self, name: &str, fate: Fate) -> bool {
        let Some(listed) = self.inventory().get().clusters.remove(name) else { return true };
        if fate == Fate::GivenUp {
            return true;
        }

        // The record of a deletion can be older than a lost cluster. KMS and Private CA need their clusters
        // wherever they are.
        if listed.is_lost || !listed.is_shared || is_service_cluster(name) {
            return false;
        }
        // Version 0.5 records a deletion only with the cluster's last backup.
        fate != Fate::Missing || self.backups.shows_deletion(name)
    }

    /// Returns whether the home directory has files of a cluster's store.
    pub(in crate::manager) fn has_local_store(&self, name: &str) -> bool {
        self.home.cluster(name).exists() || self.home.commit_marker(name).exists()
    }
}
