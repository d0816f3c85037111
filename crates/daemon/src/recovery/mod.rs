//! Backups, restores, repairs and the rotation of root keys: everything that an operator does to avoid losing
//! keys.
//!
//! A restore has three steps. `survey.rs` describes the archive and the installation with the types in
//! `inputs.rs`, `plan/` decides what to do from those values alone, and `executor.rs` executes the plan.
//! Afterward, `consistency/` checks that the clusters, API records and files agree with each other, as it
//! does for `strongroom status`.

mod api_records;
mod consistency;
mod corrupt_in_etcd;
mod error;
mod executor;
mod inputs;
mod plan;
mod repair;
mod rotation;
mod schedule;
mod survey;
mod whole_backup;

use std::sync::Arc;

use parking_lot::MutexGuard;
use strongroom_cluster::SystemClock;
use strongroom_daemon_audit::OwnerAction;
use strongroom_daemon_backups::OpenedArchive;
use strongroom_daemon_control::{
    BackupCommand, BackupInfo, BackupReason, ControlResponse, RestoreRequest, Restored,
};
use strongroom_daemon_home::{Home, ListedFile};
use strongroom_node::Clock;

pub(crate) use self::consistency::Consistency;
pub use self::error::RecoveryError;
use self::inputs::{ArchiveInfo, HomeState};
pub(crate) use self::repair::retry_unavailable;
pub(crate) use self::schedule::maintain_archives;
pub use self::schedule::run_scheduled_backups;
use crate::manager::ClusterManager;
use crate::manager::root_keys::parse_key_copies;

/// A guard for creating or restoring a backup, repairing a store, or replacing the root keys. It holds the
/// manager's maintenance lock, so only one of these operations runs at a time.
pub(crate) struct Recovery<'a> {
    manager: &'a ClusterManager,
    _maintenance: MutexGuard<'a, ()>,
}

/// Executes a `strongroom backup` command.
///
/// # Errors
///
/// [`RecoveryError`]. After [`RecoveryError::Halfway`], sending the same request again continues the restore.
pub fn backup_command(
    manager: &ClusterManager,
    command: BackupCommand,
) -> Result<ControlResponse, RecoveryError> {
    let backups = manager.backups();

    let info = match command {
        BackupCommand::Create { cluster } => {
            let _recovery = Recovery::start(manager);
            let info = manager.back_up(&cluster, BackupReason::Requested)?;
            audited(manager, info, |id| OwnerAction::CreateBackup { id })
        }
        BackupCommand::CreateWhole => {
            let recovery = Recovery::start(manager);
            audited(manager, recovery.back_up_installation()?, |id| OwnerAction::CreateBackup { id })
        }
        BackupCommand::Restore(request) => {
            let restored = executor::restore(manager, &request);
            strongroom_os::process::release_free_memory();
            return Ok(ControlResponse::Restored(Box::new(restored?)));
        }
        BackupCommand::CheckConsistency => {
            // The command sends this request after it has written the restored `client.toml` and
            // `secrets.json`, so list those files as expected from now on.
            manager.add_files_to_inventory(&ListedFile::USER_MANAGED);
            return Ok(ControlResponse::Disagreements(Consistency::default().problems(manager)));
        }
        BackupCommand::List { cluster } => {
            let all = backups.list(cluster.as_deref());
            return Ok(ControlResponse::Backups(all.into_iter().map(Arc::unwrap_or_clone).collect()));
        }
        BackupCommand::Verify { source, keys } => {
            let keys = keys.as_ref().map(parse_key_copies).transpose()?.map(Arc::new);
            return Ok(ControlResponse::Verified(backups.verify(&source, keys.as_ref())?));
        }
        // Without a destination, the copy is a new backup in this installation. With one, it's an export.
        BackupCommand::Copy { id, to: None } => {
            audited(manager, backups.copy(&id)?, |id| OwnerAction::CreateBackup { id })
        }
        BackupCommand::Copy { id, to: Some(path) } => {
            audited(manager, backups.export(&id, &path)?, |id| OwnerAction::ExportBackup { id })
        }
        BackupCommand::Delete { id } => {
            let backup = backups.schedule_deletion(&id, SystemClock.now())?;
            audited(manager, backup, |id| OwnerAction::DeleteBackup { id })
        }
        BackupCommand::Undelete { id } => backups.undelete(&id)?,
        BackupCommand::Keep { id, forever } => backups.set_never_expires(&id, forever)?,
    };
    Ok(ControlResponse::Backup(Box::new(info)))
}

/// Records an action in the audit logs of each cluster in a backup, and returns the backup. `action` builds
/// the action from the backup's ID.
fn audited(manager: &ClusterManager, info: BackupInfo, action: fn(String) -> OwnerAction) -> BackupInfo {
    for cluster in info.clusters() {
        manager.audit(cluster, &action(info.id.clone()));
    }
    info
}

/// Plans a restore into a data directory that doesn't exist yet, and returns the report of a dry run.
///
/// # Errors
///
/// [`RecoveryError`] if such a restore would be rejected.
pub fn plan_for_new_home(
    home: &Home,
    opened: &OpenedArchive,
    request: &RestoreRequest,
) -> Result<Restored, RecoveryError> {
    let has_own_keys = false;
    let archive = ArchiveInfo::new(opened, has_own_keys)?;
    let home = HomeState::for_new_home(home);
    Ok(plan::plan(&archive, &home, request)?.report(&archive, &home))
}

impl<'a> Recovery<'a> {
    /// Waits until no other recovery operation is running.
    pub(crate) fn start(manager: &'a ClusterManager) -> Self {
        Self { manager, _maintenance: manager.maintenance.lock() }
    }

    /// Stops the AWS APIs, calls `change`, and starts the APIs again even if `change` has failed.
    fn without_apis<T>(&self, change: impl FnOnce() -> Result<T, RecoveryError>) -> Result<T, RecoveryError> {
        let Some(apis) = self.manager.apis() else { return change() };

        let changed = apis.pause().map_err(RecoveryError::Apis).and_then(|()| change());
        let resumed = apis.resume().map_err(RecoveryError::Apis);

        let result = changed?;
        resumed?;
        Ok(result)
    }
}
