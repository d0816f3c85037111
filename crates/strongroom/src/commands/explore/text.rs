//! Formats the outcome of `strongroom explore`, and chooses the exit code.
//!
//! Each run of the explored command has a fault *plan*. A *finding* is a problem that the runs have exposed
//! in the command, and a *replay* repeats the run of one finding.

use std::io;

use serde_json::json;
use strongroom_explore::report::{self, Layout, Report};
use strongroom_explore_runner::{Listing, Outcome, Replay, stack_lines};
use strongroom_text::format::{human_duration, pluralize};

use crate::commands::trace::plans;
use crate::output::{Output, paragraph, visible, wrap_beside_heading};

/// The exit code if there are new findings, or new hints with `--fail-on-hints`.
const EXIT_FINDINGS: u8 = 2;
/// The exit code with `--require-complete` if the exploration has ended before all plans have run.
const EXIT_INCOMPLETE: u8 = 3;
/// The maximum number of differences that a replay prints.
const MAX_PRINTED_DIFFERENCES: usize = 20;
/// The width of the column for the headings of progress messages.
const HEADING_WIDTH: usize = 12;

const STDOUT_LAYOUT: Layout = |heading, text| wrap_beside_heading(&io::stdout(), heading, text);
const STDERR_LAYOUT: Layout = |heading, text| wrap_beside_heading(&io::stderr(), heading, text);

/// Returns the output for an outcome, and the exit code.
pub(super) fn render(outcome: Outcome, require_complete: bool) -> (Output, u8) {
    match outcome {
        Outcome::Explored(report) => render_report(&report, require_complete),
        Outcome::Listed(listing) => (render_listing(&listing), 0),
        Outcome::Replayed(replay) => render_replay(&replay),
        Outcome::Debugged => {
            let text = paragraph(
                "The fault has fired. This run isn't judged: to test a fix, replay it without --under or \
                 --shell.",
            );
            (text.with_json(json!({ "fired": true, "judged": false })), 0)
        }
    }
}

/// Formats a progress message for standard error, with `heading` in the left column.
pub(super) fn progress_line(heading: &str, text: &str) -> String {
    STDERR_LAYOUT(&format!("{heading:HEADING_WIDTH$}"), text)
}

/// Formats the report for standard error, where people can read it while standard output carries the JSON.
pub(super) fn report_for_stderr(report: &Report) -> String {
    report_text(report, STDERR_LAYOUT)
}

fn render_report(report: &Report, require_complete: bool) -> (Output, u8) {
    let exit_code = if report.counts.findings > 0 || report.hint_details.iter().any(|hint| hint.fails) {
        EXIT_FINDINGS
    } else if require_complete && !report.complete {
        EXIT_INCOMPLETE
    } else {
        0
    };

    (Output::TextAndJson { data: json!(report), text: report_text(report, STDOUT_LAYOUT) }, exit_code)
}

/// Formats a report without its notes, because those have already been printed as progress messages.
fn report_text(report: &Report, layout: Layout) -> String {
    format!("\n{}", report::text(&Report { notes: Vec::new(), ..report.clone() }, layout))
}

fn render_listing(listing: &Listing) -> Output {
    let total = format!(
        "{}, about {}",
        pluralize(listing.plans.len(), "plan"),
        human_duration(listing.expected_seconds)
    );

    // The output starts with an empty paragraph, which separates the table from the progress messages.
    plans::add_table(paragraph(""), &listing.plans).blank_line().paragraph(total).with_json(json!(listing))
}

fn render_replay(replay: &Replay) -> (Output, u8) {
    let Replay { finding, plan, run, verdict } = replay;
    let is_reproduced = verdict.repeats(finding);
    let data = json!({
        "finding": finding.name,
        "plan": plan.text,
        "result": verdict.result,
        "reason": verdict.reason,
        "same": is_reproduced,
        "stdout": run.ended.stdout,
        "stderr": run.ended.stderr,
    });

    let mut text = replay_details(replay);
    text +=
        &report::finding_lines(&finding.name, verdict.result, &verdict.headline(), &plan.name, STDOUT_LAYOUT);
    text += if is_reproduced {
        "\nThe finding happened again.\n"
    } else {
        "\nThe finding didn't happen again.\n"
    };

    let exit_code = if verdict.cause.is_some() { EXIT_FINDINGS } else { 0 };
    (Output::TextAndJson { text, data }, exit_code)
}

/// Formats the plan of a replayed run, and everything that was observed in the run.
fn replay_details(Replay { plan, run, verdict, .. }: &Replay) -> String {
    let differences: String =
        verdict.differences.iter().take(MAX_PRINTED_DIFFERENCES).map(|line| format!("{line}\n")).collect();

    let mut text = section("Plan", &plan.text);
    text += &section("Standard output", &run.ended.stdout);
    text += &section("Standard error", &run.ended.stderr);
    text += &section("Further differences", &differences);
    text += &section("Stack", &stack_lines(&verdict.stack, &verdict.crash_stack));

    if let Some(check) = &run.check
        && !check.is_success()
    {
        text += &section("--check", &format!("{}{}", check.stdout, check.stderr));
    }
    if let Some(next_run) = &run.second
        && !next_run.ended.is_success()
    {
        let output = format!("{}{}", next_run.ended.stdout, next_run.ended.stderr);
        text += &section("The next run, without a fault", &output);
    }
    text
}

/// Formats a heading with `content` indented below it. A section with blank content is omitted.
fn section(heading: &str, content: &str) -> String {
    if content.trim().is_empty() {
        return String::new();
    }

    let lines: String =
        content.lines().map(|line| format!("    {}\n", visible(&line.replace('\t', "    ")))).collect();
    format!("{heading}:\n{lines}\n")
}
