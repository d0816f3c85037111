//! Makes the backups that are due, and deletes those that have expired.

use std::time::{Duration, Instant};

use strongroom_cluster::SystemClock;
use strongroom_monitor::Moment;
use strongroom_node::Clock;

use super::{Recovery, RecoveryError};
use crate::manager::restore_marker::RestoreMarker;
use crate::manager::{ClusterManager, ScheduleError};

/// The delay before scheduled backups are tried again after an error.
const RETRY_BACKUPS: Duration = Duration::from_secs(60);

/// Makes the backups that are due, moves images to the bucket if one is configured, and deletes expired
/// backups. Tries again after a minute if something fails.
pub fn keep_backups(manager: &ClusterManager) {
    if manager.is_in_maintenance() {
        return;
    }
    // Backups need the keys, too. Commands that need the files report the error.
    let _ = manager.follow_key_files(false);
    manager.confirmed_time().save_if_due();
    manager.backups().identities().save();
    if manager.backup_problem.lock().as_ref().is_some_and(|problem| Instant::now() < problem.next_try) {
        return;
    }
    let outcome = try_to_keep_backups(manager, SystemClock.now());
    let mut known = manager.backup_problem.lock();
    *known = outcome.err().map(|problem| {
        tracing::warn!("backups: {problem}; retrying in {} s", RETRY_BACKUPS.as_secs());
        let since = known.as_ref().map_or_else(Moment::now, |known| known.since);
        ScheduleError { message: problem.to_string(), since, next_try: Instant::now() + RETRY_BACKUPS }
    });
}

/// Does everything that it can, and returns the first error.
fn try_to_keep_backups(manager: &ClusterManager, now: u64) -> Result<(), RecoveryError> {
    let Some(recovery) = Recovery::try_begin(manager) else { return Ok(()) };
    // These are troubles of their own. No backup expires until new ones can be made.
    if manager.keys().changed().is_some()
        || manager.has_outdated_keys()
        || RestoreMarker::read(manager.home()).is_some()
    {
        return Ok(());
    }
    let backups = manager.backups();
    let mut outcome = recovery.back_up_whole_if_due(now);
    for service in manager.services() {
        outcome = outcome.and(service.back_up_if_due(backups, now).map_err(RecoveryError::from));
    }
    // A bucket's service can be slow, so the rest is done without a lock.
    drop(recovery);
    backups.copy_from_others();
    let stored =
        backups.move_out().and(backups.check_images()).and(backups.sweep(manager.confirmed_time().now()));
    outcome.and(stored.map_err(RecoveryError::from))
}
