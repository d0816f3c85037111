//! Collects the hints for a report. A *hint* describes behavior that is suspicious but may be intended, so it
//! isn't reported as a bug (a *finding*).

use serde::{Deserialize, Serialize};

use crate::caller_rules::add_broken_rules;
use crate::collections::group_indexes;
use crate::report::{Hint, and_others};
use crate::{BrokenRule, EvaluatedRun, KnownFindings, RunResult, Span};

/// The prefix that distinguishes the ID of a hint from the ID of a finding.
pub(crate) const ID_PREFIX: &str = "hint-";
/// The [`RunHint::kind`] for a finding that couldn't be reproduced.
const UNREPRODUCED: &str = "once";

/// A hint about a single run. The report merges all run hints of one kind into one [`Hint`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunHint {
    /// The hint's ID without [`ID_PREFIX`]. Users accept a hint by listing its ID, so it must not change.
    kind: String,
    /// The message, without a final period.
    pub text: String,
}

impl RunHint {
    pub(crate) fn new(kind: &str, text: impl Into<String>) -> Self {
        Self { kind: kind.to_owned(), text: text.into() }
    }
}

/// Returns the hints for a report: first the violations of PKCS#11's rules for callers, then the hints about
/// single runs.
///
/// `broken_in_baselines` has the violations in the runs without a fault. With `fail_on_hints`, a hint makes
/// the exploration fail unless the user has accepted it in `known`.
pub fn hints(
    runs: &[EvaluatedRun],
    broken_in_baselines: Vec<BrokenRule>,
    known: &KnownFindings,
    fail_on_hints: bool,
) -> Vec<Hint> {
    let mut broken_rules = Vec::new();
    add_broken_rules(&mut broken_rules, broken_in_baselines);
    add_broken_rules(&mut broken_rules, runs.iter().flat_map(|run| run.broken_rules.clone()));

    let mut hints = Vec::new();
    for rule in &broken_rules {
        hints.push(build_hint(&rule.kind(), rule.to_string(), known, fail_on_hints));
    }

    let detectors: [fn(&EvaluatedRun) -> Option<RunHint>; 4] =
        [|run| run.hint.clone(), session_leak, several_failed_tests, unreproduced];
    for detect in detectors {
        let detected: Vec<_> = runs
            .iter()
            .filter_map(|evaluated| Some((&evaluated.run.plan.name, detect(evaluated)?)))
            .collect();

        // All runs with the same kind of hint share one message, which names the first run's plan.
        for group in group_indexes(detected.len(), |index| Some(&detected[index].1.kind)) {
            let (plan, RunHint { kind, text }) = &detected[group[0]];
            let others = and_others(group.len());
            hints.push(build_hint(kind, format!("{text} ({plan}{others})."), known, fail_on_hints));
        }
    }
    hints
}

fn build_hint(kind: &str, text: String, known: &KnownFindings, fail_on_hints: bool) -> Hint {
    let id = format!("{ID_PREFIX}{kind}");
    let known = known.reason_for_hint(&id).map(str::to_owned);

    // An unreproduced finding never fails the exploration, because a busy machine can cause it.
    let fails = fail_on_hints && known.is_none() && kind != UNREPRODUCED;
    Hint { id, text, known, fails }
}

/// Detects a command that leaves sessions open. A leak that has a cause is skipped, because it's a finding.
fn session_leak(evaluated: &EvaluatedRun) -> Option<RunHint> {
    if evaluated.run.result != RunResult::Leak || evaluated.cause.is_some() {
        return None;
    }
    Some(RunHint::new("leak", format!("The command leaks sessions: {}", evaluated.run.reason)))
}

/// Detects a single fault that fails several tests. A fault that lasts until the end of the run is skipped,
/// because it's expected to fail all later tests.
fn several_failed_tests(evaluated: &EvaluatedRun) -> Option<RunHint> {
    let failed = evaluated.run.failed_tests?;
    if failed <= 1 || evaluated.run.plan.failure.spec().span == Span::Run {
        return None;
    }

    let text = format!(
        "One fault makes {failed} tests fail, so the tests may share a session or a key that is never \
         restored"
    );
    Some(RunHint::new("failed-tests", text))
}

fn unreproduced(evaluated: &EvaluatedRun) -> Option<RunHint> {
    let description = evaluated.unreproduced.as_ref()?;
    Some(RunHint::new(UNREPRODUCED, format!("This happened once, but couldn't be reproduced: {description}")))
}
