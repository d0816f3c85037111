//! The command, or one of its tests, with what it does without faults.

use std::ffi::OsString;
use std::time::Duration;

use parking_lot::RwLock;
use strongroom_explore::{Baseline, Expect, Plan, Verdict, judge};

use super::Context;
use super::trial::{Again, Observed, Trial};
use crate::args;

/// A run hangs after three times the baseline's time and this.
const PATIENCE: Duration = Duration::from_secs(15);
/// A run's recording may have four times the baseline's bytes and these.
const MORE_CALLS: u64 = 16 << 20;

/// What is explored.
#[derive(Debug)]
pub(super) struct Subject {
    /// The test, with `--test`.
    pub(super) test: Option<String>,
    pub(super) words: Vec<OsString>,
    /// Each further run without a fault improves it.
    pub(super) baseline: RwLock<Baseline>,
    /// The first run without a fault.
    pub(super) first: Observed,
    /// How long a job needs for a run, with its cluster and its check.
    pub(super) seconds: f64,
}

impl Subject {
    /// Describes a run with this plan, or without a fault.
    pub(super) fn trial<'a>(&'a self, context: &Context, plan: Option<&'a Plan>) -> Trial<'a> {
        let baseline = self.baseline.read();
        let limit = |seconds: f64| Duration::from_secs_f64(3.0 * seconds) + PATIENCE;
        Trial {
            words: &self.words,
            plan,
            time_limit: context.arguments.timeout.unwrap_or_else(|| limit(baseline.seconds)),
            check_limit: limit(self.first.check_seconds),
            recording_limit: 4 * self.first.calls.len() as u64 + MORE_CALLS,
            again: match plan {
                None => Again::Never,
                Some(_) if baseline.refuses_second_run => Again::AfterFailure,
                Some(_) => Again::AfterFailureOrNewKeys,
            },
        }
    }

    pub(super) fn judge(&self, context: &Context, plan: &Plan, observed: &Observed) -> Verdict {
        let expect = match context.arguments.expect {
            args::Expect::Clean => Expect::Clean,
            args::Expect::Success => Expect::Success,
        };
        judge(&self.baseline.read(), plan, &observed.run, expect)
    }

    /// Returns how long a job needs for a plan.
    pub(super) fn expected_seconds(&self, plan: &Plan) -> f64 {
        // Most runs of a command that changes the token are followed by a second.
        let again = if self.first.has_changed_token { self.first.run.ended.seconds / 2.0 } else { 0.0 };
        self.seconds + again + plan.failure.delay().as_secs_f64()
    }
}

/// Returns the subject that a plan is for.
pub(super) fn of<'a>(subjects: &'a [Subject], plan: &Plan) -> &'a Subject {
    subjects.iter().find(|subject| subject.test == plan.test).expect("each plan's test has a baseline")
}
