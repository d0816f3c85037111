//! Records unusually slow commits, so that the daemon's web console can show them.

use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// The duration from which a commit counts as slow. A normal flush takes only a few milliseconds.
const SLOW_THRESHOLD: Duration = Duration::from_millis(200);
/// The maximum number of buffered slow commits. Further ones are dropped until the buffer is emptied.
const MAX_BUFFERED: usize = 100;

/// The timing of one slow commit.
#[derive(Clone, Copy, Debug)]
pub struct SlowCommit {
    /// When the change was submitted.
    pub begun: Instant,
    /// How long the change waited for earlier commits and for the store.
    pub for_store: Duration,
    /// How long the change then waited until all nodes had applied it.
    pub for_nodes: Duration,
}

/// A bounded buffer of the slow commits that the console hasn't collected yet.
#[derive(Debug, Default)]
pub(crate) struct SlowCommits(Mutex<Vec<SlowCommit>>);

impl SlowCommits {
    /// Records a commit that has just finished, if it was slow.
    pub(crate) fn record(&self, begun: Instant, for_store: Duration) {
        let total = begun.elapsed();
        if total < SLOW_THRESHOLD {
            return;
        }

        let mut buffer = self.0.lock();
        if buffer.len() < MAX_BUFFERED {
            buffer.push(SlowCommit { begun, for_store, for_nodes: total.saturating_sub(for_store) });
        }
    }

    /// Empties the buffer, and returns its content.
    pub(crate) fn take(&self) -> Vec<SlowCommit> {
        std::mem::take(&mut self.0.lock())
    }
}
