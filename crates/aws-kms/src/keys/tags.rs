//! The operations that add, remove and list the tags of a key.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::{Value, json};
use strongroom_aws::tags::{MAX_TAGS, TAG_CHARACTERS, TAG_PATTERN, TagError, merge};
use strongroom_aws::{Exception, Text, quoted, texts};

use super::KeyPageInput;
use super::key_state::StateRule;
use crate::call::ApiCall;
use crate::state::Entry;
use crate::{Kms, errors};

texts! {
    /// The characters that AWS allows in the keys and values of tags. AWS enforces this pattern although the
    /// published model of KMS doesn't have it.
    TAG_TEXT = Text::like(TAG_PATTERN, TAG_CHARACTERS);
}

/// A tag in a request.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct TagInput {
    pub(crate) tag_key: String,
    pub(crate) tag_value: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct TagResourceInput {
    key_id: String,
    tags: Vec<TagInput>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct UntagResourceInput {
    key_id: String,
    tag_keys: Vec<String>,
}

impl Kms {
    pub(crate) fn tag_resource(
        &self,
        call: &ApiCall<'_>,
        input: TagResourceInput,
    ) -> Result<Value, Exception> {
        let key = self.find_by_id(call, &input.key_id, StateRule::Edit)?;

        self.change(|state| {
            let mut record = state.clone_record(key.place())?;
            record.tags = merge_tags(&record.tags, &input.tags)?;
            Ok((vec![Entry::Key(Box::new(record))], json!({})))
        })
    }

    pub(crate) fn untag_resource(
        &self,
        call: &ApiCall<'_>,
        input: UntagResourceInput,
    ) -> Result<Value, Exception> {
        let key = self.find_by_id(call, &input.key_id, StateRule::Edit)?;

        self.edit_key(key.place(), |record| {
            record.tags.retain(|tag_key, _| !input.tag_keys.contains(tag_key));
        })?;
        Ok(json!({}))
    }

    pub(crate) fn list_resource_tags(
        &self,
        call: &ApiCall<'_>,
        input: KeyPageInput,
    ) -> Result<Value, Exception> {
        let key = self.find_by_id(call, &input.key_id, StateRule::Any)?;
        let tags = &key.record().tags;

        // A key can't have more tags than this, so by default one page holds all of them.
        let default_page_size = MAX_TAGS;
        input.paging.respond(&format!("tags {}", key.arn()), "Tags", default_page_size, |after| {
            let after = after.map(str::to_owned);
            tags.iter()
                .filter(move |(tag_key, _)| after.as_ref().is_none_or(|after| *tag_key > after))
                .map(|(tag_key, value)| (tag_key.clone(), tag_json(tag_key, value)))
        })
    }
}

/// Returns the `Tag` structure of a response.
pub(super) fn tag_json(key: &str, value: &str) -> Value {
    json!({"TagKey": key, "TagValue": value})
}

/// Validates the `new` tags of a request, and returns the `existing` tags with the new ones added. A new tag
/// replaces an existing tag with the same key.
pub(super) fn merge_tags(
    existing: &BTreeMap<String, String>,
    new: &[TagInput],
) -> Result<BTreeMap<String, String>, Exception> {
    for tag in new {
        let violation = TAG_TEXT.violation(&tag.tag_key).or_else(|| TAG_TEXT.violation(&tag.tag_value));
        if let Some(violation) = violation {
            return Err(errors::tag(format!(
                "Invalid tag {}: its key and its value {violation}.",
                quoted(&tag.tag_key)
            )));
        }
    }

    let pairs = new.iter().map(|tag| (tag.tag_key.clone(), tag.tag_value.clone()));
    merge(existing, pairs).map_err(|error| {
        errors::tag(match error {
            TagError::Reserved(_) => "Tags beginning with aws: are reserved",
            TagError::Duplicate(_) => "Duplicate tag keys",
            TagError::TooMany(_) => "Too many tags",
        })
    })
}
