//! The clock from which services read the time, and their protection against jumps of the system clock.

use crate::Timestamp;

/// The maximum difference between two correct clocks, also on different machines, in seconds.
const CLOCK_TOLERANCE: i64 = 3600;

/// A source of the current time, which tests can replace.
pub trait Clock: Send + Sync {
    /// Returns the current time.
    fn now(&self) -> Timestamp;

    /// Returns the time by which irreversible steps, such as deleting a key, are scheduled. After the system
    /// clock jumps ahead, the confirmed time stays behind [`Self::now`] until the new time has held for a
    /// day.
    fn confirmed(&self) -> Timestamp {
        self.now()
    }

    /// Returns whether the clock has jumped ahead and the new time isn't confirmed yet.
    ///
    /// No waiting period should start in this state. Measured by one of the two times the period would be too
    /// long, and by the other too short.
    fn is_in_doubt(&self) -> bool {
        self.now() > self.confirmed().plus_seconds(CLOCK_TOLERANCE)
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

/// Returns whether a period of `seconds` that ends at `end` is still running.
///
/// If `end` is further away than the period's length, the period started while the clock was ahead. Such a
/// period counts as over.
pub fn lasts(seconds: i64, end: Timestamp, now: Timestamp) -> bool {
    now < end && end <= now.plus_seconds(seconds + CLOCK_TOLERANCE)
}
