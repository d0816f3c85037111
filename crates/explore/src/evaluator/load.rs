//! The rules for the plans `repeated` and `parallel`, which add load but fail no call.
//!
//! `repeated` sends a server many requests in a row, to expose leaks. `parallel` makes requests or threads
//! overlap, to expose races. Both are compared with the *baseline*, the behavior without a fault or load.

use strongroom_model::Function;
use strongroom_text::format::pluralize;

use super::cause::{Diagnosis, Mistake};
use super::location::Location;
use super::{Evaluator, Verdict, failed_check};
use crate::baseline::Difference;
use crate::caller_rules::RuleChecker;
use crate::recording::{Leak, RecordedCall};
use crate::{Exit, Expect, Load, RunResult, ServerRun};

/// The [`Difference::rule`] for sessions or session objects that accumulate with each request.
const LEAK_RULE: &str = "it leaks";
/// The [`Difference::rule`] for a server that fails after some requests, although its calls show no reason.
const EXHAUSTION_RULE: &str = "it wears out";
/// The [`Difference::rule`] for a failure that overlapping calls explain.
const RACE_RULE: &str = "it races";

impl Evaluator<'_> {
    pub(super) fn evaluate_load(&self, load: Load) -> Verdict {
        let mut verdict = match &self.run.server {
            Some(server) => self.detect_crash().unwrap_or_else(|| self.evaluate_requests(load, server)),
            None => self.evaluate_threads(),
        };

        // Violations of PKCS#11's rules for callers normally become hints. If `parallel` has a finding, they
        // help to explain it, so they are listed with the finding instead.
        let broken_rules = RuleChecker::check_with_delays(&self.run.recording, self.run.fault_line);
        if load == Load::Parallel && verdict.is_pending_finding() {
            verdict.differences.extend(broken_rules.iter().map(ToString::to_string));
        } else {
            verdict.broken_rules = broken_rules;
        }
        verdict
    }

    /// Evaluates a command whose calls were delayed to make its threads overlap.
    fn evaluate_threads(&self) -> Verdict {
        if self.fault_index().is_none() {
            return Verdict::harmless(RunResult::NotReached, String::new());
        }

        let verdict = self.evaluate_command(Expect::Clean);
        if verdict.result == RunResult::Error
            && let Some(loser) = self.race_loser()
        {
            return race_finding(RunResult::Error, &verdict.reason, loser);
        }
        verdict
    }

    /// Evaluates a server that received repeated or overlapping requests.
    fn evaluate_requests(&self, load: Load, server: &ServerRun) -> Verdict {
        if server.ready_after.is_none() {
            return Verdict::harmless(RunResult::NotReached, "the server didn't become ready".to_owned());
        }
        if self.run.ended.exit.exceeded_size_limit() {
            let reason = "the requests exceed the run's limit on calls, output or files".to_owned();
            return Verdict::harmless(RunResult::NotReached, reason);
        }

        // Overlapping requests make a pool grow in a few large steps, which looks like a leak. So under
        // `parallel`, growth only counts if requests also fail, and if no race explains their failure.
        let failure = self.describe_request_failure(load, server);
        if let Some(leak) = self.find_leak()
            && (load == Load::Repeated || (failure.is_some() && self.race_loser().is_none()))
        {
            return leak_finding(&leak, failure.as_deref());
        }

        let Some(failure) = failure else { return Verdict::harmless(RunResult::Survived, String::new()) };
        let result = if self.request_hangs(server) { RunResult::Hang } else { RunResult::Error };
        if load == Load::Parallel
            && let Some(loser) = self.race_loser()
        {
            return race_finding(result, &failure, loser);
        }

        if server.exit == Some(Exit::Code(0)) {
            return inconclusive(&failure, "The server must keep running.");
        }
        if load == Load::Parallel && result != RunResult::Hang {
            return inconclusive(
                &failure,
                "The server's calls show no race, so the request command may be unable to run twice at once.",
            );
        }

        let difference = Difference::new(failure, EXHAUSTION_RULE).uncertain_if(result == RunResult::Error);
        Verdict::finding(result, difference)
    }

    /// Describes how the server failed. Returns `None` if all requests and `--check` succeeded.
    fn describe_request_failure(&self, load: Load, server: &ServerRun) -> Option<String> {
        let served = pluralize(server.served.len(), "request");
        if let Some(exit) = server.exit {
            return Some(match load {
                Load::Repeated => format!("the server terminates with {exit} after {served}"),
                Load::Parallel => format!("the server terminates with {exit} when requests overlap"),
            });
        }
        if server.failure_count == 0 {
            return failed_check(self.run.check.as_ref()).map(|difference| difference.text);
        }

        let hangs = self.request_hangs(server);
        Some(match load {
            Load::Repeated if hangs => format!("a request gets no response after {served}"),
            Load::Repeated => format!("a request fails ({}) after {served}", self.run.ended.exit),
            Load::Parallel if hangs => "requests get no response after they have overlapped".to_owned(),
            Load::Parallel => "requests fail when they overlap".to_owned(),
        })
    }

    /// Reports whether the last request timed out. A failed batch of concurrent requests is followed by a
    /// single request, so the timeout isn't just the effect of the overlap.
    fn request_hangs(&self, server: &ServerRun) -> bool {
        server.exit.is_none() && (self.run.ended.exit.is_stopped() || self.requests_time_out(server))
    }

    fn find_leak(&self) -> Option<Leak<'_>> {
        self.run.recording.find_leak(&self.run.server.as_ref()?.served)
    }

    /// Returns the first call that lost a race with another thread. The evidence is an error or an empty
    /// search that the baseline doesn't have.
    ///
    /// Errors about the data, such as an invalid signature, don't count. They can come from two concurrent
    /// request commands that overwrite the same file.
    fn race_loser(&self) -> Option<&RecordedCall> {
        let recording = &self.run.recording;
        // If requests create token objects, one request may legitimately destroy the objects of another. An
        // invalid handle or an empty search then doesn't prove a race, so both are ignored.
        let objects_are_stable = !self.baseline.requests.creates_token_objects;

        let calls = recording.since_ready();
        for (index, call) in calls.iter().enumerate() {
            let is_race = match call.result.as_str() {
                // This code is normal for concurrent logins. It only matters if the program then gives up.
                "CKR_USER_ALREADY_LOGGED_IN" => abandons_session(call, &calls[index + 1..]),
                "CKR_USER_NOT_LOGGED_IN" => true,
                _ if call.has_invalid_object_handle() => objects_are_stable,
                _ => call.is_caller_error(),
            };
            if is_race && !call.is_cleanup() && !self.baseline.expects_error(call) {
                return Some(call);
            }
        }

        if !objects_are_stable {
            return None;
        }
        recording.empty_searches().find(|call| {
            call.offset >= recording.ready_at && !self.baseline.empty_searches.contains(&call.site())
        })
    }

    /// Diagnoses a finding under load. Only a leak and a crash under `repeated` are located in the code. A
    /// race isn't, because chance decides which call loses.
    pub(super) fn diagnose_load(&self, load: Load, verdict: &Verdict, rule: &str) -> Diagnosis<'_> {
        if rule == LEAK_RULE
            && let Some(Leak { resource, call, .. }) = self.find_leak()
        {
            return self.blame_call(Mistake::Leak, &format!("leaks {}s from", resource.noun()), call);
        }

        let mistake = if verdict.result == RunResult::Crash {
            Mistake::Crash
        } else if load == Load::Parallel && rule != EXHAUSTION_RULE {
            Mistake::Race
        } else {
            Mistake::Exhaustion
        };
        let (title, location) = match load {
            Load::Repeated => ("doesn't survive many requests", self.crash_location()),
            Load::Parallel => ("isn't thread-safe", None),
        };

        Diagnosis {
            mistake,
            title: title.to_owned(),
            location: location.unwrap_or_else(|| Location::named("under load")),
            call: self.race_loser().map(|loser| self.interfering_logout(loser).unwrap_or(loser)),
        }
    }

    /// Returns another thread's `C_Logout`, if that call explains why `loser` lost a race.
    fn interfering_logout(&self, loser: &RecordedCall) -> Option<&RecordedCall> {
        // A logout also hides private keys, so it can explain an invalid handle or an empty search, too.
        // `is_ok` detects the empty search, the only successful call that counts as losing a race.
        let fits_logout =
            loser.result == "CKR_USER_NOT_LOGGED_IN" || loser.is_ok() || loser.has_invalid_object_handle();
        if !fits_logout {
            return None;
        }

        let earlier = self.run.recording.during(&(0..loser.offset)).iter();
        let mut logouts = earlier.filter(|call| call.is(Function::C_Logout) && call.is_ok());
        logouts.rfind(|call| call.process == loser.process && call.thread != loser.thread)
    }
}

