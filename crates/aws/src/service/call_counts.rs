//! Counts the calls of an API, and detects operations that keep failing.
//!
//! The tables are keyed by the names of operations and exceptions. These names are compile-time constants, so
//! no client can make the tables grow without bound.

use std::collections::{BTreeMap, VecDeque};
use std::net::IpAddr;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::Exception;

/// How long a failed call counts as recent.
const WINDOW: Duration = Duration::from_secs(5 * 60);
/// The number of recent client errors of one kind at which they are reported. Fewer such errors are normal,
/// because correct clients use failing calls to find out which resources exist.
const CLIENT_ERROR_THRESHOLD: usize = 50;
/// The length to which a stored exception message is truncated, because the message can quote the request.
const MAX_MESSAGE_CHARS: usize = 300;
/// The exceptions that are normal results of correct calls, and therefore never indicate a problem.
const EXPECTED_EXCEPTIONS: [&str; 4] = [
    "DryRunOperationException",
    "KMSInvalidMacException",
    "KMSInvalidSignatureException",
    "RequestInProgressException",
];

/// Statistics of the calls that an API has handled since it started.
#[derive(Debug, Default)]
pub struct CallCounts(Mutex<Tables>);

#[derive(Debug, Default)]
struct Tables {
    /// The number of calls, by operation and exception.
    totals: BTreeMap<(&'static str, Option<&'static str>), u64>,
    /// The latest series of failures, by operation and exception.
    failing: BTreeMap<(&'static str, &'static str), Series>,
}

#[derive(Debug)]
struct Series {
    calls: FailingCalls,
    /// The times of the last [`CLIENT_ERROR_THRESHOLD`] calls, newest first.
    times: VecDeque<Instant>,
}

/// How many calls of an operation had one outcome.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CallCount {
    /// The operation's name, or `unknown`.
    pub operation: &'static str,
    /// The exception's name, or `None` for the calls that succeeded.
    pub error: Option<&'static str>,
    /// The number of calls with this outcome.
    pub count: u64,
}

/// A series of calls of one operation that failed with the same exception, each less than five minutes after
/// the previous failure.
#[derive(Clone, Debug)]
pub struct FailingCalls {
    /// The operation's name, or `unknown`.
    pub operation: &'static str,
    /// The exception of the latest call. Its message can quote the client's input.
    pub exception: Exception,
    /// The address of the client that made the latest call.
    pub peer: IpAddr,
    /// The number of calls in the series.
    pub count: u64,
    /// The time of the first call.
    pub since: Instant,
    /// The time of the latest call.
    pub last: Instant,
}

impl CallCounts {
    /// Counts a finished call. `error` is `None` if the call succeeded.
    pub(crate) fn add(&self, operation: &'static str, error: Option<&Exception>, peer: IpAddr, now: Instant) {
        let mut tables = self.0.lock();
        *tables.totals.entry((operation, error.map(|error| error.name))).or_default() += 1;

        let Some(error) = error else { return };
        if EXPECTED_EXCEPTIONS.contains(&error.name) {
            return;
        }

        // Continue the current series of failures, or start a new series after a quiet period.
        let (count, since, mut times) = match tables.failing.remove(&(operation, error.name)) {
            Some(Series { calls, times }) if now - calls.last < WINDOW => {
                (calls.count + 1, calls.since, times)
            }
            _ => (1, now, VecDeque::new()),
        };
        times.push_front(now);
        times.truncate(CLIENT_ERROR_THRESHOLD);

        let exception =
            Exception { message: error.message.chars().take(MAX_MESSAGE_CHARS).collect(), ..*error };
        let calls = FailingCalls { operation, exception, peer, count, since, last: now };
        tables.failing.insert((operation, error.name), Series { calls, times });
    }

    /// Returns the number of calls for each operation and outcome.
    pub fn totals(&self) -> Vec<CallCount> {
        let tables = self.0.lock();
        tables
            .totals
            .iter()
            .map(|(&(operation, error), &count)| CallCount { operation, error, count })
            .collect()
    }

    /// Returns the failures worth reporting: first all recent internal errors, then the client errors that
    /// were frequent recently. Within each group, the longest series comes first.
    pub fn failing(&self, now: Instant) -> Vec<FailingCalls> {
        let tables = self.0.lock();
        let recent = tables.failing.values().filter(|Series { calls, times }| {
            let threshold = if calls.is_internal() { 1 } else { CLIENT_ERROR_THRESHOLD };
            // Since `times` is newest first, this tests that at least `threshold` calls are recent.
            times.get(threshold - 1).is_some_and(|time| now - *time < WINDOW)
        });

        let mut failing: Vec<_> = recent.map(|series| series.calls.clone()).collect();
        failing.sort_by_key(|calls| std::cmp::Reverse((calls.is_internal(), calls.count)));
        failing
    }
}

impl FailingCalls {
    /// Returns whether the service, rather than the client, caused the failures.
    pub fn is_internal(&self) -> bool {
        self.exception.status >= 500
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_failure_or_many_refusals_are_failing_for_five_minutes() {
        let counts = CallCounts::default();
        let now = Instant::now();
        let fail = |times, status, name| {
            let error = Exception::new(status, name, "x".repeat(1000));
            for _ in 0..times {
                counts.add("Encrypt", Some(&error), [127, 0, 0, 1].into(), now);
            }
            Vec::from_iter(counts.failing(now).iter().map(|calls| (calls.exception.name, calls.count)))
        };
        assert_eq!(fail(100, 400, "DryRunOperationException"), []);
        assert_eq!(fail(49, 400, "NotFound"), []);
        assert_eq!(fail(1, 400, "NotFound"), [("NotFound", 50)]);
        assert_eq!(fail(1, 500, "Internal"), [("Internal", 1), ("NotFound", 50)]);
        assert_eq!(counts.failing(now)[0].exception.message.len(), MAX_MESSAGE_CHARS);
        assert!(counts.failing(now + WINDOW).is_empty());
        assert_eq!(counts.totals().iter().map(|total| total.count).sum::<u64>(), 151);
    }
}
