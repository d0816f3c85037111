//! The operations `DescribeBackups`, `ModifyBackupAttributes`, `DeleteBackup` and `RestoreBackup`.
//!
//! An *archive* is a backup as the [`DataPlane`](super::DataPlane) stores it. The API's [`Backup`] is a view
//! that combines an archive with the tags in the API's own records. An archive has an `origin` only if it's a
//! copy that this API created.

use std::sync::Arc;

use strongroom_aws::{Caller, DAY, Exception};
use strongroom_model::BackupInfo;

use super::ResourceManager;
use super::data_plane::{from_unix_seconds, to_unix_seconds};
use super::pages::{SortOrder, page, page_size, passes_filter};
use super::policy::SharedAction;
use super::records::{Kind, Owner, tag_list};
use super::stored::Resources;
use crate::errors;
use crate::shapes::*;

/// The maximum number of backups in a page, as in the API's model.
const MAX_PAGE_SIZE: u32 = 50;
/// How long the deletion of a backup can be undone, in seconds (AWS CloudHSM User Guide, "Deleting and
/// Restoring an AWS CloudHSM Cluster Backup": <https://github.com/awsdocs/aws-cloudhsm-user-guide>).
pub(super) const DELETION_WINDOW: i64 = 7 * DAY;

impl Resources {
    /// Returns the owner of a backup, or `None` for an archive that the API hides. The API hides seeds (a new
    /// cluster's private copy of its source backup), and the backups of clusters that it didn't create.
    pub(super) fn owner_of(&self, archive: &BackupInfo) -> Option<Owner> {
        match &archive.origin {
            Some(origin) if origin.seed_of.is_some() => None,
            Some(origin) => {
                Some(Owner { account: origin.account.parse().ok()?, region: origin.region.parse().ok()? })
            }
            None => self.clusters.get(&archive.cluster).map(|record| record.owner.clone()),
        }
    }
}

impl ResourceManager {
    /// Lists the caller's own backups, or the backups that other accounts share with the caller.
    pub(crate) fn describe_backups(
        &self,
        caller: &Caller,
        input: DescribeBackupsInput,
    ) -> Result<Page<Backup>, Exception> {
        self.with_records(caller, |resources, now| {
            let requester = Owner::from(caller);
            let mut backups = Vec::new();
            for archive in self.plane.archives() {
                let Some(owner) = resources.owner_of(&archive) else { continue };
                let is_listed = if input.shared == Some(true) {
                    self.is_shared(resources, caller, &owner, &archive, now, &SharedAction::Describe)
                } else {
                    owner == requester
                };

                if is_listed
                    && let Some(backup) = self.backup_view(resources, &owner, &archive, now)
                    && passes_filters(&input.filters, &backup)
                {
                    backups.push((list_position(&archive), backup));
                }
            }

            // The API's model doesn't specify a default order. Strongroom lists the newest backup first.
            let order =
                if input.sort_ascending == Some(true) { SortOrder::Ascending } else { SortOrder::Descending };
            let size = page_size(input.max_results, MAX_PAGE_SIZE);
            Ok(page(backups, order, input.next_token.as_ref(), size))
        })
    }

    /// Sets whether a backup is exempt from the retention policy.
    pub(crate) fn modify_backup_attributes(
        &self,
        caller: &Caller,
        input: ModifyBackupAttributesInput,
    ) -> Result<Backup, Exception> {
        self.with_records(caller, |resources, now| {
            let archive = self.own_ready_backup(resources, now, caller, &input.backup_id, "be modified")?;
            let archive = self.plane.keep_archive(&archive.id, input.never_expires)?;
            self.own_backup_view(resources, caller, &archive, now)
        })
    }

    /// Schedules a backup for deletion in seven days.
    pub(crate) fn delete_backup(
        &self,
        caller: &Caller,
        input: DeleteBackupInput,
    ) -> Result<Backup, Exception> {
        self.with_records(caller, |resources, now| {
            let archive = self.own_ready_backup(resources, now, caller, &input.backup_id, "be deleted")?;
            let delete_at = to_unix_seconds(now.plus_seconds(DELETION_WINDOW));
            let archive = self.plane.delete_archive(&archive.id, delete_at)?;
            self.own_backup_view(resources, caller, &archive, now)
        })
    }

    /// Cancels the scheduled deletion of a backup.
    pub(crate) fn restore_backup(
        &self,
        caller: &Caller,
        input: RestoreBackupInput,
    ) -> Result<Backup, Exception> {
        self.with_records(caller, |resources, now| {
            let archive = self.own_backup(resources, now, caller, &input.backup_id)?;
            self.require_backup_state(&archive, now, BackupState::PendingDeletion, "be restored")?;

            let archive = self.plane.undelete_archive(&archive.id)?;
            self.own_backup_view(resources, caller, &archive, now)
        })
    }

    /// Finds one of the caller's backups. A deleted backup isn't found.
    pub(super) fn own_backup(
        &self,
        resources: &Resources,
        now: Timestamp,
        caller: &Caller,
        id: &BackupId,
    ) -> Result<BackupInfo, Exception> {
        let requester = Owner::from(caller);
        let found = self.plane.archives().into_iter().find(|archive| {
            archive.id == id.as_str()
                && resources.owner_of(archive).as_ref() == Some(&requester)
                && self.backup_state(archive, now) != BackupState::Deleted
        });

        found.map(Arc::unwrap_or_clone).ok_or_else(|| {
            errors::not_found(format!("there is no backup {id} in region {} of your account", caller.region))
        })
    }

