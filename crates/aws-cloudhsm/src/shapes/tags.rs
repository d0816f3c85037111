//! The operations on tags.

use serde::{Deserialize, Serialize};

use super::{Position, ResourceId, TagKey, TagValue};

/// A tag.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Tag {
    /// The key.
    pub key: TagKey,
    /// Its value.
    pub value: TagValue,
}

/// The input of ListTags.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct ListTagsInput {
    /// The id of the cluster or backup.
    pub resource_id: ResourceId,
    /// The position of the previous page's end.
    pub next_token: Option<Position>,
    /// The greatest number of tags in the page, from 1 to 100.
    pub max_results: Option<u32>,
}

/// The input of TagResource.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct TagResourceInput {
    /// The id of the cluster or backup.
    pub resource_id: ResourceId,
    /// The tags, from 1 to 50.
    pub tag_list: Vec<Tag>,
}

/// The input of UntagResource.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct UntagResourceInput {
    /// The id of the cluster or backup.
    pub resource_id: ResourceId,
    /// The keys of the tags, from 1 to 50.
    pub tag_key_list: Vec<TagKey>,
}
