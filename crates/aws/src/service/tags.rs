//! The rules for tags, which all services share. Each service has its own exceptions for them.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;

/// The greatest number of tags of a resource.
pub const MAX_TAGS: usize = 50;
/// The pattern of a tag's key and value.
pub const TAG_PATTERN: &str = "([\\p{L}\\p{Z}\\p{N}_.:/=+\\-@]*)";
/// That pattern in words, for messages.
pub const TAG_CHARACTERS: &str = "letters, digits, spaces and the characters _ . : / = + - @ only";

/// Why tags can't be added.
#[derive(Debug, PartialEq, Eq)]
pub enum TagError {
    /// This key begins with `aws:`.
    Reserved(String),
    /// The request has this key twice.
    Duplicate(String),
    /// The resource would have so many tags.
    TooMany(usize),
}

/// Returns the tags of a resource after a request has added some, or replaced their values.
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
