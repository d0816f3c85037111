//! The slow background work: creating and removing nodes (the emulated devices behind HSMs), and backing up a
//! newly activated cluster. A cluster is activated when it gets its first officer (administrator).
//!
//! [`ResourceManager::reconcile`](super::ResourceManager::reconcile) executes one piece of work at a time,
//! without the lock on the records, so that API calls aren't blocked. A crash can happen between any two
//! steps. The records then still call for the work, so it's retried, and the retry skips the steps that are
//! already done.

use std::collections::BTreeMap;
use std::sync::Arc;

use strongroom_aws::is_period_running;
use strongroom_model::{BackupInfo, BackupReason};

use super::data_plane::{DataPlaneError, PlacedNode};
use super::records::{ClusterRecord, HsmRecord};
use super::stored::{Attempt, Resources, save_cluster};
use super::{Progress, ResourceManager};
use crate::shapes::{ClusterState, HsmState, Timestamp};

/// The delay before failed work is retried, in seconds.
const RETRY_DELAY: i64 = 10;
/// The maximum length of a `StateMessage` in the API's model, in characters
/// (<https://github.com/boto/botocore>, botocore/data/cloudhsmv2/2017-04-28/service-2.json).
const MAX_MESSAGE_CHARS: usize = 300;

/// The earliest time for the retry of each failed piece of work, by the ID of its HSM or cluster.
#[derive(Default)]
pub(super) struct Retries(BTreeMap<String, Timestamp>);

impl Retries {
    fn may_try(&self, id: &str, now: Timestamp) -> bool {
        self.0.get(id).is_none_or(|retry_at| !is_period_running(RETRY_DELAY, *retry_at, now))
    }

    pub(super) fn postpone(&mut self, id: &str, now: Timestamp) {
        self.0.insert(id.to_owned(), now.plus_seconds(RETRY_DELAY));
    }

    fn clear(&mut self, id: &str) {
        self.0.remove(id);
    }
}

/// A piece of work, with a snapshot of its cluster's record from the time when the work was picked.
pub(super) struct Work {
    cluster: ClusterRecord,
    task: Task,
}

enum Task {
    CreateNode(HsmRecord),
    RemoveNode(HsmRecord),
    /// Create the first backup of a cluster that has just received its first officer.
    BackUpActivated,
}

/// The result of a piece of work: the node that the work created, if any.
type WorkResult = Result<Option<PlacedNode>, DataPlaneError>;

impl Work {
    /// Returns the ID of the HSM or the cluster that the work is for.
    pub(super) fn id(&self) -> &str {
        match &self.task {
            Task::CreateNode(hsm) | Task::RemoveNode(hsm) => hsm.id.as_str(),
            Task::BackUpActivated => self.cluster.id.as_str(),
        }
    }
}

impl ResourceManager {
    /// Returns the next piece of work that the records call for, and that this machine may do at this time.
    pub(super) fn next_work(
        &self,
        resources: &Resources,
        progress: &Progress,
        now: Timestamp,
    ) -> Option<Work> {
        resources.clusters.values().find_map(|cluster| {
            let task = self.next_task(cluster, &progress.retries, now)?;
            Some(Work { cluster: cluster.clone(), task })
        })
    }

    fn next_task(&self, cluster: &ClusterRecord, retries: &Retries, now: Timestamp) -> Option<Task> {
        for hsm in &cluster.hsms {
            if !retries.may_try(hsm.id.as_str(), now) || !self.is_responsible(hsm) {
                continue;
            }

            if hsm.state == HsmState::CreateInProgress
                && hsm.node.is_none()
                && !self.is_about_to_open(cluster)
            {
                return Some(Task::CreateNode(hsm.clone()));
            }
            if hsm.state == HsmState::DeleteInProgress && hsm.node.is_some() {
                return Some(Task::RemoveNode(hsm.clone()));
            }
        }

        if self.records.leads()
            && retries.may_try(cluster.id.as_str(), now)
            && self.was_just_activated(cluster)
        {
            return Some(Task::BackUpActivated);
        }
        None
    }

