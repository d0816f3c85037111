//! The rules for a server (`--server`). Its requests show whether it recovers from a fault, and each
//! successful request must produce the same results as in the baseline.

use std::ops::Range;

use strongroom_text::format::{human_duration, pluralize};

use super::calls::STORM_MARGIN;
use super::{Evaluator, Expect, STAYS_DOWN, Verdict, failed_check};
use crate::baseline::Difference;
use crate::recording::RecordedCall;
use crate::{Effect, Recovery, RunHint, RunResult, ServerRun, functions};

impl Evaluator<'_> {
    pub(super) fn evaluate_server(&self, server: &ServerRun, expect: Expect) -> Verdict {
        let finding = self
            .crash()
            .or_else(|| self.stays_down(server))
            .or_else(|| self.silent_request_failure())
            .or_else(|| self.server_retry_storm(server))
            .or_else(|| self.programming_error());
        if let Some(finding) = finding {
            return finding;
        }

        let reason = if let Some(exit) = server.exit {
            match server.ready_after {
                None => format!("the server ended with {exit} before it was ready"),
                Some(_) => format!("the server ended with {exit}"),
            }
        } else {
            let Some(recovery) = server.recovery else {
                return Verdict::harmless(RunResult::NotReached, "no request followed the fault".to_owned());
            };
            if server.failed == 0 {
                let hint = self.server_hint(server);
                return Verdict { hint, ..Verdict::harmless(RunResult::Survived, String::new()) };
            }

            let requests = pluralize(server.failed, "request");
            format!("{requests} failed, and it worked again after {}", human_duration(recovery.seconds))
        };

        let mut verdict = self.clean_error(reason, expect);
        if verdict.hint.is_none() {
            verdict.hint = self.server_hint(server);
        }
        verdict
    }

    fn server_hint(&self, server: &ServerRun) -> Option<RunHint> {
        if server.exit.is_some() && server.ready_after.is_some() {
            let text = "The server exits after a fault, so it needs a supervisor that restarts it";
            return Some(RunHint::new("server-exit", text));
        }
        if self.leaks_sessions(server) {
            return Some(RunHint::new("server-leak", "The server leaks sessions after a fault"));
        }
        None
    }

    /// Detects a server that keeps running, but doesn't serve requests again after the fault has ended.
    fn stays_down(&self, server: &ServerRun) -> Option<Verdict> {
        let exit = self.run.ended.exit;
        if exit.exceeded_size_limit() {
            return self.server_retry_storm(server).or_else(|| self.hang());
        }

        let Recovery { works, seconds, requests, failed } = server.recovery?;
        if works || server.exit.is_some() {
            return None;
        }

        let (result, symptom) = if exit.is_stopped() {
            (RunResult::Hang, "requests get no answer".to_owned())
        } else if failed < requests {
            (RunResult::Lasting, format!("{failed} of {requests} requests fail"))
        } else {
            (RunResult::Lasting, format!("all {requests} requests fail"))
        };

        let text = format!("{symptom} for {}", human_duration(seconds));
        let difference = Difference::new(text, STAYS_DOWN).uncertain_if(failed < requests);
        let service = if self.plan.is_aws() { "AWS" } else { "the HSM" };
        Some(Verdict::finding(result, &format!("{service} works again, but "), difference))
    }

    /// Detects a request that reports success although its results or the token's objects are wrong.
    fn silent_request_failure(&self) -> Option<Verdict> {
        let mut differences = Vec::from_iter(failed_check(self.run.check.as_ref()));

        // The run has a different number of requests than the baseline, so objects can only be compared if
        // requests don't change them.
        if self.run.ended.is_success() && self.baseline.server.as_ref()?.keeps_objects {
            differences.extend(self.baseline.state.missing_objects(&self.run.state));
            differences.extend(self.extra_objects());
        }

        differences.extend(self.incomplete_request().map(|(difference, _)| difference));
        Verdict::from_differences(RunResult::Silent, "a request succeeded, but ", differences)
    }

    /// Finds a request that succeeded without a result that every request of the baseline produces. Also
    /// returns the failed call that is responsible. A later request doesn't count as a retry.
    pub(super) fn incomplete_request(&self) -> Option<(Difference, Option<&RecordedCall>)> {
        let fault_offset = self.since_fault().first()?.offset;
        let server = self.run.server.as_ref()?;
        let needed_results = self.baseline.requests.needed_results();

        for request in server.served.iter().filter(|request| request.end > fault_offset) {
            let since_fault = self.foreground_calls(request.start.max(fault_offset)..request.end);
            let failed: Vec<_> = since_fault.filter(|call| call.has_failed()).collect();
            // If no call failed, the server may simply finish the work after responding, so later calls
            // count.
            let end = if failed.is_empty() { u64::MAX } else { request.end };

            for (&result, &needed) in &needed_results {
                let calls = self.foreground_calls(request.start..end);
                let Some(difference) = self.missing_result(result, needed, calls) else { continue };

                let failed_step = failed
                    .iter()
                    .find(|call| functions::result_of(functions::operation(&call.function)) == Some(result));
                let call = failed_step.or(failed.first()).copied();
                return Some((difference.uncertain_if(failed.is_empty()), call));
            }
        }
        None
    }

    /// Returns the calls in a byte range of the recording, without the server's background calls.
    fn foreground_calls(&self, bytes: Range<u64>) -> impl Iterator<Item = &RecordedCall> {
        self.run.recording.during(&bytes).iter().filter(|call| !self.baseline.requests.is_background(call))
    }

    /// Reports whether more sessions than in the baseline are open after each of the last three requests.
    fn leaks_sessions(&self, server: &ServerRun) -> bool {
        let Some(expected) = self.baseline.requests.steady_sessions() else { return false };
        let Some(last_requests) = server.served.last_chunk::<3>() else { return false };

        self.run.recording.sessions_after(last_requests).iter().all(|open| *open > expected)
    }

    /// Detects a server with far more failed calls than its requests can explain.
    fn server_retry_storm(&self, server: &ServerRun) -> Option<Verdict> {
        let mut max_failures = server.requests * self.storm_threshold();
        // A server may poll an unreachable HSM in the background, so it gets an allowance for each second.
        if self.failure.effect == Effect::Unreachable {
            max_failures += STORM_MARGIN * self.run.ended.seconds.ceil() as usize;
        }

        let failed = self.run.recording.failed_calls();
        if failed <= max_failures {
            return None;
        }

        let text = format!("{failed} failed calls for {}", pluralize(server.requests, "request"));
        Some(Verdict::finding(RunResult::Storm, "", Difference::new(text, "too many calls")))
    }
}
