//! Aggregated statistics for a set of calls: their number, their errors and a histogram of their durations.

use std::time::Duration;

use strongroom_model::ReturnCode;

/// The number of histogram buckets for each doubling of the duration. With eight buckets, a reported
/// percentile is at most 9% too high.
const BUCKETS_PER_DOUBLING: f64 = 8.0;
/// Once the totals have this many distinct return codes, any further error whose code has no name is counted
/// as `CKR_GENERAL_ERROR`. The limit is needed because a client can report any number as a return code.
const MAX_DISTINCT_CODES: usize = 16;

/// The statistics of a set of calls, such as the calls to one node in one second.
#[derive(Clone, Debug, Default)]
pub struct Totals {
    /// The number of calls, including failed calls.
    pub calls: u64,
    /// The number of failed calls for each return code.
    pub(super) errors: Vec<(ReturnCode, u64)>,
    /// A sparse, logarithmic histogram of the durations, as pairs of a bucket's index and its number of
    /// calls. Bucket `i` has the upper bound `2 ^ (i / BUCKETS_PER_DOUBLING)` microseconds.
    buckets: Vec<(u8, u64)>,
    max_duration: Duration,
}

/// The totals of a whole cluster in one completed second.
#[derive(Debug)]
pub(super) struct SecondTotals {
    pub(super) second: u64,
    pub(super) totals: Totals,
}

impl Totals {
    /// Counts one call. `error` is its return code if it failed, and `duration` is `None` if it wasn't timed.
    pub(super) fn record_call(&mut self, error: Option<ReturnCode>, duration: Option<Duration>) {
        self.calls += 1;

        if let Some(code) = error {
            let is_tracked = code.name().is_some() || self.errors.len() < MAX_DISTINCT_CODES;
            let code = if is_tracked { code } else { ReturnCode::GENERAL_ERROR };
            increment(&mut self.errors, code, 1);
        }

        if let Some(duration) = duration {
            let micros = duration.as_secs_f64() * 1e6;
            // The cast saturates, so very short and very long durations land in the first and the last
            // bucket.
            let bucket = (micros.log2() * BUCKETS_PER_DOUBLING).ceil() as u8;
            increment(&mut self.buckets, bucket, 1);
            self.max_duration = self.max_duration.max(duration);
        }
    }

    /// Adds the calls that `other` has counted.
    pub(super) fn merge(&mut self, other: &Self) {
        self.calls += other.calls;
        for &(code, count) in &other.errors {
            increment(&mut self.errors, code, count);
        }

        for &(bucket, count) in &other.buckets {
            increment(&mut self.buckets, bucket, count);
        }
        self.max_duration = self.max_duration.max(other.max_duration);
    }

    /// Returns the total number of failed calls.
    pub fn errors(&self) -> u64 {
        self.errors.iter().map(|(_, count)| count).sum()
    }

    /// Returns the duration in milliseconds within which `fraction` of the timed calls completed. For
    /// example, 0.99 yields the 99th percentile. Returns `None` if no call was timed.
    pub fn percentile(&self, fraction: f64) -> Option<f64> {
        let mut buckets = self.buckets.clone();
        buckets.sort_unstable();
        let timed_calls: u64 = buckets.iter().map(|(_, count)| count).sum();
        let rank = timed_calls as f64 * fraction;

        let mut cumulative = 0;
        for (bucket, count) in buckets {
            cumulative += count;
            if cumulative as f64 >= rank {
                let upper_bound_ms = (f64::from(bucket) / BUCKETS_PER_DOUBLING).exp2() / 1e3;
                // The bucket's upper bound can exceed every actual duration, so cap it at the slowest call.
                return Some(upper_bound_ms.min(self.max_duration.as_secs_f64() * 1e3));
            }
        }
        None
    }
}

/// Adds `amount` to the count for `key`. The lists are short, so a linear search is faster than a map.
fn increment<K: PartialEq>(counts: &mut Vec<(K, u64)>, key: K, amount: u64) {
    match counts.iter_mut().find(|(existing, _)| *existing == key) {
        Some((_, count)) => *count += amount,
        None => counts.push((key, amount)),
    }
}
