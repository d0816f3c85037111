//! The clusters, HSMs and backups of all accounts and regions, as the AWS API shows them.
//!
//! [`ResourceManager`] answers the API's operations. Most change only records in a store, by one commit, and
//! return. A background thread ([`HostedService::run`]) then has a [`DataPlane`] make and remove nodes. A
//! state that ends by itself is stored with the time of its end, so it also ends after a restart.

mod backups;
mod clusters;
mod config;
mod copies;
mod creation;
mod data_plane;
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
use strongroom_aws::{CallCounts, Caller, Exception, HostedService, ServiceTrouble, Worker, lasts};
use strongroom_store::{Export, Records, RecordsError, Store};

use crate::errors;
use crate::shapes::{ClusterState, HsmState, Timestamp};
use records::ClusterRecord;
use stored::{Attempt, Resources};
use work::{Retries, Work};

pub use config::{LimitError, ResourceConfig};
pub use data_plane::{DataPlane, DataPlaneError, PlacedNode};
pub use stored::RECORD_KINDS;
pub use strongroom_aws::{Clock, SystemClock};

/// How often [`HostedService::run`] looks for changes in the clusters, such as an activation.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Clusters, HSMs and backups of all accounts and regions.
///
/// Each operation is a method in the file of its subject. Its input has been checked against the API's model,
/// and its change is durable when it returns `Ok`.
pub struct ResourceManager {
    config: ResourceConfig,
    plane: Arc<dyn DataPlane>,
    clock: Arc<dyn Clock>,
    records: Records<Resources>,
    /// Taken after `records`, and never held during a commit.
    progress: Mutex<Progress>,
    /// Held while work is carried out, so that two threads don't make the same node. Taken before `records`.
    reconciling: Mutex<()>,
    worker: Worker,
    pub(crate) calls: CallCounts,
}

/// What this machine is doing and has done, which isn't stored.
#[derive(Default)]
struct Progress {
    retries: Retries,
    /// The id of the HSM or cluster that is worked on.
    working_on: Option<String>,
    /// When expired backups were last looked for.
    swept: Option<Timestamp>,
    /// The ids of the clusters for which a backup is being copied.
    seeding: BTreeSet<String>,
    /// The ids of the images that have the tags they are to have.
    known_images: BTreeSet<String>,
}

impl ResourceManager {
    /// Reads the records of a store, which may be empty. Work that was interrupted goes on with
    /// [`HostedService::run`].
    ///
    /// # Errors
    ///
    /// [`RecordsError`].
    pub fn open(
        store: Arc<dyn Store>,
        plane: Arc<dyn DataPlane>,
        clock: Arc<dyn Clock>,
        config: ResourceConfig,
    ) -> Result<Self, RecordsError> {
        let records = Records::open(store, Resources::new(&plane))?;
        let known_images = plane.images().into_iter().map(|image| image.id.clone()).collect();
        let progress = Mutex::new(Progress { known_images, ..Progress::default() });
        let (reconciling, worker, calls) = Default::default();
        let manager = Self { config, plane, clock, records, progress, reconciling, worker, calls };
        manager.adopt_hsms()?;
        Ok(manager)
    }

    /// Brings the records up to date, and carries out the work that they ask for. Other calls are answered
    /// meanwhile.
    pub fn reconcile(&self) {
        let _reconciling = self.reconciling.lock();
        while let Some(work) = self.begin_work() {
            let result = self.carry_out(&work);
            let recorded = self.change(|resources, now| {
                self.progress.lock().working_on = None;
                self.finish(resources, &work, result.clone(), now);
                Ok(())
            });
            if recorded.is_err() {
                let mut progress = self.progress.lock();
                progress.working_on = None;
                progress.retries.put_off(work.id(), self.clock.now());
            }
        }
    }

    fn begin_work(&self) -> Option<Work> {
        let begun = self.change(|resources, now| {
            let mut progress = self.progress.lock();
            let work = self.next_work(resources, &progress, now).filter(|_| !self.worker.is_stopped());
            progress.working_on = work.as_ref().map(|work| work.id().to_owned());
            Ok(work)
        });
        // The next round tries again.
        begun.ok().flatten()
    }

