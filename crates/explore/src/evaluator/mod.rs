//! Evaluates a run with a fault by comparing it with the *baseline*, the command's behavior without faults.
//!
//! Evaluation has two steps. First, rules are tried in a fixed order, and the first rule that matches
//! determines the run's result. Each `detect_` method is one rule. Then `cause.rs` attributes a bad result to
//! a mistake in the program, which makes the run a *finding*.
//!
//! A `rule` field or a `_RULE` constant is a label for what a rule found, such as `a file is short`. One
//! `detect_` method can use several labels. [`BrokenRule`] is unrelated: it's about PKCS#11's rules for
//! callers.
//!
//! A false alarm costs more trust than a missed bug, so a rule only matches behavior that no correct program
//! would show.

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
use strongroom_text::format::human_duration;

pub use self::cause::{Cause, Mistake};
use crate::baseline::{Difference, Strictness};
use crate::catalog::CleanError;
use crate::findings::fixes::duplicate_advice;
use crate::recording::RecordedCall;
use crate::report::Finding;
use crate::{
    Baseline, BrokenRule, Crash, Effect, Exit, FailureSpec, Frame, Limit, Observation, Plan, ProgramResult,
    Recording, RunHint, RunResult, Stack,
};

/// The [`Difference::rule`] for a command that hangs without making calls.
const WAITING_RULE: &str = "it waits";
/// The [`Difference::rule`] for a command that stays active but never finishes.
const ENDLESS_RULE: &str = "it goes on";
/// The [`Difference::rule`] for a server that doesn't recover.
const SERVER_DOWN_RULE: &str = "the server stays down";

/// Messages that runtimes and shells print about a crash. They reveal a crash even if a test runner or a
/// script hides the signal.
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

/// What the user requires of the command when a call fails (`--expect`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Expect {
    /// The command may fail, but must not produce wrong results or leave anything behind.
    Clean,
    /// The command must succeed as long as an HSM responds.
    Success,
}

/// The evaluation of one run.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Verdict {
    /// The category of the run.
    pub result: RunResult,
    /// A lowercase clause that explains the result. It can be empty.
    pub reason: String,
    /// The mistake in the program, if the run is a finding.
    pub cause: Option<Cause>,
    /// The [`Difference::rule`] that makes the run a finding, or `None` if it isn't one. It only links the
    /// two steps of the evaluation: [`Evaluator::add_cause`] takes it, and sets `cause` instead.
    rule: Option<String>,
    /// Whether the program lost its login and tried to restore it.
    pub(crate) reconnects: bool,
    /// Whether a call keeps failing with the same return code after the fault.
    has_recurring_code: bool,
    /// Whether chance could explain the result, in which case one repetition doesn't confirm the finding.
    pub is_uncertain: bool,
    /// Further differences from the baseline, besides the one in `reason`.
    pub differences: Vec<String>,
    /// Behavior that is suspicious, but not a finding.
    pub hint: Option<RunHint>,
    /// A message for the user that explains why the run couldn't be evaluated.
    pub(crate) note: Option<String>,
    /// The violations of PKCS#11's rules for callers. They are only checked for plans that fail no call.
    pub(crate) broken_rules: Vec<BrokenRule>,
    /// The stack of the call whose failure the program mishandled.
    pub stack: Stack,
    /// The stack of the crash, if there was one.
    pub crash_stack: Stack,
}

/// One run with a fault, and the baseline to compare it with. The submodules add their rules as methods.
struct Evaluator<'a> {
    baseline: &'a Baseline,
    plan: &'a Plan,
    /// The properties of the failure that the plan injects.
    fault_spec: &'static FailureSpec,
    run: &'a Observation,
}

