//! Phrases that the text, HTML and JUnit renderers share.
//!
//! A *clause* starts in lowercase and has no final period, so that a renderer can embed it or turn it into a
//! sentence. A *message* consists of whole sentences.

use strongroom_model::{AwsService, Function};
use strongroom_text::format::{human_duration, pluralize};

use super::{Finding, Hint, Report, Run, Usage};
use crate::collections::distinct;
use crate::{Effect, Frame, Plan, RunResult};

/// The maximum number of names in a list. Only the HTML report shows all names.
const MAX_NAMES: usize = 6;
/// The explanation for a finding that doesn't count because it's unconfirmed.
pub(super) const UNCONFIRMED: &str = "the exploration ended before it could repeat the run";

/// Returns a suffix such as `, and 2 others` for a message that names only one of `total` items.
pub(crate) fn and_others(total: usize) -> String {
    match total {
        0 | 1 => String::new(),
        _ => format!(", and {}", pluralize(total - 1, "other")),
    }
}

/// Joins the first [`MAX_NAMES`] names with commas, and appends the number of the remaining names.
pub(super) fn name_list<'a>(mut names: impl Iterator<Item = &'a str>) -> String {
    let listed: Vec<_> = names.by_ref().take(MAX_NAMES).collect();
    match names.count() {
        0 => listed.join(", "),
        more => format!("{}, and {more} more", listed.join(", ")),
    }
}

/// Returns a run's reason, or the general meaning of its result if the reason is empty.
pub(super) fn reason_or_meaning(reason: &str, result: RunResult) -> &str {
    if reason.is_empty() { result.meaning() } else { reason }
}

/// Returns a lowercase clause that describes what a plan does to its call.
pub(super) fn fault_clause(plan: &Plan) -> String {
    if let Some(code) = &plan.code {
        return format!("this one call returns {code}");
    }
    if plan.failure.spec().effect != Effect::ReturnCode {
        return plan.failure.meaning().to_owned();
    }

    // Only the failure named `error` gets here. Its `meaning()` covers both PKCS#11 and AWS, so name the
    // exact error instead.
    match AwsService::of(&plan.function) {
        Some(service) => format!("every attempt of this call fails with {}", service.internal),
        None => "this one call returns CKR_DEVICE_ERROR".to_owned(),
    }
}

impl Report {
    /// Returns the run that serves as a finding's example.
    pub fn example_run(&self, finding: &Finding) -> Option<&Run> {
        self.runs.get(*finding.runs.first()?)
    }

    pub(super) fn replay_command(&self, finding: &Finding) -> String {
        format!("{} {}", self.replay, finding.name)
    }

    /// Returns a message about the work that is left, or `None` if the exploration is complete.
    pub(super) fn incomplete_message(&self) -> Option<String> {
        if self.complete {
            return None;
        }

        let plans = match self.counts.left {
            0 => "The exploration ended early".to_owned(),
            1 => "1 plan hasn't run".to_owned(),
            left => format!("{left} plans haven't run"),
        };
        let tests = match self.tests_left {
            0 => String::new(),
            tests => format!(", with {} still to explore", pluralize(tests, "test")),
        };
        Some(format!("{plans}{tests}. Run the same command again to continue."))
    }

    /// Returns a clause about the calls that could have been given a fault but weren't, if there are any.
    pub(super) fn untried_clause(&self) -> Option<String> {
        if self.untried_calls == 0 {
            return None;
        }
        Some(format!(
            "no fault was injected into {} that the command makes",
            pluralize(self.untried_calls, "other call")
        ))
    }

    /// Returns a message about the calls that can't be given a fault at all, if there are any.
    pub(super) fn unreached_message(&self) -> Option<String> {
        if self.unreached_calls == 0 {
            return None;
        }
        let calls = pluralize(self.unreached_calls, "call");
        Some(format!("Not tried: {calls} that no plan can reach. The notes explain why."))
    }

