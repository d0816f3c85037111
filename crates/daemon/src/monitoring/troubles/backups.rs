//! Decides what is wrong with backups and restores.

use strongroom_daemon_control::{About, BackupInfo, BackupReason, BackupState, Part, Severity, Trouble};
use strongroom_model::is_managed_cluster;

use super::{begun, daemon_trouble};
use crate::manager::ClusterManager;
use crate::manager::unserved::restore_command;

pub(super) fn unfinished_restore(manager: &ClusterManager) -> Option<Trouble> {
    let error = manager.check_restored(None).err()?;
    (!manager.is_in_maintenance()).then(|| daemon_trouble(Severity::Bad, "A restore is unfinished", error))
}

pub(super) fn failing_schedule(manager: &ClusterManager) -> Option<Trouble> {
    let (since, problem) = manager.backup_problem()?;
    let trouble = Trouble::new(Severity::Warning, "Backups fail".to_owned(), About::Daemon);
    Some(begun(manager, trouble.because(problem), Some(since)))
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
    Some(daemon_trouble(Severity::Warning, text, cause))
}

/// Returns what the newest backup of the installation has and the home directory lacks, and the reverse.
pub(super) fn missing_parts(manager: &ClusterManager) -> Vec<Trouble> {
    let mut troubles = Vec::new();
    let all = manager.backups().list(None);
    let newest = all.iter().rposition(|info| info.parts.is_installation && info.state == BackupState::Ready);
    let Some((info, later)) = newest.and_then(|newest| all[newest..].split_first()) else {
        return troubles;
    };
    for name in info.clusters().filter(|name| has_vanished(manager, name, later)) {
        let restore = restore_command(&Part::Cluster(name.to_owned()), manager.backups());
        let cause = format!(
            "{} is missing. {restore} brings it back. To give it up, run `strongroom backup create`",
            manager.home().cluster(name).display()
        );
        troubles.push(daemon_trouble(Severity::Warning, format!("Cluster {name} has disappeared"), cause));
    }
    if !info.parts.missing.is_empty() {
        let text =
            format!("The newest backup of the installation lacks {}", info.parts.missing.join(" and "));
        troubles.push(daemon_trouble(
            Severity::Warning,
            text,
            "When that works again, run `strongroom backup create`",
        ));
    }
    troubles
}

/// Returns whether all files of a cluster are gone without a deletion, which ends with a backup.
fn has_vanished(manager: &ClusterManager, name: &str, later: &[BackupInfo]) -> bool {
    let last = later.iter().rfind(|info| info.cluster == name);
    let was_deleted = last.is_some_and(|info| info.reason == BackupReason::NodeRemoved);
    let may_be_elsewhere =
        is_managed_cluster(name) || manager.stores().is_some() || manager.is_in_maintenance();
    !was_deleted
        && !may_be_elsewhere
        && !manager.home().cluster(name).exists()
        && !manager.home().commit_marker(name).exists()
}
