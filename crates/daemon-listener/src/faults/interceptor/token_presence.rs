//! Tracks whether a cluster's token is in its slot, and when a fault plan last removed the token.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::SystemTime;

use parking_lot::Mutex;
use strongroom_model::{Error, ReturnCode};
use strongroom_wire::LastRemoval;

/// The removal state of a cluster's token. The time of the last removal is kept after the plan has ended,
/// because an idle process learns of the removal only at its next call.
#[derive(Debug, Default)]
pub struct TokenPresence {
    is_removed: AtomicBool,
    /// The time of the last removal in microseconds since 1970, or 0 if the token was never removed.
    removed_at: AtomicU64,
    /// The latest timestamp given to a removal or to a client's query. Timestamps strictly increase, even if
    /// the system clock is set back, so that it's clear whether a removal came before or after a query.
    latest_time: Mutex<u64>,
}

impl TokenPresence {
    /// Removes the token from its slot, which ends the sessions of all processes.
    pub fn remove(&self) {
        let mut latest_time = self.latest_time.lock();
        self.is_removed.store(true, Ordering::Relaxed);
        self.removed_at.store(next_timestamp(&mut latest_time), Ordering::Relaxed);
    }

    /// Puts the token back into its slot.
    pub fn insert(&self) {
        self.is_removed.store(false, Ordering::Relaxed);
    }

    pub(crate) fn is_removed(&self) -> bool {
        self.is_removed.load(Ordering::Relaxed)
    }

    /// Returns the time of the last removal in microseconds since 1970, or 0 if there was none.
    pub(crate) fn removed_at(&self) -> u64 {
        self.removed_at.load(Ordering::Relaxed)
    }

    /// Returns the response to a client's query about the last removal. The query gets a new timestamp.
    pub(crate) fn last_removal(&self) -> LastRemoval {
        let mut latest_time = self.latest_time.lock();
        let now = next_timestamp(&mut latest_time);
        LastRemoval { removed_at: self.removed_at(), now, is_removed: self.is_removed() }
    }
}

/// Returns the error for a call that fails because a fault plan has removed the token.
pub(crate) fn removal_error(code: ReturnCode) -> Error {
    Error::new(code, "the token was removed from its slot (fault plan)")
}

/// Advances `latest_time` to the system time in microseconds since 1970, but by at least 1, and returns it.
fn next_timestamp(latest_time: &mut u64) -> u64 {
    let since_1970 = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    let now = u64::try_from(since_1970.as_micros()).unwrap_or_default();
    *latest_time = now.max(*latest_time + 1);
    *latest_time
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn removal_is_later_than_each_earlier_response_and_no_later_one() {
        // The system clock is far behind the latest timestamp.
        let presence = TokenPresence { latest_time: Mutex::new(u64::MAX / 2), ..TokenPresence::default() };
        let before = presence.last_removal();
        presence.remove();
        presence.insert();

        let after = presence.last_removal();
        assert_eq!((before.removed_at, after.is_removed), (0, false));
        assert!(before.now < after.removed_at && after.removed_at < after.now);
    }
}
