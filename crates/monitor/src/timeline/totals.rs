//! How many calls there were, how many failed, and how long they took.

use std::time::Duration;

use strongroom_model::ReturnCode;

/// Each doubling of the duration has so many buckets, so a percentile is at most 9 % too high.
const BUCKETS_PER_DOUBLING: f64 = 8.0;

/// The totals of some calls.
#[derive(Clone, Debug, Default)]
pub struct Totals {
    /// The number of calls.
    pub calls: u64,
    /// The number of errors with each code.
    pub(super) errors: Vec<(ReturnCode, u64)>,
    /// The number of calls in each bucket that has any.
    buckets: Vec<(u8, u64)>,
    longest: Duration,
}

impl Totals {
    pub(super) fn count(&mut self, error: Option<ReturnCode>, took: Option<Duration>) {
        self.calls += 1;
        if let Some(code) = error {
            add(&mut self.errors, code, 1);
        }
        if let Some(took) = took {
            let bucket = ((took.as_secs_f64() * 1e6).log2() * BUCKETS_PER_DOUBLING).ceil() as u8;
            add(&mut self.buckets, bucket, 1);
            self.longest = self.longest.max(took);
        }
    }

    pub(super) fn add(&mut self, other: &Self) {
        self.calls += other.calls;
        other.errors.iter().for_each(|(code, count)| add(&mut self.errors, *code, *count));
        other.buckets.iter().for_each(|(bucket, count)| add(&mut self.buckets, *bucket, *count));
        self.longest = self.longest.max(other.longest);
    }

    /// Returns the number of errors.
    pub fn errors(&self) -> u64 {
        self.errors.iter().map(|(_, count)| count).sum()
    }

    /// Returns the milliseconds within which a share of the calls ended; `None` without calls.
    pub fn percentile(&self, share: f64) -> Option<f64> {
        let mut buckets = self.buckets.clone();
        buckets.sort_unstable();
        let wanted = buckets.iter().map(|(_, count)| count).sum::<u64>() as f64 * share;
        let mut seen = 0;
        let (bucket, _) = buckets.into_iter().find(|(_, count)| {
            seen += count;
            seen as f64 >= wanted
        })?;
        let limit = (f64::from(bucket) / BUCKETS_PER_DOUBLING).exp2() / 1e3;
        Some(limit.min(self.longest.as_secs_f64() * 1e3))
    }
}

/// Adds to a count. The lists are short, so searching them is quicker than a map.
pub(super) fn add<K: PartialEq>(counts: &mut Vec<(K, u64)>, key: K, more: u64) {
    match counts.iter_mut().find(|(known, _)| *known == key) {
        Some((_, count)) => *count += more,
        None => counts.push((key, more)),
    }
}
