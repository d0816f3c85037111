//! Copies of backups, for other regions and for new clusters.

use std::sync::Arc;

use strongroom_aws::{Caller, Exception};
use strongroom_model::{BackupInfo, BackupOrigin};

use super::ResourceManager;
use super::backups::created;
use super::data_plane::DataPlaneError;
use super::policy::SharedAction;
use super::records::{BackupNotes, ClusterRecord, Owner, Tags};
use super::stored::{Entry, Resources, save};
use super::tags::checked;
use super::work::seconds;
use crate::errors;
use crate::shapes::*;

/// A copy that can be made.
struct Draft {
    source: BackupInfo,
    origin: BackupOrigin,
    tags: Tags,
}

impl ResourceManager {
    /// Copies a backup to another region. That can take minutes, so other calls are answered meanwhile.
    pub(crate) fn copy_backup_to_region(
        &self,
        caller: &Caller,
        input: CopyBackupToRegionInput,
    ) -> Result<DestinationBackup, Exception> {
        let Draft { source, origin, tags } =
            self.with(caller, |resources, now| self.draft_copy(resources, now, caller, &input))?;
        let copy = self.plane.copy_image(&source.id, origin)?;
        if !tags.is_empty() {
            let saved = self.with(caller, |resources, _| {
                let notes = BackupNotes { tags: tags.clone(), policy: None };
                save(resources, vec![Entry::Backup(copy.id.clone(), notes)])
            });
            saved.inspect_err(|_| self.drop_image(&copy.id, self.clock.now()))?;
        }
        let id = |text: &str| errors::internal(format!("{text} isn't a valid id"));
        Ok(DestinationBackup {
            create_timestamp: Some(created(&copy)),
            source_region: caller.region.clone(),
            source_backup: input.backup_id,
            source_cluster: source.cluster.parse().map_err(|_| id(&source.cluster))?,
        })
    }

    /// Checks a request for a copy in another region.
    fn draft_copy(
        &self,
        resources: &Resources,
        now: Timestamp,
        caller: &Caller,
        input: &CopyBackupToRegionInput,
    ) -> Result<Draft, Exception> {
        let source = self.own_ready(resources, now, caller, &input.backup_id, "be copied")?;
        let region = &input.destination_region;
        self.config.check_region(region)?;
        if *region == caller.region {
            return Err(errors::invalid(format!(
                "the backup {} is already in {region}: choose another DestinationRegion",
                source.id
            )));
        }
        if region.partition() != caller.region.partition() {
            return Err(errors::invalid(format!(
                "the region {region} is in the partition {}, and backups of {} can't leave the partition {}",
                region.partition(),
                caller.region,
                caller.region.partition()
            )));
        }
        let tags = match &input.tag_list {
            Some(tags) => checked(tags)?,
            None => {
                let notes = resources.backups.get(&source.id);
                notes.map(|notes| notes.tags.clone()).unwrap_or_default()
            }
        };
        let origin = BackupOrigin {
            account: caller.account.as_str().to_owned(),
            region: region.as_str().to_owned(),
            source_region: caller.region.as_str().to_owned(),
            source_cluster: source.cluster.clone(),
            copied: seconds(now),
            seed_of: None,
        };
        Ok(Draft { source, origin, tags })
    }

    /// Returns the backup for a new cluster: one of the caller's, or one that is shared with them.
    pub(super) fn source(
        &self,
        resources: &Resources,
        now: Timestamp,
        caller: &Caller,
        source: &BackupRef,
    ) -> Result<(BackupInfo, BackupId), Exception> {
        let (location, id) = source.parts();
        let id: BackupId = id.parse().map_err(errors::invalid)?;
        if let Some((region, _)) = location
            && region != caller.region.as_str()
        {
            return Err(errors::invalid(format!(
                "{source} isn't in the region of the new cluster: call CopyBackupToRegion first, and use the copy"
            )));
        }
        let image = match location {
            Some((_, account)) if account != caller.account.as_str() => {
                self.shared_backup(resources, now, caller, source, &id)?
            }
            _ => self.own_ready(resources, now, caller, &id, "be the source of a cluster")?,
        };
        if image.users == 0 {
            return Err(errors::invalid(format!(
                "the cluster of the backup {id} was never activated: use a later backup"
            )));
        }
        Ok((image, id))
    }

    fn shared_backup(
        &self,
        resources: &Resources,
        now: Timestamp,
        caller: &Caller,
        arn: &BackupRef,
        id: &BackupId,
    ) -> Result<BackupInfo, Exception> {
        let shared = self.plane.images().into_iter().find(|image| {
            image.id == id.as_str()
                && resources.owner_of(image).is_some_and(|owner| {
                    owner.arn_of_backup(&image.id) == arn.as_str()
                        && self.is_shared(resources, caller, &owner, image, now, &SharedAction::Restore)
                })
        });
        shared.map(Arc::unwrap_or_clone).ok_or_else(|| {
            errors::not_found(format!("there is no backup {arn} that is READY and shared with your account"))
        })
    }

    /// Copies a backup for a new cluster, so that the cluster's first HSM can be created after the source is
    /// deleted.
    pub(super) fn seed(
        &self,
        record: &ClusterRecord,
        image: &BackupInfo,
    ) -> Result<BackupInfo, DataPlaneError> {
        let Owner { account, region } = &record.owner;
        let origin = BackupOrigin {
            account: account.as_str().to_owned(),
            region: region.as_str().to_owned(),
            source_region: region.as_str().to_owned(),
            source_cluster: image.cluster.clone(),
            copied: seconds(record.created),
            seed_of: Some(record.id.as_str().to_owned()),
        };
        self.plane.copy_image(&image.id, origin)
    }
}
