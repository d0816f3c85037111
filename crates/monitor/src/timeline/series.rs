//! The points of the timeline's plots.

use std::cmp::Reverse;
use std::sync::Arc;

use serde_json::{Map, Value, json};

use super::Second;
use super::outages::Outages;
use super::totals::{Totals, add};
use crate::{Epoch, Moment};

/// The most points of a plot.
const MAX_POINTS: u64 = 300;
/// The most codes that have a plot of their own.
const MAX_CODES: usize = 5;

/// The seconds that plots show.
#[derive(Clone, Copy, Debug)]
pub(super) struct Range {
    pub(super) start: u64,
    /// The present second, which isn't complete.
    end: u64,
    /// The seconds of a point.
    step: u64,
}

impl Range {
    /// Returns the range that ends now. Its points begin at multiples of their length, so that they keep their values.
    pub(super) fn last(seconds: u64, now: Moment) -> Self {
        let (step, end) = (seconds.div_ceil(MAX_POINTS).max(1), now.second());
        Self { start: end.saturating_sub(seconds).div_ceil(step) * step, end, step }
    }
}

/// Returns for each point whether its errors are incomplete, because no node answered in a part of its time.
pub(super) fn uncounted(outages: &Outages, Range { start, end, step }: Range) -> Vec<bool> {
    let time_of = |first: u64| Moment::of_second(first)..Moment::of_second(end.min(first + step));
    (start..end).step_by(step as usize).map(|first| outages.overlap(&time_of(first))).collect()
}

/// Describes the plots. Before `measured_since` only errors were counted.
pub(super) fn describe(
    seconds: &[Arc<Second>],
    Range { start, end, step }: Range,
    measured_since: Option<Moment>,
    epoch: Epoch,
) -> Value {
    let firsts: Vec<u64> = (start..end).step_by(step as usize).collect();
    let mut points = vec![Totals::default(); firsts.len()];
    let mut codes = Vec::new();
    for second in seconds.iter().filter(|second| (start..end).contains(&second.number)) {
        points[((second.number - start) / step) as usize].add(&second.all);
        second.all.errors.iter().for_each(|(code, count)| add(&mut codes, *code, *count));
    }
    codes.sort_by_key(|(code, count)| (Reverse(*count), code.0));

    let each = || firsts.iter().copied().zip(&points);
    // The last point may have fewer seconds.
    let rate = |first: u64, count: u64| count as f64 / step.min(end - first) as f64;
    let mut errors = Map::new();
    let (own, others) = codes.split_at(codes.len().min(MAX_CODES));
    let others = (!others.is_empty()).then(|| ("others".to_owned(), others));
    for (name, group) in own.chunks(1).map(|one| (one[0].0.to_string(), one)).chain(others) {
        let count = |point: &Totals| {
            let of_group = point.errors.iter().filter(|(code, _)| group.iter().any(|(of, _)| of == code));
            of_group.map(|(_, count)| count).sum()
        };
        errors.insert(name, each().map(|(first, point)| rate(first, count(point))).collect());
    }
    let is_measured = |first| measured_since.is_some_and(|since| since < Moment::of_second(first + step));
    let calls = each().map(|(first, point)| is_measured(first).then(|| rate(first, point.calls)));
    let percentiles = |share| points.iter().map(|point| point.percentile(share)).collect::<Vec<_>>();
    json!({
        "start": epoch.time(Moment::of_second(start)),
        "step": step * 1000,
        "calls": calls.collect::<Vec<_>>(),
        "errors": errors,
        "p50": percentiles(0.5),
        "p99": percentiles(0.99),
    })
}
