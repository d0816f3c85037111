//! Explains why a program keeps failing. Its mistake is code that is missing, so the state in which it's
//! stuck says more than the call at which the fault began.

use super::calls::MIN_LOOP_CALLS;
use super::cause::{Diagnosis, Mistake};
use super::location::Location;
use super::place::Place;
use super::{Case, Verdict};
use crate::catalog::Loss;
use crate::recording::RecordedCall;
use crate::{Exit, FailedRequest, RunResult, ServerRun, functions};

/// A request has run into its own timeout if it fails after three times the usual time, and these seconds.
const OWN_TIMEOUT: f64 = 0.8;
/// So many of a command's first failures are searched for one that recurs.
const MAX_CANDIDATES: usize = 50;

/// What a program does once the fault is over.
pub(super) struct Stall<'a> {
    /// The first of the calls that keep failing.
    pub(super) failure: Option<&'a RecordedCall>,
    makes_calls: bool,
}

impl Case<'_> {
    pub(super) fn stall(&self) -> Stall<'_> {
        let Some(server) = &self.run.server else {
            let failures: Vec<_> = self.new_failures().skip(1).collect();
            let latest = &failures[failures.len() / 2..];
            let failure = failures
                .iter()
                .take(MAX_CANDIDATES)
                .find(|call| latest.iter().any(|other| is_same_failure(call, other)));
            return Stall { failure: failure.copied(), makes_calls: true };
        };
        let requests = &server.latest_failures;
        let during = |request: &FailedRequest| {
            let bytes = request.calls.clone();
            self.new_failures().filter(move |call| bytes.contains(&call.offset))
        };
        // A timer or another thread can add calls to single requests.
        let recurs = |call: &&RecordedCall| {
            requests.iter().all(|request| during(request).any(|other| is_same_failure(call, other)))
        };
        let has_calls = |request: &FailedRequest| {
            self.since_fault().iter().any(|call| request.calls.contains(&call.offset))
        };
        Stall {
            failure: requests.last().and_then(|last| during(last).find(recurs)),
            makes_calls: !requests.is_empty() && requests.iter().all(has_calls),
        }
    }

    /// Also gives a server's verdict its reason, and corrects its result if the server hangs.
    pub(super) fn diagnose_stall<'a>(&'a self, stall: &Stall<'a>, verdict: &mut Verdict) -> Diagnosis<'a> {
        let Some(server) = &self.run.server else { return self.missing_recovery(stall) };
        let calls = &self.run.recording.calls;
        let last = calls.iter().rfind(|call| !functions::closes(&call.function));
        let last = last
            .map(|call| format!("; its last call is {} ({})", call.function, call.result))
            .unwrap_or_default();
        let (diagnosis, evidence) = if let Some(hang) = self.server_hang(server, stall) {
            verdict.result = RunResult::Hang;
            let sent = server.latest_failures.last().map_or(u64::MAX, |request| request.calls.start);
            let diagnosis = match self.new_failures().filter(|call| call.offset >= sent).count() {
                MIN_LOOP_CALLS.. => self.endless_retry(),
                _ => self.deadlock(self.new_failures().last().or(self.culprit(RunResult::Hang))),
            };
            (diagnosis, format!("{hang}{last}"))
        } else {
            let which = if verdict.is_uncertain { "some requests" } else { "every request" };
            let evidence = match stall.failure {
                Some(call) => format!("{} returns {} for {which}", call.function, call.result),
                None if stall.makes_calls => format!("its calls succeed, but requests fail{last}"),
                None => format!("requests fail, and it makes no more calls for them{last}"),
            };
            (self.missing_recovery(stall), evidence)
        };
        let reason = format!("{}: {evidence}", diagnosis.title);
        verdict.differences.insert(0, std::mem::replace(&mut verdict.reason, reason));
        diagnosis
    }

    /// Says how a server hangs. Returns `None` if it refuses requests promptly.
    fn server_hang(&self, server: &ServerRun, stall: &Stall<'_>) -> Option<&'static str> {
        let usual = self.baseline.server.as_ref()?;
        if usual.is_listening && !server.is_listening && server.ready_after.is_none() && !stall.makes_calls {
            return Some("the server never got ready");
        }
        let times_out = !stall.makes_calls && self.times_out(server);
        (times_out || matches!(self.run.ended.exit, Exit::Stopped(_))).then_some("requests get no response")
    }

    /// Reports whether the latest failed requests have all run into the request command's own timeout.
    pub(super) fn times_out(&self, server: &ServerRun) -> bool {
        let Some(usual) = &self.baseline.server else { return false };
        let fastest = server.latest_failures.iter().map(|request| request.seconds).reduce(f64::min);
        fastest > Some(3.0 * usual.request_seconds + OWN_TIMEOUT)
    }

    fn missing_recovery<'a>(&'a self, stall: &Stall<'a>) -> Diagnosis<'a> {
        let first = self.new_failures().next().or(self.since_fault().first());
        let code = stall.failure.map(|call| call.result.as_str());
        if code == Some("CKR_OPERATION_ACTIVE") {
            return self.at_call(
                Mistake::ActiveOperation,
                "leaves the operation active after a failed",
                first,
            );
        }
        let state = match stall.failure {
            Some(call) => {
                let mut location = self.locate(Some(call), Place::of_call).without_lines();
                location.append(&format!(" {}", call.result));
                location
            }
            None if stall.makes_calls => Location::named("calls succeed"),
            None => Location::named("no calls"),
        };
        let (mistake, title, mut location) = match self.missing_step(stall) {
            Some("C_Login") if self.has_new_session() => {
                (Mistake::NoReconnect, "reconnects without C_Login".to_owned(), Location::named(""))
            }
            Some("C_Login") => (Mistake::NoReconnect, "never reconnects".to_owned(), Location::named("")),
            Some(step) => {
                (Mistake::PartialReconnect, format!("reconnects without {step}"), Location::named(step))
            }
            None if self.plan.at_start => (Mistake::FailedStart, "starts without its key".to_owned(), state),
            None if self.tries_to_reconnect()
                && stall.failure.is_some_and(RecordedCall::names_missing_object) =>
            {
                (Mistake::StaleState, "keeps an old handle after reconnecting".to_owned(), state)
            }
            None => (Mistake::StaleState, "never recovers from an error".to_owned(), state),
        };
        if self.run.server.is_none() {
            // A script can run several programs with the same mistake.
            location.append(&first.map(RecordedCall::program_name).unwrap_or_default());
        }
        Diagnosis { mistake, title, location, call: stall.failure.or(first) }
    }

    /// Returns the function that a program needs after losing its login, and never tries.
    fn missing_step(&self, stall: &Stall<'_>) -> Option<&'static str> {
        // A program that has given up does so after an outage, too.
        if !self.failure.disconnects() || !stall.makes_calls || self.tried_too_early() {
            return None;
        }
        let step = match self.failure.loss {
            _ if !self.tries_to_reconnect() => "C_Login",
            Some(Loss::Connection) => "C_Initialize",
            Some(Loss::Login) => "C_Login",
            _ if self.tries("C_OpenSession") => "C_Login",
            _ => "C_OpenSession",
        };
        (!self.tries(step)).then_some(step)
    }

    /// Reports whether the program has reacted to the loss of its login.
    pub(super) fn tries_to_reconnect(&self) -> bool {
        self.failure.disconnects() && (self.tries("C_Login") || self.tries("C_Initialize"))
    }

    fn has_new_session(&self) -> bool {
        self.since_fault().iter().any(|call| call.function == "C_OpenSession" && call.is_ok())
    }

    /// Reports whether the last attempt to open a session came while the token was still removed.
    fn tried_too_early(&self) -> bool {
        let last = self.since_fault().iter().rfind(|call| call.function == "C_OpenSession");
        last.is_some_and(|call| call.result == "CKR_TOKEN_NOT_PRESENT")
    }

    /// Reports whether the process that met the fault calls a function afterward. A new process always does.
    fn tries(&self, function: &str) -> bool {
        let calls = self.since_fault();
        calls.iter().any(|call| call.process == calls[0].process && call.function.starts_with(function))
    }
}

fn is_same_failure(one: &RecordedCall, other: &RecordedCall) -> bool {
    one.function == other.function && one.result == other.result
}
