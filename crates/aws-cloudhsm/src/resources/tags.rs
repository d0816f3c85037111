//! The operations `ListTags`, `TagResource` and `UntagResource`, and the tags that backups inherit.

use strongroom_aws::tags::{MAX_TAGS, TagError, merge};
use strongroom_aws::{Caller, Exception};

use super::ResourceManager;
use super::pages::{SortOrder, page, page_size};
use super::records::{BackupMetadata, Tags, tag_list};
use super::stored::{Attempt, Entry, Resources, save};
use crate::errors;
use crate::shapes::*;

/// The maximum number of tags in a page, as in the API's model.
const MAX_PAGE_SIZE: u32 = 100;

/// Checks the tags in a request that creates a resource, and returns them in their stored form.
pub(super) fn initial_tags(list: &[Tag]) -> Result<Tags, Exception> {
    add_tags(&Tags::new(), list, "the resource")
}

/// Returns `existing` with the tags in `list` added. `resource` is the resource's name in error messages.
fn add_tags(existing: &Tags, list: &[Tag], resource: &str) -> Result<Tags, Exception> {
    merge(existing, list.iter().map(|tag| (tag.key.clone(), tag.value.clone()))).map_err(|error| match error {
        TagError::Reserved(key) => {
            errors::tag(format!("the tag {key} begins with aws:, which is reserved for AWS: choose another key"))
        }
        TagError::Duplicate(key) => errors::tag(format!("the tag {key} is given twice: give each key once")),
        TagError::TooMany(count) => errors::limit(format!(
            "{resource} would have {count} tags, and the maximum is {MAX_TAGS}: remove some with UntagResource"
        )),
    })
}

impl ResourceManager {
    /// Copies a cluster's current tags to each of its backups that this machine sees for the first time.
    /// Older backups and copies of backups keep their own tags.
    pub(super) fn tag_new_backups(&self, resources: &mut Attempt<'_>) {
        let archives = self.plane.archives();
        let mut entries = Vec::new();
        for archive in &archives {
            let is_known = self.progress.lock().known_archives.contains(&archive.id);
            // A backup that is new to this machine can already have been tagged through another machine.
            let has_metadata = resources.backups.contains_key(&archive.id);
            let is_copy = archive.origin.is_some();
            if is_known || has_metadata || is_copy {
                continue;
            }

            if let Some(cluster) = resources.clusters.get(&archive.cluster)
                && !cluster.tags.is_empty()
            {
                let metadata = BackupMetadata { tags: cluster.tags.clone(), policy: None };
                entries.push(Entry::Backup(archive.id.clone(), metadata));
            }
        }

        // Mark the backups as known only after a successful save, so that the next API call retries a failed
        // one. `save` logs the error.
        if save(resources, entries).is_ok() {
            self.progress.lock().known_archives = archives.iter().map(|archive| archive.id.clone()).collect();
        }
    }

    /// Lists the tags of a cluster or a backup, sorted by key.
    pub(crate) fn list_tags(&self, caller: &Caller, input: ListTagsInput) -> Result<Page<Tag>, Exception> {
        self.with_records(caller, |resources, now| {
            let tags = self.resource_tags(resources, now, caller, &input.resource_id)?;
            let positioned = tag_list(&tags).into_iter().map(|tag| (list_position(&tag), tag)).collect();

            let size = page_size(input.max_results, MAX_PAGE_SIZE);
            Ok(page(positioned, SortOrder::Ascending, input.next_token.as_ref(), size))
        })
    }

    /// Adds tags to a cluster or a backup. A new tag replaces a tag with the same key.
    pub(crate) fn tag_resource(&self, caller: &Caller, input: TagResourceInput) -> Result<(), Exception> {
        self.with_records(caller, |resources, now| {
            let tags = self.resource_tags(resources, now, caller, &input.resource_id)?;
            let tags = add_tags(&tags, &input.tag_list, input.resource_id.as_str())?;
            save_tags(resources, &input.resource_id, tags)
        })
    }

    /// Removes tags from a cluster or a backup. A missing key isn't an error.
    pub(crate) fn untag_resource(&self, caller: &Caller, input: UntagResourceInput) -> Result<(), Exception> {
        self.with_records(caller, |resources, now| {
            let mut tags = self.resource_tags(resources, now, caller, &input.resource_id)?;
            tags.retain(|key, _| !input.tag_key_list.contains(key));
            save_tags(resources, &input.resource_id, tags)
        })
    }

    /// Returns the tags of one of the caller's clusters or backups.
    fn resource_tags(
        &self,
        resources: &Resources,
        now: Timestamp,
        caller: &Caller,
        id: &ResourceId,
    ) -> Result<Tags, Exception> {
        if let Ok(cluster_id) = id.as_str().parse::<ClusterId>() {
            return Ok(resources.cluster(caller, &cluster_id)?.tags.clone());
        }

        let backup_id =
            id.as_str().parse::<BackupId>().map_err(|error| errors::invalid(error.to_string()))?;
        let archive = self.own_backup(resources, now, caller, &backup_id)?;
        Ok(resources.backup_tags(&archive.id))
    }
}

/// Returns a tag's position in the list. Tags have no creation time, so the key alone determines the order.
fn list_position(tag: &Tag) -> Position {
    Position { created: Timestamp::from_millis(0), id: tag.key.to_string() }
}

/// Replaces all tags of a cluster or a backup. The resource must exist, because an ID without a cluster
/// record is treated as a backup's.
fn save_tags(resources: &mut Attempt<'_>, id: &ResourceId, tags: Tags) -> Result<(), Exception> {
    let entry = match resources.clusters.get(id.as_str()) {
        Some(record) => {
            let mut record = record.clone();
            record.tags = tags;
            Entry::Cluster(Box::new(record))
        }
        None => {
            let mut metadata = resources.backups.get(id.as_str()).cloned().unwrap_or_default();
            metadata.tags = tags;
            Entry::Backup(id.as_str().to_owned(), metadata)
        }
    };
    save(resources, vec![entry])
}
