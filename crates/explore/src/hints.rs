//! Collects what is suspicious, but no finding.

use serde::{Deserialize, Serialize};

use crate::caller_rules::add_broken;
use crate::findings::groups;
use crate::report::{Hint, count};
use crate::{BrokenRule, Judged, Known, RunResult, Span};

/// How the IDs of hints begin.
pub(crate) const ID_PREFIX: &str = "hint-";
/// The kind of hint about a result that didn't happen again.
const ONCE: &str = "once";

/// The hint of one run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Suspicion {
    /// The end of the hint's ID. Users' files have it, so it must not change.
    kind: String,
    /// A sentence without its period.
    pub text: String,
}

impl Suspicion {
    pub(crate) fn new(kind: &str, text: impl Into<String>) -> Self {
        Self { kind: kind.to_owned(), text: text.into() }
    }
}

/// Returns the hints of the runs, and of the rules that the baselines have broken. `must_fail` says whether
/// those that aren't known fail the exploration.
pub fn hints(judged: &[Judged], of_baselines: Vec<BrokenRule>, known: &Known, must_fail: bool) -> Vec<Hint> {
    let hint = |kind: &str, text| {
        let id = format!("{ID_PREFIX}{kind}");
        let known = known.reason_for_hint(&id).map(str::to_owned);
        // A busy machine can cause a result that doesn't happen again.
        Hint { fails: must_fail && known.is_none() && kind != ONCE, id, text, known }
    };

    let mut broken = Vec::new();
    let of_runs = judged.iter().flat_map(|one| one.broken_rules.clone());
    add_broken(&mut broken, of_baselines.into_iter().chain(of_runs));
    let mut hints: Vec<_> = broken.iter().map(|broken| hint(&broken.kind(), broken.to_string())).collect();

    let sources: [fn(&Judged) -> Option<Suspicion>; 4] = [|one| one.hint.clone(), leak, failed_tests, once];
    for source in sources {
        let found: Vec<_> =
            judged.iter().filter_map(|one| Some((&one.run.plan.name, source(one)?))).collect();
        for members in groups(found.len(), |at| Some(&found[at].1.kind)) {
            let (plan, Suspicion { kind, text }) = &found[members[0]];
            let others = match members.len() - 1 {
                0 => String::new(),
                others => format!(", and {}", count(others, "other")),
            };
            hints.push(hint(kind, format!("{text} ({plan}{others}).")));
        }
    }
    hints
}

fn leak(one: &Judged) -> Option<Suspicion> {
    if one.run.result != RunResult::Leak || one.cause.is_some() {
        return None;
    }
    Some(Suspicion::new("leak", format!("The command leaks sessions: {}", one.run.reason)))
}

fn failed_tests(one: &Judged) -> Option<Suspicion> {
    let failed = one.run.failed_tests?;
    if failed <= 1 || one.run.plan.failure.spec().span == Span::Run {
        return None;
    }

    let text =
        format!("One fault fails {failed} tests, so they may share a session or a key that nothing restores");
    Some(Suspicion::new("failed-tests", text))
}

fn once(one: &Judged) -> Option<Suspicion> {
    Some(Suspicion::new(ONCE, format!("This happened once, but not again: {}", one.once.as_ref()?)))
}
