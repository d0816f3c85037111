//! Recognizes the retries of an SDK. All attempts of a call meet the same fault: one that hit a single
//! attempt would only test the SDK.

use std::collections::VecDeque;
use std::hash::{BuildHasher, RandomState};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use strongroom_aws::ApiCall;
use strongroom_daemon_listener::RunningPlan;
use strongroom_faults::{Outcome, Verdict};
use strongroom_model::AWS_THROTTLING;

/// The most calls that are remembered.
const MAX_CALLS: usize = 1024;
/// How the user agents of the SDKs without invocation IDs begin.
const OLD_SDKS: [&str; 2] = ["aws-sdk-go/1.", "aws-sdk-nodejs/2."];
/// How many attempts these SDKs make by default.
const OLD_ATTEMPTS: u32 = 4;

/// The decisions about recent calls.
#[derive(Default)]
pub(super) struct Retries {
    hasher: RandomState,
    /// The latest first.
    calls: Mutex<VecDeque<Decided>>,
}

struct Decided {
    fingerprint: u64,
    plan: Weak<RunningPlan>,
    outcome: Outcome,
    attempts: u32,
}

impl Retries {
    /// Returns the decision about a call, and which attempt this is, from 1. Only the first calls `decide`.
    pub(super) fn decide_once(
        &self,
        call: &ApiCall<'_>,
        plan: Option<&Arc<RunningPlan>>,
        decide: impl FnOnce() -> Outcome,
    ) -> (Outcome, u32) {
        let fingerprint =
            self.hasher.hash_one((call.invocation_id(), call.operation.name, call.request.body));
        let plan = plan.map_or_else(Weak::new, Arc::downgrade);
        let mut calls = self.calls.lock();
        let earlier = calls.iter_mut().find(|earlier| earlier.fingerprint == fingerprint);
        if let Some(earlier) =
            earlier.filter(|earlier| earlier.plan.ptr_eq(&plan) && earlier.is_retried_by(call))
        {
            earlier.attempts = earlier.attempts.saturating_add(1);
            return (earlier.outcome.clone(), earlier.attempts);
        }
        let outcome = decide();
        // A rate decides about each attempt.
        if outcome.verdict != Verdict::Busy {
            calls.truncate(MAX_CALLS - 1);
            calls.push_front(Decided { fingerprint, plan, outcome: outcome.clone(), attempts: 1 });
        }
        (outcome, 1)
    }
}

impl Decided {
    fn is_retried_by(&self, call: &ApiCall<'_>) -> bool {
        if call.invocation_id().is_some() {
            return call.is_retry();
        }
        let agent = call.request.headers.get("user-agent").and_then(|agent| agent.to_str().ok());
        let attempts = match self.outcome.verdict {
            Verdict::Throw(thrown) if thrown.status >= 500 || thrown.name == AWS_THROTTLING => OLD_ATTEMPTS,
            Verdict::Drop(_) => 2,
            _ => 1,
        };
        self.attempts < attempts && agent.is_some_and(|agent| OLD_SDKS.iter().any(|sdk| agent.contains(sdk)))
    }
}