    /// Returns whether another machine has created the cluster's first node, but this machine hasn't opened
    /// the cluster yet. Creating a node in that state would create the cluster a second time.
    fn is_about_to_open(&self, cluster: &ClusterRecord) -> bool {
        let has_recorded_node = cluster.hsms.iter().any(|hsm| {
            hsm.machine.is_some() && hsm.node.is_some() && hsm.state != HsmState::DeleteInProgress
        });
        has_recorded_node && self.plane.nodes(cluster.id.as_str()).is_none()
    }

    /// Returns whether a cluster has its first officer, although its record is still `INITIALIZED`.
    pub(super) fn was_just_activated(&self, cluster: &ClusterRecord) -> bool {
        cluster.state == ClusterState::Initialized && self.plane.is_activated(cluster.id.as_str())
    }

    /// Executes a piece of work in the data plane, without changing the records.
    pub(super) fn execute(&self, work: &Work) -> WorkResult {
        let Work { cluster, task } = work;
        self.check_available(cluster)?;

        match task {
            Task::CreateNode(hsm) => self.create_node(cluster, hsm).map(Some),
            Task::RemoveNode(hsm) => self.remove_node(cluster, hsm).map(|()| None),
            Task::BackUpActivated => {
                // A failure is only logged. The cluster works without this backup, and gets another backup at
                // its next change.
                if let Err(error) = self.plane.back_up(cluster.id.as_str(), BackupReason::Activated) {
                    tracing::warn!("cluster {} was activated, but can't be backed up: {error}", cluster.id);
                }
                Ok(None)
            }
        }
    }

    /// Rejects work on a cluster that exists but can't be served. Such a cluster would otherwise be mistaken
    /// for a cluster without nodes.
    pub(super) fn check_available(&self, cluster: &ClusterRecord) -> Result<(), DataPlaneError> {
        let id = cluster.id.as_str();
        if self.plane.is_unavailable(id) {
            let message = format!("the daemon can't serve cluster {id}: `strongroom status` says why");
            return Err(DataPlaneError::Failed(message));
        }
        Ok(())
    }

    /// Saves the result of a piece of work in the records, and schedules a retry if anything failed.
    pub(super) fn record_result(
        &self,
        resources: &mut Attempt<'_>,
        work: &Work,
        result: WorkResult,
        now: Timestamp,
    ) {
        let Some(before) = resources.clusters.get(work.cluster.id.as_str()) else { return };
        let mut record = before.clone();
        let mut has_failed = result.is_err();

        match &work.task {
            Task::CreateNode(hsm) | Task::RemoveNode(hsm) => {
                let Some(hsm) = record.hsm_mut(&hsm.id) else { return };
                self.update_hsm(hsm, result);
            }
            Task::BackUpActivated if record.state == ClusterState::Initialized => {
                record.state = ClusterState::Active;
            }
            Task::BackUpActivated => {}
        }

        if record != *before {
            // If saving fails, the work is retried. The retry finds its steps done, and saves the record.
            has_failed |= save_cluster(resources, record).is_err();
        }

        let retries = &mut self.progress.lock().retries;
        if has_failed {
            retries.postpone(work.id(), now);
        } else {
            retries.clear(work.id());
        }
    }

    /// Updates an HSM's record with the result of creating or removing its node.
    fn update_hsm(&self, hsm: &mut HsmRecord, result: WorkResult) {
        match result {
            Ok(Some(placed)) => {
                hsm.node = Some(placed.node);
                hsm.address = Some(placed.address);
                // Assign the HSM to this machine, which may have taken over from one that has failed.
                hsm.machine = self.own_machine();
                hsm.message = None;
            }
            Ok(None) => {
                hsm.node = None;
                hsm.message = None;
            }
            Err(error) => {
                let verb = if hsm.state == HsmState::DeleteInProgress { "deleted" } else { "created" };
                tracing::warn!("{} can't be {verb}, retrying in {RETRY_DELAY} s: {error}", hsm.id);

                let message = format!(
                    "The HSM can't be {verb}; Strongroom retries every {RETRY_DELAY} seconds: {error}"
                );
                hsm.message = Some(message.chars().take(MAX_MESSAGE_CHARS).collect());
            }
        }
    }

