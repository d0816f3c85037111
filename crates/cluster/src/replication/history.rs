//! The keys of recently written records, so that a node that comes back gets only what it missed.

use std::collections::{BTreeSet, VecDeque};

use strongroom_node::state::{RecordKey, Revision};

/// The number of keys that are kept. A node that missed more gets the complete state.
const MAX_KEYS: usize = 65_536;

/// The keys that the last batches wrote.
#[derive(Debug)]
pub(crate) struct History {
    /// The revision before the first batch.
    start: Revision,
    /// The keys that each batch wrote, with the revision after it.
    groups: VecDeque<(Revision, Vec<RecordKey>)>,
    keys: usize,
    most: usize,
}

impl History {
    /// Creates a history that begins at this revision.
    pub(crate) fn new(start: Revision) -> Self {
        Self { start, groups: VecDeque::new(), keys: 0, most: MAX_KEYS }
    }

    /// Adds the keys that a batch wrote.
    pub(crate) fn push(&mut self, to: Revision, keys: Vec<RecordKey>) {
        self.keys += keys.len();
        self.groups.push_back((to, keys));
        while self.keys > self.most {
            let (to, keys) = self.groups.pop_front().expect("each counted key is in a group");
            self.keys -= keys.len();
            self.start = to;
        }
    }

    /// Returns the keys that were written after a revision, each once. Returns `None` if the history begins later.
    pub(crate) fn since(&self, revision: Revision) -> Option<BTreeSet<&RecordKey>> {
        if revision < self.start {
            return None;
        }
        let later = self.groups.iter().rev().take_while(|(to, _)| *to > revision);
        Some(later.flat_map(|(_, keys)| keys).collect())
    }

    /// Reduces the number of keys that are kept.
    #[cfg(any(test, feature = "simulator"))]
    pub(crate) fn shorten(&mut self, most: usize) {
        self.most = most;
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
