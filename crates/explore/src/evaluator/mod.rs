//! Decides what a run shows. The first rule that fits decides.
//!
//! One false alarm costs more trust than a missed fault. So a rule only fits if no correct program would behave in this way.

mod calls;
mod cause;
mod exception;
mod load;
mod location;
mod place;
mod server;
mod stall;
mod state;
mod unobserved;

use serde::{Deserialize, Serialize};

pub use self::cause::{Cause, Mistake};
use crate::baseline::{Difference, Strictness};
use crate::catalog::CleanError;
use crate::findings::fixes::duplicate_advice;
use crate::recording::RecordedCall;
use crate::report::{Finding, duration};
use crate::{
    Baseline, BrokenRule, Crash, Effect, Ended, Exit, FailureSpec, Frame, Limit, Observation, Plan,
    Recording, RunResult, Stack, Suspicion,
};

/// The rule for a command that hangs without making calls.
const WAITS: &str = "it waits";
/// The rule for a server that doesn't recover.
const STAYS_DOWN: &str = "the server stays down";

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
    /// The mistake, if the run is a finding.
    pub cause: Option<Cause>,
    /// The rule that fits, until the cause is known.
    rule: Option<String>,
    /// Whether the program lost its login, and tried to get it back.
    pub(crate) reconnects: bool,
    /// Whether a call keeps failing after the fault.
    has_recurring_code: bool,
    /// Whether chance can explain the result, so that one repetition isn't enough.
    pub is_uncertain: bool,
    /// The differences from the baseline that the reason doesn't name.
    pub differences: Vec<String>,
    /// What is suspicious, but no finding.
    pub hint: Option<Suspicion>,
    /// Why the run couldn't be judged, as sentences.
    pub(crate) note: Option<String>,
    /// The rules for callers that a run without a failed call breaks.
    pub(crate) broken_rules: Vec<BrokenRule>,
    /// The stack of the call whose failure the program has mishandled.
    pub stack: Stack,
    /// The stack of the crash.
    pub crash_stack: Stack,
}

/// A run, and what the rules compare it with.
struct Case<'a> {
    baseline: &'a Baseline,
    plan: &'a Plan,
    failure: &'static FailureSpec,
    run: &'a Observation,
}

/// Judges a run with a fault.
pub fn judge(baseline: &Baseline, plan: &Plan, run: &Observation, expect: Expect) -> Verdict {
    let case = Case { baseline, plan, failure: plan.failure.spec(), run };
    if let Some(load) = case.failure.load() {
        return case.explain(case.judge_load(load));
    }
    if !run.has_happened && case.fault().is_none() {
        return Verdict::harmless(RunResult::NotReached, String::new());
    }
    let verdict = match &run.server {
        Some(server) => case.judge_server(server, expect),
        None => judge_command(&case, expect),
    };
    if let CleanError::Choice(hint) = case.failure.clean_error
        && !matches!(
            verdict.result,
            RunResult::Crash | RunResult::Survived | RunResult::Leak | RunResult::NotReached
        )
    {
        let hint = Some(Suspicion::new(plan.failure.name(), hint));
        return Verdict { hint, ..Verdict::harmless(verdict.result, verdict.reason) };
    }

    if verdict.rule.is_none()
        && let Some(unobserved) = case.unobserved()
    {
        return unobserved;
    }

    let hint = verdict.hint.clone().or_else(|| case.unidentified_retry());
    Verdict { hint, reconnects: case.tries_to_reconnect(), ..case.explain(verdict) }
}

/// Reports whether the plan of an earlier exploration has hit another caller than its own, which still makes
/// the call. Plans count calls, so an edit of the program can shift them.
pub fn has_missed_caller(plan: &Plan, run: &Observation, baseline: &Recording) -> bool {
    let Some(planned) = plan.caller.as_ref().map(Frame::stable_name) else { return false };
    let is_planned = |call: &RecordedCall| {
        call.function == plan.function && call.stack().0.iter().any(|frame| frame.stable_name() == planned)
    };
    let mut hit = run.recording.calls.iter().filter(|call| call.is_fault_of(plan, run.fault_line)).peekable();
    hit.peek().is_some() && !hit.any(is_planned) && baseline.calls.iter().any(is_planned)
}