    /// Names the service whose calls the plans fail: `HSM`, `AWS` or both.
    pub(super) fn service_name(&self) -> &'static str {
        match self.runs.iter().filter(|run| run.plan.is_aws()).count() {
            0 => "HSM",
            aws if aws == self.runs.len() => "AWS",
            _ => "HSM or AWS",
        }
    }

    /// Returns a lowercase clause about the server's slowest recovery, if it recovered in any run.
    pub(super) fn recovery_clause(&self) -> Option<String> {
        let recoveries: Vec<_> =
            self.runs.iter().filter_map(|run| Some((run.recovery_seconds?, &run.plan.name))).collect();
        let (seconds, plan_name) = recoveries.iter().max_by(|left, right| left.0.total_cmp(&right.0))?;

        Some(format!(
            "the server worked again in {}, after at most {} ({plan_name})",
            pluralize(recoveries.len(), "run"),
            human_duration(*seconds)
        ))
    }
}

impl Finding {
    /// Returns lowercase clauses with the source locations of the failed call and of the crash.
    pub(super) fn location_clauses(&self) -> Vec<String> {
        let mut clauses = Vec::new();
        if let Some(caller) = &self.caller {
            clauses.push(self.caller_clause(caller));
        }
        if let Some(frame) = self.crash_stack.caller() {
            clauses.push(format!("crashed in {frame}"));
        }
        clauses
    }

    fn caller_clause(&self, caller: &Frame) -> String {
        // Without symbols, the caller is only an address, so add the nearest function that has a name.
        let mut frames = self.stack.0.iter().filter(|frame| !frame.is_runtime());
        if caller.function.is_none()
            && let Some(function) = frames.find_map(|frame| frame.function.as_ref())
        {
            return format!("called in {caller}, from {function}");
        }

        // The stack shows only the failed call, and not the code that destroyed the file or object. Say so,
        // or the reader would blame this caller.
        if self.result == RunResult::Damage {
            return format!(
                "the failed call is in {caller}; other code may have destroyed the result earlier"
            );
        }
        format!("called in {caller}")
    }

    /// Returns clauses about what triggers the finding: the failures and functions if it has several runs,
    /// and its [`Finding::condition`].
    pub(super) fn trigger_clauses(&self) -> Vec<String> {
        let mut clauses = Vec::new();
        if self.runs.len() > 1 {
            let failures = name_list(self.failures.iter().map(|failure| failure.name()));
            // A call's name starts with its function: `C_Sign #2`.
            let functions = distinct(self.calls.iter().filter_map(|call| call.split(' ').next()));
            clauses.push(format!("triggers: {failures}; at {}", name_list(functions.into_iter())));
        }

        clauses.extend(self.condition.clone());
        clauses
    }

    /// Explains why the finding doesn't fail the exploration. Returns `None` for a new finding.
    pub(super) fn exemption_clause(&self) -> Option<String> {
        match &self.known {
            Some(reason) => Some(format!("known: {reason}")),
            None if !self.confirmed => Some(format!("unconfirmed: {UNCONFIRMED}")),
            None => None,
        }
    }

    /// Returns the TOML lines that accept the finding in the file of known findings.
    pub(super) fn known_entry(&self) -> [String; 3] {
        [
            "[[known]]".to_owned(),
            format!("id = \"{}\"", self.id),
            "reason = \"why it's acceptable\"".to_owned(),
        ]
    }
}

impl Hint {
    /// Returns the hint's text, followed by its ID and, for a known hint, the user's reason.
    pub(super) fn message(&self) -> String {
        let known = self.known.as_ref().map(|reason| format!("; known: {reason}")).unwrap_or_default();
        format!("{} (id {}{known})", self.text, self.id)
    }
}

impl Usage {
    /// Reports whether no fault hit this function or mechanism, although one could have. `C_Finalize` is
    /// excluded, because no plan can fail it.
    pub(super) fn is_untried(&self) -> bool {
        self.runs == 0 && self.name != Function::C_Finalize.name()
    }
}
