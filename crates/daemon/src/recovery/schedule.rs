//! The periodic tasks for backups: creates the scheduled backups, and deletes those that have expired.

use std::time::{Duration, Instant};

use parking_lot::Mutex;
use strongroom_cluster::SystemClock;
use strongroom_daemon_home::ListedFile;
use strongroom_monitor::Moment;
use strongroom_node::Clock;

use super::{Recovery, RecoveryError};
use crate::manager::restore_marker::RestoreMarker;
use crate::manager::{ClusterManager, ScheduleError};

/// The delay before a task is tried again after an error.
const RETRY_DELAY: Duration = Duration::from_secs(60);

/// Creates the backups that the schedule calls for. After a failure, does nothing for a minute.
pub fn run_scheduled_backups(manager: &ClusterManager) {
    if manager.is_in_maintenance() {
        return;
    }

    // React to replaced key files first, because backups need the right root keys. An error is ignored here,
    // because the commands that need the key files report it.
    let _ = manager.poll_key_files();
    manager.confirmed_time().save_if_due();
    manager.add_files_to_inventory(&ListedFile::USER_MANAGED);

    let recovery = Recovery::start(manager);
    run_unless_failed_recently(manager, &manager.backup_problem, || {
        // Try every backup even if one fails, and return the first error.
        let now = SystemClock.now();
        let mut outcome = recovery.back_up_installation_if_due(now);
        for service in manager.services() {
            let result = service.back_up_if_due(manager.backups(), now);
            outcome = outcome.and(result.map_err(RecoveryError::from));
        }
        outcome
    });
}

/// Moves archives to the bucket if one is configured, checks them, and deletes expired backups. A bucket can
/// be slow, so the work is done without the maintenance lock.
pub(crate) fn maintain_archives(manager: &ClusterManager) {
    // Take and release the maintenance lock, to wait for a running restore. That restore may be about to use
    // an expired backup, which `sweep` below would delete.
    drop(Recovery::start(manager));

    let backups = manager.backups();
    run_unless_failed_recently(manager, &manager.archive_problem, || {
        backups.copy_from_others();

        // Run every step even if one fails, and return the first error.
        let moved = backups.move_to_bucket();
        let checked = backups.check_archives();
        let swept = backups.sweep(manager.confirmed_time().now());
        Ok(moved.and(checked).and(swept)?)
    });
}

/// Runs `work` unless it has failed within the last [`RETRY_DELAY`], and keeps its latest error in `problem`.
fn run_unless_failed_recently(
    manager: &ClusterManager,
    problem: &Mutex<Option<ScheduleError>>,
    work: impl FnOnce() -> Result<(), RecoveryError>,
) {
    if problem.lock().as_ref().is_some_and(|problem| Instant::now() < problem.next_attempt) {
        return;
    }

    // Skip the work while the root keys are wrong or a restore is unfinished, which are both reported
    // separately. Deleting expired backups is skipped too, so that none expires while no new one can be
    // created.
    let is_blocked = manager.keys().changed().is_some()
        || manager.has_outdated_keys()
        || RestoreMarker::read(manager.home()).is_some();
    let outcome = if is_blocked { Ok(()) } else { work() };

    let mut problem = problem.lock();
    let Err(error) = outcome else {
        *problem = None;
        return;
    };

    tracing::warn!("backups: {error}; retrying in {} s", RETRY_DELAY.as_secs());
    let since = problem.as_ref().map_or_else(Moment::now, |earlier| earlier.since);
    *problem =
        Some(ScheduleError { message: error.to_string(), since, next_attempt: Instant::now() + RETRY_DELAY });
}
