//! The periods in which none of a cluster's nodes on this machine responded.
//!
//! During an outage, calls fail inside the applications, where the daemon can't count them. The console
//! therefore shows the number of errors for those periods as unknown, and not as zero.

use std::collections::VecDeque;
use std::ops::Range;

use crate::clock::Moment;

/// The maximum number of past outages that are kept. The limit is needed because a fault plan can stop and
/// start nodes any number of times.
const MAX_OUTAGES: usize = 2000;

/// The past and current outages of one cluster.
#[derive(Debug, Default)]
pub(super) struct Outages {
    /// The outages that have ended, oldest first.
    past: VecDeque<Range<Moment>>,
    /// The start of the current outage, if there is one.
    current_start: Option<Moment>,
}

impl Outages {
    /// Starts an outage, unless one is already in progress.
    pub(super) fn start(&mut self, now: Moment) {
        self.current_start.get_or_insert(now);
    }

    /// Ends the current outage, if there is one.
    pub(super) fn end(&mut self, now: Moment) {
        let Some(start) = self.current_start.take() else { return };

        if self.past.len() == MAX_OUTAGES {
            self.past.pop_front();
        }
        self.past.push_back(start..now);
    }

    /// Returns the moment since which the cluster has been available without interruption, or `None` during
    /// an outage. If there has never been an outage, that is the earliest possible moment.
    pub(super) fn available_since(&self) -> Option<Moment> {
        if self.current_start.is_some() {
            return None;
        }
        Some(self.past.back().map(|outage| outage.end).unwrap_or_default())
    }

    /// Returns whether any outage overlaps `range`.
    pub(super) fn overlaps(&self, range: &Range<Moment>) -> bool {
        // Outages are sorted and disjoint, so it's enough to check the first one that ends after the range's
        // start. If no past outage does, that is the current outage.
        let index = self.past.partition_point(|outage| outage.end <= range.start);
        let outage_start = self.past.get(index).map(|outage| outage.start).or(self.current_start);
        outage_start.is_some_and(|start| start < range.end)
    }
}
