//! Decides what is wrong with backups and restores.

use strongroom_daemon_control::{BackupState, Severity, Trouble};

use super::begun;
use crate::manager::restore_marker::RestoreMarker;
use crate::manager::{ClusterManager, ScheduleError};

pub(super) fn unfinished_restore(manager: &ClusterManager) -> Option<Trouble> {
    let error = RestoreMarker::read(manager.home())?;
    (!manager.is_in_maintenance())
        .then(|| Trouble::of_daemon(Severity::Bad, "A restore is unfinished", error))
}

pub(super) fn failing_schedule(manager: &ClusterManager) -> Option<Trouble> {
    let problems = [&manager.backup_problem, &manager.archive_problem];
    let ScheduleError { since, message, .. } =
        problems.into_iter().find_map(|problem| problem.lock().clone())?;
    let problem = Trouble::of_daemon(Severity::Warning, "Backups fail", message);
    Some(begun(manager, problem, Some(since)))
}

pub(super) fn damaged_images(manager: &ClusterManager) -> Option<Trouble> {
    let damaged = manager.backups().damaged();
    let (id, damage) = damaged.last()?;
    let text = match damaged.len() {
        1 => format!("The image of {id} is damaged"),
        count => format!("The images of {count} backups are damaged, the newest is {id}"),
    };
    let cause = format!(
        "{damage}. Check the disk, then run `strongroom backup create` and `strongroom backup delete --id {id}`"
    );
    Some(Trouble::of_daemon(Severity::Warning, text, cause))
}

pub(super) fn unavailable_images(manager: &ClusterManager) -> Option<Trouble> {
    let ids = manager.backups().unavailable();
    let id = ids.last()?;
    let text = match ids.len() {
        1 => format!("No running machine has the image of {id}"),
        count => format!("No running machine has the images of {count} backups, the newest is {id}"),
    };
    let cause = format!(
        "Start the daemon on the machine that made it. If that machine is lost, run `strongroom backup create` and \
         `strongroom backup delete --id {id}`"
    );
    Some(Trouble::of_daemon(Severity::Warning, text, cause))
}

pub(super) fn missing_parts(manager: &ClusterManager) -> Option<Trouble> {
    let mut all = manager.backups().list(None).into_iter();
    let newest = all.rfind(|info| info.parts.is_installation && info.state == BackupState::Ready)?;
    let text = format!("The newest backup of the installation lacks {}", newest.parts.missing.join(" and "));
    let cause = "When that works again, run `strongroom backup create`";
    (!newest.parts.missing.is_empty()).then(|| Trouble::of_daemon(Severity::Warning, text, cause))
}
