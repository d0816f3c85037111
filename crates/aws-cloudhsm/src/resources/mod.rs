//! The clusters, HSMs and backups of all accounts and regions, as the CloudHSM API presents them.
//!
//! [`ResourceManager`] implements the API's operations. Most operations only change records in a store, with
//! one commit, and return. A background thread ([`HostedService::run`]) then creates and removes the HSMs'
//! *nodes*, the emulated devices, through a [`DataPlane`]. A transitional state such as `CREATE_IN_PROGRESS`
//! is stored with its end time, so the state also ends after a restart.

mod backups;
mod clusters;
mod config;
mod copies;
mod creation;
mod data_plane;
mod expiry;
mod hsms;
mod machines;
mod network;
mod pages;
mod policy;
mod random_ids;
mod reconcile;
mod records;
mod restored;
mod sharing;
mod stored;
mod tags;
#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;
mod views;
mod work;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use strongroom_aws::{
    CallCounts, Caller, Exception, HostedService, ServiceProblem, Worker, is_period_running,
};
use strongroom_store::{Export, Records, RecordsError, Store};

use crate::errors;
use crate::shapes::{HsmState, Timestamp};
use records::ClusterRecord;
use stored::{Attempt, Resources};
use work::{Retries, Work};

pub use config::{LimitError, ResourceConfig};
pub use data_plane::{DataPlane, DataPlaneError, PlacedNode};
pub use stored::RECORD_KINDS;
pub use strongroom_aws::{Clock, SystemClock};

/// How often [`HostedService::run`] checks the clusters for changes, such as an activation.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The implementation of the CloudHSM API, for all accounts and regions.
///
/// Each operation is a method in the file for its subject. An operation's input has already been validated
/// against the API's model, and its change is durable once the method returns `Ok`.
pub struct ResourceManager {
    config: ResourceConfig,
    plane: Arc<dyn DataPlane>,
    clock: Arc<dyn Clock>,
    records: Records<Resources>,
    /// If both locks are needed, take the one in `records` first. Never hold this lock during a commit.
    progress: Mutex<Progress>,
    /// Held during background work, so that two threads can't create the same node. Take this lock before the
    /// one in `records`.
    reconciling: Mutex<()>,
    worker: Worker,
    pub(crate) calls: CallCounts,
}

/// The state of this machine's background work, which is kept only in memory.
#[derive(Default)]
struct Progress {
    retries: Retries,
    /// The ID of the HSM or cluster on which work is currently running.
    working_on: Option<String>,
    /// The time of the last sweep for expired backups.
    last_sweep: Option<Timestamp>,
    /// The IDs of the new clusters for which a source backup is being copied.
    seeding: BTreeSet<String>,
    /// The IDs of the backups that `tag_new_backups` has already seen, or that existed at startup. Only other
    /// backups inherit their cluster's tags.
    known_archives: BTreeSet<String>,
}

impl ResourceManager {
    /// Loads the records from a store, which may be empty. Interrupted work resumes in
    /// [`HostedService::run`].
    ///
    /// # Errors
    ///
    /// Fails if the records can't be read, or if this machine's HSMs can't be recorded in a shared store.
    pub fn open(
        store: Arc<dyn Store>,
        plane: Arc<dyn DataPlane>,
        clock: Arc<dyn Clock>,
        config: ResourceConfig,
    ) -> Result<Self, RecordsError> {
        let records = Records::open(store, Resources::new(&plane))?;
        let known_archives = plane.archives().into_iter().map(|archive| archive.id.clone()).collect();

        let manager = Self {
            config,
            plane,
            clock,
            records,
            progress: Mutex::new(Progress { known_archives, ..Progress::default() }),
            reconciling: Mutex::default(),
            worker: Worker::default(),
            calls: CallCounts::default(),
        };
        manager.adopt_hsms()?;
        Ok(manager)
    }

    /// Brings the records up to date, and executes all pending work. The records are unlocked while a piece
    /// of work runs, so API calls aren't blocked.
    pub fn reconcile(&self) {
        let _reconciling = self.reconciling.lock();
        while let Some(work) = self.start_work() {
            let result = self.execute(&work);

            let recorded = self.update_records(|resources, now| {
                self.progress.lock().working_on = None;
                self.record_result(resources, &work, result.clone(), now);
                Ok(())
            });
            if recorded.is_err() {
                // The result wasn't recorded, so the same work would be picked again at once. Delay the
                // retry.
                let mut progress = self.progress.lock();
                progress.working_on = None;
                progress.retries.postpone(work.id(), self.clock.now());
            }
        }
    }

    /// Picks the next piece of work, and marks it as running.
    fn start_work(&self) -> Option<Work> {
        let started = self.update_records(|resources, now| {
            let mut progress = self.progress.lock();
            let work =
                if self.worker.is_stopped() { None } else { self.next_work(resources, &progress, now) };
            progress.working_on = work.as_ref().map(|work| work.id().to_owned());
            Ok(work)
        });

        // An error only ends this round of background work. The next round tries again.
        started.ok().flatten()
    }

