//! Tags of authorities.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use strongroom_aws::tags::{MAX_TAGS, TagError, merge};
use strongroom_aws::{Exception, shown};

use crate::access::ApiCall;
use crate::paging::{Page, Paging};
use crate::status::Rule;
use crate::{PrivateCa, errors};

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Tag {
    key: String,
    value: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct TaggingInput {
    tags: Vec<Tag>,
}

impl PrivateCa {
    pub(crate) fn tag_authority(&self, call: &ApiCall<'_>, input: TaggingInput) -> Result<Value, Exception> {
        self.edit(call, Rule::NOT_DELETED, |_, record| add_tags(&mut record.tags, &input.tags))
    }

    pub(crate) fn untag_authority(
        &self,
        call: &ApiCall<'_>,
        input: TaggingInput,
    ) -> Result<Value, Exception> {
        self.edit(call, Rule::NOT_DELETED, |_, record| {
            record.tags.retain(|key, value| {
                !input
                    .tags
                    .iter()
                    .any(|tag| tag.key == *key && tag.value.as_ref().is_none_or(|named| named == value))
            });
            Ok(())
        })
    }

    pub(crate) fn list_tags(&self, call: &ApiCall<'_>, paging: Paging) -> Result<Page<Tag>, Exception> {
        let tags = self.find(call, Rule::NOT_DELETED)?.record().tags.clone();
        paging.page(
            call,
            "Tags",
            tags.into_iter().map(|(key, value)| (key.clone(), Tag { key, value: Some(value) })),
        )
    }
}

/// Adds the tags of a request to those of an authority.
pub(crate) fn add_tags(tags: &mut BTreeMap<String, String>, new: &[Tag]) -> Result<(), Exception> {
    let new = new.iter().map(|tag| (tag.key.clone(), tag.value.clone().unwrap_or_default()));
    *tags = merge(tags, new).map_err(|error| match error {
        TagError::Reserved(key) => {
            errors::invalid_tag(format!("Tags has the key {}, and only AWS uses aws:.", shown(&key)))
        }
        TagError::Duplicate(key) => {
            errors::invalid_tag(format!("Tags has the key {} twice: remove one.", shown(&key)))
        }
        TagError::TooMany(count) => errors::too_many_tags(format!(
            "With Tags the CA would have {count} tags, and it can have {MAX_TAGS}: remove some."
        )),
    })?;
    Ok(())
}