fn leak_finding(leak: &Leak<'_>, failure: Option<&str>) -> Verdict {
    let [first, second, last] = leak.counts;
    let then = failure.map(|failure| format!(", and then {failure}")).unwrap_or_default();
    let reason = format!(
        "it holds {first}, {second} and {last} after one third, two thirds and all of its requests{then}"
    );
    Verdict::finding(RunResult::Leak, Difference::new(reason, LEAK_RULE))
}

fn race_finding(result: RunResult, failure: &str, loser: &RecordedCall) -> Verdict {
    let evidence = if loser.is_ok() {
        format!("{} finds nothing", loser.function)
    } else {
        format!("{} returns {}", loser.function, loser.result)
    };
    Verdict::finding(result, Difference::new(format!("{failure}, and {evidence}"), RACE_RULE))
}

/// Returns the verdict for requests whose failure may not be the server's fault.
fn inconclusive(failure: &str, explanation: &str) -> Verdict {
    let note = format!("A load test is inconclusive: {failure}. {explanation}");
    Verdict { note: Some(note), ..Verdict::harmless(RunResult::NotReached, failure.to_owned()) }
}

/// Reports whether the program stops using the session of `call`: its next call, if any, is a cleanup step.
fn abandons_session(call: &RecordedCall, later_calls: &[RecordedCall]) -> bool {
    let next = later_calls.iter().find(|later| later.session_id() == call.session_id());
    next.is_none_or(RecordedCall::is_cleanup)
}