    /// Runs one step of an API call through [`Self::update_records`], after checking the caller's region.
    /// Wakes the background thread if there is work afterward.
    fn with_records<T>(
        &self,
        caller: &Caller,
        mut step: impl FnMut(&mut Attempt<'_>, Timestamp) -> Result<T, Exception>,
    ) -> Result<T, Exception> {
        self.config.check_region(&caller.region)?;

        self.update_records(|resources, now| {
            let result = step(resources, now);
            if self.next_work(resources, &self.progress.lock(), now).is_some() {
                self.worker.wake();
            }
            result
        })
    }

    /// Locks the records, applies the scheduled state transitions, and calls `update` with the current time.
    /// If another machine commits first, [`Records::change`] retries both the transitions and `update`.
    ///
    /// Other API calls wait in the meantime, so `update` must not create or remove a node, or copy a backup.
    fn update_records<T>(
        &self,
        mut update: impl FnMut(&mut Attempt<'_>, Timestamp) -> Result<T, Exception>,
    ) -> Result<T, Exception> {
        let changed = self.records.change(|resources| {
            self.records.check_current().map_err(|error| errors::internal(error.to_string()))?;
            let now = self.clock.now();
            self.advance(resources, now);

            // Stop if another machine has committed first, because `update` can change the data plane and
            // must not act on stale records. No API caller sees this error, because the attempt is retried.
            if resources.has_lost() {
                return Err(errors::internal("another machine changed it first"));
            }
            update(resources, now)
        });
        changed.map_err(|error| errors::internal(error.to_string()))?
    }

    /// Returns when a transitional state ends if it starts at `start`.
    fn transition_end(&self, start: Timestamp) -> Timestamp {
        start.plus_seconds(i64::from(self.config.transition_delay_seconds))
    }

    /// Returns whether a transitional state that is scheduled to end at `end` is over.
    fn is_transition_over(&self, end: Timestamp, now: Timestamp) -> bool {
        !is_period_running(self.config.transition_delay_seconds.into(), end, now)
    }

    /// Returns whether a cluster has at least one node.
    fn has_nodes(&self, cluster: &ClusterRecord) -> bool {
        if cluster.hsms.iter().all(|hsm| hsm.state == HsmState::Active) {
            return cluster.hsms.iter().any(|hsm| hsm.node.is_some());
        }

        // While an HSM is being created or deleted, its record can be outdated, so ask the data plane.
        // `nodes` returns `None` for an unavailable cluster, although such a cluster has nodes.
        let id = cluster.id.as_str();
        self.plane.nodes(id).is_some() || self.plane.is_unavailable(id)
    }
}

impl HostedService for ResourceManager {
    fn store(&self) -> &Arc<dyn Store> {
        self.records.store()
    }

    fn export(&self) -> Result<Export, RecordsError> {
        self.records.export()
    }

    fn catch_up(&self) -> Result<(), RecordsError> {
        if self.records.catch_up()? {
            self.worker.wake();
        }
        Ok(())
    }

    fn worker(&self) -> &Worker {
        &self.worker
    }

    fn work(&self) -> Result<Duration, Exception> {
        self.reconcile();
        Ok(POLL_INTERVAL)
    }

    fn resources(&self) -> Vec<(&'static str, String)> {
        let resources = self.records.read();
        let mut kinds = Vec::new();
        for cluster in resources.clusters.values() {
            if cluster.is_deleted_or_deleting() {
                continue;
            }

            for hsm in &cluster.hsms {
                if !matches!(hsm.state, HsmState::DeleteInProgress | HsmState::Deleted) {
                    kinds.push("CloudHSM node");
                }
            }
            kinds.push("CloudHSM cluster");
        }

        kinds.into_iter().map(|kind| (kind, String::new())).collect()
    }

    /// Returns a problem for each HSM whose node can't be created or removed.
    fn problems(&self) -> Vec<ServiceProblem> {
        let resources = self.records.read();
        let mut problems = Vec::new();
        for cluster in resources.clusters.values() {
            for hsm in &cluster.hsms {
                let Some(cause) = hsm.message.clone() else { continue };
                let text = format!("The HSM {} is stuck", hsm.id);
                problems.push(ServiceProblem { cluster: cluster.id.to_string(), text, cause, since: None });
            }
        }
        problems
    }

    fn managed_clusters(&self) -> Vec<(String, bool)> {
        let resources = self.records.read();
        resources.clusters.iter().map(|(id, cluster)| (id.clone(), self.has_nodes(cluster))).collect()
    }

    fn follow_restore(&self, closed: &[String]) -> Result<(), Exception> {
        self.sync_hsms_with_nodes(closed)
    }
}
