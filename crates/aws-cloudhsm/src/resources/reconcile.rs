//! Changes that need no call: states that end after their time, clusters that were initialized by command,
//! and backups that expire.

use std::collections::BTreeMap;
use std::sync::Arc;

use strongroom_aws::{DAY, lasts};
use strongroom_model::BackupInfo;

use super::ResourceManager;
use super::backups::{created, never_expires};
use super::records::{ClusterRecord, HsmRecord, Kind};
use super::stored::{Attempt, Entry, Resources, save, save_cluster};
use super::work::{instant, seconds};
use crate::shapes::{BackupState, ClusterState, HsmState, Timestamp};

/// The interval at which expired backups are looked for, in seconds.
const SWEEP_EVERY: i64 = 60;
/// How long a machine may copy a backup for a new cluster, in seconds.
const SEEDING: i64 = 3600;
/// How long a deleted cluster is listed at least, in seconds.
const MEMORY: i64 = DAY;
/// How long the deletion of a backup can be undone, in seconds (AWS CloudHSM User Guide, "Deleting and
/// Restoring an AWS CloudHSM Cluster Backup": <https://github.com/awsdocs/aws-cloudhsm-user-guide>).
pub(super) const DELETION_WINDOW: i64 = 7 * DAY;
/// How long a cluster can go back to its former HSM type, in seconds: 24 hours on AWS.
const ROLLBACK_WINDOW: i64 = DAY;

impl ResourceManager {
    /// Brings the records up to date. This is quick: what takes long is [`Self::next_work`].
    pub(super) fn advance(&self, resources: &mut Attempt<'_>, now: Timestamp) {
        self.tag_new_backups(resources);
        let ids: Vec<_> = resources.clusters.keys().cloned().collect();
        for id in ids {
            while let Some(next) = resources.clusters.get(&id).and_then(|record| self.step(record, now)) {
                if save_cluster(resources, next).is_err() {
                    // `save` has logged the error. The next call tries again.
                    return;
                }
            }
        }
        let swept = self.progress.lock().swept;
        if swept.is_none_or(|swept| !lasts(SWEEP_EVERY, swept.plus_seconds(SWEEP_EVERY), now)) {
            self.progress.lock().swept = Some(now);
            self.sweep(resources, now);
        }
    }

    /// Returns a cluster after its next change, if one is due.
    fn step(&self, record: &ClusterRecord, now: Timestamp) -> Option<ClusterRecord> {
        let mut next = record.clone();
        let has_ended = |hsm: &HsmRecord| hsm.until.is_none_or(|until| self.is_over(until, now));
        let is_gone = |hsm: &HsmRecord| hsm.state == HsmState::DeleteInProgress && hsm.node.is_none();
        next.hsms.retain(|hsm| !(is_gone(hsm) && has_ended(hsm)));
        for hsm in &mut next.hsms {
            if hsm.state == HsmState::CreateInProgress && hsm.node.is_some() && has_ended(hsm) {
                (hsm.state, hsm.until) = (HsmState::Active, None);
            }
        }
        next.rollback = next.rollback.filter(|(_, expires)| self.clock.confirmed() < *expires);
        if next != *record {
            return Some(next);
        }

        let over = record.until.filter(|until| self.is_over(*until, now)).map(|until| until.min(now));
        match (record.state, over) {
            (ClusterState::CreateInProgress, Some(end)) if record.source_backup.is_some() => {
                next.state = ClusterState::InitializeInProgress;
                next.until = Some(self.end_of(end));
            }
            (ClusterState::CreateInProgress, Some(_)) => {
                next.state = ClusterState::Uninitialized;
                next.until = None;
            }
            (ClusterState::Uninitialized, _) => {
                // `strongroom cluster initialize` installed it, or a call that a crash interrupted.
                let certificate = self.plane.certificates(record.id.as_str()).ok()?.cluster_certificate?;
                return Some(self.initializing(next, certificate, now));
            }
            (ClusterState::InitializeInProgress, Some(_)) => {
                // A cluster from a backup has its officers.
                let is_active = record.source_backup.is_some();
                next.state = if is_active { ClusterState::Active } else { ClusterState::Initialized };
                next.until = None;
            }
            (ClusterState::ModifyInProgress | ClusterState::RollbackInProgress, Some(end)) => {
                return self.modified(next, end);
            }
            (ClusterState::DeleteInProgress, Some(end)) => {
                next.state = ClusterState::Deleted;
                next.until = Some(end.plus_seconds(MEMORY));
            }
            _ => return None,
        }
        Some(next)
    }

    /// Gives a cluster its new HSM type.
    fn modified(&self, mut next: ClusterRecord, end: Timestamp) -> Option<ClusterRecord> {
        self.check_not_unserved(&next).ok()?;
        let target = next.target.take()?;
        let kind = Kind { hsm: target, ..next.kind };
        if self.plane.nodes(next.id.as_str()).is_some()
            && let Err(error) = self.plane.change_kind(next.id.as_str(), kind.options())
        {
            tracing::warn!("cluster {} can't change to {target}, retrying: {error}", next.id);
            return None;
        }
        let is_forward = next.state == ClusterState::ModifyInProgress;
        next.rollback = is_forward.then(|| (next.kind.hsm, end.plus_seconds(ROLLBACK_WINDOW)));
        next.kind = kind;
        next.state = ClusterState::Active;
        next.until = None;
        Some(next)
    }

