//! The *subject* of a fault plan is what the plan runs: the whole command, or one of its tests. Each subject
//! has its own *baseline*, its behavior without faults, from which the limits for its runs are derived.

use std::ffi::OsString;
use std::time::Duration;

use parking_lot::RwLock;
use strongroom_explore::{
    Baseline, MAX_RECORDING, Observation, Plan, RunResult, Verdict, evaluate, has_missed_caller,
};

use crate::Context;
use crate::trial::{SecondRunPolicy, ServerTimes, Trial, TrialResult, load_request_count};

/// A run counts as hanging after three times the baseline's duration plus this margin.
const HANG_TIMEOUT_MARGIN: Duration = Duration::from_secs(15);
/// The margin for a run that is expected to hit a deadlock that is already confirmed.
const SHORT_TIMEOUT_MARGIN: Duration = Duration::from_secs(1);
/// The extra time for a run with an AWS fault. A program that configures its SDK's retries itself may back
/// off for this long.
const SDK_RETRY_ALLOWANCE: Duration = Duration::from_secs(45);
/// A run's recording may be four times as large as the baseline's, plus this many bytes.
const RECORDING_MARGIN: u64 = 16 << 20;

/// A command line that is explored, and how it behaves without faults.
#[derive(Debug)]
pub(super) struct Subject {
    /// The name of the test, with `--test`.
    pub(super) test: Option<String>,
    pub(super) argv: Vec<OsString>,
    /// The baseline, which every further run without a fault refines.
    pub(super) baseline: RwLock<Baseline>,
    /// The first run without a fault.
    pub(super) first: TrialResult,
    /// The time that a job needs for one run, including the cluster's startup and `--check`.
    pub(super) seconds_per_run: f64,
}

impl Subject {
    /// Returns the trial for a plan, or for a run without a fault. Its limits are derived from the baseline.
    pub(super) fn trial<'a>(&'a self, context: &Context, plan: Option<&'a Plan>) -> Trial<'a> {
        let baseline = self.baseline.read();

        let mut default_timeout = hang_timeout(baseline.seconds);
        if plan.is_some_and(Plan::is_aws) {
            // Add two seconds for each call, because during an outage the SDK backs off in every call.
            let aws_calls = self.first.run.recording.aws_calls() as u64;
            default_timeout += SDK_RETRY_ALLOWANCE + Duration::from_secs(2 * aws_calls);
        }

        let recording_limit = if plan.is_some_and(Plan::is_load) {
            MAX_RECORDING
        } else {
            4 * self.first.raw_recording.len() as u64 + RECORDING_MARGIN
        };
        let second_run = match plan {
            None => SecondRunPolicy::Never,
            // Even without a fault, this command fails if it runs again after a success. A second run is
            // therefore only informative after a failure.
            Some(_) if baseline.fails_second_run => SecondRunPolicy::AfterFailure,
            Some(_) => SecondRunPolicy::AfterFailureOrTokenChange,
        };

        Trial {
            argv: &self.argv,
            plan,
            time_limit: context.options.timeout.unwrap_or(default_timeout),
            check_limit: hang_timeout(self.first.check_seconds()),
            recording_limit,
            second_run,
            server_times: baseline.server.as_ref().and_then(|server| {
                Some(ServerTimes {
                    startup_seconds: server.ready_after?,
                    request_seconds: server.request_seconds,
                })
            }),
            can_stop: None,
        }
    }

    /// Evaluates a run against the current baseline.
    pub(super) fn evaluate(&self, context: &Context, plan: &Plan, run: &Observation) -> Verdict {
        let verdict = evaluate(&self.baseline.read(), plan, run, context.options.expect);

        // A replayed finding only counts as fixed if the fault still hit the same caller.
        let seems_fixed = context.options.previous.is_some() && verdict.cause.is_none();
        if seems_fixed && !plan.is_load() && has_missed_caller(plan, run, &self.first.run.recording) {
            return Verdict::harmless(RunResult::NotReached, "the fault hit another caller".to_owned());
        }
        verdict
    }

    /// Returns the time limit for a run that is expected to hit a deadlock that is already confirmed.
    pub(super) fn short_timeout(&self) -> Duration {
        hang_timeout(self.baseline.read().seconds) - HANG_TIMEOUT_MARGIN + SHORT_TIMEOUT_MARGIN
    }

    /// Estimates the time that a job needs for a plan.
    pub(super) fn expected_seconds(&self, plan: &Plan) -> f64 {
        let failure = plan.failure.spec();
        // If the command changes the token, many of its runs are followed by a second run. Assume half of
        // them.
        let second_run = if self.first.has_changed_token { self.first.run.ended.seconds / 2.0 } else { 0.0 };

        let per_request = self.first.run.server.as_ref().map_or(0.0, |server| server.request_seconds);
        let load = failure.load().map_or(0.0, |load| per_request * load_request_count(load) as f64);

        self.seconds_per_run + second_run + load + failure.delay().as_secs_f64()
    }
}

/// Returns the time after which a program that normally takes `seconds` counts as hanging.
pub(super) fn hang_timeout(seconds: f64) -> Duration {
    Duration::from_secs_f64(3.0 * seconds) + HANG_TIMEOUT_MARGIN
}

/// Returns the subject that a plan belongs to, or `None` if that subject hasn't run without faults yet.
pub(super) fn find_subject<'a>(subjects: &'a [Subject], plan: &Plan) -> Option<&'a Subject> {
    subjects.iter().find(|subject| subject.test == plan.test)
}
