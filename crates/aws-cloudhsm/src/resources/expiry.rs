//! The periodic sweep, which deletes expired backups and removes the records that are no longer needed.
//!
//! The sweep also deletes obsolete *seeds*. A seed is a private copy of the backup from which a cluster was
//! created.

use std::collections::BTreeMap;
use std::sync::Arc;

use strongroom_aws::DAY;
use strongroom_model::{BackupInfo, BackupOrigin, BackupState};

use super::ResourceManager;
use super::backups::{DELETION_WINDOW, creation_time, never_expires};
use super::data_plane::{from_unix_seconds, to_unix_seconds};
use super::reconcile::is_recently_deleted;
use super::stored::{Attempt, Entry, Resources, save};
use crate::shapes::{ClusterState, Timestamp};

/// How long another machine may take between copying a seed and saving the new cluster's record, in seconds.
const SEEDING_TIMEOUT_SECONDS: i64 = 3600;

impl ResourceManager {
    /// Removes obsolete records, and schedules the deletion of expired backups. If several machines share the
    /// records, only their leader sweeps.
    pub(super) fn sweep(&self, resources: &mut Attempt<'_>, now: Timestamp) {
        // What the sweep deletes can't be recovered, so the sweep waits while the clock may be wrong after a
        // jump ahead.
        if !self.records.leads() || self.clock.is_in_doubt() {
            return;
        }

        let archives = self.plane.archives();
        let removals = obsolete_records(resources, &archives, now);
        // A failure is ignored, because `save` logs it and the next sweep tries again.
        let _ = save(resources, removals);

        for (archive, delete_at) in self.expired_archives(resources, &archives, now) {
            match self.plane.delete_archive(&archive.id, to_unix_seconds(delete_at)) {
                Ok(_) => tracing::info!("backup {} of cluster {} has expired", archive.id, archive.cluster),
                Err(error) => {
                    tracing::warn!("backup {} has expired, but can't be deleted: {error}", archive.id)
                }
            }
        }
    }

    /// Returns the expired archives, each with the time at which to delete it.
    ///
    /// A cluster's last usable backup never expires, and neither does a copy (AWS CloudHSM User Guide,
    /// "Configuring AWS CloudHSM backup retention policy":
    /// <https://github.com/awsdocs/aws-cloudhsm-user-guide>).
    fn expired_archives<'a>(
        &self,
        resources: &Resources,
        archives: &'a [Arc<BackupInfo>],
        now: Timestamp,
    ) -> Vec<(&'a BackupInfo, Timestamp)> {
        // Archives are listed oldest first, so the map ends up with each cluster's newest usable backup.
        let last_backups: BTreeMap<&str, &str> = archives
            .iter()
            .filter(|archive| archive.origin.is_none() && is_usable(archive))
            .map(|archive| (archive.cluster.as_str(), archive.id.as_str()))
            .collect();

        let mut expired = Vec::new();
        for archive in archives.iter().map(Arc::as_ref).filter(|archive| archive.delete_at.is_none()) {
            // An archive with an origin is a copy, and retention doesn't apply to copies. But a seed, the
            // copy from which a new cluster starts, is deleted as soon as it's obsolete.
            if let Some(origin) = &archive.origin {
                if self.is_obsolete_seed(resources, archives, archive, origin, now) {
                    expired.push((archive, now));
                }
                continue;
            }

            let is_last = last_backups.get(archive.cluster.as_str()) == Some(&archive.id.as_str());
            if !is_last && self.has_outlived_retention(resources, archive, now) {
                expired.push((archive, now.plus_seconds(DELETION_WINDOW)));
            }
        }
        expired
    }

    /// Returns whether a backup is older than its cluster's retention period, and isn't exempt from expiry.
    fn has_outlived_retention(&self, resources: &Resources, archive: &BackupInfo, now: Timestamp) -> bool {
        let Some(cluster) = resources.clusters.get(&archive.cluster) else { return false };
        let expiry = creation_time(archive).plus_seconds(i64::from(cluster.retention.days()) * DAY);
        if now < expiry || never_expires(archive) {
            return false;
        }

        // A backup of the whole installation also contains other clusters, API records and configuration
        // files. Keep it while it's the newest backup of any of those.
        let is_still_needed = archive.parts.is_installation && self.plane.is_needed(&archive.id);
        !is_still_needed
    }

    /// Returns whether a copy is a seed that its cluster no longer needs.
    fn is_obsolete_seed(
        &self,
        resources: &Resources,
        archives: &[Arc<BackupInfo>],
        copy: &BackupInfo,
        origin: &BackupOrigin,
        now: Timestamp,
    ) -> bool {
        let Some(cluster) = &origin.seed_of else { return false };
        if self.progress.lock().seeding.contains(cluster) {
            return false;
        }
        if let Some(record) = resources.clusters.get(cluster) {
            return record.state == ClusterState::Deleted;
        }

        // The seed's cluster has no record, but another machine may still be creating the cluster. Give that
        // machine time to save the record.
        let seeding_deadline = from_unix_seconds(origin.copied).plus_seconds(SEEDING_TIMEOUT_SECONDS);
        let has_shared_records = self.own_machine().is_some();
        if has_shared_records && now < seeding_deadline {
            return false;
        }

        // A restore of older records may have removed the cluster's record, leaving this copy as the only one
        // of its data. Delete the copy only if the backup from which it was made still exists.
        archives.iter().any(|archive| Some(&archive.id) == copy.source.as_ref() && is_usable(archive))
    }
}

/// Returns the removals of two kinds of records: those of long-deleted clusters that have no backups, and
/// those of backups whose archive is gone.
fn obsolete_records(resources: &Resources, archives: &[Arc<BackupInfo>], now: Timestamp) -> Vec<Entry> {
    let mut removals = Vec::new();
    for record in resources.clusters.values() {
        let has_backups = archives.iter().any(|archive| archive.cluster == record.id.as_str());
        if record.state == ClusterState::Deleted && !has_backups && !is_recently_deleted(record, now) {
            removals.push(Entry::RemoveCluster(record.id.as_str().to_owned()));
        }
    }

    for id in resources.backups.keys() {
        if !archives.iter().any(|archive| archive.id == *id) {
            removals.push(Entry::RemoveBackup(id.clone()));
        }
    }
    removals
}

/// Returns whether a backup is intact and isn't scheduled for deletion.
fn is_usable(archive: &BackupInfo) -> bool {
    archive.delete_at.is_none() && archive.state != BackupState::Damaged
}
