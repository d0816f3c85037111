//! Decides what a run shows. The first rule that fits decides.
//!
//! One false alarm costs more trust than a missed fault. So a rule only fits if no correct program would behave in this way.

mod calls;
mod server;
mod state;

use serde::{Deserialize, Serialize};

use crate::baseline::{Difference, Strictness};
use crate::report::duration;
use crate::{Baseline, Crash, Ended, Exit, FailureKind, Limit, Observation, Plan, RunResult, Stack, digest};

/// What runtimes and shells print about a crash. A test runner or a script hides the signal.
const CRASH_MESSAGES: [&str; 11] = [
    "Segmentation fault",
    "core dumped",
    "SIGSEGV",
    "A fatal error has been detected by the Java Runtime",
    "Fatal Python error",
    "panic: runtime error",
    "double free",
    "free(): invalid",
    "stack smashing detected",
    "terminate called",
    "ERROR: AddressSanitizer",
];

/// What the command must do when a call fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Expect {
    /// It may fail, but nothing may be wrong or left.
    Clean,
    /// It must succeed, as long as an HSM answers.
    Success,
}

/// What a run shows.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Verdict {
    /// The result.
    pub result: RunResult,
    /// Why, as a clause.
    pub reason: String,
    /// Names what goes wrong and where, if the run is a finding. Runs with the same cause are one finding.
    pub cause: Option<String>,
    /// Whether chance can explain the result, so that one repetition isn't enough.
    pub is_uncertain: bool,
    /// The differences from the baseline that the reason doesn't name.
    pub differences: Vec<String>,
    /// A sentence about something that is suspicious, but no finding. It has no period.
    pub hint: Option<String>,
    /// The stack of the call whose failure the program has mishandled.
    pub stack: Stack,
    /// The stack of the crash.
    pub crash_stack: Stack,
}

/// A run, and what the rules compare it with.
struct Case<'a> {
    baseline: &'a Baseline,
    plan: &'a Plan,
    run: &'a Observation,
}

