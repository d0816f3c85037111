//! Groups the runs that expose the same mistake into *findings*, the bugs that a report lists.
//!
//! A finding is *known* if the user has accepted it by listing it in a file. `ids.rs` decides which runs
//! belong together and which findings are known. `fixes.rs` has the advice for each kind of mistake.

pub(crate) mod fixes;
mod ids;
pub(crate) mod legacy_ids;

use std::cmp::Reverse;
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use self::fixes::suggested_fix;
use self::ids::Ids;
use self::legacy_ids::run_id;
use crate::collections::{distinct, group_indexes};
use crate::report::{Detail, Finding, Run};
use crate::{
    BrokenRule, Cause, Exit, KnownFindings, MAIN_CLUSTER, Mistake, Observation, Plan, RunHint, Verdict,
};

/// A finished run with the parts of its [`Verdict`] that reports need. Each line of `runs.jsonl` is one of
/// these values.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct EvaluatedRun {
    /// The run as the report lists it. [`findings()`] fills in its finding and its details.
    #[serde(flatten)]
    pub run: Run,
    /// The mistake in the program, if the run is a finding.
    pub cause: Option<Cause>,
    /// Whether this run, or another run with the same cause, has been reproduced.
    pub confirmed: bool,
    /// If an earlier run of this plan had a finding that this run didn't reproduce, its result and reason.
    #[serde(rename = "once")]
    pub unreproduced: Option<String>,
    /// The value of [`Verdict::severity`].
    severity: usize,
    pub(crate) reconnects: bool,
    #[serde(default, rename = "suspicion")]
    pub(crate) hint: Option<RunHint>,
    #[serde(default)]
    note: Option<String>,
    #[serde(default)]
    pub(crate) broken_rules: Vec<BrokenRule>,
    detail: Detail,
}

impl EvaluatedRun {
    /// Extracts what the reports need from an observation and its verdict.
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
            unreproduced: None,
            severity: verdict.severity(),
            reconnects: verdict.reconnects,
            hint: verdict.hint.clone(),
            note: verdict.note.clone(),
            broken_rules: verdict.broken_rules.clone(),
            detail: Detail::new(plan, observed, verdict),
        }
    }

    /// Returns a sort key for the runs of a finding. The first run in that order becomes the finding's
    /// example: confirmed runs come first, then those that weren't stopped early, then the worst results.
    pub fn rank(&self) -> impl Ord + use<> {
        (!self.confirmed, self.run.cut_short, self.run.result, Reverse(self.severity))
    }

    /// Reports whether the run needs no further repetition: it's either no finding, or a confirmed finding.
    pub const fn is_final(&self) -> bool {
        self.cause.is_none() || self.confirmed
    }
}

/// Groups runs into findings. Returns the runs for the report, the findings, and notes for the user.
///
/// `evaluated` must be in the order of the plans. The caller must fill in [`Finding::files`].
pub fn findings(
    evaluated: &[EvaluatedRun],
    known: &KnownFindings,
    command: &str,
) -> (Vec<Run>, Vec<Finding>, Vec<String>) {
    let ids = Ids::new(evaluated);
    let mut findings = Vec::new();
    let mut notes: Vec<_> = evaluated.iter().filter_map(|run| run.note.clone()).collect();
    // Maps each known ID that matches several callers to the findings that it would otherwise accept.
    let mut shared_ids = BTreeMap::<_, Vec<_>>::new();

    for mut group in group_indexes(evaluated.len(), |index| ids.group_id(index)) {
        group.sort_by_key(|&index| evaluated[index].rank());
        let Some(id) = ids.reported_id(&group) else { continue };
        let Some(mut finding) = build_finding(id, &group, evaluated, command) else { continue };

        if let Some(acceptance) = ids.acceptance(&group, known) {
            finding.known = Some(acceptance.reason.to_owned());
            if let Some(outdated_id) = acceptance.outdated_id {
                notes.push(format!(
                    "The known ID {outdated_id} is from an earlier version of the program or of Strongroom, \
                     and may match another caller, too. Replace it with {id}."
                ));
            }
        } else {
            for known_id in ids.shared_known_ids(&group, known) {
                shared_ids.entry(known_id).or_default().push(id);
            }
        }
        findings.push(finding);
    }
    notes.extend(ineffective_id_notes(&shared_ids, &ids.unused_known_ids(known)));

    findings.sort_by_key(|finding| {
        (!finding.confirmed, finding.known.is_some(), evaluated[finding.runs[0]].rank())
    });
    for (finding, number) in findings.iter_mut().zip(1..) {
        finding.name = format!("F{number}");
    }

    (report_runs(evaluated, &findings), findings, notes)
}