    /// Finds one of the caller's backups, and checks that its state is `READY`. `action` is a phrase for the
    /// error message, such as "be deleted".
    pub(super) fn own_ready_backup(
        &self,
        resources: &Resources,
        now: Timestamp,
        caller: &Caller,
        id: &BackupId,
        action: &str,
    ) -> Result<BackupInfo, Exception> {
        let archive = self.own_backup(resources, now, caller, id)?;
        self.require_backup_state(&archive, now, BackupState::Ready, action)?;
        Ok(archive)
    }

    /// Returns the state that the API reports for a backup.
    pub(super) fn backup_state(&self, archive: &BackupInfo, now: Timestamp) -> BackupState {
        // A copy keeps its source's creation time, so its `CREATE_IN_PROGRESS` starts at the time of copying.
        let started = match &archive.origin {
            Some(origin) => from_unix_seconds(origin.copied),
            None => creation_time(archive),
        };

        match archive.delete_at {
            // `confirmed` is a time that ignores a sudden clock jump, so a wrong clock can't delete a backup.
            Some(delete_at) if self.clock.confirmed() >= from_unix_seconds(delete_at) => BackupState::Deleted,
            Some(_) => BackupState::PendingDeletion,
            None if !self.is_transition_over(self.transition_end(started), now) => {
                BackupState::CreateInProgress
            }
            None => BackupState::Ready,
        }
    }

    /// Deletes an archive without the seven-day window, after the operation that created it has failed. If
    /// the deletion fails too, the failure is only logged. A later sweep can still delete a seed.
    pub(super) fn discard_archive(&self, id: &str, now: Timestamp) {
        // A backup counts as deleted once `clock.confirmed()` reaches its deletion time. That clock can lag
        // behind `now`, so use the earlier of the two to make the deletion take effect at once.
        if let Err(error) = self.plane.delete_archive(id, to_unix_seconds(now.min(self.clock.confirmed()))) {
            tracing::warn!("the backup {id} of a failed call can't be deleted: {error}");
        }
    }

    fn require_backup_state(
        &self,
        archive: &BackupInfo,
        now: Timestamp,
        required: BackupState,
        action: &str,
    ) -> Result<(), Exception> {
        let state = self.backup_state(archive, now);
        if state != required {
            return Err(errors::invalid(format!(
                "the backup {} is {state}: it can {action} only in state {required}",
                archive.id
            )));
        }
        Ok(())
    }

    /// Returns the API's view of a backup that the caller has just changed.
    fn own_backup_view(
        &self,
        resources: &Resources,
        caller: &Caller,
        archive: &BackupInfo,
        now: Timestamp,
    ) -> Result<Backup, Exception> {
        self.backup_view(resources, &Owner::from(caller), archive, now).ok_or_else(|| {
            errors::internal(format!(
                "the entry of backup {} in the catalog is invalid: see the daemon's log",
                archive.id
            ))
        })
    }

    /// Returns the API's view of a backup, or `None` if the backup is deleted or has an invalid ID.
    fn backup_view(
        &self,
        resources: &Resources,
        owner: &Owner,
        archive: &BackupInfo,
        now: Timestamp,
    ) -> Option<Backup> {
        let state = self.backup_state(archive, now);
        if state == BackupState::Deleted {
            return None;
        }

        let origin = archive.origin.as_ref();
        let kind = archive.cloudhsm_options.map(Kind::from);
        Some(Backup {
            backup_id: archive.id.parse().ok()?,
            backup_arn: Some(owner.backup_arn(&archive.id)),
            backup_state: state,
            cluster_id: Some(archive.cluster.parse().ok()?),
            create_timestamp: Some(creation_time(archive)),
            copy_timestamp: origin.map(|origin| from_unix_seconds(origin.copied)),
            never_expires: Some(never_expires(archive)),
            source_region: origin.and_then(|origin| origin.source_region.parse().ok()),
            source_backup: origin.and(archive.source.as_ref()).and_then(|source| source.parse().ok()),
            source_cluster: origin.and_then(|origin| origin.source_cluster.parse().ok()),
            delete_timestamp: archive.delete_at.map(from_unix_seconds),
            tag_list: tag_list(&resources.backup_tags(&archive.id)),
            hsm_type: kind.map(|kind| kind.hsm),
            mode: kind.map(|kind| kind.mode),
        })
    }
}

/// Returns when a backup was created. A copy in another region has the creation time of its source.
pub(super) fn creation_time(archive: &BackupInfo) -> Timestamp {
    let whole_seconds = from_unix_seconds(archive.created);
    Timestamp::from_millis(whole_seconds.millis().saturating_add(archive.millis.into()))
}

/// Returns whether a backup is exempt from the retention policy. A copy that `strongroom backup copy`
/// created, rather than this API, is always exempt.
pub(super) fn never_expires(archive: &BackupInfo) -> bool {
    let is_command_line_copy = archive.source.is_some() && archive.origin.is_none();
    archive.never_expires || is_command_line_copy
}

/// Returns a backup's position in the list. The archive's sequence number orders backups with the same
/// creation time, because scripts that take the first or the last backup rely on the order of creation.
fn list_position(archive: &BackupInfo) -> Position {
    Position { created: creation_time(archive), id: format!("{:016x} {}", archive.number, archive.id) }
}

fn passes_filters(filters: &BackupFilters, backup: &Backup) -> bool {
    passes_filter(&filters.backup_ids, Some(backup.backup_id.as_str()))
        && passes_filter(&filters.source_backup_ids, backup.source_backup.as_ref().map(BackupId::as_str))
        && passes_filter(&filters.cluster_ids, backup.cluster_id.as_ref().map(ClusterId::as_str))
        && passes_filter(&filters.states, Some(&backup.backup_state))
        && passes_filter(&filters.never_expires, Some(&backup.never_expires.unwrap_or(false)))
}