/// Evaluates a run in which `plan` was loaded.
pub fn evaluate(baseline: &Baseline, plan: &Plan, run: &Observation, expect: Expect) -> Verdict {
    let evaluator = Evaluator { baseline, plan, fault_spec: plan.failure.spec(), run };
    if let Some(load) = evaluator.fault_spec.load() {
        return evaluator.add_cause(evaluator.evaluate_load(load));
    }
    if !run.fault_fired && evaluator.fault_index().is_none() {
        return Verdict::harmless(RunResult::NotReached, String::new());
    }

    let verdict = match &run.server {
        Some(server) => evaluator.evaluate_server(server, expect),
        None => evaluator.evaluate_command(expect),
    };

    // If the program's behavior may be a design choice, a bad result becomes a hint. A crash remains a
    // finding, and the other three results below aren't findings to begin with.
    if let CleanError::DesignChoice(hint) = evaluator.fault_spec.clean_error
        && !matches!(
            verdict.result,
            RunResult::Crash | RunResult::Survived | RunResult::Leak | RunResult::NotReached
        )
    {
        let hint = Some(RunHint::new(plan.failure.name(), hint));
        return Verdict { hint, ..Verdict::harmless(verdict.result, verdict.reason) };
    }

    // Without a finding, the run only counts as a pass if the fault's effect could be observed.
    if !verdict.is_pending_finding()
        && let Some(unobserved) = evaluator.detect_unobserved_effect()
    {
        return unobserved;
    }

    let hint = verdict.hint.clone().or_else(|| evaluator.unidentified_retry());
    Verdict { hint, reconnects: evaluator.tries_to_reconnect(), ..evaluator.add_cause(verdict) }
}

/// Reports whether a replayed plan's fault missed the caller that it was created for, although that caller
/// still makes the call. Plans select calls by number, so editing the program can shift a plan to another
/// call.
pub fn has_missed_caller(plan: &Plan, run: &Observation, baseline: &Recording) -> bool {
    let Some(caller) = plan.caller.as_ref().map(Frame::stable_name) else { return false };
    let is_intended =
        |call: &RecordedCall| call.function == plan.function && call.stack().find_function(&caller).is_some();

    let mut hit = run.recording.calls.iter().filter(|call| call.is_hit_by(plan, run.fault_line)).peekable();
    hit.peek().is_some() && !hit.any(is_intended) && baseline.calls.iter().any(is_intended)
}

impl Verdict {
    /// Returns a verdict for a run that isn't a finding.
    pub fn harmless(result: RunResult, reason: String) -> Self {
        Self::new(result, reason, None)
    }

    /// Returns a verdict without further details. It's a finding if it has a `rule`.
    fn new(result: RunResult, reason: String, rule: Option<String>) -> Self {
        Self {
            result,
            reason,
            cause: None,
            rule,
            has_recurring_code: false,
            reconnects: false,
            is_uncertain: false,
            differences: Vec::new(),
            hint: None,
            note: None,
            broken_rules: Vec::new(),
            stack: Stack::default(),
            crash_stack: Stack::default(),
        }
    }

    fn finding(result: RunResult, difference: Difference) -> Self {
        Self::finding_with_prefix(result, "", difference)
    }

    /// Returns a finding whose reason is `prefix` followed by the text of the difference.
    fn finding_with_prefix(result: RunResult, prefix: &str, difference: Difference) -> Self {
        let reason = format!("{prefix}{}", difference.text);
        Self { is_uncertain: difference.is_uncertain, ..Self::new(result, reason, Some(difference.rule)) }
    }

    /// Returns a finding that is based on the first difference, or `None` if there are no differences.
    fn from_differences(result: RunResult, prefix: &str, differences: Vec<Difference>) -> Option<Self> {
        let mut differences = differences.into_iter();
        let finding = Self::finding_with_prefix(result, prefix, differences.next()?);
        Some(Self { differences: differences.map(|difference| difference.text).collect(), ..finding })
    }

    /// Reports whether the run is a finding that [`Evaluator::add_cause`] has yet to give a cause.
    fn is_pending_finding(&self) -> bool {
        self.rule.is_some()
    }

    /// Ranks the run among the runs that have the same cause and result. Reports show the run with the
    /// highest severity as the finding's example.
    pub fn severity(&self) -> usize {
        match self.result {
            RunResult::Output => self.differences.len(),
            // A recurring return code explains the finding, so a run that has one is the better example.
            RunResult::Lasting => self.has_recurring_code.into(),
            _ => 0,
        }
    }

    /// Returns the title of the cause followed by the reason, or only the reason if there is no cause.
    pub fn headline(&self) -> String {
        self.cause.as_ref().map_or_else(|| self.reason.clone(), |cause| cause.headline(&self.reason))
    }

