//! Decides when backups are created and when they expire. A backup covers one cluster, or the whole
//! *installation*: all clusters, AWS API records and configuration files.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::sync::Arc;

use serde::Deserialize;
use strongroom_daemon_control::{BackupInfo, BackupReason, BackupState};
use strongroom_model::SECONDS_PER_DAY;

use super::BucketConfig;

/// The time between scheduling a backup's deletion and deleting it, in seconds. Until then, a user can cancel
/// the deletion.
pub(super) const DELETION_DELAY_SECS: u64 = 7 * SECONDS_PER_DAY;
/// The retention periods that CloudHSM allows, in days.
const RETENTION_DAYS_RANGE: RangeInclusive<u32> = 7..=379;
const SECONDS_PER_HOUR: u64 = 3600;

/// The schedule and the retention of backups: the section `[backups]` of the daemon's configuration.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct BackupPolicy {
    /// The number of hours between scheduled backups of a cluster. 0 disables scheduled backups, including
    /// the backup after a cluster's activation.
    pub every_hours: u32,
    /// The number of days after which a backup expires, from 7 to 379. A cluster's last backup, copies, and
    /// backups that a user has marked to keep don't expire.
    pub retention_days: u32,
    /// The bucket that stores the archives. With `None`, they stay in the data directory.
    pub bucket: Option<BucketConfig>,
}

/// The configured number of retention days is outside the range that CloudHSM allows.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("backups.retention_days must be from 7 to 379, not {0}")]
pub struct RetentionError(pub u32);

impl Default for BackupPolicy {
    fn default() -> Self {
        Self { every_hours: 24, retention_days: 90, bucket: None }
    }
}

impl BackupPolicy {
    /// Checks that `retention_days` is in the range that CloudHSM allows.
    pub fn validate(&self) -> Result<(), RetentionError> {
        let days = self.retention_days;
        if RETENTION_DAYS_RANGE.contains(&days) { Ok(()) } else { Err(RetentionError(days)) }
    }

    /// Returns the reason to back up the cluster with this serial number, or `None` if it needs no backup.
    pub(super) fn reason_to_back_up(
        &self,
        backups: &[Arc<BackupInfo>],
        serial: &str,
        is_initialized: bool,
        now: u64,
    ) -> Option<BackupReason> {
        if !is_initialized || self.every_hours == 0 {
            return None;
        }

        let mut own_backups =
            backups.iter().filter(|info| info.serial == serial && info.source.is_none()).peekable();
        if own_backups.peek().is_none() {
            return Some(BackupReason::Activated);
        }
        if own_backups.any(|info| self.is_recent(info, now)) { None } else { Some(BackupReason::Scheduled) }
    }

    /// Returns whether scheduled backups are enabled, and the installation has no recent backup.
    pub(super) fn is_installation_due(&self, backups: &[Arc<BackupInfo>], now: u64) -> bool {
        let mut installation_backups =
            backups.iter().filter(|info| info.parts.is_installation && info.source.is_none());
        self.every_hours > 0 && !installation_backups.any(|info| self.is_recent(info, now))
    }

    /// Returns the time between scheduled backups of a cluster, in seconds.
    pub(super) fn interval(&self) -> u64 {
        u64::from(self.every_hours) * SECONDS_PER_HOUR
    }

    fn is_recent(&self, info: &BackupInfo, now: u64) -> bool {
        // Use the absolute difference. A backup from far in the future was created with a wrong clock, and
        // must not suspend the schedule.
        info.state != BackupState::Damaged && now.abs_diff(info.created) < self.interval()
    }

    pub(super) fn is_past_retention(&self, info: &BackupInfo, now: u64) -> bool {
        now.saturating_sub(info.created) >= u64::from(self.retention_days) * SECONDS_PER_DAY
    }

    /// Returns the IDs of the backups that have expired, or whose deletion time has passed. The backups in
    /// `protected_ids` don't expire, nor do the [`last_backups`]. `backups` must be sorted oldest first.
    pub(super) fn expired(
        &self,
        backups: &[Arc<BackupInfo>],
        now: u64,
        protected_ids: &BTreeSet<String>,
    ) -> Vec<String> {
        let last_backups = last_backups(backups);

        let expired = backups.iter().filter(|info| {
            if info.state == BackupState::PendingDeletion {
                return info.delete_at.is_some_and(|at| now >= at);
            }

            let is_copy = info.source.is_some();
            let is_exempt = info.never_expires
                || is_copy
                || protected_ids.contains(&info.id)
                || last_backups.contains(&info.id);
            !is_exempt && self.is_past_retention(info, now)
        });
        expired.map(|info| info.id.clone()).collect()
    }
}

/// Returns the IDs of each existing cluster's last backup, and of the last whole-installation backup from
/// which nothing is missing.
fn last_backups(backups: &[Arc<BackupInfo>]) -> BTreeSet<&String> {
    let mut last_complete = None;
    let mut last_by_serial = BTreeMap::new();
    for info in backups.iter().filter(|info| info.is_ready_original()) {
        last_by_serial.insert(&info.serial, info);
        if info.parts.is_installation && info.parts.missing.is_empty() {
            last_complete = Some(info);
        }
    }

    // Treat a cluster as deleted only if its last backup is marked as final. The daemon's list of clusters
    // (the inventory) isn't reliable enough for this, because it may have been lost and rebuilt.
    let last_of_each_cluster = last_by_serial.into_values().filter(|info| !info.parts.is_final);
    last_of_each_cluster.chain(last_complete).map(|info| &info.id).collect()
}
