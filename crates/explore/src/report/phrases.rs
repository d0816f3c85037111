//! Words that all forms of the report use.

use strongroom_model::AwsService;

use super::{Finding, Hint, Report, Used};
use crate::findings::distinct;
use crate::{Effect, Plan, RunResult};

/// The most names in a list. The page has all.
const MAX_NAMES: usize = 6;

/// Returns a time as people say it: `0.5 s`, `48 s`, `5 min`, `2 h 10 min`.
pub fn duration(seconds: f64) -> String {
    // A time above zero never shows as `0 s`. The casts make 0 of negative numbers and NaN.
    let tenths = ((seconds * 10.0).round() as u64).max(u64::from(seconds > 0.0));
    let whole = seconds.round() as u64;
    let minutes = (seconds / 60.0).round() as u64;
    let both = |number: u64, large: &str, small: &str| match (number / 60, number % 60) {
        (first, 0) => format!("{first} {large}"),
        (first, rest) => format!("{first} {large} {rest} {small}"),
    };
    match whole {
        _ if tenths < 100 && !tenths.is_multiple_of(10) => format!("{}.{} s", tenths / 10, tenths % 10),
        0..60 => format!("{whole} s"),
        60..300 => both(whole, "min", "s"),
        _ if minutes < 60 => format!("{minutes} min"),
        _ => both(minutes, "h", "min"),
    }
}

/// Returns a number with its noun: `1 call`, `22 calls`, `2 processes`.
pub fn count(number: usize, noun: &str) -> String {
    match number {
        1 => format!("1 {noun}"),
        _ if noun.ends_with('s') => format!("{number} {noun}es"),
        _ => format!("{number} {noun}s"),
    }
}

/// Returns the first names of a list, and counts the others.
pub(super) fn names<'a>(mut list: impl Iterator<Item = &'a str>) -> String {
    let first: Vec<_> = list.by_ref().take(MAX_NAMES).collect();
    match list.count() {
        0 => first.join(", "),
        more => format!("{}, and {more} more", first.join(", ")),
    }
}

/// Returns the reason, or the meaning of the result if there is none.
pub(super) fn reason_or_meaning(reason: &str, result: RunResult) -> &str {
    if reason.is_empty() { result.meaning() } else { reason }
}

/// Returns what a plan does to its call, as a clause.
pub(super) fn fault_clause(plan: &Plan) -> String {
    match &plan.code {
        Some(code) => format!("this one call returns {code}"),
        None if plan.failure.spec().effect == Effect::ReturnCode => match AwsService::of(&plan.function) {
            Some(service) => format!("every attempt of this call gets {}", service.internal),
            None => "this one call returns CKR_DEVICE_ERROR".to_owned(),
        },
        None => plan.failure.meaning().to_owned(),
    }
}

/// Why an unconfirmed finding doesn't count, as a clause.
pub(super) const UNCONFIRMED: &str = "the exploration ended before it could repeat the run";

impl Report {
    /// Returns the command line that shows a finding again.
    pub(super) fn replay_of(&self, finding: &Finding) -> String {
        format!("{} {}", self.replay, finding.name)
    }

    /// Returns what is left to do, as sentences, or `None` if the exploration is complete.
    pub(super) fn unfinished(&self) -> Option<String> {
        let rest = match self.counts.left {
            _ if self.complete => return None,
            0 => "The exploration ended early".to_owned(),
            1 => "1 plan hasn't run".to_owned(),
            left => format!("{left} plans haven't run"),
        };
        let tests = match self.tests_left {
            0 => String::new(),
            tests => format!(", with {} still to explore", count(tests, "test")),
        };
        Some(format!("{rest}{tests}. Run the same command again to continue."))
    }

    /// Returns a clause about the calls that no fault has met, if there are any.
    pub(super) fn untried_calls(&self) -> Option<String> {
        let calls = self.untried_calls;
        (calls > 0).then(|| format!("no run has failed {} of the baseline", count(calls, "other call")))
    }

    /// Returns a sentence about the calls that no plan can reach, if there are any.
    pub(super) fn unreached(&self) -> Option<String> {
        if self.unreached_calls == 0 {
            return None;
        }
        Some(format!(
            "Not tried: {} that no plan can reach. A note says why.",
            count(self.unreached_calls, "call")
        ))
    }

    /// Names what the plans make fail: `HSM`, `AWS` or both.
    pub(super) fn service(&self) -> &'static str {
        match self.runs.iter().filter(|run| AwsService::of(&run.plan.function).is_some()).count() {
            0 => "HSM",
            aws if aws == self.runs.len() => "AWS",
            _ => "HSM or AWS",
        }
    }

    /// Returns a clause about how soon a server worked again, if it ever did.
    pub(super) fn recovery(&self) -> Option<String> {
        let runs: Vec<_> =
            self.runs.iter().filter_map(|run| Some((run.recovery_seconds?, &run.plan.name))).collect();
        let (seconds, name) = runs.iter().max_by(|one, other| one.0.total_cmp(&other.0))?;
        Some(format!(
            "the server worked again in {}, after at most {} ({name})",
            count(runs.len(), "run"),
            duration(*seconds)
        ))
    }
}

impl Finding {
    /// Returns clauses that say where the call and the crash are.
    pub(super) fn places(&self) -> impl Iterator<Item = String> {
        let crash = self.crash_stack.caller().map(|frame| format!("crashed in {frame}"));
        let call = self.caller.iter().map(|frame| {
            let mut named = self
                .stack
                .0
                .iter()
                .filter(|outer| !outer.is_runtime())
                .filter_map(|outer| outer.function.as_ref());
            match named.next().filter(|_| frame.function.is_none()) {
                Some(outer) => format!("called in {frame}, from {outer}"),
                // No call shows where a file is truncated.
                None if self.result == RunResult::Damage => {
                    format!("the failed call is in {frame}; other code may have destroyed the result before")
                }
                None => format!("called in {frame}"),
            }
        });
        call.chain(crash)
    }

    /// Returns clauses about the faults that show it, if there are several, and about when it matters.
    pub(super) fn triggers(&self) -> impl Iterator<Item = String> {
        let functions = distinct(self.calls.iter().filter_map(|call| call.split(' ').next()));
        let failures = names(self.failures.iter().map(|failure| failure.name()));
        let triggers = format!("triggers: {failures}; at {}", names(functions.into_iter()));
        (self.runs.len() > 1).then_some(triggers).into_iter().chain(self.condition.clone())
    }

    /// Returns the lines that accept the finding in the file of known findings.
    pub(super) fn known_entry(&self) -> [String; 3] {
        [
            "[[known]]".to_owned(),
            format!("id = \"{}\"", self.id),
            "reason = \"why it's acceptable\"".to_owned(),
        ]
    }
}

impl Hint {
    /// Returns its text with its ID, and why it's known.
    pub(super) fn line(&self) -> String {
        let known = self.known.as_ref().map(|reason| format!("; known: {reason}")).unwrap_or_default();
        format!("{} (id {}{known})", self.text, self.id)
    }
}

impl Used {
    /// Reports whether a plan could have failed it, but none did. No plan can fail `C_Finalize`.
    pub(super) fn is_untried(&self) -> bool {
        self.runs == 0 && self.name != "C_Finalize"
    }
}
