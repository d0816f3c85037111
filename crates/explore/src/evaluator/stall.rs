//! Diagnoses a *stall*: a program that keeps failing after the fault has ended.
//!
//! The mistake is missing recovery code, so the state in which the program is stuck identifies the mistake
//! better than the call that the fault happened to hit.

use strongroom_model::Function::{self, C_Initialize, C_Login, C_OpenSession};

use super::calls::MIN_LOOP_CALLS;
use super::cause::{Diagnosis, Mistake};
use super::location::Location;
use super::place::Place;
use super::{Evaluator, Verdict};
use crate::catalog::Loss;
use crate::recording::RecordedCall;
use crate::{FailedRequest, RunResult, ServerRun};

/// A failed request is assumed to have hit its own timeout if it took this many times as long as a request
/// without a fault, plus [`TIMEOUT_MARGIN_SECONDS`].
const TIMEOUT_FACTOR: f64 = 3.0;
const TIMEOUT_MARGIN_SECONDS: f64 = 0.8;
/// The maximum number of failed calls that are searched for a recurring one, to avoid quadratic time.
const MAX_CANDIDATES: usize = 50;

/// How a program behaves after the fault has ended.
pub(super) struct Stall<'a> {
    /// The first call that keeps failing with the same return code.
    pub(super) recurring_failure: Option<&'a RecordedCall>,
    /// Whether the program still makes calls. For a server, this means during each of its latest failed
    /// requests.
    makes_calls: bool,
}

