//! Clocks.

use crate::Timestamp;

/// A clock that tests can replace.
pub trait Clock: Send + Sync {
    /// Returns the present time.
    fn now(&self) -> Timestamp;

    /// Returns the time by which steps are due that can't be undone, such as the deletion of a key. After a
    /// jump of the system's clock it stays behind [`Self::now`], until the new time has held for a day.
    fn confirmed(&self) -> Timestamp {
        self.now()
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
