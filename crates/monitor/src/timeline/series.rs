//! Aggregates the timeline's per-second totals into the data points of the console's plots.

use std::cmp::Reverse;
use std::ops::Range;
use std::sync::Arc;

use serde_json::{Map, Value, json};
use strongroom_model::ReturnCode;

use super::outages::Outages;
use super::totals::{SecondTotals, Totals};
use crate::clock::{Epoch, Moment};

/// The maximum number of data points in a plot.
const MAX_POINTS: u64 = 300;
/// The maximum number of return codes that get their own series in the plot of errors. Less frequent codes
/// are combined into the series `others`.
const MAX_ERROR_SERIES: usize = 5;

/// The time span that the plots show, divided into data points. All fields are in seconds.
#[derive(Clone, Copy, Debug)]
pub(super) struct PlotRange {
    start: u64,
    /// The current second, which is excluded because it isn't complete.
    end: u64,
    /// The length of one data point.
    step: u64,
}

/// The calls that one data point covers.
struct Point {
    /// The seconds that the point covers. The last point of a plot may cover fewer than the others.
    seconds: Range<u64>,
    totals: Totals,
}

impl PlotRange {
    /// Returns the range that covers up to the given number of seconds before `now`.
    ///
    /// Points start at multiples of their length, so that a point keeps its value as the range moves on.
    pub(super) fn ending_at(now: Moment, seconds: u64) -> Self {
        let end = now.second();
        let step = seconds.div_ceil(MAX_POINTS).max(1);
        Self { start: end.saturating_sub(seconds).next_multiple_of(step), end, step }
    }

    pub(super) const fn start(self) -> Moment {
        Moment::from_second(self.start)
    }

    /// Returns the seconds that each data point covers.
    fn point_ranges(self) -> impl Iterator<Item = Range<u64>> {
        (self.start..self.end)
            .step_by(self.step as usize)
            .map(move |first| first..self.end.min(first + self.step))
    }
}

impl Point {
    /// Converts a number of calls within this point to calls per second.
    fn rate(&self, count: u64) -> f64 {
        count as f64 / (self.seconds.end - self.seconds.start) as f64
    }
}

/// Returns for each data point whether it overlaps an outage, which makes its number of errors incomplete.
pub(super) fn points_with_outage(outages: &Outages, range: PlotRange) -> Vec<bool> {
    range
        .point_ranges()
        .map(|seconds| {
            outages.overlaps(&(Moment::from_second(seconds.start)..Moment::from_second(seconds.end)))
        })
        .collect()
}

/// Returns the JSON with the series of all plots: the call rate, the error rates and two latency percentiles.
///
/// The page expects `start`, `step` and the percentiles in milliseconds.
pub(super) fn to_json(
    history: &[Arc<SecondTotals>],
    range: PlotRange,
    measured_since: Option<Moment>,
    epoch: Epoch,
) -> Value {
    let points = aggregate(history, range);
    json!({
        "start": epoch.time(range.start()),
        "step": range.step * 1000,
        "calls": call_rates(&points, range.step, measured_since),
        "errors": error_series(&points),
        "p50": percentiles(&points, 0.5),
        "p99": percentiles(&points, 0.99),
    })
}

/// Sums the totals of each second into the data point that covers the second.
fn aggregate(history: &[Arc<SecondTotals>], range: PlotRange) -> Vec<Point> {
    let mut points: Vec<_> =
        range.point_ranges().map(|seconds| Point { seconds, totals: Totals::default() }).collect();

    for past in history.iter().filter(|past| (range.start..range.end).contains(&past.second)) {
        let index = (past.second - range.start) / range.step;
        points[index as usize].totals.merge(&past.totals);
    }
    points
}

/// Returns the calls per second at each point. Before `measured_since`, the daemon counted only errors, so
/// the rate of those points is unknown.
fn call_rates(points: &[Point], step: u64, measured_since: Option<Moment>) -> Vec<Option<f64>> {
    points
        .iter()
        .map(|point| {
            let point_end = Moment::from_second(point.seconds.start + step);
            // `measured_since` is `None` while the daemon isn't counting successful calls. `?` then makes the
            // rate unknown.
            if measured_since? < point_end { Some(point.rate(point.totals.calls)) } else { None }
        })
        .collect()
}

/// Returns a series of error rates for each of the most frequent return codes, and one for all other codes.
fn error_series(points: &[Point]) -> Map<String, Value> {
    let codes = codes_by_frequency(points);
    let (frequent, others) = codes.split_at(codes.len().min(MAX_ERROR_SERIES));

    let mut series = Map::new();
    for code in frequent {
        series.insert(code.to_string(), error_rates(points, &[*code]));
    }
    if !others.is_empty() {
        series.insert("others".to_owned(), error_rates(points, others));
    }
    series
}

/// Returns the return codes of all errors in the points, most frequent first.
fn codes_by_frequency(points: &[Point]) -> Vec<ReturnCode> {
    let mut total = Totals::default();
    for point in points {
        total.merge(&point.totals);
    }

    total.errors.sort_by_key(|(code, count)| (Reverse(*count), code.0));
    total.errors.into_iter().map(|(code, _)| code).collect()
}

/// Returns a JSON array with the errors per second at each point, counting only errors with one of the
/// `codes`.
fn error_rates(points: &[Point], codes: &[ReturnCode]) -> Value {
    points
        .iter()
        .map(|point| {
            let matching = point.totals.errors.iter().filter(|(code, _)| codes.contains(code));
            point.rate(matching.map(|(_, count)| count).sum())
        })
        .collect()
}

fn percentiles(points: &[Point], fraction: f64) -> Vec<Option<f64>> {
    points.iter().map(|point| point.totals.percentile(fraction)).collect()
}
