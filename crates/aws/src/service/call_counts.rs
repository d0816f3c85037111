//! Counts the calls of an API, and notices those that keep failing.
//!
//! Operations and exceptions are constants of the program, so no client can make the tables grow.

use std::collections::{BTreeMap, VecDeque};
use std::net::IpAddr;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::Exception;

/// How long a failed call counts as recent.
const WINDOW: Duration = Duration::from_secs(5 * 60);
/// So many recent refusals of one kind are a trouble. Correct clients cause a few, to see what exists.
const REFUSALS_FOR_TROUBLE: usize = 50;
/// The most characters that are kept of a message, which can quote the request.
const MAX_MESSAGE: usize = 300;
/// The exceptions that are answers to correct calls.
const ANSWERS: [&str; 4] = [
    "DryRunOperationException",
    "KMSInvalidMacException",
    "KMSInvalidSignatureException",
    "RequestInProgressException",
];

/// The calls of an API since it started.
#[derive(Debug, Default)]
pub struct CallCounts(Mutex<Tables>);

#[derive(Debug, Default)]
struct Tables {
    totals: BTreeMap<(&'static str, Option<&'static str>), u64>,
    /// By operation and exception, with the times of the last [`REFUSALS_FOR_TROUBLE`].
    failing: BTreeMap<(&'static str, &'static str), (FailingCalls, VecDeque<Instant>)>,
}

/// How many calls of an operation had one outcome.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CallCount {
    /// The operation's name, or `unknown`.
    pub operation: &'static str,
    /// The exception's name; `None` for the calls that succeeded.
    pub error: Option<&'static str>,
    /// Their number.
    pub count: u64,
}

/// Calls of one operation that failed with one exception, less than five minutes apart.
#[derive(Clone, Debug)]
pub struct FailingCalls {
    /// The operation's name, or `unknown`.
    pub operation: &'static str,
    /// The exception of the last. Its message can contain a client's text.
    pub exception: Exception,
    /// The address of the last one's client.
    pub peer: IpAddr,
    /// Their number.
    pub count: u64,
    /// The time of the first.
    pub since: Instant,
    /// The time of the last.
    pub last: Instant,
}

impl CallCounts {
    /// Counts a call.
    pub(crate) fn add(&self, operation: &'static str, error: Option<&Exception>, peer: IpAddr, now: Instant) {
        let mut tables = self.0.lock();
        *tables.totals.entry((operation, error.map(|error| error.name))).or_default() += 1;
        let Some(error) = error.filter(|error| !ANSWERS.contains(&error.name)) else { return };
        let (count, since, mut times) = match tables.failing.remove(&(operation, error.name)) {
            Some((calls, times)) if now - calls.last < WINDOW => (calls.count + 1, calls.since, times),
            _ => (1, now, VecDeque::new()),
        };
        times.push_front(now);
        times.truncate(REFUSALS_FOR_TROUBLE);
        let exception = Exception { message: error.message.chars().take(MAX_MESSAGE).collect(), ..*error };
        let calls = FailingCalls { operation, exception, peer, count, since, last: now };
        tables.failing.insert((operation, error.name), (calls, times));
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

    /// Returns the recent failures of the service, and then the refusals of which there were many.
    pub fn failing(&self, now: Instant) -> Vec<FailingCalls> {
        let tables = self.0.lock();
        let recent = tables.failing.values().filter(|(calls, times)| {
            let least = if calls.is_internal() { 1 } else { REFUSALS_FOR_TROUBLE };
            times.get(least - 1).is_some_and(|time| now - *time < WINDOW)
        });
        let mut failing: Vec<_> = recent.map(|(calls, _)| calls.clone()).collect();
        failing.sort_by_key(|calls| std::cmp::Reverse((calls.is_internal(), calls.count)));
        failing
    }
}

impl FailingCalls {
    /// Returns whether the service failed, and not the client.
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
        assert_eq!(counts.failing(now)[0].exception.message.len(), MAX_MESSAGE);
        assert!(counts.failing(now + WINDOW).is_empty());
        assert_eq!(counts.totals().iter().map(|total| total.count).sum::<u64>(), 151);
    }
}
