//! The schedule and the retention of backups.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::Deserialize;
use strongroom_daemon_control::{BackupInfo, BackupReason, BackupState};
use strongroom_model::SECONDS_PER_DAY;

use super::BucketConfig;

/// How long the deletion of a backup can be cancelled, in seconds.
pub(super) const DELETION_WINDOW: u64 = 7 * SECONDS_PER_DAY;

/// The schedule and the retention of backups: `[backups]` of the daemon's configuration.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct BackupPolicy {
    /// The hours between backups of a cluster. 0 turns them off, also the one after the activation.
    pub every_hours: u32,
    /// The days after which a backup expires: 7 to 379. The last backup of a cluster, copies and those that
    /// are marked don't expire.
    pub retention_days: u32,
    /// The bucket for images; `None` for the home directory.
    pub bucket: Option<BucketConfig>,
}

/// The retention is out of the range that CloudHSM allows.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("backups.retention_days is 7 to 379, not {0}")]
pub struct RetentionError(pub u32);

impl Default for BackupPolicy {
    fn default() -> Self {
        Self { every_hours: 24, retention_days: 90, bucket: None }
    }
}

impl BackupPolicy {
    /// Checks the section.
    pub fn validate(&self) -> Result<(), RetentionError> {
        let days = self.retention_days;
        if (7..=379).contains(&days) { Ok(()) } else { Err(RetentionError(days)) }
    }

    /// Returns the reason for a backup of a cluster, if one is due.
    pub(super) fn due(
        &self,
        all: &[Arc<BackupInfo>],
        serial: &str,
        initialized: bool,
        now: u64,
    ) -> Option<BackupReason> {
        if !initialized || self.every_hours == 0 {
            return None;
        }
        let own = || all.iter().filter(|info| info.serial == serial && info.source.is_none());
        if own().next().is_none() {
            return Some(BackupReason::Activated);
        }
        if own().any(|info| self.is_recent(info, now)) { None } else { Some(BackupReason::Scheduled) }
    }

    pub(super) fn is_installation_due(&self, all: &[Arc<BackupInfo>], now: u64) -> bool {
        let mut whole = all.iter().filter(|info| info.parts.is_installation && info.source.is_none());
        self.every_hours > 0 && !whole.any(|info| self.is_recent(info, now))
    }

    /// Returns the time between backups of a cluster, in seconds.
    pub(super) fn interval(&self) -> u64 {
        u64::from(self.every_hours) * 3600
    }

    fn is_recent(&self, info: &BackupInfo, now: u64) -> bool {
        // A backup from the future was made with a wrong clock, so it doesn't count as recent.
        info.state != BackupState::Damaged && now.abs_diff(info.created) < self.interval()
    }

    pub(super) fn is_past_retention(&self, info: &BackupInfo, now: u64) -> bool {
        now.saturating_sub(info.created) >= u64::from(self.retention_days) * SECONDS_PER_DAY
    }

    /// Returns the backups that have expired, or whose deletion is due. Those that are `needed` don't expire,
    /// nor does the last complete one of the installation. `all` has the oldest first.
    pub(super) fn expired(
        &self,
        all: &[Arc<BackupInfo>],
        now: u64,
        needed: &BTreeSet<String>,
    ) -> Vec<String> {
        let mut last_complete = None;
        let mut last_of_cluster = BTreeMap::new();
        for info in all.iter().filter(|info| info.is_ready_original()) {
            last_of_cluster.insert(&info.serial, info);
            if info.parts.is_installation && info.parts.missing.is_empty() {
                last_complete = Some(info);
            }
        }

        // Absence from the inventory isn't proof enough: that may have been rebuilt.
        let undeleted = last_of_cluster.into_values().filter(|info| !info.parts.is_final);
        let kept: BTreeSet<_> = undeleted.chain(last_complete).map(|info| &info.id).chain(needed).collect();

        let expired = all.iter().filter(|info| match info.state {
            BackupState::PendingDeletion => info.delete_at.is_some_and(|at| now >= at),
            _ if info.never_expires || info.source.is_some() || kept.contains(&info.id) => false,
            _ => self.is_past_retention(info, now),
        });
        expired.map(|info| info.id.clone()).collect()
    }
}
