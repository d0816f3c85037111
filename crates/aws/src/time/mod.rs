//! Timestamps with their text and wire formats, and the clock from which the services read the time.

mod clock;
mod timestamp;

pub use clock::{Clock, SystemClock, is_period_running};
pub use timestamp::{DAY, Timestamp, wire};
