//! The rules for resource tags, which all services share. Each service maps a violation to its own exception.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;

/// The maximum number of tags on one resource.
pub const MAX_TAGS: usize = 50;
/// The regular expression that a tag's key and value must match.
pub const TAG_PATTERN: &str = "([\\p{L}\\p{Z}\\p{N}_.:/=+\\-@]*)";
/// A description of [`TAG_PATTERN`] for error messages.
pub const TAG_CHARACTERS: &str = "letters, digits, spaces and the characters _ . : / = + - @ only";

/// Why tags can't be added.
#[derive(Debug, PartialEq, Eq)]
pub enum TagError {
    /// The key starts with `aws:`, a prefix that AWS reserves.
    Reserved(String),
    /// The request contains the key twice.
    Duplicate(String),
    /// The resource would have this number of tags, which exceeds [`MAX_TAGS`].
    TooMany(usize),
}

/// Returns a resource's tags with the tags of a request added. A new tag replaces a tag with the same key.
pub fn merge<K: Clone + Ord + Display, V: Clone>(
    existing: &BTreeMap<K, V>,
    new: impl IntoIterator<Item = (K, V)>,
) -> Result<BTreeMap<K, V>, TagError> {
    let mut tags = existing.clone();
    let mut seen = BTreeSet::new();
    for (key, value) in new {
        let text = key.to_string();
        if text.to_ascii_lowercase().starts_with("aws:") {
            return Err(TagError::Reserved(text));
        }
        if !seen.insert(key.clone()) {
            return Err(TagError::Duplicate(text));
        }
        tags.insert(key, value);
    }

    if tags.len() > MAX_TAGS { Err(TagError::TooMany(tags.len())) } else { Ok(tags) }
}
