//! The times in which no node answered. Calls fail in their applications then, where nobody counts them.

use std::collections::VecDeque;
use std::ops::Range;

use crate::Moment;

/// The most outages that are kept. Nothing else limits how often a plan stops and starts nodes.
const MAX_OUTAGES: usize = 2000;

/// The outages of a cluster.
#[derive(Debug, Default)]
pub(super) struct Outages {
    /// Those that have ended, the oldest first.
    past: VecDeque<Range<Moment>>,
    /// The beginning of the one that lasts.
    present: Option<Moment>,
}

impl Outages {
    pub(super) fn begin(&mut self, now: Moment) {
        self.present.get_or_insert(now);
    }

    pub(super) fn end(&mut self, now: Moment) {
        let Some(begun) = self.present.take() else { return };
        if self.past.len() == MAX_OUTAGES {
            self.past.pop_front();
        }
        self.past.push_back(begun..now);
    }

    /// Returns since when calls are counted without a gap; `None` during an outage.
    pub(super) fn counted_since(&self) -> Option<Moment> {
        if self.present.is_some() {
            return None;
        }
        Some(self.past.back().map(|outage| outage.end).unwrap_or_default())
    }

    /// Reports whether there was an outage at any time in a range.
    pub(super) fn overlap(&self, range: &Range<Moment>) -> bool {
        let next = self.past.partition_point(|outage| outage.end <= range.start);
        let begun = self.past.get(next).map(|outage| outage.start).or(self.present);
        begun.is_some_and(|begun| begun < range.end)
    }
}
