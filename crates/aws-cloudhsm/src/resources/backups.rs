//! DescribeBackups, ModifyBackupAttributes, DeleteBackup and RestoreBackup.

use std::sync::Arc;

use strongroom_aws::{Caller, Exception};
use strongroom_model::BackupInfo;

use super::policy::SharedAction;
use super::reconcile::DELETION_WINDOW;
use super::records::{Kind, Owner, tag_list};
use super::stored::Resources;
use super::work::{instant, seconds};
use super::{ResourceManager, pages};
use crate::errors;
use crate::shapes::*;

/// The greatest number of backups in a page, as in the API's model.
const PAGE: u32 = 50;

impl Resources {
    /// Returns the owner of a backup, or `None` if the API didn't create its cluster.
    pub(super) fn owner_of(&self, image: &BackupInfo) -> Option<Owner> {
        match &image.origin {
            Some(origin) if origin.seed_of.is_some() => None,
            Some(origin) => {
                Some(Owner { account: origin.account.parse().ok()?, region: origin.region.parse().ok()? })
            }
            None => self.clusters.get(&image.cluster).map(|record| record.owner.clone()),
        }
    }
}

impl ResourceManager {
    /// Lists the caller's backups, or those that are shared with them.
    pub(crate) fn describe_backups(
        &self,
        caller: &Caller,
        input: DescribeBackupsInput,
    ) -> Result<Page<Backup>, Exception> {
        self.with(caller, |resources, now| {
            let me = Owner::of(caller);
            let is_for_me = |owner: &Owner, image: &BackupInfo| {
                if input.shared == Some(true) {
                    self.is_shared(resources, caller, owner, image, now, &SharedAction::Describe)
                } else {
                    *owner == me
                }
            };
            let all = self.plane.images().into_iter().filter_map(|image| {
                let owner = resources.owner_of(&image)?;
                if !is_for_me(&owner, &image) {
                    return None;
                }
                // Scripts rely on the order of creation when they use the first or the last backup.
                let position =
                    Position { created: created(&image), id: format!("{:016x} {}", image.number, image.id) };
                Some((position, self.backup_view(resources, &owner, &image, now)?))
            });
            let backups = all.filter(|(_, backup)| fits(&input.filters, backup)).collect();
            let size = pages::size(input.max_results, PAGE);
            // The API's model doesn't say which order is the default. This is newest first.
            let is_ascending = input.sort_ascending == Some(true);
            let Page { items, next_token } =
                pages::page(backups, is_ascending, input.next_token.as_ref(), size, |(position, _)| {
                    position.clone()
                });
            Ok(Page { items: items.into_iter().map(|(_, backup)| backup).collect(), next_token })
        })
    }

    /// Sets whether a backup expires.
    pub(crate) fn modify_backup_attributes(
        &self,
        caller: &Caller,
        input: ModifyBackupAttributesInput,
    ) -> Result<Backup, Exception> {
        self.with(caller, |resources, now| {
            let image = self.own_ready(resources, now, caller, &input.backup_id, "be modified")?;
            let image = self.plane.keep_image(&image.id, input.never_expires)?;
            self.shown(resources, caller, &image, now)
        })
    }

    /// Schedules the deletion of a backup in seven days.
    pub(crate) fn delete_backup(
        &self,
        caller: &Caller,
        input: DeleteBackupInput,
    ) -> Result<Backup, Exception> {
        self.with(caller, |resources, now| {
            let image = self.own_ready(resources, now, caller, &input.backup_id, "be deleted")?;
            let at = seconds(now.plus_seconds(DELETION_WINDOW));
            let image = self.plane.delete_image(&image.id, at)?;
            self.shown(resources, caller, &image, now)
        })
    }

    /// Cancels the deletion of a backup.
    pub(crate) fn restore_backup(
        &self,
        caller: &Caller,
        input: RestoreBackupInput,
    ) -> Result<Backup, Exception> {
        self.with(caller, |resources, now| {
            let image = self.own_backup(resources, now, caller, &input.backup_id)?;
            let is = self.backup_state(&image, now);
            if is != BackupState::PendingDeletion {
                return Err(wrong_state(&image, is, "be restored", BackupState::PendingDeletion));
            }
            let image = self.plane.undelete_image(&image.id)?;
            self.shown(resources, caller, &image, now)
        })
    }

