//! The values of AWS's global condition keys (`aws:…`), which apply to every service.

use serde_json::Value;
use strongroom_aws::policy::GlobalContext;

use super::{PolicyContext, Values, json_values, values_by_name};

impl PolicyContext<'_> {
    /// Returns the values of a condition key that doesn't start with `kms:`. `name` must be in lower case.
    pub(super) fn global_values(&self, name: &str) -> Values {
        if let Some(tag_key) = name.strip_prefix("aws:requesttag/") {
            return values_by_name(self.request_tags(), tag_key);
        }

        if name == "aws:tagkeys" {
            // `UntagResource` has a list of tag keys instead of whole tags.
            if self.action == "UntagResource" {
                return self.call.input.pointer("/TagKeys").and_then(json_values);
            }
            return Some(self.request_tags().map(|(key, _)| key.to_owned()).collect());
        }

        let global = GlobalContext {
            caller: self.call.caller,
            now: self.call.now,
            owner: &self.place.account,
            tags: self.tags,
        };
        global.get(name)
    }

    /// Returns the key and the value of each tag that the request adds to the KMS key.
    fn request_tags(&self) -> impl Iterator<Item = (&str, &str)> {
        let tags = if self.action == "TagResource" { self.call.input["Tags"].as_array() } else { None };
        tags.into_iter().flatten().filter_map(tag_pair)
    }
}

fn tag_pair(tag: &Value) -> Option<(&str, &str)> {
    Some((tag["TagKey"].as_str()?, tag["TagValue"].as_str()?))
}
