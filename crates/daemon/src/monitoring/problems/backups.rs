//! Finds the problems of backups and restores.

use strongroom_daemon_control::{BackupState, Problem, Severity};

use super::with_start_time;
use crate::manager::restore_marker::RestoreMarker;
use crate::manager::{ClusterManager, ScheduleError};

/// Reports a restore that was interrupted. A restore that is still running isn't a problem.
pub(super) fn unfinished_restore(manager: &ClusterManager) -> Option<Problem> {
    let marker = RestoreMarker::read(manager.home())?;
    if manager.is_in_maintenance() {
        return None;
    }
    Some(Problem::of_daemon(Severity::Bad, "A restore is unfinished", marker))
}

/// Warns if scheduled backups fail. If they work, warns if uploading, checking or deleting archives fails.
pub(super) fn failing_schedule(manager: &ClusterManager) -> Option<Problem> {
    let problems = [&manager.backup_problem, &manager.archive_problem];
    let ScheduleError { since, message, .. } =
        problems.into_iter().find_map(|problem| problem.lock().clone())?;

    let problem = Problem::of_daemon(Severity::Warning, "Backups fail", message);
    Some(with_start_time(manager, problem, Some(since)))
}

/// Warns of backups whose archives are corrupt, and names the newest.
pub(super) fn corrupt_archives(manager: &ClusterManager) -> Option<Problem> {
    let corrupt = manager.backups().damaged();
    let (id, damage) = corrupt.last()?;

    let text = match corrupt.len() {
        1 => format!("The backup file of {id} is damaged"),
        count => format!("The files of {count} backups are damaged (the newest is {id})"),
    };
    let cause = format!(
        "{damage}. Check the disk, then run `strongroom backup create` and `strongroom backup delete --id {id}`"
    );
    Some(Problem::of_daemon(Severity::Warning, text, cause))
}

/// Warns of backups whose archives are on no running machine, and names the newest.
pub(super) fn unavailable_archives(manager: &ClusterManager) -> Option<Problem> {
    let ids = manager.backups().unavailable();
    let id = ids.last()?;

    let text = match ids.len() {
        1 => format!("No running machine has the backup file of {id}"),
        count => format!("No running machine has the files of {count} backups (the newest is {id})"),
    };
    let cause = format!(
        "Start the daemon on the machine that made the backup. If that machine is lost, run `strongroom \
         backup create` and `strongroom backup delete --id {id}`"
    );
    Some(Problem::of_daemon(Severity::Warning, text, cause))
}

/// Warns if the newest backup of the whole installation is incomplete, because a cluster, an API's records or
/// a file couldn't be read when the backup was created.
pub(super) fn missing_parts(manager: &ClusterManager) -> Option<Problem> {
    let mut backups = manager.backups().list(None).into_iter();
    let newest = backups.rfind(|info| info.parts.is_installation && info.state == BackupState::Ready)?;
    if newest.parts.missing.is_empty() {
        return None;
    }

    let text = format!(
        "The newest backup of the installation doesn't include {}",
        newest.parts.missing.join(" and ")
    );
    let cause = "Once the missing data can be read again, run `strongroom backup create`";
    Some(Problem::of_daemon(Severity::Warning, text, cause))
}
