//! The parts of a call's record that every library of Strongroom fills in the same way.

use std::time::{Duration, Instant, SystemTime};

use strongroom_model::ReturnCode;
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
            thread: thread_id(),
            function: function.to_owned(),
            arguments: Vec::new(),
            result,
            node: None,
            cloudhsm: None,
            program: program(),
            mechanism: None,
            facts: CallFacts::default(),
        }
    }
}

/// Returns the kernel's number of this thread.
pub(crate) fn thread_id() -> u32 {
    u32::try_from(rustix::thread::gettid().as_raw_nonzero().get()).unwrap_or(0)
}

/// Returns the name of the program. It's read for each call, since forked children often take other names.
fn program() -> Option<String> {
    let name = std::fs::read("/proc/self/comm").ok()?;
    Some(String::from_utf8_lossy(name.strip_suffix(b"\n").unwrap_or(&name)).into_owned())
}

fn micros(duration: Duration) -> u64 {
    u64::try_from(duration.as_micros()).unwrap_or(u64::MAX)
}
