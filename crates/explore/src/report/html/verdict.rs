//! Renders the top of the page: the overall verdict, and the totals behind it.
//!
//! An exploration can have four kinds of gaps, which the page reports separately:
//!
//! - Plans that *haven't run*, because the exploration ended first ([`Report::left`]).
//! - Runs that are *not reached*: the plan ran, but its fault didn't fire or its effect couldn't be observed.
//! - *Untried* calls, which could have been given a fault but weren't ([`Report::untried_calls`]).
//! - *Unreached* calls, which can't be given a fault at all ([`Report::unreached_calls`]).

use strongroom_text::format::{human_duration, pluralize};

use super::markup::{Escaped, code, color_class, render_each, to_sentence};
use crate::report::Report;
use crate::report::run_status::{RunEntry, RunStatus, count_by_status};

/// Returns the card with the verdict, a description of the exploration, and a bar chart of the results.
pub(super) fn verdict(report: &Report, runs: &[RunEntry]) -> String {
    let (color, headline) = color_and_headline(report, runs);
    let incomplete_notice = render_each(report.incomplete_message(), |message| {
        format!("<p class=\"notice\"><b>Incomplete.</b> {message}</p>")
    });

    format!(
        "<section class=\"card verdict {color}\" aria-label=\"Verdict\">\n<p class=\"command\">{command}</p>\n\
         <p class=\"sentence\">{headline}</p>\n\
         <p class=\"quiet\">{description}{remarks}</p>\n\
         {incomplete_notice}{bar}</section>\n",
        command = explored_command(report),
        headline = Escaped(&headline),
        description = description(report, runs.len()),
        remarks = remarks_link(report),
        bar = bar_chart(report, runs),
    )
}

/// Returns the explored command. With `--server`, returns both the server and the request command.
fn explored_command(report: &Report) -> String {
    let command = code(&report.command);
    match &report.server {
        Some(server) => format!("{} with the request {command}", code(server)),
        None => command,
    }
}

/// Returns a few sentences on what the command does without a fault, and on what the exploration tried.
fn description(report: &Report, run_count: usize) -> String {
    let baseline = &report.baseline;
    let mut html = format!(
        "Without a fault, the command takes {} and makes {}",
        human_duration(baseline.seconds),
        pluralize(baseline.calls, "call"),
    );
    html += if baseline.same_calls { "." } else { ", but not the same ones each time." };

    html += &format!(
        " Strongroom ran it {} more in {}, each time with a plan that makes one of these calls fail.",
        pluralize(run_count, "time"),
        human_duration(report.seconds),
    );
    for clause in report.recovery_clause().into_iter().chain(report.untried_clause()) {
        html += &format!(" {}", Escaped(&to_sentence(&clause)));
    }
    html
}

/// Returns a sentence that links to the hints and notes, or the empty string if there are none.
fn remarks_link(report: &Report) -> String {
    let mut parts = Vec::new();
    for (count, noun) in [(report.hint_details.len(), "hint"), (report.notes.len(), "note")] {
        if count > 0 {
            parts.push(pluralize(count, noun));
        }
    }

    if parts.is_empty() {
        return String::new();
    }
    format!(" This report also has <a href=\"#remarks\">{}</a>.", parts.join(" and "))
}

/// Returns the verdict's CSS class and its headline. The verdict is only good if the exploration is complete
/// and all of its faults fired.
fn color_and_headline(report: &Report, runs: &[RunEntry]) -> (&'static str, String) {
    if let Some(headline) = failure_headline(report, runs) {
        return ("bad", headline);
    }
    if let Some(headline) = warning_headline(report, runs) {
        return ("warn", headline);
    }
    ("good", success_headline(report, runs))
}

