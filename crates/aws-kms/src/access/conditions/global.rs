//! The condition keys of all services.

use serde_json::Value;
use strongroom_aws::policy::GlobalFacts;

use super::{Circumstances, Values, named, texts};

impl Circumstances<'_> {
    /// Returns the values of a condition key that doesn't begin with `kms:`.
    pub(super) fn global(&self, name: &str) -> Values {
        if let Some(key) = name.strip_prefix("aws:requesttag/") {
            return named(self.new_tags(), key);
        }
        match (name, self.action) {
            ("aws:tagkeys", "UntagResource") => self.call.input.pointer("/TagKeys").and_then(texts),
            ("aws:tagkeys", _) => Some(self.new_tags().map(|(key, _)| key.to_owned()).collect()),
            _ => {
                let (caller, now) = (self.call.caller, self.call.now);
                GlobalFacts { caller, now, owner: &self.place.account, tags: self.tags }.get(name)
            }
        }
    }

    /// Returns the tags that the call adds to the key.
    fn new_tags(&self) -> impl Iterator<Item = (&str, &str)> {
        fn pair(tag: &Value) -> Option<(&str, &str)> {
            Some((tag.get("TagKey")?.as_str()?, tag.get("TagValue")?.as_str()?))
        }
        let tags = self.call.input.pointer("/Tags").filter(|_| self.action == "TagResource");
        tags.and_then(Value::as_array).into_iter().flatten().filter_map(pair)
    }
}
