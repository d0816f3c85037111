//! Backups, restores, repairs and new root keys: everything that an operator does against the loss of keys.
//!
//! A restore has three steps. `survey.rs` describes the image and the installation as the values of
//! `facts.rs`, `plan/` decides from those alone, and `executor.rs` carries the plan out. `consistency/` then
//! compares the parts, as `status` does.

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
use strongroom_daemon_backups::OpenedImage;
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

/// The right to make or restore a backup, repair a store, or replace the root keys. One thread has it at a
/// time.
pub(crate) struct Recovery<'a> {
    manager: &'a ClusterManager,
    _alone: MutexGuard<'a, ()>,
}

/// Carries out a request about backups.
///
/// # Errors
///
/// [`RecoveryError`]. After [`RecoveryError::Halfway`], the same request continues the restore.
pub fn backup_command(
    manager: &ClusterManager,
    command: BackupCommand,
) -> Result<ControlResponse, RecoveryError> {
    let backups = manager.backups();
    let audited = |info: BackupInfo, action: fn(String) -> OwnerAction| {
        for cluster in info.clusters() {
            manager.audit(cluster, &action(info.id.clone()));
        }
        info
    };
    let created = |id| OwnerAction::CreateBackup { id };

    let info = match command {
        BackupCommand::Create { cluster } => {
            let _recovery = Recovery::begin(manager);
            audited(manager.back_up(&cluster, BackupReason::Requested)?, created)
        }
        BackupCommand::CreateWhole => audited(Recovery::begin(manager).back_up_installation()?, created),
        BackupCommand::Restore(request) => {
            let restored = executor::restore(manager, &request);
            strongroom_os::process::release_free_memory();
            return Ok(ControlResponse::Restored(Box::new(restored?)));
        }
        BackupCommand::CheckConsistency => {
            // The command has just written the files of its restore.
            manager.add_files_to_inventory(&ListedFile::OF_USERS);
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
        BackupCommand::Copy { id, to: None } => audited(backups.copy(&id, None)?, created),
        BackupCommand::Copy { id, to } => {
            audited(backups.copy(&id, to.as_deref())?, |id| OwnerAction::ExportBackup { id })
        }
        BackupCommand::Delete { id } => {
            audited(backups.delete(&id, SystemClock.now())?, |id| OwnerAction::DeleteBackup { id })
        }
        BackupCommand::Undelete { id } => backups.undelete(&id)?,
        BackupCommand::Keep { id, forever } => backups.keep(&id, forever)?,
    };
    Ok(ControlResponse::Backup(Box::new(info)))
}

/// Returns the plan of a restore into a home directory that doesn't exist yet.
///
/// # Errors
///
/// [`RecoveryError`] if such a restore would be refused.
pub fn plan_for_new_home(
    home: &Home,
    opened: &OpenedImage,
    request: &RestoreRequest,
) -> Result<Restored, RecoveryError> {
    let image = ArchiveInfo::new(opened, false)?;
    let home = HomeState::for_new_home(home);
    Ok(plan::plan(&image, &home, request)?.report(&image, &home))
}

impl<'a> Recovery<'a> {
    /// Waits for the right.
    pub(crate) fn begin(manager: &'a ClusterManager) -> Self {
        Self { manager, _alone: manager.maintenance.lock() }
    }

    /// Calls `change` while the AWS APIs are stopped.
    fn without_apis<T>(&self, change: impl FnOnce() -> Result<T, RecoveryError>) -> Result<T, RecoveryError> {
        let Some(apis) = self.manager.apis() else { return change() };
        let changed = apis.pause().map_err(RecoveryError::Apis).and_then(|()| change());
        let resumed = apis.resume().map_err(RecoveryError::Apis);
        changed.and_then(|result| resumed.map(|()| result))
    }
}