/// Returns the headline if new findings or hints make the exploration fail.
fn failure_headline(report: &Report, runs: &[RunEntry]) -> Option<String> {
    let new = count_findings(report, RunStatus::New);
    if new > 0 {
        let noun = if count_findings(report, RunStatus::Known) > 0 { "new finding" } else { "finding" };
        return Some(format!(
            "{}: the command mishandles an {} failure in {} of {}.",
            pluralize(new, noun),
            report.service_name(),
            count_runs(runs, RunStatus::New),
            pluralize(runs.len(), "run"),
        ));
    }

    let hints = report.hint_details.iter().filter(|hint| hint.fails).count();
    if hints > 0 {
        return Some(format!("{}, which --fail-on-hints doesn't allow.", pluralize(hints, "new hint")));
    }
    None
}

/// Returns the headline if the exploration has gaps, so that the absence of findings proves little.
fn warning_headline(report: &Report, runs: &[RunEntry]) -> Option<String> {
    let not_reached_count = count_runs(runs, RunStatus::NotReached);
    if not_reached_count == runs.len() {
        return Some("No fault has fired, so this report says nothing about the command.".to_owned());
    }

    let unconfirmed = count_findings(report, RunStatus::Unconfirmed);
    if unconfirmed > 0 {
        let possible = pluralize(unconfirmed, "possible finding");
        return Some(format!(
            "{possible}: the exploration ended before it could repeat the runs for confirmation."
        ));
    }

    let no_findings = no_findings_phrase(report);
    let evaluated_runs = pluralize(runs.len() - not_reached_count, "run");
    if !report.complete {
        return Some(format!("{no_findings} in {evaluated_runs} so far, but the exploration is incomplete."));
    }
    if let Some(unreached_calls) = report.unreached_message() {
        return Some(format!("{no_findings} in {evaluated_runs}. {unreached_calls}"));
    }
    if not_reached_count > 0 {
        let plans = pluralize(not_reached_count, "plan");
        return Some(format!("{no_findings} in {evaluated_runs}. Not tried: {plans}."));
    }
    None
}

fn success_headline(report: &Report, runs: &[RunEntry]) -> String {
    let no_findings = no_findings_phrase(report);
    let all_runs = pluralize(runs.len(), "run");
    let service = report.service_name();
    let known = count_findings(report, RunStatus::Known);

    if known > 0 {
        format!(
            "{no_findings} in {all_runs} with an {service} failure, besides {}.",
            pluralize(known, "known finding")
        )
    } else if count_runs(runs, RunStatus::Dismissed) > 0 {
        format!("{no_findings} in {all_runs} with an {service} failure.")
    } else if count_runs(runs, RunStatus::CleanError) > 0 {
        format!(
            "{no_findings}: the command succeeds or fails cleanly in {all_runs} with an {service} failure."
        )
    } else {
        format!("{no_findings}: the command survives every {service} failure in {all_runs}.")
    }
}

fn no_findings_phrase(report: &Report) -> &'static str {
    if count_findings(report, RunStatus::Known) > 0 { "No new findings" } else { "No findings" }
}

fn count_findings(report: &Report, status: RunStatus) -> usize {
    report.findings.iter().filter(|finding| RunStatus::for_finding(finding) == status).count()
}

fn count_runs(runs: &[RunEntry], status: RunStatus) -> usize {
    runs.iter().filter(|entry| entry.status == status).count()
}

/// Returns a stacked bar with one segment for each status, followed by the labels of the segments.
fn bar_chart(report: &Report, runs: &[RunEntry]) -> String {
    let mut segments = Vec::new();
    for (status, count) in count_by_status(runs) {
        segments.push((color_class(status), count, status.describe(count)));
    }
    if !report.left.is_empty() {
        segments.push(("left", report.left.len(), format!("{} not run", report.left.len())));
    }
    if segments.is_empty() {
        return String::new();
    }

    let bar = render_each(&segments, |(color, count, _)| {
        format!("<span class=\"{color}\" style=\"flex-grow:{count}\"></span>")
    });
    let labels = render_each(&segments, |(color, _, label)| format!("<li class=\"{color}\">{label}</li>"));
    format!("<div class=\"bar\" aria-hidden=\"true\">{bar}</div>\n<ul class=\"parts\">{labels}</ul>\n")
}
