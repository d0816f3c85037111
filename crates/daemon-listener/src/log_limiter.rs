//! Limits the rate of log lines that unauthenticated clients can cause.

use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// The number of lines allowed in each [`PERIOD`].
const LINES: u32 = 5;
const PERIOD: Duration = Duration::from_secs(10);

/// Allows some log lines, and counts the others.
#[derive(Debug, Default)]
pub(crate) struct LogLimiter(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    since: Option<Instant>,
    lines: u32,
    held_back: u64,
}

impl LogLimiter {
    /// Logs a warning, unless there were too many.
    pub(crate) fn warn(&self, line: std::fmt::Arguments<'_>) {
        match self.pass_at(Instant::now()) {
            Some(0) => tracing::warn!("{line}"),
            Some(held_back) => tracing::warn!("{line} ({held_back} more since the last message)"),
            None => {}
        }
    }

    /// Returns `None` if a line must not be logged now, or else how many lines were suppressed since the last
    /// one.
    fn pass_at(&self, now: Instant) -> Option<u64> {
        let mut state = self.0.lock();
        if state.since.is_none_or(|since| now.saturating_duration_since(since) >= PERIOD) {
            state.since = Some(now);
            state.lines = 0;
        }
        if state.lines == LINES {
            state.held_back += 1;
            return None;
        }
        state.lines += 1;
        Some(std::mem::take(&mut state.held_back))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn excess_log_lines_are_suppressed_and_counted() {
        let (throttle, start) = (LogLimiter::default(), Instant::now());
        let passed = (0..1000).filter(|_| throttle.pass_at(start).is_some()).count();
        assert_eq!(passed, LINES as usize);
        assert_eq!(throttle.pass_at(start + PERIOD), Some(1000 - u64::from(LINES)));
        assert_eq!(throttle.pass_at(start + PERIOD), Some(0));
    }
}
