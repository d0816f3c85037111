//! The real clock, which clusters use outside of tests.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use strongroom_node::Clock;

/// A [`Clock`] that reads the operating system's wall-clock time.
#[derive(Clone, Copy, Debug)]
pub struct SystemClock;

impl SystemClock {
    /// Returns the time since 1970, or zero if the system's clock is set to an earlier date.
    pub fn since_epoch() -> Duration {
        SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
    }
}

impl Clock for SystemClock {
    fn now(&self) -> u64 {
        Self::since_epoch().as_secs()
    }
}
