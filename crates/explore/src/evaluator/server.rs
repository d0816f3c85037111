//! The rules for a server (`--server`), which are based on the requests that it receives during a run.
//!
//! The server must serve requests again after the fault has ended. Each successful request must also obtain
//! the same *products* from the HSM, such as signatures, as in the *baseline*, the runs without a fault.

use std::ops::Range;

use strongroom_text::format::{human_duration, pluralize};

use super::calls::STORM_MARGIN;
use super::{Evaluator, Expect, SERVER_DOWN_RULE, Verdict, failed_check};
use crate::baseline::Difference;
use crate::recording::RecordedCall;
use crate::{Effect, Recovery, RunHint, RunResult, ServerRun};

impl Evaluator<'_> {
    pub(super) fn evaluate_server(&self, server: &ServerRun, expect: Expect) -> Verdict {
        let finding = self
            .detect_crash()
            .or_else(|| self.detect_server_down(server))
            .or_else(|| self.detect_silent_request_failure())
            .or_else(|| self.detect_server_retry_storm(server))
            .or_else(|| self.detect_programming_error());
        if let Some(finding) = finding {
            return finding;
        }

        let reason = if let Some(exit) = server.exit {
            match server.ready_after {
                None => format!("the server terminated with {exit} before it was ready"),
                Some(_) => format!("the server terminated with {exit}"),
            }
        } else {
            let Some(recovery) = server.recovery else {
                return Verdict::harmless(RunResult::NotReached, "no request followed the fault".to_owned());
            };
            if server.failure_count == 0 {
                let hint = self.server_hint(server);
                return Verdict { hint, ..Verdict::harmless(RunResult::Survived, String::new()) };
            }

            let requests = pluralize(server.failure_count, "request");
            format!(
                "{requests} failed, and the server worked again after {}",
                human_duration(recovery.seconds)
            )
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
    fn detect_server_down(&self, server: &ServerRun) -> Option<Verdict> {
        // A request that exceeded a size limit never finished, so it shows a retry storm or a hang.
        let exit = self.run.ended.exit;
        if exit.exceeded_size_limit() {
            return self.detect_server_retry_storm(server).or_else(|| self.detect_hang());
        }

        let Recovery { works, seconds, request_count, failure_count } = server.recovery?;
        if works || server.exit.is_some() {
            return None;
        }

        let (result, symptom) = if exit.is_stopped() {
            (RunResult::Hang, "requests get no response".to_owned())
        } else if failure_count < request_count {
            (RunResult::Lasting, format!("{failure_count} of {request_count} requests fail"))
        } else {
            (RunResult::Lasting, format!("all {request_count} requests fail"))
        };

        let text = format!("{symptom} for {}", human_duration(seconds));
        let difference = Difference::new(text, SERVER_DOWN_RULE).uncertain_if(failure_count < request_count);
        let service = if self.plan.is_aws() { "AWS" } else { "the HSM" };
        Some(Verdict::finding_with_prefix(result, &format!("{service} works again, but "), difference))
    }

    /// Detects a request that reports success although a product is missing or the token's objects are wrong.
    fn detect_silent_request_failure(&self) -> Option<Verdict> {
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

    /// Finds a request that succeeded without a product that every request of the baseline obtains. Also
    /// returns the failed call that is responsible, if there is one.
    pub(super) fn incomplete_request(&self) -> Option<(Difference, Option<&RecordedCall>)> {
        let fault_offset = self.since_fault().first()?.offset;
        let server = self.run.server.as_ref()?;
        let needed_products = self.baseline.requests.needed_products();

        for request in server.served.iter().filter(|request| request.end > fault_offset) {
            let since_fault = self.foreground_calls(request.start.max(fault_offset)..request.end);
            let failed: Vec<_> = since_fault.filter(|call| call.has_failed()).collect();
            // If a call failed, the request itself must make up for it. Otherwise the server may simply
            // finish its work after responding, so all later calls count, too.
            let end = if failed.is_empty() { u64::MAX } else { request.end };

            for (&product, &needed) in &needed_products {
                let calls = self.foreground_calls(request.start..end);
                let Some(difference) = self.missing_product(product, needed, calls) else { continue };

                let failed_step = failed.iter().find(|call| call.operation_product() == Some(product));
                let call = failed_step.or(failed.first()).copied();
                return Some((difference.uncertain_if(failed.is_empty()), call));
            }
        }
        None
    }

    /// Returns the calls in a byte range of the recording, except those that the server also makes while
    /// idle.
    fn foreground_calls(&self, bytes: Range<u64>) -> impl Iterator<Item = &RecordedCall> {
        self.run.recording.during(&bytes).iter().filter(|call| !self.baseline.requests.is_background(call))
    }

    /// Reports whether more sessions than in the baseline are open after each of the last three requests.
    fn leaks_sessions(&self, server: &ServerRun) -> bool {
        let Some(expected) = self.baseline.requests.steady_sessions() else { return false };
        let Some(last_requests) = server.served.last_chunk::<3>() else { return false };

        self.run.recording.session_counts_after(last_requests).iter().all(|open| *open > expected)
    }

    /// Detects a server with far more failed calls than its requests can explain.
    fn detect_server_retry_storm(&self, server: &ServerRun) -> Option<Verdict> {
        let mut max_failures = server.request_count * self.storm_threshold();
        // A server may poll an unreachable HSM in the background, so it gets an allowance for each second.
        if self.fault_spec.effect == Effect::Unreachable {
            max_failures += STORM_MARGIN * self.run.ended.seconds.ceil() as usize;
        }

        let failed = self.run.recording.failed_calls();
        if failed <= max_failures {
            return None;
        }

        let text = format!("{failed} failed calls for {}", pluralize(server.request_count, "request"));
        Some(Verdict::finding(RunResult::Storm, Difference::new(text, "too many calls")))
    }
}
