//! Backups that users request, and backups that are due.

use std::sync::Arc;
use std::time::{Duration, Instant};

use strongroom_cluster::{RestoreOptions, SystemClock};
use strongroom_daemon_audit::OwnerAction;
use strongroom_daemon_control::{BackupCommand, BackupInfo, BackupReason, ControlResponse};
use strongroom_monitor::Moment;
use strongroom_node::Clock;

use super::restore_files::Settings;
use super::root_keys::given_keys;
use super::{ClusterManager, ManagerError};

/// The delay before scheduled backups are tried again after an error.
const RETRY_BACKUPS: Duration = Duration::from_secs(60);

/// Why scheduled backups fail.
#[derive(Debug)]
pub(super) struct ScheduleError {
    message: String,
    since: Moment,
    next_try: Instant,
}

impl ClusterManager {
    /// Carries out a request about backups.
    ///
    /// # Errors
    ///
    /// [`ManagerError`]. A restore can fail after it has changed some parts. Then the error is
    /// `RestoreError::Halfway`, and the same request continues the restore.
    pub fn backup(&self, command: BackupCommand) -> Result<ControlResponse, ManagerError> {
        let backups = &self.backups;
        let now = SystemClock.now();
        let settings = match command {
            BackupCommand::RestoreWithAllSettings { .. } => Settings::All,
            _ => Settings::Harmless,
        };
        let info = match command {
            BackupCommand::Create { cluster } => {
                let _alone = self.maintenance.lock();
                let info =
                    self.with(&cluster, |service| service.back_up(backups, BackupReason::Requested))?;
                Ok(self.audited(info, |id| OwnerAction::CreateBackup { id }))
            }
            BackupCommand::CreateWhole => {
                let _alone = self.maintenance.lock();
                Ok(self.audited(self.back_up_whole()?, |id| OwnerAction::CreateBackup { id }))
            }
            BackupCommand::RestoreParts { source, keys, only, replace }
            | BackupCommand::RestoreWithAllSettings { source, keys, only, replace } => {
                let _alone = self.maintenance.lock();
                let opened = self.open_image(&source, keys.as_ref())?;
                return self
                    .restore_parts(opened, only.as_ref(), replace, settings)
                    .map(ControlResponse::RestoredParts);
            }
            BackupCommand::List { cluster } => {
                return Ok(ControlResponse::Backups(backups.list(cluster.as_deref())));
            }
            BackupCommand::Verify { source, keys } => {
                let keys = keys.as_ref().map(given_keys).transpose()?.map(Arc::new);
                return Ok(ControlResponse::Verified(backups.verify(&source, keys.as_ref())?));
            }
            BackupCommand::Restore { source, name, nodes, keys, replace } => {
                let _alone = self.maintenance.lock();
                let options = RestoreOptions { name, nodes, first_node: 0, cloudhsm_options: None };
                return self
                    .restore(&source, &options, keys.as_ref(), replace)
                    .map(ControlResponse::Restored);
            }
            BackupCommand::Copy { id, to } => backups.copy(&id, to.as_deref()).map(|info| match to {
                Some(_) => self.audited(info, |id| OwnerAction::ExportBackup { id }),
                None => self.audited(info, |id| OwnerAction::CreateBackup { id }),
            }),
            BackupCommand::Delete { id } => {
                backups.delete(&id, now).map(|info| self.audited(info, |id| OwnerAction::DeleteBackup { id }))
            }
            BackupCommand::Undelete { id } => backups.undelete(&id),
            BackupCommand::Keep { id, forever } => backups.keep(&id, forever),
        };
        Ok(ControlResponse::Backup(info?))
    }

    /// Makes the backups that are due, moves images to the bucket if one is configured, and deletes expired
    /// backups. Tries again after a minute if something fails.
    pub fn keep_backups(&self) {
        if self.maintenance.is_locked() {
            return;
        }
        // Backups need the keys, too. Commands that need the files report the error.
        let _ = self.follow_key_files(false);
        self.confirmed_time.save_if_due();
        if self.backup_problem.lock().as_ref().is_some_and(|problem| Instant::now() < problem.next_try) {
            return;
        }
        let outcome = self.try_to_keep_backups(SystemClock.now());
        let mut known = self.backup_problem.lock();
        *known = outcome.err().map(|problem| {
            tracing::warn!("backups: {problem}; retrying in {} s", RETRY_BACKUPS.as_secs());
            let since = known.as_ref().map_or_else(Moment::now, |known| known.since);
            ScheduleError { message: problem.to_string(), since, next_try: Instant::now() + RETRY_BACKUPS }
        });
    }

    /// Returns since when scheduled backups fail, and why.
    pub(crate) fn backup_problem(&self) -> Option<(Moment, String)> {
        self.backup_problem.lock().as_ref().map(|problem| (problem.since, problem.message.clone()))
    }

    /// Does everything that it can, and returns the first error.
    fn try_to_keep_backups(&self, now: u64) -> Result<(), ManagerError> {
        let Some(alone) = self.maintenance.try_lock() else { return Ok(()) };
        // Both are troubles of their own. No backup expires until new ones can be made.
        if self.keys().changed().is_some() || self.check_restored(None).is_err() {
            return Ok(());
        }
        let mut outcome = self.back_up_whole_if_due(now);
        for service in self.clusters.all() {
            outcome = outcome.and(service.back_up_if_due(&self.backups, now).map_err(ManagerError::from));
        }
        // A bucket's service can be slow, so the rest is done without a lock.
        drop(alone);
        let backups = &self.backups;
        backups.copy_from_others();
        let stored =
            backups.move_out().and(backups.check_images()).and(backups.sweep(self.confirmed_time.now()));
        outcome.and(stored.map_err(ManagerError::from))
    }

    /// Records an action in the audit logs of all clusters in a backup.
    fn audited(&self, info: BackupInfo, action: fn(String) -> OwnerAction) -> BackupInfo {
        for cluster in info.clusters() {
            self.audit(cluster, &action(info.id.clone()));
        }
        info
    }

    /// Records an action of the daemon's owner. A full disk must not stop a rescue, so the record may wait.
    pub(crate) fn audit(&self, cluster: &str, action: &OwnerAction) {
        if let Err(error) = self.logs.record_owner(cluster, action) {
            tracing::warn!("the audit log of cluster {cluster} gets a record later: {error}");
        }
    }
}