fn judge_command(case: &Case<'_>, expect: Expect) -> Verdict {
    let rules: [fn(&Case<'_>) -> Option<Verdict>; 11] = [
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
        // It comes last, because the other rules say what harm the exception has done.
        |case| case.programming_error(),
    ];
    rules.iter().find_map(|rule| rule(case)).unwrap_or_else(|| case.ordinary(expect))
}

impl Verdict {
    /// Returns how bad the run is among those of its finding. The worst one is the finding's example.
    pub fn severity(&self) -> usize {
        match self.result {
            RunResult::Output => self.differences.len(),
            // The code explains the finding.
            RunResult::Lasting => self.has_recurring_code.into(),
            _ => 0,
        }
    }

    /// Returns the cause and its evidence.
    pub fn headline(&self) -> String {
        self.cause.as_ref().map_or_else(|| self.reason.clone(), |cause| cause.headline(&self.reason))
    }

    /// Reports whether a replay shows its finding again.
    pub fn repeats(&self, finding: &Finding) -> bool {
        let Some(cause) = &self.cause else { return false };
        // One cause can have several results.
        if cause.ids().any(|id| *id == finding.id) {
            return true;
        }

        // An ID can change with a rebuild, or with the version of Strongroom.
        let crashed_in = |stack: &Stack| stack.caller().map(Frame::stable_name);
        self.result == finding.result
            && (finding.headline.is_empty() || finding.headline.starts_with(&cause.title))
            && crashed_in(&self.crash_stack) == crashed_in(&finding.crash_stack)
    }

    /// Returns the verdict on a run that isn't a finding.
    pub fn harmless(result: RunResult, reason: String) -> Self {
        let (differences, stack, crash_stack) = Default::default();
        Self {
            result,
            reason,
            cause: None,
            rule: None,
            has_recurring_code: false,
            reconnects: false,
            is_uncertain: false,
            differences,
            hint: None,
            note: None,
            broken_rules: Vec::new(),
            stack,
            crash_stack,
        }
    }

    /// Returns a finding if there is a difference. The first names its rule.
    fn finding(result: RunResult, introduction: &str, differences: Vec<Difference>) -> Option<Self> {
        let first = differences.first()?;
        let reason = format!("{introduction}{}", first.text);
        Some(Self {
            rule: Some(first.cause.clone()),
            is_uncertain: first.is_uncertain,
            differences: differences.into_iter().skip(1).map(|difference| difference.text).collect(),
            ..Self::harmless(result, reason)
        })
    }
}

impl Case<'_> {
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
            (_, Some(last)) => (format!("its last call is {} ({})", last.function, last.result), WAITS),
            (_, None) => ("its first call never returned".to_owned(), WAITS),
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
        if self.baseline.is_suite || self.plan.test.is_some() {
            return None;
        }

        // A program that finds the key after a lost reply rightly says that it exists.
        if !self.run.ended.is_success() || self.failure.effect == Effect::LostReply {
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
                let advice = duplicate_advice(&self.plan.function);
                Suspicion::new("duplicate", format!("A retry creates {} too many. {advice}", extra.text))
            });
            return Verdict { hint, ..Verdict::harmless(RunResult::Survived, String::new()) };
        }
        let tests =
            self.run.failed_tests.map(|failed| format!(", {failed} of its tests failed")).unwrap_or_default();
        self.clean_error(format!("{exit}{tests}"), expect)
    }

    fn clean_error(&self, reason: String, expect: Expect) -> Verdict {
        let mut verdict = Verdict::harmless(RunResult::Error, reason);
        verdict.reason += match (self.failure.clean_error, expect) {
            (CleanError::Excused | CleanError::Choice(_), _) | (CleanError::Allowed, Expect::Clean) => {
                return verdict;
            }
            (CleanError::Suspicious(hint), Expect::Clean) => {
                return Verdict { hint: Some(Suspicion::new(self.plan.failure.name(), hint)), ..verdict };
            }
            (CleanError::Finding, _) => ", although no call has failed",
            (_, Expect::Success) if self.run.server.is_some() => ", despite --expect success",
            (_, Expect::Success) => ", but --expect success requires 0",
        };
        Verdict { rule: Some(self.plan.failure.to_string()), ..verdict }
    }
}

fn failed_check(check: Option<&Ended>) -> Option<Difference> {
    let check = check.filter(|check| !check.is_success())?;
    Some(Difference::new(format!("--check fails ({})", check.exit), "the check fails"))
}
