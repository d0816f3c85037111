//! Puts the results of an exploration together, and chooses what to print.

use std::collections::HashSet;
use std::io;
use std::path::Path;

use serde_json::json;
use strongroom_explore::report::{self, BaselineReport, Counts, Finding, Layout, Report, count, duration};
use strongroom_explore::{Judged, Plan, RunResult, Verdict, coverage, findings, hints};

use super::agenda::Need;
use super::exploration::Exploration;
use super::out::stack_lines;
use super::schedule::Results;
use super::trial::Observed;
use super::{Context, DEFAULT_KNOWN, FOUND, INCOMPLETE, Outcome, diagnosis};
use crate::commands::trace;
use crate::commands::trace::plans::table;
use crate::error::{CliError, ErrorCode};
use crate::files::quoted;
use crate::output::{Output, beside, say, visible};

/// The most differences that a replay prints.
const SHOWN_DIFFERENCES: usize = 20;
const LAYOUT: Layout = |heading, text| beside(&io::stdout(), heading, text);

/// Makes the report, and saves it with the files of its findings.
pub(super) fn report(this: &Exploration<'_>) -> Result<Report, CliError> {
    let Exploration { context, agenda, results, .. } = this;
    let Results { runs: judged, examples, .. } = results;
    // A finding that a stop has left unconfirmed runs again.
    let is_settled =
        |judged: &Judged| judged.cause.is_none() || judged.confirmed || context.stop.reason().is_none();
    let is_settled = judged.values().all(is_settled);
    let plans = agenda.with(Need::Required);
    let left: Vec<Plan> =
        plans.filter(|(place, _)| !judged.contains_key(place)).map(|(_, plan)| plan.clone()).collect();
    let judged: Vec<Judged> = judged.values().cloned().collect();
    let (runs, mut findings) = findings(&judged, &context.known, &context.command());

    context.out.remove_reports()?;
    for finding in &mut findings {
        let first = finding.runs[0];
        let observed =
            judged[first].cause.as_ref().and_then(|cause| examples.get(cause)).map(|(_, observed)| observed);
        let differences = [std::slice::from_ref(&finding.reason), &runs[first].detail.differences].concat();
        finding.files = context.out.save_finding(finding, &differences, observed)?;
    }
    let reached = runs.iter().filter(|run| run.result != RunResult::NotReached);
    let tried: HashSet<_> = reached.map(|run| run.plan.place).collect();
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
    // Later baselines can show more that varies.
    this.subjects.iter().for_each(|subject| diagnosis::add_notes(context, subject));
    let out = &context.out.path;
    let named_out =
        if out == Path::new("explore.out") { String::new() } else { format!(" --out {}", quoted(out)) };
    let report = Report {
        complete: left.is_empty() && is_settled && agenda.tests_left() == 0,
        server: context.arguments.server.clone(),
        command: context.command(),
        out: out.display().to_string(),
        replay: format!("strongroom explore{named_out} --replay"),
        known_file: context
            .arguments
            .known
            .as_deref()
            .unwrap_or(Path::new(DEFAULT_KNOWN))
            .display()
            .to_string(),
        seconds: context.begun.elapsed().as_secs_f64(),
        baseline: baseline(this),
        hints: hints(&judged),
        notes: context.notes.lock().clone(),
        advice: trace::advice_for(&this.whole().calls),
        coverage: coverage(&this.whole().run.recording, &runs),
        counts,
        findings,
        runs,
        left,
        tests_left: agenda.tests_left(),
        untried_calls: calls.saturating_sub(tried.len()),
    };
    context.out.save_report(&report)?;
    Ok(report)
}

/// Returns what to print about a report. Fails if no fault has happened, since an empty report would look like a good one.
pub(super) fn outcome(context: &Context, mut report: Report) -> Result<Outcome, CliError> {
    if report.counts.plans > 0 && report.runs.iter().all(|run| run.result == RunResult::NotReached) {
        if report.runs.is_empty() {
            context.stop.check()?;
        }
        let message = format!(
            "no fault happened in {}, because the command didn't repeat the calls of its baseline: give it fixed input, or explore \
             it again without --failed",
            count(report.runs.len(), "run")
        );
        return Err(CliError::new(ErrorCode::Explore, message));
    }
    let data = json!(report);
    // The progress has shown them.
    report.notes.clear();
    let code = match report.counts.findings {
        0 if context.arguments.require_complete && !report.complete => INCOMPLETE,
        0 => 0,
        _ => FOUND,
    };
    Ok((Output::Both(data, format!("\n{}", report::text(&report, LAYOUT))), code))
}

/// Returns what `--list` prints.
pub(super) fn list(this: &Exploration<'_>, seconds: f64) -> Outcome {
    let plans = &this.agenda.with(Need::Required).map(|(_, plan)| plan.clone()).collect::<Vec<_>>();
    let notes = this.context.notes.lock().clone();
    let data =
        json!({ "baseline": baseline(this), "plans": plans, "expected_seconds": seconds, "notes": notes });
    // The empty line ends the progress.
    let text = table(say(""), plans).gap();
    (text.say(format!("{}, about {}", count(plans.len(), "plan"), duration(seconds))).with(data), 0)
}

/// Returns what `--replay` prints.
pub(super) fn replay(finding: &Finding, plan: &Plan, observed: &Observed, verdict: &Verdict) -> Outcome {
    let ended = &observed.run.ended;
    let is_same = verdict.result == finding.result && verdict.cause.is_some();
    let data = json!({
        "finding": finding.name, "plan": plan.text, "result": verdict.result, "reason": verdict.reason, "same": is_same,
        "stdout": ended.stdout, "stderr": ended.stderr,
    });
    let second = observed.run.second.as_ref().filter(|second| !second.ended.is_success());
    let check = observed.run.check.as_ref().filter(|check| !check.is_success());
    let sections = [
        ("Plan", Some(plan.text.clone())),
        ("Standard output", Some(ended.stdout.clone())),
        ("Standard error", Some(ended.stderr.clone())),
        (
            "Further differences",
            Some(
                verdict.differences.iter().take(SHOWN_DIFFERENCES).map(|line| format!("{line}\n")).collect(),
            ),
        ),
        ("Stack", Some(stack_lines(&verdict.stack, &verdict.crash_stack))),
        ("--check", check.map(|check| format!("{}{}", check.stdout, check.stderr))),
        (
            "The next run, without a fault",
            second.map(|second| format!("{}{}", second.ended.stdout, second.ended.stderr)),
        ),
    ];
    let mut text = String::new();
    for (heading, content) in sections {
        if let Some(content) = content.filter(|content| !content.trim().is_empty()) {
            let lines: String = content
                .lines()
                .map(|line| format!("    {}\n", visible(&line.replace('\t', "    "))))
                .collect();
            text += &format!("{heading}:\n{lines}\n");
        }
    }
    let reason = if verdict.reason.is_empty() { verdict.result.meaning() } else { &verdict.reason };
    text += &report::finding_lines(&finding.name, verdict.result, reason, &plan.name, LAYOUT);
    text += if is_same { "\nThe finding happened again.\n" } else { "\nThe finding didn't happen again.\n" };
    (Output::Both(data, text), if verdict.cause.is_some() { FOUND } else { 0 })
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