    /// Creates the node of an HSM. The first node also creates the cluster in the data plane, either empty or
    /// from the cluster's newest backup.
    fn create_node(&self, cluster: &ClusterRecord, hsm: &HsmRecord) -> Result<PlacedNode, DataPlaneError> {
        let id = cluster.id.as_str();
        if self.plane.nodes(id).is_none() {
            if cluster.state == ClusterState::Uninitialized {
                return self.plane.create(id, cluster.initial_options(), hsm.address);
            }
            let archive = self.newest_archive(cluster)?;
            return self.plane.restore(id, cluster.kind.options(), &archive.id, hsm.address);
        }

        // Reuse a node that an earlier attempt created but didn't record.
        if let Some(node) = self.unclaimed_node(cluster) {
            return Ok(node);
        }

        if cluster.state == ClusterState::Active {
            self.plane.back_up(id, BackupReason::NodeAdded)?;
        }
        self.plane.add_node(id, hsm.address)
    }

    /// Returns a node on this machine that appears in no HSM's record. A crash between creating a node and
    /// saving the record leaves such a node.
    pub(super) fn unclaimed_node(&self, cluster: &ClusterRecord) -> Option<PlacedNode> {
        let nodes = self.plane.nodes(cluster.id.as_str())?;
        nodes
            .into_iter()
            .find(|placed| placed.is_local && cluster.hsms.iter().all(|hsm| hsm.node != Some(placed.node)))
    }

    /// Removes the node of an HSM, if the node still exists. Removing the last node closes the cluster, whose
    /// content then survives in a backup.
    fn remove_node(&self, cluster: &ClusterRecord, hsm: &HsmRecord) -> Result<(), DataPlaneError> {
        let id = cluster.id.as_str();
        let nodes = self.plane.nodes(id).unwrap_or_default();
        let Some(placed) = nodes.iter().find(|placed| Some(placed.node) == hsm.node) else { return Ok(()) };

        // After a restore, the record can be older than the cluster, so the data plane is consulted too.
        let is_active = cluster.state == ClusterState::Active || self.plane.is_activated(id);
        if nodes.len() == 1 {
            // A cluster that is only initialized needs a final backup too, or the private key for the
            // customer's certificate would be lost.
            let needs_backup = is_active || cluster.state == ClusterState::Initialized;
            return self.plane.close(id, needs_backup);
        }

        if is_active {
            self.plane.back_up(id, BackupReason::NodeRemoved)?;
        }
        self.plane.remove_node(id, placed.node)
    }

    /// Returns the archive from which a cluster without HSMs is restored. That is its newest backup, or else
    /// its seed, the private copy of the backup from which the cluster was created.
    pub(super) fn newest_archive(&self, cluster: &ClusterRecord) -> Result<BackupInfo, DataPlaneError> {
        let id = cluster.id.as_str();
        let mut archives = self.plane.archives();
        archives.retain(|archive| match &archive.origin {
            None => archive.cluster == id,
            Some(origin) => origin.seed_of.as_deref() == Some(id),
        });
        if archives.is_empty() {
            return Err(DataPlaneError::Rejected(format!(
                "cluster {id} has no HSMs and no backup to restore it from: create another cluster"
            )));
        }

        // Archives are listed oldest first, so search from the end. The seed, the copy from which the cluster
        // was created, is the oldest, and is chosen only if no backup remains.
        let newest = archives.into_iter().rfind(|archive| archive.delete_at.is_none());
        newest.map(Arc::unwrap_or_clone).ok_or_else(|| {
            DataPlaneError::Rejected(format!(
                "cluster {id} has no HSMs, and all its backups are being deleted: call RestoreBackup for the newest, then \
                 CreateHsm"
            ))
        })
    }
}
