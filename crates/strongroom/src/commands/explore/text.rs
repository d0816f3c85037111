//! What `explore` prints, and its exit code.

use std::io;

use serde_json::json;
use strongroom_explore::report::{self, Layout, Report, count, duration};
use strongroom_explore_runner::{Listing, Outcome, Replay, stack_lines};

use crate::commands::trace::plans::table;
use crate::output::{Output, paragraph, visible, wrap_beside_heading};

/// The exit code if there are new findings, or hints that count as such.
const FOUND: u8 = 2;
/// The exit code if `--require-complete` isn't met.
const INCOMPLETE: u8 = 3;
/// The most differences that a replay prints.
const SHOWN_DIFFERENCES: usize = 20;
const LAYOUT: Layout = |heading, text| wrap_beside_heading(&io::stdout(), heading, text);

/// Returns what to print, and the exit code.
pub(super) fn of(outcome: Outcome, require_complete: bool) -> (Output, u8) {
    match outcome {
        Outcome::Explored(report) => explored(&report, require_complete),
        Outcome::Listed(listing) => (listed(&listing), 0),
        Outcome::Replayed(replay) => replayed(&replay),
        Outcome::Debugged => {
            let text = paragraph(
                "The fault has fired. This run isn't judged: replay it without --under or --shell to test a correction.",
            );
            (text.with_json(json!({ "fired": true, "judged": false })), 0)
        }
    }
}

/// Formats a line of the progress.
pub(super) fn progress(heading: &str, text: &str) -> String {
    wrap_beside_heading(&io::stderr(), &format!("{heading:12}"), text)
}

/// Returns the report for standard error, where people read it while a program gets the JSON.
pub(super) fn for_log(report: &Report) -> String {
    after_progress(report, |heading, text| wrap_beside_heading(&io::stderr(), heading, text))
}

fn explored(report: &Report, require_complete: bool) -> (Output, u8) {
    let code = if report.counts.findings > 0 || report.hint_details.iter().any(|hint| hint.fails) {
        FOUND
    } else if require_complete && !report.complete {
        INCOMPLETE
    } else {
        0
    };
    (Output::TextAndJson { data: json!(report), text: after_progress(report, LAYOUT) }, code)
}

/// Returns the text of a report without its notes, which the progress has shown.
fn after_progress(report: &Report, layout: Layout) -> String {
    format!("\n{}", report::text(&Report { notes: Vec::new(), ..report.clone() }, layout))
}

fn listed(listing: &Listing) -> Output {
    let total =
        format!("{}, about {}", count(listing.plans.len(), "plan"), duration(listing.expected_seconds));
    // The empty line ends the progress.
    table(paragraph(""), &listing.plans).blank_line().paragraph(total).with_json(json!(listing))
}

fn replayed(Replay { finding, plan, run, verdict }: &Replay) -> (Output, u8) {
    let ended = &run.ended;
    let is_same = verdict.repeats(finding);
    let data = json!({
        "finding": finding.name, "plan": plan.text, "result": verdict.result, "reason": verdict.reason, "same": is_same,
        "stdout": ended.stdout, "stderr": ended.stderr,
    });
    let second = run.second.as_ref().filter(|second| !second.ended.is_success());
    let check = run.check.as_ref().filter(|check| !check.is_success());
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
    text += &report::finding_lines(&finding.name, verdict.result, &verdict.headline(), &plan.name, LAYOUT);
    text += if is_same { "\nThe finding happened again.\n" } else { "\nThe finding didn't happen again.\n" };
    (Output::TextAndJson { text, data }, if verdict.cause.is_some() { FOUND } else { 0 })
}
