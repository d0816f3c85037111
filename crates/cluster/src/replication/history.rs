//! Tracks which records were written recently, so that a reconnecting node receives only what it has missed.

use std::collections::{BTreeSet, VecDeque};

use strongroom_node::state::{RecordKey, Revision};

/// The maximum number of keys in the history. A node that has missed more receives the complete state.
const MAX_KEYS: usize = 65_536;

/// The keys of the records that the most recent commits wrote. Each commit is a batch of changes.
#[derive(Debug)]
pub(crate) struct History {
    /// The revision before the oldest batch in the history.
    start: Revision,
    /// For each batch, oldest first, the revision after the batch and the keys that it wrote.
    batches: VecDeque<(Revision, Vec<RecordKey>)>,
    /// The total number of keys in `batches`.
    key_count: usize,
    max_keys: usize,
}

impl History {
    /// Creates an empty history that starts at the revision `start`.
    pub(crate) fn new(start: Revision) -> Self {
        Self { start, batches: VecDeque::new(), key_count: 0, max_keys: MAX_KEYS }
    }

    /// Appends the `keys` of a batch that ended at `revision`, and evicts the oldest batches if necessary.
    pub(crate) fn push(&mut self, revision: Revision, keys: Vec<RecordKey>) {
        self.key_count += keys.len();
        self.batches.push_back((revision, keys));

        while self.key_count > self.max_keys {
            let (revision, keys) = self.batches.pop_front().expect("each counted key is in a group");
            self.key_count -= keys.len();
            self.start = revision;
        }
    }

    /// Returns the keys that were written after `revision`, or `None` if the history doesn't reach back that
    /// far. If `revision` lies within a batch, the result includes all keys of that batch.
    pub(crate) fn since(&self, revision: Revision) -> Option<BTreeSet<&RecordKey>> {
        if revision < self.start {
            return None;
        }

        let later = self.batches.iter().rev().take_while(|(batch_end, _)| *batch_end > revision);
        Some(later.flat_map(|(_, keys)| keys).collect())
    }

    /// Lowers the maximum number of keys, so that tests can trigger evictions.
    #[cfg(any(test, feature = "simulator"))]
    pub(crate) fn shorten(&mut self, max_keys: usize) {
        self.max_keys = max_keys;
    }
}

#[cfg(test)]
mod tests {
    use strongroom_model::Handle;

    use super::*;

    #[test]
    fn pruned_history_differs_from_empty_history() {
        let key = |n| RecordKey::Object(Handle(n));
        let mut history = History::new(10);
        history.shorten(3);
        assert!(history.since(9).is_none());
        assert!(history.since(10).unwrap().is_empty());

        history.push(11, vec![key(1), key(2)]);
        history.push(13, vec![key(2)]);
        assert_eq!(history.since(10).unwrap(), BTreeSet::from([&key(1), &key(2)]));
        assert_eq!(history.since(11).unwrap(), BTreeSet::from([&key(2)]));
        // From the middle of a group: all of it, which does no harm.
        assert_eq!(history.since(12).unwrap(), BTreeSet::from([&key(2)]));
        assert!(history.since(13).unwrap().is_empty());

        history.push(14, vec![key(3)]);
        assert!(history.since(10).is_none());
        assert_eq!(history.since(11).unwrap(), BTreeSet::from([&key(2), &key(3)]));
        history.push(15, vec![key(4); 5]);
        assert!(history.since(14).is_none());
        assert!(history.since(15).unwrap().is_empty());
    }
}