    /// Carries out a step of a call as [`Self::change`] does, and wakes [`HostedService::run`] if there is
    /// work.
    fn with<T>(
        &self,
        caller: &Caller,
        mut act: impl FnMut(&mut Attempt<'_>, Timestamp) -> Result<T, Exception>,
    ) -> Result<T, Exception> {
        self.config.check_region(&caller.region)?;
        self.change(|resources, now| {
            let result = act(resources, now);
            if self.next_work(resources, &self.progress.lock(), now).is_some() {
                self.worker.wake();
            }
            result
        })
    }

    /// Makes the changes that are due, and calls `act`. If another machine was faster, [`Records::change`]
    /// repeats both.
    ///
    /// Other calls wait meanwhile, so `act` must not make or remove a node, or copy a backup.
    fn change<T>(
        &self,
        mut act: impl FnMut(&mut Attempt<'_>, Timestamp) -> Result<T, Exception>,
    ) -> Result<T, Exception> {
        let changed = self.records.change(|resources| {
            self.records.check_current().map_err(|error| errors::internal(error.to_string()))?;
            let now = self.clock.now();
            self.advance(resources, now);
            if resources.has_lost() {
                // `act` can change the data plane, so it must not decide by stale records. No caller sees
                // this error.
                return Err(errors::internal("another machine changed it first"));
            }
            act(resources, now)
        });
        changed.map_err(|error| errors::internal(error.to_string()))?
    }

    /// Returns whether a state with this end is over.
    fn is_over(&self, end: Timestamp, now: Timestamp) -> bool {
        !lasts(self.config.transition_delay_seconds.into(), end, now)
    }

    /// Returns the end of a state that begins at `begin`.
    fn end_of(&self, begin: Timestamp) -> Timestamp {
        begin.plus_seconds(i64::from(self.config.transition_delay_seconds))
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
            if !matches!(cluster.state, ClusterState::DeleteInProgress | ClusterState::Deleted) {
                let hsms = cluster
                    .hsms
                    .iter()
                    .filter(|hsm| !matches!(hsm.state, HsmState::DeleteInProgress | HsmState::Deleted));
                kinds.extend(hsms.map(|_| "CloudHSM node").chain(["CloudHSM cluster"]));
            }
        }
        kinds.into_iter().map(|kind| (kind, String::new())).collect()
    }

    /// Returns the HSMs whose nodes can't be created or removed.
    fn troubles(&self) -> Vec<ServiceTrouble> {
        let resources = self.records.read();
        let hsms = resources
            .clusters
            .values()
            .flat_map(|cluster| cluster.hsms.iter().map(move |hsm| (cluster, hsm)));
        hsms.filter_map(|(cluster, hsm)| {
            hsm.message.clone().map(|cause| ServiceTrouble {
                cluster: cluster.id.to_string(),
                text: format!("The HSM {} is stuck", hsm.id),
                cause,
                since: None,
            })
        })
        .collect()
    }

    fn managed_clusters(&self) -> Vec<(String, bool)> {
        let resources = self.records.read();
        let has_node = |cluster: &ClusterRecord| cluster.hsms.iter().any(|hsm| hsm.node.is_some());
        // An HSM that is being created or deleted can be ahead of its record.
        let is_changing =
            |cluster: &ClusterRecord| cluster.hsms.iter().any(|hsm| hsm.state != HsmState::Active);
        let has_hsms = |id: &str, cluster| {
            if is_changing(cluster) {
                self.plane.nodes(id).is_some() || self.plane.is_unserved(id)
            } else {
                has_node(cluster)
            }
        };
        resources.clusters.iter().map(|(id, cluster)| (id.clone(), has_hsms(id, cluster))).collect()
    }

    fn follow_restore(&self, closed: &[String]) -> Result<(), Exception> {
        self.match_nodes(closed)
    }
}

impl From<DataPlaneError> for Exception {
    fn from(error: DataPlaneError) -> Self {
        match error {
            DataPlaneError::Refused(message) => errors::invalid(message),
            DataPlaneError::Failed(message) => {
                tracing::error!("a call of the AWS API failed: {message}");
                errors::internal(message)
            }
        }
    }
}
