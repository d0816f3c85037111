//! Puts the results of an exploration together.

use std::collections::HashSet;
use std::path::Path;

use strongroom_explore::report::{BaselineReport, Counts, Report, count};
use strongroom_explore::{EvaluatedRun, Plan, RunResult, coverage, findings, hints};
use strongroom_os::terminal::quoted_path as quoted;

use crate::exploration::Exploration;
use crate::exploration::agenda::Need;
use crate::exploration::diagnosis;
use crate::{Context, Listing, Outcome, RunnerError};

/// Makes the report, and saves it with the files of its findings.
pub(crate) fn report(this: &Exploration<'_>) -> Result<Report, RunnerError> {
    let Exploration { context, agenda, results, .. } = this;
    let judged = &results.runs;
    // A finding that a stop has left unconfirmed runs again.
    let is_settled =
        |judged: &EvaluatedRun| judged.cause.is_none() || judged.confirmed || context.stop.reason().is_none();
    let is_settled = judged.values().all(is_settled);
    let untried =
        context.options.earlier.as_ref().map(|earlier| earlier.untried(judged.values().map(|one| &one.run)));
    let is_untried = |plan: &Plan| untried.as_ref().is_some_and(|names| names.contains(&&plan.name));
    let left =
        agenda.with(Need::Required).filter(|(place, plan)| !judged.contains_key(place) || is_untried(plan));
    let left: Vec<Plan> = left.map(|(_, plan)| plan.clone()).collect();
    let judged: Vec<EvaluatedRun> =
        judged.values().filter(|one| !is_untried(&one.run.plan)).cloned().collect();
    let (runs, mut findings, notes) = findings(&judged, &context.options.known, &context.command());
    for note in notes {
        context.note(&note);
    }

    context.out.remove_reports()?;
    for finding in &mut findings {
        let first = finding.runs[0];
        let observed = results.evidence(&judged[first]);
        let differences = [std::slice::from_ref(&finding.reason), &runs[first].detail.differences].concat();
        finding.files = context.out.save_finding(finding, &differences, observed)?;
    }
    let tried: HashSet<_> = runs.iter().filter(|run| run.has_hit_call()).map(|run| run.plan.place).collect();
    let calls = agenda.planned.calls + agenda.tests.iter().map(|test| test.calls).sum::<usize>();
    let mut counts = Counts {
        plans: runs.len() + left.len(),
        runs: runs.len(),
        left: left.len(),
        findings: findings.iter().filter(|finding| finding.is_new()).count(),
        known: findings.iter().filter(|finding| finding.known.is_some()).count(),
        ..Counts::default()
    };
    runs.iter().for_each(|run| *counts.results.entry(run.result).or_default() += 1);
    diagnosis::note_unreached(context, &this.whole().run.recording);
    // Later baselines can show more that varies.
    this.subjects.iter().for_each(|subject| diagnosis::add_notes(context, subject));
    let out = &context.out.path;
    let named_out =
        if out == Path::new("explore.out") { String::new() } else { format!(" --out {}", quoted(out)) };
    let broken_rules = this.subjects.iter().flat_map(|subject| subject.baseline.read().broken_rules.clone());
    let hints = hints(&judged, broken_rules.collect(), &context.options.known, context.options.fail_on_hints);
    let recording = &this.whole().run.recording;

    let report = Report {
        complete: left.is_empty() && is_settled && agenda.tests_left() == 0,
        server: context.options.server.clone(),
        command: context.command(),
        out: out.display().to_string(),
        replay: format!("strongroom explore{named_out} --replay"),
        known_file: context.options.known_file.display().to_string(),
        seconds: context.begun.elapsed().as_secs_f64(),
        baseline: baseline(this),
        hints: hints.iter().map(|hint| hint.text.clone()).collect(),
        hint_details: hints,
        notes: context.notes.lock().clone(),
        advice: context.host.advice(&this.whole().calls),
        coverage: coverage(recording, &runs),
        counts,
        findings,
        runs,
        left,
        tests_left: agenda.tests_left(),
        untried_calls: calls.saturating_sub(tried.len()),
        unreached_calls: recording.foreign_calls() + recording.unrecorded_calls,
    };
    context.out.save_report(&report)?;
    Ok(report)
}

/// Fails if no fault has happened, since an empty report would look like a good one.
pub(crate) fn outcome(context: &Context, report: Report) -> Result<Outcome, RunnerError> {
    if context.options.earlier.is_some()
        && let Some(plan) = report.left.first()
        && report.counts.findings == 0
        && context.stop.reason().is_none()
    {
        return Err(not_tried(&plan.name));
    }

    // A load needs no fault to fire, so it can't vouch for the other plans.
    let faults: Vec<_> = report.runs.iter().filter(|run| !run.plan.is_load()).collect();
    let has_only_loads = faults.is_empty() && !report.runs.is_empty();
    if report.counts.plans > 0
        && report.findings.is_empty()
        && !has_only_loads
        && faults.iter().all(|run| run.result == RunResult::NotReached)
    {
        if report.runs.is_empty() {
            context.stop.check()?;
        }
        if let Some(run) = faults.iter().find(|run| !run.reason.is_empty()) {
            return Err(RunnerError::refused(format!("no run can be judged: {}", run.reason)));
        }

        let message = format!(
            "no fault fired in {}, because the command didn't repeat the calls of its baseline: give it fixed input",
            count(faults.len(), "run")
        );
        return Err(RunnerError::refused(message));
    }
    Ok(Outcome::Explored(Box::new(report)))
}

/// Returns the error for the plan of a finding whose fault didn't fire.
pub(crate) fn not_tried(plan: &str) -> RunnerError {
    RunnerError::refused(format!(
        "the fault \"{plan}\" didn't fire at the finding's call, so the finding wasn't tried: if the program's calls have \
         changed, explore it again without --replay or --failed"
    ))
}

/// Returns what `--list` prints.
pub(crate) fn list(this: &Exploration<'_>, expected_seconds: f64) -> Outcome {
    let plans =
        this.waiting(Need::Required, u8::MAX).iter().map(|place| this.agenda.plans[*place].clone()).collect();
    let notes = this.context.notes.lock().clone();
    Outcome::Listed(Listing { baseline: baseline(this), plans, expected_seconds, notes })
}

fn baseline(this: &Exploration<'_>) -> BaselineReport {
    let run = &this.whole().run;
    let printed = this
        .subjects
        .iter()
        .map(|subject| (subject.test.clone().unwrap_or_default(), subject.baseline.read().printed.clone()));
    BaselineReport {
        seconds: run.ended.seconds,
        calls: run.recording.len(),
        same_calls: this.has_same_calls(),
        printed: printed.collect(),
    }
}
