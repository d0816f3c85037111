//! The clock from which services read the time, and their protection against jumps of the system clock.

use crate::Timestamp;

/// The maximum difference between two clocks that both count as correct, even on different machines.
const CLOCK_TOLERANCE_SECONDS: i64 = 3600;

/// A source of the current time, which tests can replace.
pub trait Clock: Send + Sync {
    /// Returns the current time.
    fn now(&self) -> Timestamp;

    /// Returns the *confirmed time*, which decides when irreversible steps such as deleting a key happen.
    ///
    /// It normally equals [`Self::now`]. After the system clock jumps ahead, it lags behind until the jump
    /// has lasted a day, so that a wrong clock doesn't cause early deletions.
    fn confirmed(&self) -> Timestamp {
        self.now()
    }

    /// Returns whether the clock has jumped ahead and the new time isn't confirmed yet.
    ///
    /// No waiting period should start in this state, because it has no right start time. A period that starts
    /// at [`Self::now`] is too long if the jump is undone, and one that starts at [`Self::confirmed`] is too
    /// short if the jump is confirmed.
    fn is_in_doubt(&self) -> bool {
        self.now() > self.confirmed().plus_seconds(CLOCK_TOLERANCE_SECONDS)
    }
}

/// The system clock, whose time always counts as confirmed.
#[derive(Clone, Copy, Debug, Default)]
pub struct SystemClock;

impl Clock for SystemClock {
    fn now(&self) -> Timestamp {
        Timestamp::now()
    }
}

/// Returns whether a period of `length_seconds` that ends at `end` is still running.
///
/// If `end` is further away than the period's length, the period started while the clock was wrongly ahead.
/// Such a period counts as over, because it would otherwise last too long.
pub fn is_period_running(length_seconds: i64, end: Timestamp, now: Timestamp) -> bool {
    now < end && end <= now.plus_seconds(length_seconds + CLOCK_TOLERANCE_SECONDS)
}
