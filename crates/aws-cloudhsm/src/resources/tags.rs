//! The tags of clusters and backups.

use strongroom_aws::tags::{MAX_TAGS, TagError, merge};
use strongroom_aws::{Caller, Exception};
use strongroom_model::BackupInfo;

use super::records::{BackupNotes, Tags, tag_list};
use super::stored::{Attempt, Entry, Resources, save};
use super::{ResourceManager, pages};
use crate::errors;
use crate::shapes::*;

/// The greatest number of tags in a page, as in the API's model.
const PAGE: u32 = 100;

/// Checks the tags of a new resource.
pub(super) fn checked(list: &[Tag]) -> Result<Tags, Exception> {
    add_tags(&Tags::new(), list, "the resource")
}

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
    /// Gives each new backup the tags that its cluster has now. Others keep theirs, and so do copies.
    pub(super) fn tag_new_backups(&self, resources: &mut Attempt<'_>) {
        let images = self.plane.images();
        let is_new = |image: &&BackupInfo| !self.progress.lock().known_images.contains(&image.id);
        let tags_for = |image: &BackupInfo| {
            let record = resources.clusters.get(&image.cluster)?;
            // On another machine, somebody may have changed them already.
            let has_own = resources.backups.contains_key(&image.id);
            let is_due = image.origin.is_none() && !record.tags.is_empty() && !has_own;
            let notes = BackupNotes { tags: record.tags.clone(), policy: None };
            is_due.then(|| Entry::Backup(image.id.clone(), notes))
        };
        let tagged = images.iter().map(AsRef::as_ref).filter(is_new).filter_map(tags_for).collect();
        // `save` has logged an error. The next call tries again.
        if save(resources, tagged).is_ok() {
            self.progress.lock().known_images = images.iter().map(|image| image.id.clone()).collect();
        }
    }

    /// Lists the tags of a cluster or a backup by key.
    pub(crate) fn list_tags(&self, caller: &Caller, input: ListTagsInput) -> Result<Page<Tag>, Exception> {
        self.with(caller, |resources, now| {
            let tags = self.tags_of(resources, now, caller, &input.resource_id)?;
            let size = pages::size(input.max_results, PAGE);
            let position =
                |tag: &Tag| Position { created: Timestamp::from_millis(0), id: tag.key.as_str().to_owned() };
            Ok(pages::page(tag_list(&tags), true, input.next_token.as_ref(), size, position))
        })
    }

    /// Adds tags, and replaces those with the same keys.
    pub(crate) fn tag_resource(&self, caller: &Caller, input: TagResourceInput) -> Result<(), Exception> {
        self.with(caller, |resources, now| {
            let tags = self.tags_of(resources, now, caller, &input.resource_id)?;
            let tags = add_tags(&tags, &input.tag_list, input.resource_id.as_str())?;
            self.set_tags(resources, &input.resource_id, tags)
        })
    }

    /// Removes tags. A missing key isn't an error.
    pub(crate) fn untag_resource(&self, caller: &Caller, input: UntagResourceInput) -> Result<(), Exception> {
        self.with(caller, |resources, now| {
            let mut tags = self.tags_of(resources, now, caller, &input.resource_id)?;
            tags.retain(|key, _| !input.tag_key_list.contains(key));
            self.set_tags(resources, &input.resource_id, tags)
        })
    }

    fn tags_of(
        &self,
        resources: &Resources,
        now: Timestamp,
        caller: &Caller,
        id: &ResourceId,
    ) -> Result<Tags, Exception> {
        match id.as_str().parse::<ClusterId>() {
            Ok(cluster) => Ok(resources.cluster(caller, &cluster)?.tags.clone()),
            Err(_) => {
                let backup = id.as_str().parse().map_err(errors::invalid)?;
                let image = self.own_backup(resources, now, caller, &backup)?;
                Ok(resources.backups.get(&image.id).map(|notes| notes.tags.clone()).unwrap_or_default())
            }
        }
    }

    fn set_tags(&self, resources: &mut Attempt<'_>, id: &ResourceId, tags: Tags) -> Result<(), Exception> {
        let entry = match resources.clusters.get(id.as_str()) {
            Some(record) => {
                let mut record = record.clone();
                record.tags = tags;
                Entry::Cluster(Box::new(record))
            }
            None => {
                let mut notes = resources.backups.get(id.as_str()).cloned().unwrap_or_default();
                notes.tags = tags;
                Entry::Backup(id.as_str().to_owned(), notes)
            }
        };
        save(resources, vec![entry])
    }
}
