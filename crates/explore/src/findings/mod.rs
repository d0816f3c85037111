//! Groups runs into findings.

pub(crate) mod fixes;
mod ids;
pub(crate) mod legacy_ids;

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::hash::Hash;

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use strongroom_model::AwsService;

use crate::findings::fixes::remedy;
use crate::findings::ids::Ids;
use crate::findings::legacy_ids::run_id;
use crate::report::detail;
use crate::report::{Detail, Finding, Run};
use crate::{BrokenRule, Cause, Exit, Known, Mistake, Observation, Plan, Suspicion, Verdict};

/// The length of an id, in bytes.
const ID_LENGTH: usize = 6;

/// A finished run, as `runs.jsonl` has it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Judged {
    /// The run. It doesn't name its finding yet.
    #[serde(flatten)]
    pub run: Run,
    /// See [`Verdict::cause`].
    pub cause: Option<Cause>,
    /// Whether the run, or another with its cause, happened again.
    pub confirmed: bool,
    /// What an earlier run of this plan showed, if that didn't happen again.
    pub once: Option<String>,
    /// See [`Verdict::severity`].
    severity: usize,
    pub(crate) reconnects: bool,
    #[serde(default, rename = "suspicion")]
    pub(crate) hint: Option<Suspicion>,
    #[serde(default)]
    note: Option<String>,
    #[serde(default)]
    pub(crate) broken_rules: Vec<BrokenRule>,
    detail: Detail,
}

impl Judged {
    /// Keeps what the reports need of a run.
    pub fn new(plan: &Plan, observed: &Observation, verdict: &Verdict, confirmed: bool) -> Self {
        let recovery = observed.server.as_ref().and_then(|server| server.recovery);
        let run = Run {
            id: run_id(plan, verdict.result),
            plan: plan.clone(),
            result: verdict.result,
            reason: verdict.reason.clone(),
            finding: None,
            seconds: observed.ended.seconds,
            exit_code: if let Exit::Code(code) = observed.ended.exit { Some(code) } else { None },
            calls: observed.recording.len(),
            failed_tests: observed.failed_tests,
            recovery_seconds: recovery.filter(|recovery| recovery.works).map(|recovery| recovery.seconds),
            cut_short: false,
            detail: Detail::default(),
        };
        Self {
            run,
            cause: verdict.cause.clone(),
            confirmed,
            once: None,
            severity: verdict.severity(),
            reconnects: verdict.reconnects,
            hint: verdict.hint.clone(),
            note: verdict.note.clone(),
            broken_rules: verdict.broken_rules.clone(),
            detail: detail::of(plan, observed, verdict),
        }
    }

    /// Orders the runs of a finding. The first is its example: the worst that was confirmed and waited for.
    pub fn rank(&self) -> impl Ord + use<> {
        (!self.confirmed, self.run.cut_short, self.run.result, Reverse(self.severity))
    }
}

/// Returns a short hash, which is the same in all versions.
pub fn digest(text: &str) -> String {
    strongroom_model::hex(&Sha256::digest(text)[..ID_LENGTH])
}

/// Returns the runs for a report, their findings, and notes about them and the known findings. The runs
/// must be in the order of their plans. The findings have no files yet.
pub fn findings(judged: &[Judged], known: &Known, command: &str) -> (Vec<Run>, Vec<Finding>, Vec<String>) {
    let mut runs: Vec<Run> =
        judged.iter().map(|one| Run { detail: one.detail.clone(), ..one.run.clone() }).collect();
    let ids = Ids::new(judged);
    let mut findings = Vec::new();
    let mut notes: Vec<_> = judged.iter().filter_map(|one| one.note.clone()).collect();
    let mut shared = BTreeMap::<_, Vec<_>>::new();
    for mut members in groups(judged.len(), |at| ids.of(at)) {
        members.sort_by_key(|at| judged[*at].rank());
        let example = &judged[members[0]];
        let (Some(cause), Some(id)) = (&example.cause, ids.shown(&members)) else { continue };
        let accepted = ids.acceptance(&members, known);
        match accepted {
            Some((_, Some(earlier))) => notes.push(format!(
                "The known ID {earlier} is from an earlier version of the program or of Strongroom, and may fit \
                 another caller, too. Replace it with {id}."
            )),
            Some((_, None)) => {}
            None => {
                for known_id in ids.shared(&members, known) {
                    shared.entry(known_id).or_default().push(id.clone());
                }
            }
        }

        let first = &runs[members[0]];
        let mut headline = cause.headline(&first.reason);
        if cause.mistake == Mistake::NoReconnect
            && id != cause.id
            && let Some(loss) = first.plan.failure.spec().loss
        {
            headline.insert_str(cause.title.len(), &format!(" after losing {loss}"));
        }
        let (remedy, remedy_link) = remedy(cause.mistake, &first.plan);
        let failures = distinct(members.iter().map(|at| runs[*at].plan.failure));
        findings.push(Finding {
            id,
            name: String::new(),
            result: first.result,
            headline,
            reason: first.reason.clone(),
            condition: condition(members.iter().map(|at| &runs[*at].plan)),
            confirmed: example.confirmed,
            known: accepted.map(|(reason, _)| reason.to_owned()),
            caller: first.detail.stack.caller().or(first.plan.caller.as_ref()).cloned(),
            stack: first.detail.stack.clone(),
            crash_stack: first.detail.crash_stack.clone(),
            remedy: remedy.to_owned(),
            remedy_link,
            calls: distinct(members.iter().map(|at| runs[*at].plan.call.clone())),
            failures,
            plan: commented(first, command),
            files: Vec::new(),
            runs: members,
        });
    }
    findings
        .sort_by_key(|finding| (!finding.confirmed, finding.known.is_some(), judged[finding.runs[0]].rank()));
    for (at, finding) in findings.iter_mut().enumerate() {
        finding.name = format!("F{}", at + 1);
        finding.runs.iter().for_each(|run| runs[*run].finding = Some(finding.name.clone()));
    }

    for (known_id, fitting) in shared {
        notes.push(format!(
            "The known ID {known_id} covers more than one caller, so it doesn't accept {}. Replace it with the ID \
             of the finding that you have reviewed.",
            fitting.join(" or ")
        ));
    }
    let unused = ids.unused(known).join(", ");
    notes.extend(
        (!unused.is_empty()).then(|| format!("These known IDs match no finding of these runs: {unused}.")),
    );
    (runs, findings, notes)
}

/// Groups the indexes below a length by their keys, in the order of their first members.
pub(crate) fn groups<K: Eq + Hash>(length: usize, key: impl Fn(usize) -> Option<K>) -> Vec<Vec<usize>> {
    let mut groups = HashMap::<K, Vec<usize>>::new();
    for (key, at) in (0..length).filter_map(|at| Some((key(at)?, at))) {
        groups.entry(key).or_default().push(at);
    }
    let mut groups: Vec<_> = groups.into_values().collect();
    groups.sort();
    groups
}

/// Says with which clients a finding matters, if some never show any of its failures.
fn condition<'a>(plans: impl Iterator<Item = &'a Plan>) -> Option<String> {
    let mut habits = Vec::new();
    for plan in plans {
        if AwsService::of(&plan.function).is_some() {
            return None;
        }
        habits.push(plan.failure.spec().hidden_by?);
    }
    Some(format!("it matters unless your HSM's client {}", distinct(habits.into_iter()).join(", and ")))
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

pub(crate) fn distinct<T: Clone + Eq + Hash>(things: impl Iterator<Item = T>) -> Vec<T> {
    let mut seen = HashSet::new();
    things.filter(|thing| seen.insert(thing.clone())).collect()
}
