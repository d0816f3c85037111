//! Groups runs into findings.

use std::cmp::Reverse;
use std::collections::{HashMap, HashSet};
use std::hash::Hash;

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use crate::remedy::remedy;
use crate::report::{Detail, Finding, Run, count};
use crate::{Exit, Known, Observation, Plan, RunResult, Verdict, detail};

/// The length of an id, in bytes.
const ID_LENGTH: usize = 6;

/// A finished run, as `runs.jsonl` has it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Judged {
    /// The run. It doesn't name its finding yet.
    #[serde(flatten)]
    pub run: Run,
    /// See [`Verdict::cause`].
    pub cause: Option<String>,
    /// Whether the run, or another with its cause, happened again alone.
    pub confirmed: bool,
    /// What an earlier run of this plan showed, if that didn't happen again.
    pub once: Option<String>,
    /// See [`Verdict::severity`].
    pub severity: usize,
    hint: Option<String>,
    detail: Detail,
}

impl Judged {
    /// Keeps what the reports need of a run.
    pub fn new(plan: &Plan, observed: &Observation, verdict: &Verdict, confirmed: bool) -> Self {
        let recovery = observed.server.as_ref().and_then(|server| server.recovery);
        let run = Run {
            id: digest(&format!("{} {} {}", plan.function, plan.failure, verdict.result)),
            plan: plan.clone(),
            result: verdict.result,
            reason: verdict.reason.clone(),
            finding: None,
            seconds: observed.ended.seconds,
            exit_code: if let Exit::Code(code) = observed.ended.exit { Some(code) } else { None },
            calls: observed.recording.len(),
            failed_tests: observed.failed_tests,
            recovery_seconds: recovery.filter(|recovery| recovery.works).map(|recovery| recovery.seconds),
            detail: Detail::default(),
        };
        Self {
            run,
            cause: verdict.cause.clone(),
            confirmed,
            once: None,
            severity: verdict.severity(),
            hint: verdict.hint.clone(),
            detail: detail::of(plan, observed, verdict),
        }
    }
}

/// Returns a short hash, which is the same in all versions.
pub fn digest(text: &str) -> String {
    strongroom_model::hex(&Sha256::digest(text)[..ID_LENGTH])
}

/// Returns the runs for a report, and their findings, which have no files yet. The runs must be in the order of their plans.
pub fn findings(judged: &[Judged], known: &Known, command: &str) -> (Vec<Run>, Vec<Finding>) {
    let mut runs: Vec<Run> =
        judged.iter().map(|one| Run { detail: one.detail.clone(), ..one.run.clone() }).collect();
    let mut groups = HashMap::<&str, Vec<usize>>::new();
    for (at, one) in judged.iter().enumerate() {
        if let Some(cause) = &one.cause {
            groups.entry(cause).or_default().push(at);
        }
    }
    let mut groups: Vec<Vec<usize>> = groups.into_values().collect();
    // The example must be a run that happened again.
    groups.iter_mut().for_each(|members| members.sort_by_key(|at| !judged[*at].confirmed));
    groups.sort_by_key(|members| (runs[members[0]].result, members[0]));
    let mut ids = HashSet::new();
    let mut findings = Vec::new();
    for mut members in groups {
        let first = &runs[members[0]];
        // Two findings can begin with the same function, failure and result.
        let mut candidates =
            std::iter::once(first.id.clone()).chain((2..).map(|number| format!("{}-{number}", first.id)));
        let id = candidates.find(|id| ids.insert(id.clone())).expect("the candidates have no end");
        // The id stays that of the first run, but a reader must see the worst.
        members.sort_by_key(|at| (!judged[*at].confirmed, Reverse(judged[*at].severity)));
        let first = &runs[members[0]];
        let (remedy, remedy_link) = remedy(first.result, &first.plan);
        findings.push(Finding {
            id,
            name: String::new(),
            result: first.result,
            reason: first.reason.clone(),
            confirmed: judged[members[0]].confirmed,
            known: None,
            caller: first.detail.stack.caller().or(first.plan.caller.as_ref()).cloned(),
            stack: first.detail.stack.clone(),
            crash_stack: first.detail.crash_stack.clone(),
            remedy: remedy.to_owned(),
            remedy_link,
            calls: distinct(members.iter().map(|at| runs[*at].plan.call.clone())),
            failures: distinct(members.iter().map(|at| runs[*at].plan.failure)),
            plan: commented(first, command),
            files: Vec::new(),
            runs: members,
        });
    }
    for finding in &mut findings {
        // The id of another run counts, since another budget or shard can make that the first. But no id names two findings.
        let others = finding.runs.iter().map(|at| &runs[*at].id).filter(|id| ids.insert((*id).clone()));
        let own: Vec<&String> = others.chain([&finding.id]).collect();
        finding.known = known.reason(finding, &runs, &own).map(str::to_owned);
    }
    findings.sort_by_key(|finding| {
        (
            !finding.confirmed,
            finding.known.is_some(),
            finding.result,
            Reverse(judged[finding.runs[0]].severity),
        )
    });
    for (at, finding) in findings.iter_mut().enumerate() {
        finding.name = format!("F{}", at + 1);
        finding.runs.iter().for_each(|run| runs[*run].finding = Some(finding.name.clone()));
    }
    (runs, findings)
}

/// Returns sentences about what is suspicious, but no finding.
pub fn hints(judged: &[Judged]) -> Vec<String> {
    let hint = |text: &dyn Fn(&Judged) -> Option<String>| {
        let mut runs = judged.iter().filter_map(|one| Some((&one.run.plan.name, text(one)?)));
        let (name, text) = runs.next()?;
        let others = match runs.count() {
            0 => String::new(),
            others => format!(", and {}", count(others, "other")),
        };
        Some(format!("{text} ({name}{others})."))
    };
    let hints = [
        hint(&|one| {
            (one.run.result == RunResult::Leak)
                .then(|| format!("The command leaks sessions: {}", one.run.reason))
        }),
        hint(&|one| {
            let failed =
                one.run.failed_tests.filter(|failed| *failed > 1 && !one.run.plan.failure.is_permanent())?;
            Some(format!(
                "One fault fails {failed} tests, so they may share a session or a key that nothing restores"
            ))
        }),
        hint(&|one| one.hint.clone()),
        hint(&|one| one.once.as_ref().map(|once| format!("This happened once, but not again: {once}"))),
    ];
    hints.into_iter().flatten().collect()
}

/// Returns a run's plan with comments, so that it can go into a bug report as it is.
fn commented(run: &Run, command: &str) -> String {
    let mut comments = vec![
        format!("Command:  {command}"),
        format!("Fault:    {} ({})", run.plan.name, run.plan.failure.meaning()),
        "Expected: the right result, or an error that leaves nothing wrong".to_owned(),
        format!("Observed: {}: {}", run.result, run.reason),
    ];
    if run.plan.cluster > 0 {
        comments
            .push(format!("The plan is for cluster {} of those that the command starts.", run.plan.cluster));
    }
    let comments: String =
        comments.iter().map(|line| format!("# {}\n", strongroom_text::visible(line))).collect();
    comments + &run.plan.text
}

fn distinct<T: Clone + Eq + Hash>(things: impl Iterator<Item = T>) -> Vec<T> {
    let mut seen = HashSet::new();
    things.filter(|thing| seen.insert(thing.clone())).collect()
}