/// Builds the finding for the runs whose indexes are in `group`. The first run is the example. The finding
/// has no name yet, and isn't marked as known. Returns `None` if the example has no cause.
fn build_finding(id: &str, group: &[usize], evaluated: &[EvaluatedRun], command: &str) -> Option<Finding> {
    let EvaluatedRun { run, cause, confirmed, detail, .. } = &evaluated[group[0]];
    let cause = cause.as_ref()?;

    // A missing reconnect can be split into one finding for each kind of lost state, in which case its ID
    // isn't `cause.id`. The headline then names the lost state, so that the findings can be told apart.
    let mut headline = cause.headline(&run.reason);
    if cause.mistake == Mistake::NoReconnect
        && id != cause.id
        && let Some(loss) = run.plan.failure.spec().loss
    {
        headline.insert_str(cause.title.len(), &format!(" after losing {loss}"));
    }

    let plans = group.iter().map(|&index| &evaluated[index].run.plan);
    let (fix, fix_link) = suggested_fix(cause.mistake, &run.plan);
    Some(Finding {
        id: id.to_owned(),
        name: String::new(),
        result: run.result,
        headline,
        reason: run.reason.clone(),
        condition: client_condition(plans.clone()),
        confirmed: *confirmed,
        known: None,
        caller: detail.stack.caller().or(run.plan.caller.as_ref()).cloned(),
        stack: detail.stack.clone(),
        crash_stack: detail.crash_stack.clone(),
        remedy: fix.to_owned(),
        remedy_link: fix_link,
        calls: distinct(plans.clone().map(|plan| plan.call.clone())),
        failures: distinct(plans.map(|plan| plan.failure)),
        plan: commented_plan(run, command),
        files: Vec::new(),
        runs: group.to_vec(),
    })
}

/// Returns the runs with their details, and with the names of the findings that they belong to.
fn report_runs(evaluated: &[EvaluatedRun], findings: &[Finding]) -> Vec<Run> {
    let mut runs: Vec<Run> = evaluated
        .iter()
        .map(|EvaluatedRun { run, detail, .. }| Run { detail: detail.clone(), ..run.clone() })
        .collect();

    for finding in findings {
        for &index in &finding.runs {
            runs[index].finding = Some(finding.name.clone());
        }
    }
    runs
}

/// Returns notes about known IDs that accept nothing, because they match several callers or no run at all.
fn ineffective_id_notes(shared_ids: &BTreeMap<&str, Vec<&str>>, unused_ids: &[&str]) -> Vec<String> {
    let mut notes = Vec::new();
    for (known_id, finding_ids) in shared_ids {
        notes.push(format!(
            "The known ID {known_id} matches more than one caller, so it doesn't accept {}. Replace it with \
             the ID of the finding that you have reviewed.",
            finding_ids.join(" or ")
        ));
    }

    let unused = unused_ids.join(", ");
    if !unused.is_empty() {
        notes.push(format!("These known IDs match no finding in this exploration: {unused}."));
    }
    notes
}

/// Returns a caveat for a finding that some PKCS#11 modules would never show, because they hide every failure
/// that triggers it. Returns `None` if any of the finding's plans applies to all modules, or to AWS.
fn client_condition<'a>(plans: impl Iterator<Item = &'a Plan>) -> Option<String> {
    let mut behaviors = Vec::new();
    for plan in plans {
        if plan.is_aws() {
            return None;
        }
        behaviors.push(plan.failure.spec().hidden_by?);
    }
    Some(format!(
        "this finding applies unless your HSM's client {}",
        distinct(behaviors.into_iter()).join(", and ")
    ))
}

/// Returns a run's fault plan with explanatory comments, ready to be attached to a bug report.
fn commented_plan(run: &Run, command: &str) -> String {
    let plan = &run.plan;
    let mut comments = vec![
        format!("Command:  {command}"),
        format!("Fault:    {} ({})", plan.name, plan.failure.meaning()),
        "Expected: the correct result, or a clean error that does no damage".to_owned(),
        format!("Observed: {}: {}", run.result, run.reason),
    ];
    if plan.cluster != MAIN_CLUSTER {
        comments.push(format!(
            "The plan applies to cluster {} among the clusters that the command starts.",
            plan.cluster
        ));
    }

    let comments: String =
        comments.iter().map(|line| format!("# {}\n", strongroom_text::visible(line))).collect();
    comments + &plan.text
}
