//! The inputs and outputs of the operations on tags.

use serde::{Deserialize, Serialize};

use super::{Position, ResourceId, TagKey, TagValue};

/// A tag of a cluster or a backup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Tag {
    /// The tag's key, which is unique within its resource.
    pub key: TagKey,
    /// The tag's value, which can be empty.
    pub value: TagValue,
}

/// The input of ListTags.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct ListTagsInput {
    /// The cluster or backup whose tags are requested.
    pub resource_id: ResourceId,
    /// The position at which the previous page ended.
    pub next_token: Option<Position>,
    /// The maximum number of tags in the page, from 1 to 100.
    pub max_results: Option<u32>,
}

/// The input of TagResource.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct TagResourceInput {
    /// The cluster or backup to tag.
    pub resource_id: ResourceId,
    /// The 1 to 50 tags to add or replace.
    pub tag_list: Vec<Tag>,
}

/// The input of UntagResource.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct UntagResourceInput {
    /// The cluster or backup from which to remove tags.
    pub resource_id: ResourceId,
    /// The keys of the 1 to 50 tags to remove.
    pub tag_key_list: Vec<TagKey>,
}
