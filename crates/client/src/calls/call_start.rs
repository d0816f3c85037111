//! Times a call, and fills in the fields of its record that are the same for all of Strongroom's libraries.

use std::time::{Duration, Instant, SystemTime};

use strongroom_model::ReturnCode;
use strongroom_os::{application, thread};
use strongroom_wire::{CallContext, CallRecord};

/// The start time of a call, by both the wall clock and the monotonic clock.
#[derive(Clone, Copy, Debug)]
pub struct CallStart {
    since_epoch: Duration,
    instant: Instant,
}

impl CallStart {
    /// Marks the current moment as the start of a call.
    pub fn now() -> Self {
        let since_epoch = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        Self { since_epoch, instant: Instant::now() }
    }

    /// Creates the record of a call that has just finished on this thread, and measures the call's duration.
    /// The caller adds the arguments and the other details.
    pub fn record(self, function: &str, result: ReturnCode) -> CallRecord {
        CallRecord {
            time: micros(self.since_epoch),
            duration: micros(self.instant.elapsed()),
            process: std::process::id(),
            thread: thread::id(),
            function: function.to_owned(),
            arguments: Vec::new(),
            result,
            node: None,
            cloudhsm: None,
            program: application::name(),
            mechanism: None,
            context: CallContext::default(),
        }
    }
}

/// Converts a duration to microseconds, saturating at `u64::MAX`.
fn micros(duration: Duration) -> u64 {
    u64::try_from(duration.as_micros()).unwrap_or(u64::MAX)
}
