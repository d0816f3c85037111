//! Recognizes an SDK's retries of a call. By default, a fault hits all attempts of a call, because a fault
//! that hit a single attempt would test only the SDK's retry logic.

use std::collections::VecDeque;
use std::hash::{BuildHasher, RandomState};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use strongroom_aws::ApiCall;
use strongroom_daemon_listener::RunningPlan;
use strongroom_faults::{AwsException, Outcome, Verdict};
use strongroom_model::AWS_THROTTLING;

/// The maximum number of recent calls whose outcomes are kept.
const MAX_CALLS: usize = 1024;
/// The SDKs that don't send an attempt number in the header `amz-sdk-request`. Each entry has a substring of
/// the SDK's user agent, and the exceptions with status 400 that the SDK retries in addition to throttling.
const UNNUMBERED_SDKS: [(&str, &[&str]); 3] = [
    ("aws-sdk-go/1.", &["ExpiredTokenException"]),
    ("aws-sdk-nodejs/2.", &["ExpiredTokenException"]),
    ("aws-sdk-ruby", &["LimitExceededException"]),
];
/// How many attempts the SDKs in [`UNNUMBERED_SDKS`] make by default.
const DEFAULT_ATTEMPTS: u32 = 4;

/// The outcomes of recent calls, with which later attempts are compared.
#[derive(Default)]
pub(super) struct Retries {
    hasher: RandomState,
    /// The most recent call comes first.
    calls: Mutex<VecDeque<RecentCall>>,
}

struct RecentCall {
    /// A hash of the call's invocation ID, operation and body.
    fingerprint: u64,
    plan: Weak<RunningPlan>,
    outcome: Outcome,
    attempts: u32,
}

impl Retries {
    /// Returns the outcome that `decide` chooses for an attempt, and the attempt's number, counted from 1.
    /// For a retry, `decide` receives the previous attempt's outcome and the new attempt's number.
    pub(super) fn decide(
        &self,
        call: &ApiCall<'_>,
        plan: Option<&Arc<RunningPlan>>,
        decide: impl FnOnce(Option<(&Outcome, u32)>) -> Outcome,
    ) -> (Outcome, u32) {
        let fingerprint =
            self.hasher.hash_one((call.invocation_id(), call.operation.name, call.request.body));
        let plan = plan.map_or_else(Weak::new, Arc::downgrade);

        let mut calls = self.calls.lock();
        if let Some(earlier) = calls.iter_mut().find(|earlier| earlier.fingerprint == fingerprint)
            && earlier.plan.ptr_eq(&plan)
            && earlier.is_retried_by(call)
        {
            earlier.attempts = earlier.attempts.saturating_add(1);
            earlier.outcome = decide(Some((&earlier.outcome, earlier.attempts)));
            return (earlier.outcome.clone(), earlier.attempts);
        }

        let outcome = decide(None);
        // Don't keep a throttled call. A rate limit applies to each attempt separately, so the retry must be
        // evaluated like a new call.
        if outcome.verdict != Verdict::Busy {
            calls.truncate(MAX_CALLS - 1);
            calls.push_front(RecentCall { fingerprint, plan, outcome: outcome.clone(), attempts: 1 });
        }
        (outcome, 1)
    }
}

impl RecentCall {
    /// Returns whether `call`, which has the same fingerprint, is a retry rather than a new call.
    fn is_retried_by(&self, call: &ApiCall<'_>) -> bool {
        let Some(retried) = retried_exceptions_of_unnumbered_sdk(call) else { return call.is_retry() };

        // The attempt has no number, so assume a retry if the SDK would retry the previous outcome. Without
        // an invocation ID, an identical new call has the same fingerprint, so assume that the SDK has given
        // up after its default number of attempts.
        let has_attempts_left = call.invocation_id().is_some() || self.attempts < DEFAULT_ATTEMPTS;
        match self.outcome.verdict {
            Verdict::Throw(AwsException { name, status }) => {
                has_attempts_left && (status >= 500 || name == AWS_THROTTLING || retried.contains(&name))
            }
            Verdict::Drop(_) => has_attempts_left,
            _ => false,
        }
    }
}

/// If a call comes from one of the [`UNNUMBERED_SDKS`], returns the exceptions that this SDK retries.
fn retried_exceptions_of_unnumbered_sdk(call: &ApiCall<'_>) -> Option<&'static [&'static str]> {
    let headers = call.request.headers;
    if headers.contains_key("amz-sdk-request") {
        return None;
    }

    let agent = headers.get("user-agent").and_then(|agent| agent.to_str().ok()).unwrap_or_default();
    UNNUMBERED_SDKS.iter().find(|(name, _)| agent.contains(name)).map(|(_, retried)| *retried)
}