    /// Reports whether this verdict of a replay reproduces the finding.
    pub fn repeats(&self, finding: &Finding) -> bool {
        let Some(cause) = &self.cause else { return false };

        // A matching ID is enough even if the results differ, because one cause can have several results.
        if cause.ids().any(|id| *id == finding.id) {
            return true;
        }

        // The ID can change when the program is rebuilt or Strongroom is upgraded, so also accept a run with
        // the same result, title and crash location. A saved report may have no headline to compare.
        let crashed_in = self.crash_stack.caller().map(Frame::stable_name);
        self.result == finding.result
            && (finding.headline.is_empty() || finding.headline.starts_with(&cause.title))
            && crashed_in == finding.crash_stack.caller().map(Frame::stable_name)
    }
}

impl Evaluator<'_> {
    /// Applies the rules for a command in order. The first rule that matches decides.
    fn evaluate_command(&self, expect: Expect) -> Verdict {
        // A crash takes precedence over a hang, because a script hangs if it waits for a crashed server.
        if self.crashed_process().is_none()
            && let Some(hang) = self.detect_hang()
        {
            return hang;
        }

        self.detect_crash()
            .or_else(|| self.detect_silent_failure())
            .or_else(|| self.detect_wrong_output())
            .or_else(|| self.detect_lasting_failure())
            .or_else(|| self.detect_retry_storm())
            .or_else(|| self.detect_stuck_state())
            .or_else(|| self.detect_leftover())
            .or_else(|| self.detect_lost_product())
            .or_else(|| self.detect_damage())
            // Exceptions are checked last, because the other rules can describe the harm that one caused.
            .or_else(|| self.detect_programming_error())
            .unwrap_or_else(|| self.default_verdict(expect))
    }

    /// Returns the first crash, if the run has more crashes than the baseline.
    fn crashed_process(&self) -> Option<&Crash> {
        if self.run.crashes.len() <= self.baseline.crash_count {
            return None;
        }
        self.run.crashes.first()
    }

    /// Detects a command that had to be killed at a limit.
    fn detect_hang(&self) -> Option<Verdict> {
        let Exit::Stopped(limit) = self.run.ended.exit else { return None };

        let (text, rule) = match (limit, self.run.recording.calls.last()) {
            (Limit::Output | Limit::Files, _) => ("its output keeps growing".to_owned(), ENDLESS_RULE),
            (Limit::Time, Some(last)) if self.backs_off() => (
                format!(
                    "it retries {} with backoff, so it may give up within a larger --timeout",
                    last.function
                ),
                ENDLESS_RULE,
            ),
            (_, Some(last)) if limit == Limit::Calls || self.keeps_calling() => (
                format!("it keeps making calls, most recently {} ({})", last.function, last.result),
                ENDLESS_RULE,
            ),
            (_, Some(last)) => {
                (format!("its last call is {} ({})", last.function, last.result), WAITING_RULE)
            }
            (_, None) => ("its first call never returned".to_owned(), WAITING_RULE),
        };

        let prefix = format!("still running after {}; ", human_duration(self.run.ended.seconds));
        Some(Verdict::finding_with_prefix(RunResult::Hang, &prefix, Difference::new(text, rule)))
    }

    /// Detects a crash from the exit status, from a saved crash stack, or from a message in the output.
    fn detect_crash(&self) -> Option<Verdict> {
        let exit = match &self.run.server {
            Some(server) => server.exit,
            None => Some(self.run.ended.exit),
        };
        let crashed_process = self.crashed_process();

        let difference = if let Some(signal) = exit.and_then(Exit::crash) {
            // The signal is both the text and the name of the rule.
            Difference::new(signal.to_string(), signal.to_string())
        } else if let Some(crash) = crashed_process {
            let signal = Exit::Signal(crash.signal);
            Difference::new(format!("{signal} in one of its processes"), signal.to_string())
        } else {
            let message = self.new_crash_message()?;
            let exit = exit.map(|exit| format!("{exit}, and ")).unwrap_or_default();
            Difference::new(format!("{exit}it printed \"{message}\""), message)
        };

        let crash_stack = crashed_process.map(|crash| crash.stack.clone()).unwrap_or_default();
        Some(Verdict { crash_stack, ..Verdict::finding(RunResult::Crash, difference) })
    }

    /// Returns a crash message that the run printed and the baseline didn't.
    fn new_crash_message(&self) -> Option<&'static str> {
        let ProgramResult { stdout, stderr, .. } = &self.run.ended;
        CRASH_MESSAGES.into_iter().find(|message| {
            (stderr.contains(message) || stdout.contains(message))
                && !self.baseline.full_output.contains(message)
        })
    }

    /// Detects a command that reports success although it's missing a product of the HSM (such as a
    /// signature), or although its objects or files are wrong.
    fn detect_silent_failure(&self) -> Option<Verdict> {
        if !self.run.ended.is_success() {
            return None;
        }

        let mut differences = self.missing_products();
        differences.extend(self.baseline.state.missing(&self.run.state));
        differences.extend(self.extra_objects());
        differences.extend(failed_check(self.run.check.as_ref()));
        differences.extend(self.baseline.state.changed_files(&self.run.state, self.strictness()));
        if let Some(failed) = self.run.failed_tests
            && failed > self.baseline.failed_test_count
        {
            differences.push(Difference::new(format!("{failed} of its tests failed"), "tests fail"));
        }

        Verdict::from_differences(RunResult::Silent, "exit code 0, but ", differences)
    }

    /// Detects a command that reports success although lines of its output are missing or changed.
    fn detect_wrong_output(&self) -> Option<Verdict> {
        let runs_tests = self.baseline.is_suite || self.plan.test.is_some();
        if runs_tests || !self.run.ended.is_success() {
            return None;
        }

        // Output isn't compared after a lost reply, because a correct program then finds its new key and may
        // print that the key already exists.
        if self.fault_spec.effect == Effect::LostReply {
            return None;
        }

        let differences = self.baseline.output.compare(&self.run.ended, self.strictness());
        Verdict::from_differences(RunResult::Output, "exit code 0, but ", differences)
    }

    /// Chooses how to compare text. If the command got everything from the HSM that it gets in the baseline,
    /// the comparison is tolerant, because changed text probably only mentions a retry.
    fn strictness(&self) -> Strictness {
        if self.has_done_all_work() { Strictness::Tolerant } else { Strictness::Exact }
    }

    /// Evaluates a command that no rule matches: it either failed cleanly or succeeded.
    fn default_verdict(&self, expect: Expect) -> Verdict {
        if !self.run.ended.is_success() {
            let tests = self
                .run
                .failed_tests
                .map(|failed| format!(", {failed} of its tests failed"))
                .unwrap_or_default();
            return self.clean_error(format!("{}{tests}", self.run.ended.exit), expect);
        }

        let leaked = self.run.recording.open_session_count().saturating_sub(self.baseline.open_session_count);
        if leaked > 0 {
            let reason = format!("{leaked} more sessions than usual are open at the end");
            return Verdict::harmless(RunResult::Leak, reason);
        }

        // `detect_silent_failure` has ruled out the extra objects that the program could have avoided. Any
        // other extra object is only worth a hint.
        let hint = self.baseline.state.extra_objects(&self.run.state, |_| true).map(|extra| {
            let advice = duplicate_advice(&self.plan.function);
            RunHint::new("duplicate", format!("A retry creates {} too many. {advice}", extra.text))
        });
        Verdict { hint, ..Verdict::harmless(RunResult::Survived, String::new()) }
    }

    /// Evaluates a program that failed without doing damage. Whether this is a finding depends on the kind of
    /// failure and on `--expect`.
    fn clean_error(&self, reason: String, expect: Expect) -> Verdict {
        let mut verdict = Verdict::harmless(RunResult::Error, reason);

        let objection = match (self.fault_spec.clean_error, expect) {
            (CleanError::Unavoidable | CleanError::DesignChoice(_), _)
            | (CleanError::Allowed, Expect::Clean) => {
                return verdict;
            }
            (CleanError::Suspicious(hint), Expect::Clean) => {
                return Verdict { hint: Some(RunHint::new(self.plan.failure.name(), hint)), ..verdict };
            }
            // These plans inject no error, only a load or a valid but unusual response.
            (CleanError::Finding, _) => ", although no call has failed",
            (_, Expect::Success) if self.run.server.is_some() => ", despite --expect success",
            (_, Expect::Success) => ", but --expect success requires 0",
        };

        // Setting the rule turns the verdict into a finding.
        verdict.reason += objection;
        Verdict { rule: Some(self.plan.failure.to_string()), ..verdict }
    }
}

/// Returns a difference if `--check` ran and failed.
fn failed_check(check: Option<&ProgramResult>) -> Option<Difference> {
    let check = check.filter(|check| !check.is_success())?;
    Some(Difference::new(format!("--check fails ({})", check.exit), "the check fails"))
}
