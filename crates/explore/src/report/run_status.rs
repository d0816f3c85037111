//! How each run counts. All forms of the report take their numbers from here, so they agree.

use std::collections::BTreeMap;

use super::{Finding, Report, Run, count};
use crate::RunResult;

/// How a run counts. Summaries use this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Standing {
    New,
    Unconfirmed,
    Known,
    /// The result is one that findings have, but no finding lists the run.
    Dismissed,
    CleanError,
    Survived,
    Leak,
    NotReached,
}

/// A run, and the finding that it belongs to.
#[derive(Clone, Copy)]
pub(super) struct Judged<'a> {
    /// The run's place in [`Report::runs`].
    pub(super) index: usize,
    pub(super) run: &'a Run,
    /// The finding, with its place in [`Report::findings`].
    pub(super) finding: Option<(usize, &'a Finding)>,
    pub(super) standing: Standing,
}

impl Standing {
    /// Returns how the runs of a finding count.
    pub(super) const fn of(finding: &Finding) -> Self {
        match finding.known {
            Some(_) => Self::Known,
            None if finding.confirmed => Self::New,
            None => Self::Unconfirmed,
        }
    }

    /// Returns a number of such runs, for a summary.
    pub(super) fn counted(self, runs: usize) -> String {
        match self {
            Self::New => format!("{runs} with findings"),
            Self::Unconfirmed => format!("{runs} unconfirmed"),
            Self::Known => format!("{runs} with known findings"),
            Self::Dismissed => format!("{runs} not counted"),
            Self::CleanError => count(runs, "clean error"),
            Self::Survived => format!("{runs} survived"),
            Self::Leak => format!("{runs} left sessions open"),
            Self::NotReached => format!("{runs} not reached"),
        }
    }
}

/// Returns all runs of a report, in their order.
pub(super) fn judge(report: &Report) -> Vec<Judged<'_>> {
    let alone =
        |(index, run): (usize, _)| Judged { index, run, finding: None, standing: without_finding(run) };
    let mut runs: Vec<_> = report.runs.iter().enumerate().map(alone).collect();
    for (place, finding) in report.findings.iter().enumerate() {
        for &index in &finding.runs {
            if let Some(judged) = runs.get_mut(index) {
                judged.finding = Some((place, finding));
                judged.standing = Standing::of(finding);
            }
        }
    }
    runs
}

/// Returns the number of runs with each standing that occurs.
pub(super) fn tally(runs: &[Judged]) -> BTreeMap<Standing, usize> {
    let mut tally = BTreeMap::new();
    for judged in runs {
        *tally.entry(judged.standing).or_default() += 1;
    }
    tally
}

const fn without_finding(run: &Run) -> Standing {
    match run.result {
        RunResult::Error => Standing::CleanError,
        RunResult::Survived => Standing::Survived,
        RunResult::Leak => Standing::Leak,
        RunResult::NotReached => Standing::NotReached,
        _ => Standing::Dismissed,
    }
}