impl Evaluator<'_> {
    pub(super) fn stall(&self) -> Stall<'_> {
        match &self.run.server {
            Some(server) => self.server_stall(&server.latest_failures),
            None => self.command_stall(),
        }
    }

    /// Looks for a failed call after the injected one whose error recurs in the second half of all failed
    /// calls.
    fn command_stall(&self) -> Stall<'_> {
        let failures: Vec<_> = self.new_failures().skip(1).collect();
        let second_half = &failures[failures.len() / 2..];

        let mut candidates = failures.iter().copied().take(MAX_CANDIDATES);
        let recurring_failure =
            candidates.find(|call| second_half.iter().any(|later| is_same_failure(call, later)));
        Stall { recurring_failure, makes_calls: true }
    }

    /// Looks for a failure that occurs in each of the failed `requests`. One request isn't enough, because a
    /// timer or another thread can add unrelated calls to it.
    fn server_stall<'a>(&'a self, requests: &'a [FailedRequest]) -> Stall<'a> {
        let Some(last_request) = requests.last() else {
            return Stall { recurring_failure: None, makes_calls: false };
        };

        let recurring_failure = self.failures_during(last_request).find(|call| {
            requests
                .iter()
                .all(|request| self.failures_during(request).any(|other| is_same_failure(call, other)))
        });
        let makes_calls = requests
            .iter()
            .all(|request| self.since_fault().iter().any(|call| request.calls.contains(&call.offset)));
        Stall { recurring_failure, makes_calls }
    }

    fn failures_during<'a>(&'a self, request: &'a FailedRequest) -> impl Iterator<Item = &'a RecordedCall> {
        self.new_failures().filter(|call| request.calls.contains(&call.offset))
    }

    /// Diagnoses a stall. For a server, this also replaces the verdict's reason with a more specific one, and
    /// changes the result to `hang` if the server doesn't respond.
    pub(super) fn diagnose_stall<'a>(&'a self, stall: &Stall<'a>, verdict: &mut Verdict) -> Diagnosis<'a> {
        let Some(server) = &self.run.server else { return self.missing_recovery(stall) };

        let last_call = match self.run.recording.calls.iter().rfind(|call| !call.is_cleanup()) {
            Some(call) => format!("; its last call is {} ({})", call.function, call.result),
            None => String::new(),
        };

        let (diagnosis, evidence) = if let Some(hang) = self.describe_server_hang(server, stall) {
            verdict.result = RunResult::Hang;
            (self.diagnose_server_hang(server), format!("{hang}{last_call}"))
        } else {
            // The verdict of a server that stays down is uncertain if some of its requests still succeed.
            let requests = if verdict.is_uncertain { "some requests" } else { "every request" };
            let evidence = match stall.recurring_failure {
                Some(call) => format!("{} returns {} for {requests}", call.function, call.result),
                None if stall.makes_calls => format!("its calls succeed, but requests fail{last_call}"),
                None => format!("requests fail, and the server no longer makes calls for them{last_call}"),
            };
            (self.missing_recovery(stall), evidence)
        };

        let general_reason =
            std::mem::replace(&mut verdict.reason, format!("{}: {evidence}", diagnosis.title));
        verdict.differences.insert(0, general_reason);
        diagnosis
    }

    /// Describes how a server hangs. Returns `None` if the server rejects requests promptly.
    fn describe_server_hang(&self, server: &ServerRun, stall: &Stall<'_>) -> Option<&'static str> {
        let baseline = self.baseline.server.as_ref()?;

        // If the server binds its port without a fault, but hasn't in this run, it's stuck in its startup.
        let never_listened = baseline.is_listening && !server.is_listening && server.ready_after.is_none();
        if never_listened && !stall.makes_calls {
            return Some("the server never became ready");
        }
        if self.run.ended.exit.is_stopped() || (!stall.makes_calls && self.requests_time_out(server)) {
            return Some("requests get no response");
        }
        None
    }

    /// Distinguishes an endless retry loop from a deadlock. In a retry loop, calls have kept failing since
    /// the last request started.
    fn diagnose_server_hang(&self, server: &ServerRun) -> Diagnosis<'_> {
        let request_start = server.latest_failures.last().map_or(u64::MAX, |request| request.calls.start);
        let failures = self.new_failures().filter(|call| call.offset >= request_start).count();
        if failures >= MIN_LOOP_CALLS {
            return self.endless_retry();
        }
        self.deadlock(self.new_failures().last().or(self.culprit(RunResult::Hang)))
    }

    /// Reports whether the latest failed requests were all so slow that they probably hit the request
    /// command's own timeout.
    pub(super) fn requests_time_out(&self, server: &ServerRun) -> bool {
        let Some(baseline) = &self.baseline.server else { return false };
        let fastest = server.latest_failures.iter().map(|request| request.seconds).reduce(f64::min);
        fastest.is_some_and(|seconds| {
            seconds > TIMEOUT_FACTOR * baseline.request_seconds + TIMEOUT_MARGIN_SECONDS
        })
    }

    /// Determines which recovery step is missing from the program.
    fn missing_recovery<'a>(&'a self, stall: &Stall<'a>) -> Diagnosis<'a> {
        let first_failure = self.new_failures().next().or(self.since_fault().first());
        if stall.recurring_failure.is_some_and(|call| call.result == "CKR_OPERATION_ACTIVE") {
            let title_prefix = "leaves the operation active after a failed";
            return self.blame_call(Mistake::ActiveOperation, title_prefix, first_failure);
        }

        let (mistake, title, mut location) = match self.missing_reconnect_step(stall) {
            // The location is empty, because a program has this mistake only once, whichever call fails.
            Some(C_Login) => {
                let title =
                    if self.has_new_session() { "reconnects without C_Login" } else { "never reconnects" };
                (Mistake::NoReconnect, title.to_owned(), Location::named(""))
            }
            Some(step) => (
                Mistake::PartialReconnect,
                format!("reconnects without {step}"),
                Location::named(step.name()),
            ),
            None => {
                let (mistake, title) = self.classify_stuck_state(stall);
                (mistake, title.to_owned(), self.stuck_state_location(stall))
            }
        };

        // A script can run several programs with the same mistake. Add the program's name, so that each
        // program gets its own finding.
        if self.run.server.is_none() {
            location.append(&first_failure.map(RecordedCall::program_name).unwrap_or_default());
        }
        Diagnosis { mistake, title, location, call: stall.recurring_failure.or(first_failure) }
    }

    /// Returns the mistake and its title for a stall that no missing reconnect step explains.
    fn classify_stuck_state(&self, stall: &Stall<'_>) -> (Mistake, &'static str) {
        if self.plan.at_start {
            (Mistake::FailedStart, "starts without its key")
        } else if self.tries_to_reconnect()
            && stall.recurring_failure.is_some_and(RecordedCall::has_invalid_object_handle)
        {
            (Mistake::StaleState, "keeps an old handle after reconnecting")
        } else {
            (Mistake::StaleState, "never recovers from an error")
        }
    }

    /// Identifies a stall by the call and the return code that keep recurring.
    fn stuck_state_location(&self, stall: &Stall<'_>) -> Location {
        match stall.recurring_failure {
            Some(call) => {
                let mut location = self.locate(Some(call), Place::for_call).without_lines();
                location.append(&format!(" {}", call.result));
                location
            }
            None if stall.makes_calls => Location::named("calls succeed"),
            None => Location::named("no calls"),
        }
    }

    /// Returns the function that the program must call after losing its login, but doesn't. Returns `C_Login`
    /// if the program makes no attempt to reconnect.
    fn missing_reconnect_step(&self, stall: &Stall<'_>) -> Option<Function> {
        // Blame no step if the program stops calling, or gives up while the token is still removed. Such a
        // program would stay down after any outage, even one that keeps its login.
        if !self.fault_spec.ends_login() || !stall.makes_calls || self.gave_up_too_early() {
            return None;
        }
        if !self.tries_to_reconnect() {
            return Some(C_Login);
        }

        let step = match self.fault_spec.loss {
            Some(Loss::Connection) => C_Initialize,
            Some(Loss::Login) => C_Login,
            // The program lost its sessions, so it needs a new session first, and then a login.
            _ if self.attempts_step(C_OpenSession) => C_Login,
            _ => C_OpenSession,
        };
        if self.attempts_step(step) { None } else { Some(step) }
    }

    /// Reports whether the program lost its login, and then logged in or initialized the module again.
    pub(super) fn tries_to_reconnect(&self) -> bool {
        self.fault_spec.ends_login() && (self.attempts_step(C_Login) || self.attempts_step(C_Initialize))
    }

    fn has_new_session(&self) -> bool {
        self.since_fault().iter().any(|call| call.is(C_OpenSession) && call.is_ok())
    }

    /// Reports whether the program's last attempt to open a session came while the token was still removed.
    fn gave_up_too_early(&self) -> bool {
        let last_attempt = self.since_fault().iter().rfind(|call| call.is(C_OpenSession));
        last_attempt.is_some_and(|call| call.result == "CKR_TOKEN_NOT_PRESENT")
    }

    /// Reports whether the process that the fault hit calls `step` afterward. Other processes don't count,
    /// because every new process takes these steps. `C_LoginUser` counts as `C_Login`.
    fn attempts_step(&self, step: Function) -> bool {
        let calls = self.since_fault();
        calls
            .iter()
            .filter(|call| call.process == calls[0].process)
            .filter_map(RecordedCall::pkcs11_function)
            .any(|function| function == step || (function.logs_in() && step.logs_in()))
    }
}

fn is_same_failure(left: &RecordedCall, right: &RecordedCall) -> bool {
    left.function == right.function && left.result == right.result
}
