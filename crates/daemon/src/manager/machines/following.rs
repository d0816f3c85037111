//! Follows what other machines do to the clusters in etcd: creations, deletions and repairs.
//!
//! The inventory lists the clusters that this machine expects. If a cluster disappears from etcd because a
//! user has deleted it, its entry is removed. Otherwise the entry is kept, and the cluster is reported as
//! *lost*.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use strongroom_daemon_machines::{Fate, Messages, SharedStores};
use strongroom_model::is_service_cluster;

use crate::manager::ClusterManager;
use crate::manager::machines::open_shared;
use crate::manager::startup::opening::OpenError;
use crate::manager::unavailable::{RecoveryHint, UnavailableError};

/// The delay before a cluster that has failed to open is tried again.
const RETRY_DELAY: Duration = Duration::from_secs(5);
/// The interval at which old invitations are deleted.
const CLEANUP_INTERVAL: Duration = Duration::from_secs(3600);

/// The state that [`ClusterManager::follow_machines`] keeps between calls.
#[derive(Default)]
pub(crate) struct FollowerState {
    /// When to retry each cluster that has failed to open.
    retry_times: BTreeMap<String, Instant>,
    next_cleanup: Option<Instant>,
    /// The clusters that this daemon has stopped serving, because they need an operator's attention.
    stopped_clusters: Vec<String>,
}

/// The result of [`ClusterManager::serve_shared`].
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Attempt {
    /// The cluster is served now, or there was nothing to do.
    Done,
    /// The cluster can't be served, and was registered as unavailable.
    Failed,
}

impl ClusterManager {
    /// Applies the changes that other machines have made in etcd, and responds to their requests.
    ///
    /// Call this every second. Returns whether a piece of a backup archive was sent to another machine. That
    /// machine will soon request the next piece, so the caller should poll more often.
    pub(crate) fn follow_machines(&self, state: &mut FollowerState) -> bool {
        let Some(stores) = self.stores() else { return false };

        let mut has_sent_piece = false;
        match stores.poll() {
            Ok(messages) => {
                has_sent_piece = self.respond_to_machines(&stores, &messages);
                self.follow_deletions(&stores, &messages, state);
                self.follow_creations(&stores, &messages, state);
                self.share_layout(&stores, &[]);
            }
            // Log only at the debug level, because the nodes detect and report an unreachable etcd
            // themselves.
            Err(problem) => tracing::debug!("{problem}"),
        }

        for service in self.clusters.all().iter().filter(|service| service.cluster().is_shared()) {
            service.shut_down_removed_nodes();
            let name = service.cluster().name();
            if let Some(reason) = service.cluster().stopped()
                && !state.stopped_clusters.iter().any(|stopped| stopped == name)
            {
                tracing::error!("cluster {name} isn't served here any more: {reason}");
                service.stop();
                state.stopped_clusters.push(name.to_owned());
            }
        }

        if state.next_cleanup.is_none_or(|next| Instant::now() >= next) {
            state.next_cleanup = Some(Instant::now() + CLEANUP_INTERVAL);
            // If this fails, the next cleanup tries again.
            let _ = stores.delete_old_invitations();
        }
        has_sent_piece
    }

    /// Serves a cluster immediately if another machine has just created it, without waiting for the next
    /// poll.
    pub(in crate::manager) fn follow_creation(&self, name: &str) {
        if let Some(stores) = self.stores()
            && !self.clusters.has(name)
            && matches!(stores.fate(name, None), Ok(Fate::Present))
        {
            self.serve_shared(&stores, name);
        }
    }

    /// Handles the unavailable clusters that are neither in etcd nor in the data directory. A cluster that
    /// was deleted on purpose is removed from the inventory. Any other cluster remains listed, and counts as
    /// lost.
    pub(in crate::manager) fn remove_deleted_clusters(&self, stores: &SharedStores, in_etcd: &[String]) {
        for (name, problem) in self.clusters.problems() {
            if in_etcd.contains(&name) || self.has_local_store(&name) {
                continue;
            }

            let Some(fate) = self.fate_of(stores, &name) else { continue };
            let is_deleted = self.is_deleted(&name, fate);

            // Keep the current error if it already reports the loss, or gives advice of its own.
            if !is_deleted && matches!(problem.hint(), RecoveryHint::RestoreOrGiveUp | RecoveryHint::InCause)
            {
                continue;
            }

            // Reserve the name first, because a restore may be creating the cluster.
            let Ok(mut reservation) = self.clusters.reserve_or_take_over(&name) else { continue };
            if is_deleted {
                self.remove_cluster_from_inventory(&name);
            }
            stores.remove_local_state(&name);
            reservation.clear_unavailable();
            drop(reservation);
            self.register_lost_clusters();
        }
    }

    /// Responds to machines that want to join or to copy a backup. Returns whether a piece of an archive was
    /// sent.
    fn respond_to_machines(&self, stores: &SharedStores, messages: &Messages) -> bool {
        // A joining machine receives the root keys. If this machine's keys are outdated, leave the request to
        // a machine that has the current ones.
        if !self.has_outdated_keys() {
            for message in &messages.join_requests {
                if let Err(problem) = stores.respond_to_join_request(&self.home, &self.keys(), message) {
                    tracing::warn!("a machine can't join: {problem}");
                }
            }
        }

        let mut has_sent_piece = false;
        for request in &messages.archive_requests {
            match stores.send_part(&self.backups, request) {
                Ok(was_sent) => has_sent_piece |= was_sent,
                Err(problem) => tracing::warn!("another machine can't copy a backup: {problem}"),
            }
        }
        has_sent_piece
    }

