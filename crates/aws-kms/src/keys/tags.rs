//! Tags of keys.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::{Value, json};
use strongroom_aws::tags::{MAX_TAGS, TAG_CHARACTERS, TAG_PATTERN, TagError, merge};
use strongroom_aws::{Exception, Text, shown, texts};

use crate::call::ApiCall;
use crate::keys::key_state::StateRule;
use crate::keys::lifecycle::record_of;
use crate::state::Entry;
use crate::values::Paging;
use crate::{Kms, errors};

texts! {
    /// AWS demands this of keys and values, although its model for KMS doesn't.
    TAG_TEXT = Text::like(TAG_PATTERN, TAG_CHARACTERS);
}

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

/// The input of operations that list something of a key.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct PageOfKey {
    pub(crate) key_id: String,
    #[serde(flatten)]
    pub(crate) paging: Paging,
}

impl Kms {
    pub(crate) fn tag_resource(
        &self,
        call: &ApiCall<'_>,
        input: TagResourceInput,
    ) -> Result<Value, Exception> {
        let found = self.managed(call, &input.key_id, StateRule::Edit)?;
        self.change(|state| {
            let mut record = record_of(state, found.place())?;
            record.tags = read_tags(&record.tags, &input.tags)?;
            Ok((vec![Entry::Key(Box::new(record))], json!({})))
        })
    }

    pub(crate) fn untag_resource(
        &self,
        call: &ApiCall<'_>,
        input: UntagResourceInput,
    ) -> Result<Value, Exception> {
        let found = self.managed(call, &input.key_id, StateRule::Edit)?;
        self.edit(found.place(), |record| record.tags.retain(|key, _| !input.tag_keys.contains(key)))?;
        Ok(json!({}))
    }

    pub(crate) fn list_resource_tags(
        &self,
        call: &ApiCall<'_>,
        input: PageOfKey,
    ) -> Result<Value, Exception> {
        let found = self.managed(call, &input.key_id, StateRule::Any)?;
        let tags = &found.key.record.tags;
        input.paging.answer(&format!("tags {}", found.arn()), "Tags", MAX_TAGS, |after| {
            let after = after.map(str::to_owned);
            let rest = tags.iter().filter(move |(key, _)| after.as_ref().is_none_or(|after| *key > after));
            rest.map(|(key, value)| (key.clone(), json!({"TagKey": key, "TagValue": value})))
        })
    }
}

/// Adds tags to those that a key has.
pub(crate) fn read_tags(
    known: &BTreeMap<String, String>,
    new: &[TagInput],
) -> Result<BTreeMap<String, String>, Exception> {
    for tag in new {
        if let Some(violation) =
            TAG_TEXT.violation(&tag.tag_key).or_else(|| TAG_TEXT.violation(&tag.tag_value))
        {
            return Err(errors::tag(format!(
                "Invalid tag {}: its key and its value {violation}.",
                shown(&tag.tag_key)
            )));
        }
    }

    merge(known, new.iter().map(|tag| (tag.tag_key.clone(), tag.tag_value.clone()))).map_err(|error| {
        errors::tag(match error {
            TagError::Reserved(_) => "Tags beginning with aws: are reserved",
            TagError::Duplicate(_) => "Duplicate tag keys",
            TagError::TooMany(_) => "Too many tags",
        })
    })
}
