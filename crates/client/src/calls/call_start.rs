//! The parts of a call's record that every library of Strongroom fills in the same way.

use std::time::{Duration, Instant, SystemTime};

use strongroom_model::ReturnCode;
use strongroom_os::{application, thread};
use strongroom_wire::{CallFacts, CallRecord};

/// The moment at which a call began.
#[derive(Clone, Copy, Debug)]
pub struct CallStart {
    since_1970: Duration,
    instant: Instant,
}

impl CallStart {
    /// Reads the clocks.
    pub fn now() -> Self {
        let since_1970 = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        Self { since_1970, instant: Instant::now() }
    }

    /// Returns the record of a call that ends now in this thread. The caller adds what it knows about the
    /// call.
    pub fn record(self, function: &str, result: ReturnCode) -> CallRecord {
        CallRecord {
            time: micros(self.since_1970),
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
            facts: CallFacts::default(),
        }
    }
}

fn micros(duration: Duration) -> u64 {
    u64::try_from(duration.as_micros()).unwrap_or(u64::MAX)
}
