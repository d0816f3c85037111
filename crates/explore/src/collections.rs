//! Helpers that count, group and deduplicate items in a deterministic order.

use std::borrow::Borrow;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::hash::Hash;

/// Removes duplicates, and keeps the items in the order of their first occurrence.
pub(crate) fn distinct<T: Clone + Eq + Hash>(items: impl Iterator<Item = T>) -> Vec<T> {
    let mut seen = HashSet::new();
    items.filter(|item| seen.insert(item.clone())).collect()
}

/// Groups the indexes `0..length` by key, and skips indexes without a key. The groups are ordered by their
/// first index.
pub(crate) fn group_indexes<K: Eq + Hash>(
    length: usize,
    key: impl Fn(usize) -> Option<K>,
) -> Vec<Vec<usize>> {
    let mut groups = HashMap::<K, Vec<usize>>::new();
    for index in 0..length {
        if let Some(key) = key(index) {
            groups.entry(key).or_default().push(index);
        }
    }

    let mut groups: Vec<_> = groups.into_values().collect();
    groups.sort();
    groups
}

/// Counts how many times each item occurs.
pub(crate) fn tally<T: Ord>(items: impl IntoIterator<Item = T>) -> BTreeMap<T, usize> {
    let mut counts = BTreeMap::new();
    for item in items {
        *counts.entry(item).or_default() += 1;
    }
    counts
}

/// Intersects two tallies: each item in `counts` keeps the lower of its two counts, and is removed if that
/// count is 0.
pub(crate) fn keep_min_counts<T: Ord>(counts: &mut BTreeMap<T, usize>, other: &BTreeMap<T, usize>) {
    counts.retain(|item, count| {
        *count = other.get(item).map_or(0, |other_count| *other_count.min(count));
        *count > 0
    });
}

/// Removes one occurrence of a line from a tally of lines. Returns false if no occurrence is left.
pub(crate) fn take_line<T: Borrow<str> + Ord>(counts: &mut BTreeMap<T, usize>, line: &str) -> bool {
    match counts.get_mut(line) {
        None | Some(0) => false,
        Some(count) => {
            *count -= 1;
            true
        }
    }
}
