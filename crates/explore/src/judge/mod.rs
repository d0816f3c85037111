//! Decides what a run shows. The first rule that fits decides.
//!
//! One false alarm costs more trust than a missed fault. So a rule only fits if no correct program would behave in this way.

mod calls;

use serde::{Deserialize, Serialize};

use crate::baseline::{Difference, Strictness};
use crate::report::duration;
use crate::{Baseline, Ended, Exit, FailureKind, Limit, Observation, Plan, RunResult, SecondRun, functions};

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
    /// Names what goes wrong, if the run is a finding. Runs with the same cause are one finding.
    pub cause: Option<String>,
    /// Whether chance can explain the result, so that one repetition isn't enough.
    pub is_uncertain: bool,
    /// The differences from the baseline that the reason doesn't name.
    pub differences: Vec<String>,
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
    let rules: [fn(&Case<'_>) -> Option<Verdict>; 8] = [
        |case| case.hang(),
        |case| case.crash(),
        |case| case.silent(),
        |case| case.output(),
        |case| Verdict::finding(RunResult::Lasting, "", Vec::from_iter(case.lasting())),
        |case| Verdict::finding(RunResult::Storm, "", Vec::from_iter(case.storm())),
        |case| case.stuck(),
        |case| case.leftover(),
    ];
    rules.iter().find_map(|rule| rule(&case)).unwrap_or_else(|| case.ordinary(expect))
}

impl Verdict {
    fn harmless(result: RunResult, reason: String) -> Self {
        Self { result, reason, cause: None, is_uncertain: false, differences: Vec::new() }
    }

    /// Returns a finding if there is a difference. The first is its cause.
    fn finding(result: RunResult, introduction: &str, differences: Vec<Difference>) -> Option<Self> {
        let first = differences.first()?;
        Some(Self {
            result,
            reason: format!("{introduction}{}", first.text),
            cause: Some(format!("{result}: {}", first.cause)),
            is_uncertain: first.is_uncertain,
            differences: differences.into_iter().skip(1).map(|difference| difference.text).collect(),
        })
    }
}

impl Case<'_> {
    fn hang(&self) -> Option<Verdict> {
        let Exit::Stopped(limit) = self.run.ended.exit else { return None };
        let time = duration(self.run.ended.seconds);
        let (what, cause) = match (limit, self.run.recording.calls.last()) {
            (Limit::Output | Limit::Files, _) => ("it writes more and more".to_owned(), "it goes on"),
            (_, Some(last)) if limit == Limit::Calls || self.goes_on_calling() => {
                (format!("its calls go on, the last is {} ({})", last.function, last.result), "it goes on")
            }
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
        let difference = match exit.crash() {
            Some(signal) => Difference::new(signal.to_string(), signal.to_string()),
            None => {
                let message = CRASH_MESSAGES.into_iter().find(is_new)?;
                Difference::new(format!("{exit}, and it printed \"{message}\""), message)
            }
        };
        Verdict::finding(RunResult::Crash, "", vec![difference])
    }

    fn silent(&self) -> Option<Verdict> {
        if !self.run.ended.is_success() {
            return None;
        }
        let (expected, state) = (&self.baseline.state, &self.run.state);
        let mut differences = self.results_never_obtained();
        differences.extend(expected.missing(state));
        let extra = expected.extra_objects(state);
        differences.extend(extra.map(|extra| Difference {
            text: format!("the token has {} more than usual", extra.text),
            ..extra
        }));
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

    fn stuck(&self) -> Option<Verdict> {
        let second = self.run.second.as_ref().filter(|second| !second.ended.is_success())?;
        let missing = self.baseline.state.missing(&self.run.state);
        // It refuses to do its work twice, and the work is done.
        if self.baseline.refuses_second_run && missing.is_empty() {
            return None;
        }
        let text = format!("the next run without a fault fails ({})", second.ended.exit);
        let mut differences = vec![Difference::new(text, "the next run fails").uncertain_if(true)];
        differences.extend(missing);
        Verdict::finding(RunResult::Stuck, &format!("{}, and ", self.run.ended.exit), differences)
    }

    fn leftover(&self) -> Option<Verdict> {
        let second = self
            .run
            .second
            .as_ref()
            .filter(|second| second.ended.is_success() && !self.run.ended.is_success())?;
        let extra = self.baseline.state.extra_objects(&second.state).filter(|_| !self.could_not_undo(second));
        let mut differences = Vec::from_iter(
            extra.map(|extra| Difference { text: format!("it left {}", extra.text), ..extra }),
        );
        let mut missing = self.baseline.state.missing(&second.state);
        // The second run may remove something in the baseline, too.
        if let Some(after_two) = &self.baseline.after_two {
            let also = after_two.missing(&second.state);
            missing.retain(|difference| also.iter().any(|other| other.cause == difference.cause));
        }
        missing.extend(failed_check(second.check.as_ref()));
        let later = |difference: Difference| Difference {
            text: format!("after the next run, {}", difference.text),
            ..difference
        };
        differences.extend(missing.into_iter().map(later));
        Verdict::finding(RunResult::Leftover, &format!("{}, and ", self.run.ended.exit), differences)
    }

    /// Reports whether a command that adds keys in each run has added just those, when it had no way or no reason to remove them.
    fn could_not_undo(&self, second: &SecondRun) -> bool {
        let is_as_after_two =
            self.baseline.after_two.as_ref().is_some_and(|two| two.extra_objects(&second.state).is_none());
        is_as_after_two
            && (self.plan.failure.is_permanent()
                || (functions::closes(&self.plan.function) && self.has_done_all_work()))
    }

    /// Judges a run that no rule fits.
    fn ordinary(&self, expect: Expect) -> Verdict {
        let exit = self.run.ended.exit;
        if self.run.ended.is_success() {
            return match self.run.recording.open_sessions().saturating_sub(self.baseline.open_sessions) {
                0 => Verdict::harmless(RunResult::Survived, String::new()),
                more => Verdict::harmless(
                    RunResult::Leak,
                    format!("{more} more sessions than usual are open at the end"),
                ),
            };
        }
        let tests =
            self.run.failed_tests.map(|failed| format!(", {failed} of its tests failed")).unwrap_or_default();
        let mut verdict = Verdict::harmless(RunResult::Error, format!("{exit}{tests}"));
        // No program succeeds without an HSM.
        if expect == Expect::Success && self.plan.failure != FailureKind::Outage {
            verdict.cause = Some(format!("error: {}", self.plan.failure));
            verdict.reason += ", but --expect success requires 0";
        }
        verdict
    }
}

fn failed_check(check: Option<&Ended>) -> Option<Difference> {
    let check = check.filter(|check| !check.is_success())?;
    Some(Difference::new(format!("--check fails ({})", check.exit), "the check fails"))
}
