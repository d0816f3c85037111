//! Assigns each run a status, which combines its result with the state of its finding. All report formats
//! count runs through this module, so their totals agree.

use std::collections::BTreeMap;

use strongroom_text::format::pluralize;

use super::{Finding, Report, Run};
use crate::RunResult;
use crate::collections::tally;

/// The category under which a summary counts a run. Summaries list the categories in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum RunStatus {
    /// The run belongs to a confirmed finding that the user hasn't accepted.
    New,
    /// The run belongs to a finding that hasn't been reproduced.
    Unconfirmed,
    /// The run belongs to a finding that the user has accepted.
    Known,
    /// The run has a bad result, but belongs to no finding.
    Dismissed,
    /// The command failed, but reported the failure and did no damage.
    CleanError,
    Survived,
    /// The command succeeded, but left sessions open.
    Leak,
    /// The fault didn't fire, or its effect couldn't be observed.
    NotReached,
}

/// A run of a report, with its finding and its status.
#[derive(Clone, Copy)]
pub(super) struct RunEntry<'a> {
    /// The run's index in [`Report::runs`].
    pub(super) index: usize,
    pub(super) run: &'a Run,
    /// The finding, with its index in [`Report::findings`].
    pub(super) finding: Option<(usize, &'a Finding)>,
    pub(super) status: RunStatus,
}

impl RunStatus {
    /// Returns the status of the runs that belong to a finding.
    pub(super) const fn for_finding(finding: &Finding) -> Self {
        match finding.known {
            Some(_) => Self::Known,
            None if finding.confirmed => Self::New,
            None => Self::Unconfirmed,
        }
    }

    const fn without_finding(result: RunResult) -> Self {
        match result {
            RunResult::Error => Self::CleanError,
            RunResult::Survived => Self::Survived,
            RunResult::Leak => Self::Leak,
            RunResult::NotReached => Self::NotReached,
            _ => Self::Dismissed,
        }
    }

    /// Describes a number of runs with this status, such as `3 survived`.
    pub(super) fn describe(self, count: usize) -> String {
        match self {
            Self::New => format!("{count} with findings"),
            Self::Unconfirmed => format!("{count} unconfirmed"),
            Self::Known => format!("{count} with known findings"),
            Self::Dismissed => format!("{count} not counted"),
            Self::CleanError => pluralize(count, "clean error"),
            Self::Survived => format!("{count} survived"),
            Self::Leak => format!("{count} left sessions open"),
            Self::NotReached => format!("{count} not reached"),
        }
    }
}

/// Returns an entry for each run of a report, in the same order.
pub(super) fn run_entries(report: &Report) -> Vec<RunEntry<'_>> {
    let mut entries = Vec::new();
    for (index, run) in report.runs.iter().enumerate() {
        entries.push(RunEntry { index, run, finding: None, status: RunStatus::without_finding(run.result) });
    }

    for (finding_index, finding) in report.findings.iter().enumerate() {
        for &index in &finding.runs {
            if let Some(entry) = entries.get_mut(index) {
                entry.finding = Some((finding_index, finding));
                entry.status = RunStatus::for_finding(finding);
            }
        }
    }
    entries
}

/// Returns the number of runs for each status that occurs.
pub(super) fn count_by_status(entries: &[RunEntry]) -> BTreeMap<RunStatus, usize> {
    tally(entries.iter().map(|entry| entry.status))
}
