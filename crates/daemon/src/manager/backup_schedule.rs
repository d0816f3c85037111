//! Backups that users request, and backups that are due.

use std::time::{Duration, Instant};

use strongroom_cluster::{RestoreOptions, SystemClock};
use strongroom_daemon_control::{BackupCommand, BackupReason, ControlResponse};
use strongroom_daemon_home::RootKeys;
use strongroom_monitor::Moment;
use strongroom_node::Clock;

use super::{ClusterManager, ManagerError};
use crate::cluster::{ClusterService, ServiceError};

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
    /// [`ManagerError`]. Then nothing has changed.
    pub fn backup(&self, command: BackupCommand) -> Result<ControlResponse, ManagerError> {
        let (backups, now) = (&self.backups, SystemClock.now());
        let info = match command {
            BackupCommand::Create { cluster } => {
                let make = |service: &ClusterService| service.back_up(backups, BackupReason::Requested);
                return self.with(&cluster, make).map(ControlResponse::Backup);
            }
            BackupCommand::List { cluster } => {
                return Ok(ControlResponse::Backups(backups.list(cluster.as_deref())));
            }
            BackupCommand::Verify { source, keys } => {
                let keys =
                    keys.as_ref().map(|keys| RootKeys::from_copies(&keys.root, &keys.maker)).transpose()?;
                return Ok(ControlResponse::Verified(backups.verify(&source, keys.as_ref())?));
            }
            BackupCommand::Restore { source, name, nodes, keys, replace } => {
                let options = RestoreOptions { name, nodes, first_node: 0, cloudhsm_options: None };
                return self
                    .restore(&source, &options, keys.as_ref(), replace)
                    .map(ControlResponse::Restored);
            }
            BackupCommand::Copy { id, to } => backups.copy(&id, to.as_deref()),
            BackupCommand::Delete { id } => backups.delete(&id, now),
            BackupCommand::Undelete { id } => backups.undelete(&id),
            BackupCommand::Keep { id, forever } => backups.keep(&id, forever),
        };
        Ok(ControlResponse::Backup(info?))
    }

    /// Makes the backups that are due, moves images to the bucket if one is configured, and deletes expired
    /// backups. Tries again after a minute if something fails.
    pub fn keep_backups(&self) {
        // Backups need the keys, too. Commands that need the files report the error.
        let _ = self.follow_key_files(false);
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
    fn try_to_keep_backups(&self, now: u64) -> Result<(), ServiceError> {
        let mut outcome = Ok(());
        for service in self.clusters.all() {
            outcome = outcome.and(service.back_up_if_due(&self.backups, now));
        }
        self.backups.copy_from_others();
        // A bucket's service can be slow, so this is done without locking a cluster.
        let stored = self.backups.move_out().and(self.backups.sweep(now));
        outcome.and(stored.map_err(ServiceError::Backup))
    }
}
