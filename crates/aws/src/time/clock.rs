//! Clocks.

use crate::Timestamp;

/// The seconds by which two readings of a right clock can differ, also on several machines.
const TOLERANCE: i64 = 3600;

/// A clock that tests can replace.
pub trait Clock: Send + Sync {
    /// Returns the present time.
    fn now(&self) -> Timestamp;

    /// Returns the time by which steps are due that can't be undone, such as the deletion of a key. After a
    /// jump of the system's clock it stays behind [`Self::now`], until the new time has held for a day.
    fn confirmed(&self) -> Timestamp {
        self.now()
    }

    /// Returns whether the clock has jumped ahead, and the new time isn't confirmed yet. No waiting period
    /// should begin then: by one of the two times it would be too long, and by the other too short.
    fn is_in_doubt(&self) -> bool {
        self.now() > self.confirmed().plus_seconds(TOLERANCE)
    }
}

/// The system's clock.
#[derive(Clone, Copy, Debug, Default)]
pub struct SystemClock;

impl Clock for SystemClock {
    fn now(&self) -> Timestamp {
        Timestamp::now()
    }
}

/// Returns whether a period of so many seconds still lasts. One that ends later than that from now began
/// while the clock was ahead, and counts as over.
pub fn lasts(seconds: i64, end: Timestamp, now: Timestamp) -> bool {
    now < end && end <= now.plus_seconds(seconds + TOLERANCE)
}