    /// Shuts down the clusters that are no longer in etcd.
    fn follow_deletions(&self, stores: &SharedStores, messages: &Messages, state: &mut FollowerState) {
        for service in self.clusters.all() {
            let name = service.cluster().name().to_owned();
            let is_present = messages.clusters.contains(&name) && !messages.replaced.contains(&name);
            if is_present || !service.cluster().is_shared() {
                continue;
            }
            let Some(fate) = self.fate_of(stores, &name) else { continue };

            // Shutting down fails if this daemon has just moved or removed the cluster itself, and then
            // nothing is left to do.
            if service.shut_down_now().is_err() {
                continue;
            }
            tracing::info!("cluster {name} is gone from etcd");
            drop(service);

            self.clusters.remove_with(&name, || {
                stores.remove_local_state(&name);
                if self.is_deleted(&name, fate) {
                    self.remove_cluster_from_inventory(&name);
                }
            });
            self.register_lost_clusters();
            state.stopped_clusters.retain(|stopped| *stopped != name);
        }

        self.remove_deleted_clusters(stores, &messages.clusters);
    }

    /// Serves the clusters that other machines have created or repaired.
    fn follow_creations(&self, stores: &SharedStores, messages: &Messages, state: &mut FollowerState) {
        state.retry_times.retain(|_, retry_time| Instant::now() < *retry_time);
        let problems = self.clusters.problems();

        for name in &messages.clusters {
            // Don't retry if etcd has a different cluster under this name, because the result would be the
            // same. Each attempt also counts as a start, and a cluster can start only `Handle::MAX_BOOTS`
            // times.
            let is_other_cluster =
                problems.get(name).is_some_and(|problem| problem.hint() == RecoveryHint::AcceptOtherCluster)
                    && !messages.replaced.contains(name);
            if is_other_cluster
                || state.retry_times.contains_key(name)
                || self.clusters.served(name).is_some()
            {
                continue;
            }

            if self.serve_shared(stores, name) == Attempt::Failed {
                state.retry_times.insert(name.clone(), Instant::now() + RETRY_DELAY);
            }
        }
    }

    /// Opens and serves a cluster in etcd. Does nothing if the cluster is already served, the daemon is
    /// stopping, or an unavailable cluster in the data directory has the same name.
    pub(crate) fn serve_shared(&self, stores: &SharedStores, name: &str) -> Attempt {
        let Ok(mut reservation) = self.clusters.reserve_or_take_over(name) else { return Attempt::Done };
        if reservation.replaces_unavailable() && self.has_local_store(name) {
            return Attempt::Done;
        }

        let inventory = self.inventory();
        let opened =
            open_shared(&self.home, stores, inventory, name, &self.keys(), &self.clocks, self.hash_cost);
        let served = opened.map_err(OpenError::from).and_then(|opened| self.serve(&mut reservation, opened));
        let Err(error) = served else { return Attempt::Done };

        tracing::warn!("{error}");
        reservation.set_unavailable(UnavailableError::cluster(name.to_owned(), &error, &self.backups));
        Attempt::Failed
    }

    /// Returns why a cluster is gone from etcd. Returns `None` if the cluster is still in etcd, or the reason
    /// is unknown.
    fn fate_of(&self, stores: &SharedStores, name: &str) -> Option<Fate> {
        let fate = stores.fate(name, self.inventory().get().serial(name));
        // Also return `None` if etcd was rolled back to an older state. The cluster's store then stops by
        // itself, and the cluster must remain registered, so that a backup can save the changes that it has
        // in memory.
        fate.ok().filter(|fate| !matches!(fate, Fate::Present | Fate::RolledBack))
    }

    /// Returns whether a cluster is gone from etcd because it was deleted on purpose.
    fn is_deleted(&self, name: &str, fate: Fate) -> bool {
        // The inventory lists the clusters that should exist, so an unlisted one counts as deleted. `remove`
        // changes only a copy of the inventory.
        let Some(listed) = self.inventory().get().clusters.remove(name) else { return true };
        if fate == Fate::GivenUp {
            return true;
        }

        // Don't trust etcd's deletion record for a cluster that is listed as lost or local, because the
        // record may belong to another cluster with that name. Don't trust it for KMS and Private CA either,
        // which always need their clusters.
        if listed.is_lost || !listed.is_shared || is_service_cluster(name) {
            return false;
        }

        // Version 0.5 writes no deletion record to etcd, so also accept a last backup that was created for
        // the deletion.
        fate != Fate::Missing || self.backups.shows_deletion(name)
    }

    /// Returns whether the data directory has files of a cluster's store.
    pub(in crate::manager) fn has_local_store(&self, name: &str) -> bool {
        self.home.cluster(name).exists() || self.home.commit_marker(name).exists()
    }
}
