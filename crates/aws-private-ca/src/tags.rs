//! The operations that add, remove and list the tags of a CA.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use strongroom_aws::tags::{MAX_TAGS, TagError, merge};
use strongroom_aws::{Exception, quoted};

use crate::access::ApiCall;
use crate::paging::{Page, Paging};
use crate::status::StatusRule;
use crate::{PrivateCa, errors};

/// A tag in a request or a response.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Tag {
    key: String,
    value: Option<String>,
}

/// The input of `TagCertificateAuthority` and `UntagCertificateAuthority`.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct TaggingInput {
    tags: Vec<Tag>,
}

impl Tag {
    /// Returns whether this tag, from a request to remove tags, matches a stored tag. A tag without a value
    /// matches any value.
    fn matches(&self, key: &str, value: &str) -> bool {
        self.key == key && self.value.as_ref().is_none_or(|expected| expected == value)
    }
}

impl PrivateCa {
    pub(crate) fn tag_authority(&self, call: &ApiCall<'_>, input: TaggingInput) -> Result<Value, Exception> {
        self.edit_authority(call, StatusRule::NOT_DELETED, |_, record| {
            add_tags(&mut record.tags, &input.tags)
        })
    }

    pub(crate) fn untag_authority(
        &self,
        call: &ApiCall<'_>,
        input: TaggingInput,
    ) -> Result<Value, Exception> {
        self.edit_authority(call, StatusRule::NOT_DELETED, |_, record| {
            record.tags.retain(|key, value| !input.tags.iter().any(|tag| tag.matches(key, value)));
            Ok(())
        })
    }

    pub(crate) fn list_tags(&self, call: &ApiCall<'_>, paging: Paging) -> Result<Page<Tag>, Exception> {
        let tags = self.find_authority(call, StatusRule::NOT_DELETED)?.record().tags.clone();
        let items = tags.into_iter().map(|(key, value)| (key.clone(), Tag { key, value: Some(value) }));
        paging.page(call, "Tags", items)
    }
}

/// Adds the `new` tags of a request to a CA's `tags`. A new tag replaces an existing tag with the same key,
/// and a missing value is stored as an empty string.
pub(crate) fn add_tags(tags: &mut BTreeMap<String, String>, new: &[Tag]) -> Result<(), Exception> {
    let pairs = new.iter().map(|tag| (tag.key.clone(), tag.value.clone().unwrap_or_default()));
    *tags = merge(tags, pairs).map_err(tag_exception)?;
    Ok(())
}

fn tag_exception(error: TagError) -> Exception {
    match error {
        TagError::Reserved(key) => {
            errors::invalid_tag(format!("Tags has the key {}, and only AWS uses aws:.", quoted(&key)))
        }
        TagError::Duplicate(key) => {
            errors::invalid_tag(format!("Tags has the key {} twice: remove one.", quoted(&key)))
        }
        TagError::TooMany(count) => errors::too_many_tags(format!(
            "With Tags the CA would have {count} tags, and it can have {MAX_TAGS}: remove some."
        )),
    }
}
