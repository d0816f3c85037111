//! The operation `CopyBackupToRegion`.

use strongroom_aws::{Caller, Exception};
use strongroom_model::{BackupInfo, BackupOrigin};

use super::ResourceManager;
use super::backups::creation_time;
use super::data_plane::to_unix_seconds;
use super::records::{BackupMetadata, Tags};
use super::stored::{Entry, Resources, save};
use super::tags::initial_tags;
use crate::errors;
use crate::shapes::*;

/// A validated `CopyBackupToRegion` request: the backup to copy, and the owner and tags of the copy.
struct CopyPlan {
    source: BackupInfo,
    origin: BackupOrigin,
    tags: Tags,
}

impl ResourceManager {
    /// Copies a backup to another region. Copying can take minutes, so the records are unlocked in the
    /// meantime.
    pub(crate) fn copy_backup_to_region(
        &self,
        caller: &Caller,
        input: CopyBackupToRegionInput,
    ) -> Result<DestinationBackup, Exception> {
        let CopyPlan { source, origin, tags } =
            self.with_records(caller, |resources, now| self.plan_copy(resources, now, caller, &input))?;
        let copy = self.plane.copy_archive(&source.id, origin)?;

        if !tags.is_empty() {
            let saved = self.with_records(caller, |resources, _| {
                let metadata = BackupMetadata { tags: tags.clone(), policy: None };
                save(resources, vec![Entry::Backup(copy.id.clone(), metadata)])
            });
            if let Err(error) = saved {
                // The call fails, so it must not leave a copy without its tags behind.
                self.discard_archive(&copy.id, self.clock.now());
                return Err(error);
            }
        }

        let source_cluster = source
            .cluster
            .parse()
            .map_err(|_| errors::internal(format!("{} isn't a valid id", source.cluster)))?;
        Ok(DestinationBackup {
            create_timestamp: Some(creation_time(&copy)),
            source_region: caller.region.clone(),
            source_backup: input.backup_id,
            source_cluster,
        })
    }

    fn plan_copy(
        &self,
        resources: &Resources,
        now: Timestamp,
        caller: &Caller,
        input: &CopyBackupToRegionInput,
    ) -> Result<CopyPlan, Exception> {
        let source = self.own_ready_backup(resources, now, caller, &input.backup_id, "be copied")?;
        let destination = &input.destination_region;
        self.config.check_region(destination)?;
        check_destination(&source, &caller.region, destination)?;

        let tags = match &input.tag_list {
            Some(tags) => initial_tags(tags)?,
            None => resources.backup_tags(&source.id),
        };
        let origin = BackupOrigin {
            account: caller.account.as_str().to_owned(),
            region: destination.as_str().to_owned(),
            source_region: caller.region.as_str().to_owned(),
            source_cluster: source.cluster.clone(),
            copied: to_unix_seconds(now),
            seed_of: None,
        };
        Ok(CopyPlan { source, origin, tags })
    }
}

/// Checks that the destination of a copy is another region in the same partition.
fn check_destination(
    source: &BackupInfo,
    source_region: &Region,
    destination: &Region,
) -> Result<(), Exception> {
    if destination == source_region {
        return Err(errors::invalid(format!(
            "the backup {} is already in {destination}: choose another DestinationRegion",
            source.id
        )));
    }

    if destination.partition() != source_region.partition() {
        return Err(errors::invalid(format!(
            "the region {destination} is in the partition {}, and backups of {source_region} can't leave the partition {}",
            destination.partition(),
            source_region.partition()
        )));
    }
    Ok(())
}