/// Judges a run with a fault.
pub fn judge(baseline: &Baseline, plan: &Plan, run: &Observation, expect: Expect) -> Verdict {
    let case = Case { baseline, plan, run };
    if !run.has_happened && case.fault().is_none() {
        return Verdict::harmless(RunResult::NotReached, String::new());
    }
    if let Some(server) = &run.server {
        return case.locate(case.judge_server(server, expect));
    }
    let rules: [fn(&Case<'_>) -> Option<Verdict>; 10] = [
        // A script waits in vain for a server that has crashed.
        |case| case.hang().filter(|_| case.crashed_process().is_none()),
        |case| case.crash(),
        |case| case.silent(),
        |case| case.output(),
        |case| Verdict::finding(RunResult::Lasting, "", Vec::from_iter(case.lasting())),
        |case| Verdict::finding(RunResult::Storm, "", Vec::from_iter(case.storm())),
        |case| case.stuck(),
        |case| case.leftover(),
        |case| Verdict::finding(RunResult::Lasting, "", Vec::from_iter(case.never_works_again())),
        |case| case.damage(),
    ];
    case.locate(rules.iter().find_map(|rule| rule(&case)).unwrap_or_else(|| case.ordinary(expect)))
}

impl Verdict {
    /// Returns how bad the run is among those of its finding. The worst one is the finding's example.
    pub fn severity(&self) -> usize {
        if self.result == RunResult::Output { self.differences.len() } else { 0 }
    }

    fn harmless(result: RunResult, reason: String) -> Self {
        let (differences, stack, crash_stack) = Default::default();
        Self { result, reason, cause: None, is_uncertain: false, differences, hint: None, stack, crash_stack }
    }

    /// Returns a finding if there is a difference. The first is its cause.
    fn finding(result: RunResult, introduction: &str, differences: Vec<Difference>) -> Option<Self> {
        let first = differences.first()?;
        let reason = format!("{introduction}{}", first.text);
        Some(Self {
            cause: Some(format!("{result}: {}", first.cause)),
            is_uncertain: first.is_uncertain,
            differences: differences.into_iter().skip(1).map(|difference| difference.text).collect(),
            ..Self::harmless(result, reason)
        })
    }
}

impl Case<'_> {
    /// Adds the place to a finding. The same symptom at another place is another bug, which a known one must
    /// not hide.
    fn locate(&self, mut verdict: Verdict) -> Verdict {
        let Some(cause) = &mut verdict.cause else { return verdict };
        let culprit = self.culprit(verdict.result);
        let mut site = culprit.map_or_else(|| self.plan.function.clone(), |call| call.site());
        // Without a stack, only their keys tell two AWS calls apart.
        if culprit.is_some_and(|call| call.service().is_some() && call.frames.is_none()) {
            site += self.plan.key.as_deref().unwrap_or_default();
        }
        // A program needs other code to recover from each of these.
        if verdict.result == RunResult::Lasting {
            site += match self.plan.failure {
                FailureKind::Restart | FailureKind::Removed => "sessions",
                failure @ (FailureKind::Logout | FailureKind::Reinitialize | FailureKind::NoSessionKeys) => {
                    failure.name()
                }
                _ => "",
            };
        }
        *cause += &format!(" at {}", digest(&(site + &verdict.crash_stack.site())));
        verdict.stack = culprit.and_then(|call| call.frames.as_deref()).cloned().unwrap_or_default();
        verdict
    }

    fn crashed_process(&self) -> Option<&Crash> {
        self.run.crashes.first().filter(|_| self.run.crashes.len() > self.baseline.crashes)
    }

    fn hang(&self) -> Option<Verdict> {
        let Exit::Stopped(limit) = self.run.ended.exit else { return None };
        let time = duration(self.run.ended.seconds);
        let (what, cause) = match (limit, self.run.recording.calls.last()) {
            (Limit::Output | Limit::Files, _) => ("its output keeps growing".to_owned(), "it goes on"),
            (Limit::Time, Some(last)) if self.backs_off() => (
                format!(
                    "it retries {} with backoff, so it may give up within a larger --timeout",
                    last.function
                ),
                "it goes on",
            ),
            (_, Some(last)) if limit == Limit::Calls || self.goes_on_calling() => (
                format!("it keeps making calls, the last is {} ({})", last.function, last.result),
                "it goes on",
            ),
            (_, Some(last)) => (format!("its last call is {} ({})", last.function, last.result), "it waits"),
            (_, None) => ("its first call never returned".to_owned(), "it waits"),
        };
        Verdict::finding(
            RunResult::Hang,
            &format!("no end after {time}; "),
            vec![Difference::new(what, cause)],
        )
    }

    fn crash(&self) -> Option<Verdict> {
        let Ended { exit, stdout, stderr, .. } = &self.run.ended;
        let is_new = |message: &&str| {
            (stderr.contains(message) || stdout.contains(message))
                && !self.baseline.messages.contains(message)
        };
        let process = self.crashed_process();
        let own = self.run.server.as_ref().map_or(Some(*exit), |server| server.exit);
        let difference = match (own.and_then(Exit::crash), process.map(|crash| Exit::Signal(crash.signal))) {
            (Some(signal), _) => Difference::new(signal.to_string(), signal.to_string()),
            (None, Some(signal)) => {
                Difference::new(format!("{signal} in one of its processes"), signal.to_string())
            }
            (None, None) => {
                let message = CRASH_MESSAGES.into_iter().find(is_new)?;
                let exit = own.map(|exit| format!("{exit}, and ")).unwrap_or_default();
                Difference::new(format!("{exit}it printed \"{message}\""), message)
            }
        };
        let crash_stack = process.map(|crash| crash.stack.clone()).unwrap_or_default();
        Some(Verdict { crash_stack, ..Verdict::finding(RunResult::Crash, "", vec![difference])? })
    }

    fn silent(&self) -> Option<Verdict> {
        if !self.run.ended.is_success() {
            return None;
        }
        let (expected, state) = (&self.baseline.state, &self.run.state);
        let mut differences = self.results_never_obtained();
        differences.extend(expected.missing(state));
        differences.extend(self.extra_objects());
        differences.extend(failed_check(self.run.check.as_ref()));
        differences.extend(expected.changed_files(state, self.strictness()));
        if let Some(failed) = self.run.failed_tests.filter(|failed| *failed > self.baseline.failed_tests) {
            differences.push(Difference::new(format!("{failed} of its tests failed"), "tests fail"));
        }
        Verdict::finding(RunResult::Silent, "exit code 0, but ", differences)
    }

    fn output(&self) -> Option<Verdict> {
        // A program that finds the key after a lost reply rightly says that it exists.
        if !self.run.ended.is_success() || self.plan.failure == FailureKind::LostReply {
            return None;
        }
        let differences = self.baseline.output.compare(&self.run.ended, self.strictness());
        Verdict::finding(RunResult::Output, "exit code 0, but ", differences)
    }

    /// If the HSM has given the command all that it usually gets, a changed text probably tells about another attempt.
    fn strictness(&self) -> Strictness {
        if self.has_done_all_work() { Strictness::Tolerant } else { Strictness::Exact }
    }

    /// Judges a run that no rule fits.
    fn ordinary(&self, expect: Expect) -> Verdict {
        let exit = self.run.ended.exit;
        if self.run.ended.is_success() {
            let more = self.run.recording.open_sessions().saturating_sub(self.baseline.open_sessions);
            if more > 0 {
                return Verdict::harmless(
                    RunResult::Leak,
                    format!("{more} more sessions than usual are open at the end"),
                );
            }
            let hint = self.baseline.state.extra_objects(&self.run.state, |_| true).map(|extra| {
                format!(
                    "A retry creates {} too many. Pass an idempotency token or a name if the call has one",
                    extra.text
                )
            });
            return Verdict { hint, ..Verdict::harmless(RunResult::Survived, String::new()) };
        }
        let tests =
            self.run.failed_tests.map(|failed| format!(", {failed} of its tests failed")).unwrap_or_default();
        self.clean_error(format!("{exit}{tests}"), expect)
    }

    fn clean_error(&self, reason: String, expect: Expect) -> Verdict {
        let mut verdict = Verdict::harmless(RunResult::Error, reason);
        // No program succeeds without an HSM, or without permission.
        if expect == Expect::Success
            && !matches!(self.plan.failure, FailureKind::Outage | FailureKind::Denied)
        {
            verdict.cause = Some(format!("error: {}", self.plan.failure));
            verdict.reason += if self.run.server.is_some() {
                ", despite --expect success"
            } else {
                ", but --expect success requires 0"
            };
        }
        verdict
    }
}

fn failed_check(check: Option<&Ended>) -> Option<Difference> {
    let check = check.filter(|check| !check.is_success())?;
    Some(Difference::new(format!("--check fails ({})", check.exit), "the check fails"))
}