    /// Returns a backup of the caller.
    pub(super) fn own_backup(
        &self,
        resources: &Resources,
        now: Timestamp,
        caller: &Caller,
        id: &BackupId,
    ) -> Result<BackupInfo, Exception> {
        let me = Owner::of(caller);
        let own = self.plane.images().into_iter().find(|image| {
            image.id == id.as_str()
                && resources.owner_of(image).as_ref() == Some(&me)
                && self.backup_state(image, now) != BackupState::Deleted
        });
        own.map(Arc::unwrap_or_clone).ok_or_else(|| {
            errors::not_found(format!("there is no backup {id} in region {} of your account", caller.region))
        })
    }

    /// Returns a backup of the caller that is `READY`.
    pub(super) fn own_ready(
        &self,
        resources: &Resources,
        now: Timestamp,
        caller: &Caller,
        id: &BackupId,
        what: &str,
    ) -> Result<BackupInfo, Exception> {
        let image = self.own_backup(resources, now, caller, id)?;
        match self.backup_state(&image, now) {
            BackupState::Ready => Ok(image),
            is => Err(wrong_state(&image, is, what, BackupState::Ready)),
        }
    }

    /// Deletes an image at once. If that fails, a later sweep deletes it.
    pub(super) fn drop_image(&self, id: &str, now: Timestamp) {
        if let Err(error) = self.plane.delete_image(id, seconds(now.min(self.clock.confirmed()))) {
            tracing::warn!("the unneeded image {id} can't be deleted, retrying: {error}");
        }
    }

    fn shown(
        &self,
        resources: &Resources,
        caller: &Caller,
        image: &BackupInfo,
        now: Timestamp,
    ) -> Result<Backup, Exception> {
        self.backup_view(resources, &Owner::of(caller), image, now).ok_or_else(|| {
            errors::internal(format!(
                "the entry of backup {} in the catalog is invalid: see the daemon's log",
                image.id
            ))
        })
    }

    /// Returns a backup as the API shows it, or `None` if it's deleted.
    fn backup_view(
        &self,
        resources: &Resources,
        owner: &Owner,
        image: &BackupInfo,
        now: Timestamp,
    ) -> Option<Backup> {
        let state = self.backup_state(image, now);
        if state == BackupState::Deleted {
            return None;
        }
        let origin = image.origin.as_ref();
        let kind = image.cloudhsm_options.map(Kind::of);
        let tags = resources.backups.get(&image.id).map(|notes| tag_list(&notes.tags)).unwrap_or_default();
        Some(Backup {
            backup_id: image.id.parse().ok()?,
            backup_arn: Some(owner.arn_of_backup(&image.id)),
            backup_state: state,
            cluster_id: Some(image.cluster.parse().ok()?),
            create_timestamp: Some(created(image)),
            copy_timestamp: origin.map(|origin| instant(origin.copied)),
            never_expires: Some(never_expires(image)),
            source_region: origin.and_then(|origin| origin.source_region.parse().ok()),
            source_backup: origin.and(image.source.as_ref()).and_then(|source| source.parse().ok()),
            source_cluster: origin.and_then(|origin| origin.source_cluster.parse().ok()),
            delete_timestamp: image.delete_at.map(instant),
            tag_list: tags,
            hsm_type: kind.map(|kind| kind.hsm),
            mode: kind.map(|kind| kind.mode),
        })
    }
}

/// Returns when a backup was made. A copy in another region has its source's time.
pub(super) fn created(image: &BackupInfo) -> Timestamp {
    Timestamp::from_millis(instant(image.created).millis().saturating_add(image.millis.into()))
}

/// Returns whether the retention policy ignores a backup. It also ignores a copy that
/// `strongroom backup copy` made.
pub(super) fn never_expires(image: &BackupInfo) -> bool {
    image.never_expires || (image.source.is_some() && image.origin.is_none())
}

fn fits(filters: &BackupFilters, backup: &Backup) -> bool {
    let one_of = |wanted: &Option<Vec<String>>, value: Option<&str>| {
        wanted.as_ref().is_none_or(|wanted| wanted.iter().any(|one| Some(one.as_str()) == value))
    };
    one_of(&filters.backup_ids, Some(backup.backup_id.as_str()))
        && one_of(&filters.source_backup_ids, backup.source_backup.as_ref().map(BackupId::as_str))
        && one_of(&filters.cluster_ids, backup.cluster_id.as_ref().map(ClusterId::as_str))
        && filters.states.as_ref().is_none_or(|states| states.contains(&backup.backup_state))
        && filters
            .never_expires
            .as_ref()
            .is_none_or(|wanted| wanted.contains(&(backup.never_expires == Some(true))))
}

fn wrong_state(image: &BackupInfo, is: BackupState, what: &str, wanted: BackupState) -> Exception {
    errors::invalid(format!("the backup {} is {is}: it can {what} only in state {wanted}", image.id))
}
