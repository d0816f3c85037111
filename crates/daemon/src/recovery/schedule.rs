//! Makes the backups that are due, and deletes those that have expired.

use std::time::{Duration, Instant};

use parking_lot::Mutex;
use strongroom_cluster::SystemClock;
use strongroom_daemon_home::ListedFile;
use strongroom_monitor::Moment;
use strongroom_node::Clock;

use super::{Recovery, RecoveryError};
use crate::manager::restore_marker::RestoreMarker;
use crate::manager::{ClusterManager, ScheduleError};

/// The delay before scheduled backups are tried again after an error.
const RETRY_BACKUPS: Duration = Duration::from_secs(60);

/// Makes the backups that are due. Tries again after a minute if one fails.
pub fn run_scheduled_backups(manager: &ClusterManager) {
    if manager.is_in_maintenance() {
        return;
    }

    // Backups need the keys, too. Commands that need the files report the error.
    let _ = manager.follow_key_files(false);
    manager.confirmed_time().save_if_due();
    manager.add_files_to_inventory(&ListedFile::OF_USERS);

    let recovery = Recovery::begin(manager);
    attempt(manager, &manager.backup_problem, || {
        let now = SystemClock.now();
        let mut outcome = recovery.back_up_installation_if_due(now);
        for service in manager.services() {
            outcome =
                outcome.and(service.back_up_if_due(manager.backups(), now).map_err(RecoveryError::from));
        }
        outcome
    });
}

/// Moves images to the bucket if one is configured, checks them, and deletes expired backups. A bucket can be
/// slow, so this holds no lock.
pub(crate) fn maintain_archives(manager: &ClusterManager) {
    // A restore may be about to list what an old backup has.
    drop(Recovery::begin(manager));

    let backups = manager.backups();
    attempt(manager, &manager.archive_problem, || {
        backups.copy_from_others();
        Ok(backups
            .move_out()
            .and(backups.check_images())
            .and(backups.sweep(manager.confirmed_time().now()))?)
    });
}

/// Does some work unless it has failed within the last minute, and keeps its error in `problem`.
fn attempt(
    manager: &ClusterManager,
    problem: &Mutex<Option<ScheduleError>>,
    work: impl FnOnce() -> Result<(), RecoveryError>,
) {
    if problem.lock().as_ref().is_some_and(|problem| Instant::now() < problem.next_attempt) {
        return;
    }

    // These are troubles of their own. No backup expires until new ones can be made.
    let is_blocked = manager.keys().changed().is_some()
        || manager.has_outdated_keys()
        || RestoreMarker::read(manager.home()).is_some();
    let outcome = if is_blocked { Ok(()) } else { work() };

    let mut known = problem.lock();
    *known = outcome.err().map(|error| {
        tracing::warn!("backups: {error}; retrying in {} s", RETRY_BACKUPS.as_secs());
        let since = known.as_ref().map_or_else(Moment::now, |known| known.since);
        ScheduleError { message: error.to_string(), since, next_attempt: Instant::now() + RETRY_BACKUPS }
    });
}
