//! The rules for runs in which no call fails: many requests, or calls that overlap.

use super::cause::{Diagnosis, Mistake};
use super::location::Location;
use super::{Case, Verdict, failed_check, judge_command};
use crate::baseline::Difference;
use crate::caller_rules::RuleChecker;
use crate::recording::{Leak, RecordedCall};
use crate::report::count;
use crate::{Exit, Expect, Limit, Load, RunResult, ServerRun, functions};

/// The rule for a count that grows with the requests.
const LEAKS: &str = "it leaks";
/// The rule for a server that fails after some requests, although its calls show no reason.
const WEARS_OUT: &str = "it wears out";
/// The rule for a failure that overlapping calls explain.
const RACES: &str = "it races";

impl Case<'_> {
    pub(super) fn judge_load(&self, load: Load) -> Verdict {
        let mut verdict = match &self.run.server {
            Some(server) => self.crash().unwrap_or_else(|| self.judge_requests(load, server)),
            None => self.judge_threads(),
        };

        // They explain a race, and would only repeat it as hints.
        let broken = RuleChecker::check(&self.run.recording, Some(self.run.fault_line));
        if load == Load::Parallel && verdict.rule.is_some() {
            verdict.differences.extend(broken.iter().map(ToString::to_string));
        } else {
            verdict.broken_rules = broken;
        }
        verdict
    }

    /// Judges a command whose calls were delayed.
    fn judge_threads(&self) -> Verdict {
        if self.fault().is_none() {
            return Verdict::harmless(RunResult::NotReached, String::new());
        }

        let verdict = judge_command(self, Expect::Clean);
        match self.race() {
            Some(call) if verdict.result == RunResult::Error => Verdict::of_rule(
                RunResult::Error,
                format!("{}, and {}", verdict.reason, evidence(call)),
                RACES,
            ),
            _ => verdict,
        }
    }

    fn judge_requests(&self, load: Load, server: &ServerRun) -> Verdict {
        let exit = self.run.ended.exit;
        if server.ready_after.is_none() {
            return Verdict::harmless(RunResult::NotReached, "the server didn't get ready".to_owned());
        }
        if matches!(exit, Exit::Stopped(limit) if limit != Limit::Time) {
            return Verdict::harmless(
                RunResult::NotReached,
                "the requests exceed a limit of the run".to_owned(),
            );
        }

        let failure = self.request_failure(load, server);
        // Under overlapping requests a pool grows in few steps, which only tells something with a failure.
        if let Some(leak) = self.leak()
            && (load == Load::Repeated || (failure.is_some() && self.race().is_none()))
        {
            let [first, second, last] = leak.counts;
            let then = failure.map(|failure| format!(", and then {failure}")).unwrap_or_default();
            let reason =
                format!("it holds {first}, {second} and {last} after each third of its requests{then}");
            return Verdict::of_rule(RunResult::Leak, reason, LEAKS);
        }

        let Some(failure) = failure else { return Verdict::harmless(RunResult::Survived, String::new()) };
        let result = if self.hangs(server) { RunResult::Hang } else { RunResult::Error };
        match (load, self.race()) {
            (Load::Parallel, Some(call)) => {
                Verdict::of_rule(result, format!("{failure}, and {}", evidence(call)), RACES)
            }
            _ if server.exit == Some(Exit::Code(0)) => not_tried(&failure, "It must keep running."),
            (Load::Parallel, None) if result != RunResult::Hang => not_tried(
                &failure,
                "The server's calls show no race, so the request command may be unable to run twice at once.",
            ),
            _ => Verdict {
                is_uncertain: result == RunResult::Error,
                ..Verdict::of_rule(result, failure, WEARS_OUT)
            },
        }
    }

    /// Says how the requests have failed, if they have.
    fn request_failure(&self, load: Load, server: &ServerRun) -> Option<String> {
        let served = count(server.served.len(), "request");
        Some(match (load, server.exit) {
            (Load::Repeated, Some(exit)) => format!("the server ends with {exit} after {served}"),
            (Load::Parallel, Some(exit)) => format!("the server ends with {exit} when requests overlap"),
            _ if server.failed == 0 => failed_check(self.run.check.as_ref())?.text,
            (Load::Repeated, _) if self.hangs(server) => format!("a request gets no response after {served}"),
            (Load::Parallel, _) if self.hangs(server) => {
                "requests get no response after they have overlapped".to_owned()
            }
            (Load::Repeated, _) => format!("a request fails ({}) after {served}", self.run.ended.exit),
            (Load::Parallel, _) => "requests fail when they overlap".to_owned(),
        })
    }

    /// Reports whether the last request, which ran alone, timed out.
    fn hangs(&self, server: &ServerRun) -> bool {
        server.exit.is_none() && (matches!(self.run.ended.exit, Exit::Stopped(_)) || self.times_out(server))
    }

    fn leak(&self) -> Option<Leak<'_>> {
        self.run.recording.leak(&self.run.server.as_ref()?.served)
    }

    /// Returns the first call that has met the state of another thread, and doesn't in the baseline. Errors
    /// about data don't count, because two request commands can mix up their files.
    fn race(&self) -> Option<&RecordedCall> {
        let recording = &self.run.recording;
        let calls = recording.during(&(recording.ready_at..u64::MAX));
        let objects_stay = !self.baseline.requests.creates_token_objects;

        let is_race = |at: usize, call: &RecordedCall| match call.result.as_str() {
            "CKR_USER_ALREADY_LOGGED_IN" => gives_up_session(&calls[at..]),
            "CKR_USER_NOT_LOGGED_IN" => true,
            _ if call.names_missing_object() => objects_stay,
            _ => call.blames_caller(),
        };
        let error = calls.iter().enumerate().find(|(at, call)| {
            is_race(*at, call) && !functions::closes(&call.function) && !self.baseline.has_result_of(call)
        });

        let mut empty = recording.empty_searches().filter(|call| call.offset >= recording.ready_at);
        let empty = empty.find(|call| objects_stay && !self.baseline.empty_searches.contains(&call.site()));
        error.map(|(_, call)| call).or(empty)
    }

    /// Returns the mistake. Which call loses a race is chance, so only a leak and a crash have a place.
    pub(super) fn diagnose_load(&self, load: Load, verdict: &Verdict, rule: &str) -> Diagnosis<'_> {
        if let (LEAKS, Some(Leak { resource, call, .. })) = (rule, self.leak()) {
            return self.at_call(Mistake::Leak, &format!("leaks {}s from", resource.noun()), call);
        }

        let title = match load {
            Load::Repeated => "doesn't survive many requests",
            Load::Parallel => "isn't thread-safe",
        };
        let mistake = match load {
            _ if verdict.result == RunResult::Crash => Mistake::Crash,
            Load::Parallel if rule != WEARS_OUT => Mistake::Race,
            Load::Repeated | Load::Parallel => Mistake::Exhaustion,
        };
        let crash = if load == Load::Repeated { self.crash_location() } else { None };
        let location = crash.unwrap_or_else(|| Location::named("under load"));
        Diagnosis {
            mistake,
            title: title.to_owned(),
            location,
            call: self.race().map(|loser| self.race_cause(loser)),
        }
    }

    /// Returns the call of another thread that has ended the login, if that is why a call lost a race.
    fn race_cause<'a>(&'a self, loser: &'a RecordedCall) -> &'a RecordedCall {
        // Without a login, private keys are invisible.
        if loser.result != "CKR_USER_NOT_LOGGED_IN" && !loser.is_ok() && !loser.names_missing_object() {
            return loser;
        }

        let earlier = self.run.recording.during(&(0..loser.offset)).iter();
        let mut logouts = earlier.filter(|call| call.function == "C_Logout" && call.is_ok());
        logouts.rfind(|call| call.process == loser.process && call.thread != loser.thread).unwrap_or(loser)
    }
}

impl Verdict {
    fn of_rule(result: RunResult, reason: String, rule: &str) -> Self {
        Self::finding(result, "", vec![Difference::new(reason, rule)]).expect("there is a difference")
    }
}

/// Returns the verdict on requests whose failure may not be the server's mistake.
fn not_tried(failure: &str, why: &str) -> Verdict {
    let note = format!("A plan with more requests isn't judged: {failure}. {why}");
    Verdict { note: Some(note), ..Verdict::harmless(RunResult::NotReached, failure.to_owned()) }
}

fn evidence(call: &RecordedCall) -> String {
    if call.is_ok() {
        format!("{} finds nothing", call.function)
    } else {
        format!("{} returns {}", call.function, call.result)
    }
}

/// Reports whether the session of the first call does nothing more.
fn gives_up_session(calls: &[RecordedCall]) -> bool {
    let session = (calls[0].process, calls[0].arguments.session);
    let mut later = calls[1..].iter().filter(|call| (call.process, call.arguments.session) == session);
    later.next().is_none_or(|call| functions::closes(&call.function))
}
