//! The command, or one of its tests, with what it does without faults.

use std::ffi::OsString;
use std::time::Duration;

use parking_lot::RwLock;
use strongroom_explore::{
    Baseline, MAX_RECORDING, Observation, Plan, RunResult, Verdict, evaluate, has_missed_caller,
};
use strongroom_model::AwsService;

use crate::Context;
use crate::trial::{Again, Observed, Trial, requests_of};

/// A run hangs after three times the baseline's time and this.
const PATIENCE: Duration = Duration::from_secs(15);
/// The same for a run that hangs where another has.
const SHORT_PATIENCE: Duration = Duration::from_secs(1);
/// An SDK that the program has configured itself may pause for this long during its retries.
const SDK_RETRIES: Duration = Duration::from_secs(45);
/// A run's recording may have four times the baseline's bytes and these.
const MORE_CALLS: u64 = 16 << 20;

/// What is explored.
#[derive(Debug)]
pub(crate) struct Subject {
    /// The test, with `--test`.
    pub(crate) test: Option<String>,
    pub(crate) words: Vec<OsString>,
    /// Each further run without a fault improves it.
    pub(crate) baseline: RwLock<Baseline>,
    /// The first run without a fault.
    pub(crate) first: Observed,
    /// How long a job needs for a run, with its cluster and its check.
    pub(crate) seconds: f64,
}

impl Subject {
    /// Describes a run with this plan, or without a fault.
    pub(crate) fn trial<'a>(&'a self, context: &Context, plan: Option<&'a Plan>) -> Trial<'a> {
        let baseline = self.baseline.read();
        // In an outage, the SDK pauses for a second or two in each call.
        let retries = match plan.and_then(|plan| AwsService::of(&plan.function)) {
            Some(_) => SDK_RETRIES + Duration::from_secs(2 * self.first.run.recording.aws_calls() as u64),
            None => Duration::ZERO,
        };
        Trial {
            words: &self.words,
            plan,
            time_limit: context.options.timeout.unwrap_or_else(|| limit(baseline.seconds) + retries),
            check_limit: limit(self.first.check_seconds()),
            recording_limit: if plan.is_some_and(Plan::is_load) {
                MAX_RECORDING
            } else {
                4 * self.first.calls.len() as u64 + MORE_CALLS
            },
            server_times: baseline
                .server
                .as_ref()
                .and_then(|server| Some((server.ready_after?, server.request_seconds))),
            can_stop: None,
            again: match plan {
                None => Again::Never,
                Some(_) if baseline.fails_second_run => Again::AfterFailure,
                Some(_) => Again::AfterFailureOrNewKeys,
            },
        }
    }

    pub(crate) fn judge(&self, context: &Context, plan: &Plan, run: &Observation) -> Verdict {
        let verdict = evaluate(&self.baseline.read(), plan, run, context.options.expect);
        let seems_corrected = context.options.earlier.is_some() && verdict.cause.is_none();
        if seems_corrected && !plan.is_load() && has_missed_caller(plan, run, &self.first.run.recording) {
            return Verdict::harmless(RunResult::NotReached, "the fault hit another caller".to_owned());
        }
        verdict
    }

    /// Returns the time after which a run is compared with a hang that is confirmed.
    pub(crate) fn short_limit(&self) -> Duration {
        limit(self.baseline.read().seconds) - PATIENCE + SHORT_PATIENCE
    }

    /// Returns how long a job needs for a plan.
    pub(crate) fn expected_seconds(&self, plan: &Plan) -> f64 {
        // Most runs of a command that changes the token are followed by a second.
        let again = if self.first.has_changed_token { self.first.run.ended.seconds / 2.0 } else { 0.0 };
        let request = self.first.run.server.as_ref().map_or(0.0, |server| server.request_seconds);
        let requests = plan.failure.spec().load().map_or(0.0, |load| request * requests_of(load) as f64);
        self.seconds + again + requests + plan.failure.spec().delay().as_secs_f64()
    }
}

/// Returns the time after which something hangs that usually takes so many seconds.
pub(crate) fn limit(seconds: f64) -> Duration {
    Duration::from_secs_f64(3.0 * seconds) + PATIENCE
}

/// Returns the subject that a plan is for, if it has its baselines.
pub(crate) fn of<'a>(subjects: &'a [Subject], plan: &Plan) -> Option<&'a Subject> {
    subjects.iter().find(|subject| subject.test == plan.test)
}
