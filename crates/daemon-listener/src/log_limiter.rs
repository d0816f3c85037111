//! Limits the rate of log lines that unauthenticated clients can cause.

use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// The maximum number of lines that a limiter logs in each [`WINDOW`].
const MAX_LINES: u32 = 5;
const WINDOW: Duration = Duration::from_secs(10);

/// A rate limiter for one kind of warning. The limiter counts the lines that it suppresses, and reports their
/// number with the next line that it logs.
#[derive(Debug, Default)]
pub(crate) struct LogLimiter(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    window_start: Option<Instant>,
    /// The number of lines that were logged in the current window.
    logged: u32,
    /// The number of lines that were suppressed since the last logged line.
    suppressed: u64,
}

impl LogLimiter {
    /// Logs a warning, unless the current window already has [`MAX_LINES`] warnings.
    pub(crate) fn warn(&self, line: std::fmt::Arguments<'_>) {
        match self.try_acquire(Instant::now()) {
            Some(0) => tracing::warn!("{line}"),
            Some(suppressed) => tracing::warn!("{line} ({suppressed} more since the last message)"),
            None => {}
        }
    }

    /// Counts one line against the limit. Returns `None` if the line must be suppressed, and otherwise the
    /// number of lines that were suppressed since the last logged line.
    fn try_acquire(&self, now: Instant) -> Option<u64> {
        let mut state = self.0.lock();
        if state.window_start.is_none_or(|start| now.saturating_duration_since(start) >= WINDOW) {
            state.window_start = Some(now);
            state.logged = 0;
        }

        if state.logged == MAX_LINES {
            state.suppressed += 1;
            return None;
        }

        state.logged += 1;
        Some(std::mem::take(&mut state.suppressed))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn excess_log_lines_are_suppressed_and_counted() {
        let (throttle, start) = (LogLimiter::default(), Instant::now());
        let passed = (0..1000).filter(|_| throttle.try_acquire(start).is_some()).count();
        assert_eq!(passed, MAX_LINES as usize);
        assert_eq!(throttle.try_acquire(start + WINDOW), Some(1000 - u64::from(MAX_LINES)));
        assert_eq!(throttle.try_acquire(start + WINDOW), Some(0));
    }
}