    /// Deletes expired backups, and forgets deleted clusters and backups that nothing needs any more.
    fn sweep(&self, resources: &mut Attempt<'_>, now: Timestamp) {
        // None of this can be undone, so it waits until the time is confirmed.
        if !self.records.leads() || self.clock.is_in_doubt() {
            return;
        }
        let images = self.plane.images();
        let mut forgotten = Vec::new();
        for record in resources.clusters.values() {
            let is_deleted = record.state == ClusterState::Deleted;
            let is_needed = images.iter().any(|image| image.cluster == record.id.as_str());
            if is_deleted && !is_needed && !is_recently_deleted(record, now) {
                forgotten.push(Entry::NoCluster(record.id.as_str().to_owned()));
            }
        }
        let is_gone = |id: &&String| !images.iter().any(|image| image.id == **id);
        forgotten.extend(resources.backups.keys().filter(is_gone).cloned().map(Entry::NoBackup));
        // `save` has logged an error. Nothing is lost: the next sweep tries again.
        let _ = save(resources, forgotten);

        for (image, at) in self.expired(resources, &images, now) {
            match self.plane.delete_image(&image.id, at) {
                Ok(_) => tracing::info!("backup {} of cluster {} has expired", image.id, image.cluster),
                Err(error) => {
                    tracing::warn!("backup {} has expired, but can't be deleted: {error}", image.id)
                }
            }
        }
    }

    /// Returns the backups that have expired, and when to delete each. The last good backup of a cluster
    /// doesn't expire, nor do copies (AWS CloudHSM User Guide, "Configuring AWS CloudHSM backup retention
    /// policy": <https://github.com/awsdocs/aws-cloudhsm-user-guide>).
    fn expired<'a>(
        &self,
        resources: &Resources,
        images: &'a [Arc<BackupInfo>],
        now: Timestamp,
    ) -> Vec<(&'a BackupInfo, u64)> {
        // The data plane lists the oldest first.
        let good = images.iter().filter(|image| image.origin.is_none() && is_good(image));
        let last: BTreeMap<&str, &str> =
            good.map(|image| (image.cluster.as_str(), image.id.as_str())).collect();
        let mut expired = Vec::new();
        for image in images.iter().map(Arc::as_ref).filter(|image| image.delete_at.is_none()) {
            if let Some(cluster) = image.origin.as_ref().and_then(|origin| origin.seed_of.as_ref()) {
                let record = resources.clusters.get(cluster);
                // Other machines don't know for which clusters this one copies a backup.
                let is_new = self.own_machine().is_some()
                    && now
                        < instant(image.origin.as_ref().map_or(0, |origin| origin.copied))
                            .plus_seconds(SEEDING);
                // A restore can have dropped the record, so only a copy whose source stays is expendable.
                let is_source = |other: &BackupInfo| Some(&other.id) == image.source.as_ref();
                let is_only_copy = !images.iter().any(|other| is_source(other) && is_good(other));
                let is_needed = self.progress.lock().seeding.contains(cluster)
                    || record.map_or(is_new || is_only_copy, |record| record.state != ClusterState::Deleted);
                if !is_needed {
                    expired.push((image, seconds(now)));
                }
                continue;
            }
            let Some(record) = resources.clusters.get(&image.cluster) else { continue };
            let is_last = last.get(image.cluster.as_str()).is_some_and(|id| *id == image.id);
            let days = i64::from(record.retention.days());
            let has_expired = now >= created(image).plus_seconds(days * DAY);
            if !has_expired || image.origin.is_some() || never_expires(image) || is_last {
                continue;
            }
            if !(image.parts.is_installation && self.plane.is_needed(&image.id)) {
                expired.push((image, seconds(now.plus_seconds(DELETION_WINDOW))));
            }
        }
        expired
    }

    /// Returns the state of a backup.
    pub(super) fn backup_state(&self, image: &BackupInfo, now: Timestamp) -> BackupState {
        // A copy has its source's creation time.
        let appeared = image.origin.as_ref().map_or(created(image), |origin| instant(origin.copied));
        match image.delete_at {
            Some(at) if self.clock.confirmed() >= instant(at) => BackupState::Deleted,
            Some(_) => BackupState::PendingDeletion,
            None if !self.is_over(self.end_of(appeared), now) => BackupState::CreateInProgress,
            None => BackupState::Ready,
        }
    }
}

/// Returns whether a backup can be restored, and stays.
fn is_good(image: &BackupInfo) -> bool {
    image.delete_at.is_none() && image.state != strongroom_model::BackupState::Damaged
}

/// Returns whether a deleted cluster must still be listed.
pub(super) fn is_recently_deleted(record: &ClusterRecord, now: Timestamp) -> bool {
    record.until.is_some_and(|until| lasts(MEMORY, until, now))
}
