//! Notes the commits that waited long, so that the console can show them.

use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// A commit that takes this long has waited: a flush takes some milliseconds.
const SLOW: Duration = Duration::from_millis(200);
/// The most slow commits that are kept until somebody takes them.
const MOST: usize = 100;

/// A commit that has waited long.
#[derive(Clone, Copy, Debug)]
pub struct SlowCommit {
    /// When it began.
    pub begun: Instant,
    /// How long it waited for earlier commits and for the store.
    pub for_store: Duration,
    /// How long it waited afterwards, until all nodes had it.
    pub for_nodes: Duration,
}

#[derive(Debug, Default)]
pub(crate) struct SlowCommits(Mutex<Vec<SlowCommit>>);

impl SlowCommits {
    /// Notes a commit that ends now, if it was slow.
    pub(crate) fn note(&self, begun: Instant, for_store: Duration) {
        let took = begun.elapsed();
        if took >= SLOW {
            let mut slow = self.0.lock();
            if slow.len() < MOST {
                slow.push(SlowCommit { begun, for_store, for_nodes: took.saturating_sub(for_store) });
            }
        }
    }

    pub(crate) fn take(&self) -> Vec<SlowCommit> {
        std::mem::take(&mut self.0.lock())
    }
}
