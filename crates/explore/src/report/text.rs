//! Renders the report as plain text, for a terminal or a CI log.

use std::collections::BTreeSet;
use std::path::Path;

use strongroom_text::format::{human_duration, pluralize};
use strongroom_text::visible;

use super::phrases::{and_others, name_list, reason_or_meaning};
use super::run_status::{RunStatus, count_by_status, run_entries};
use super::{Coverage, Finding, Report};
use crate::RunResult;

/// The minimum width of the column with a finding's name, such as `F1`.
const NAME_WIDTH: usize = 3;
/// The width of the column with a finding's result, such as `CRASH`.
const RESULT_WIDTH: usize = 9;
/// The width of the column with the label of a remark, such as `hint`.
const LABEL_WIDTH: usize = 11;

/// Formats `text` to the right of its `heading`. The function may wrap the text, and must end each line with
/// a line feed.
pub type Layout = fn(heading: &str, text: &str) -> String;

enum Line {
    /// Text that the layout may wrap, after a padded heading that can be empty.
    Wrapped { heading: String, text: String },
    /// A line that users copy, such as a command. It's never wrapped.
    Verbatim(String),
}

impl Line {
    fn plain(text: String) -> Self {
        Self::Wrapped { heading: String::new(), text }
    }

    fn labeled(label: &str, text: impl Into<String>) -> Self {
        Self::Wrapped { heading: format!("{label:<LABEL_WIDTH$} "), text: text.into() }
    }

    /// Returns a line that is aligned with the headline of the finding with this name.
    fn below_headline(finding_name: &str, text: String) -> Self {
        // Each of the two columns is followed by a space.
        let indent = finding_name.chars().count().max(NAME_WIDTH) + 1 + RESULT_WIDTH + 1;
        Self::Wrapped { heading: " ".repeat(indent), text }
    }
}

/// Returns the text that is printed at the end of an exploration. Each line ends with a line feed.
pub fn text(report: &Report, layout: Layout) -> String {
    let findings = report.findings.iter().flat_map(|finding| finding_block(report, finding)).collect();
    let blocks = [findings, remarks_block(report), summary_block(report)];

    let blocks = blocks.iter().filter(|lines| !lines.is_empty()).map(|lines| render(lines, layout));
    blocks.collect::<Vec<_>>().join("\n")
}

/// Returns the first two lines of a finding, each ending with a line feed. `name` can be empty.
pub fn finding_lines(name: &str, result: RunResult, reason: &str, plan_name: &str, layout: Layout) -> String {
    render(&finding_header(name, result, reason, plan_name.to_owned()), layout)
}

/// Formats lines and escapes their control characters. All text output passes through this function, so no
/// string from the explored command can control the terminal or forge a line.
fn render(lines: &[Line], layout: Layout) -> String {
    lines
        .iter()
        .map(|line| match line {
            Line::Wrapped { heading, text } => layout(&visible(heading), &visible(text)),
            Line::Verbatim(line) => visible(line) + "\n",
        })
        .collect()
}

fn finding_header(name: &str, result: RunResult, reason: &str, second_line: String) -> [Line; 2] {
    let heading = format!("{name:<NAME_WIDTH$} {:<RESULT_WIDTH$} ", result.name().to_uppercase());
    let text = reason_or_meaning(reason, result).to_owned();
    [Line::Wrapped { heading, text }, Line::below_headline(name, second_line)]
}

fn finding_block(report: &Report, finding: &Finding) -> Vec<Line> {
    let plan_name = report.example_run(finding).map_or("", |run| &run.plan.name);
    let plans_and_id = format!("{plan_name}{} (id {})", and_others(finding.runs.len()), finding.id);
    let mut lines = Vec::from(finding_header(&finding.name, finding.result, &finding.headline, plans_and_id));

    let mut clauses = finding.trigger_clauses();
    clauses.extend(finding.location_clauses());
    clauses.push(finding.exemption_clause().unwrap_or_else(|| fix_clause(report, finding)));

    lines.extend(clauses.into_iter().map(|clause| Line::below_headline(&finding.name, clause)));
    lines
}

/// Returns the fix for a new finding, or a reference to an earlier finding that has the same fix.
fn fix_clause(report: &Report, finding: &Finding) -> String {
    let first = report.findings.iter().find(|other| other.is_new() && other.remedy == finding.remedy);
    match first {
        Some(first) if first.name != finding.name => format!("fix: same as for {}", first.name),
        _ => format!("fix: {} See {}", finding.remedy, finding.remedy_link),
    }
}

/// Returns the labeled lines below the findings: explanations of failures, hints, notes, coverage and advice.
fn remarks_block(report: &Report) -> Vec<Line> {
    let mut lines = Vec::new();

    let examples = report.findings.iter().filter_map(|finding| report.example_run(finding));
    for failure in examples.map(|run| run.plan.failure).collect::<BTreeSet<_>>() {
        lines.push(Line::labeled(failure.name(), format!("means: {}", failure.meaning())));
    }

    lines.extend(report.hint_details.iter().map(|hint| Line::labeled("hint", hint.message())));
    lines.extend(report.notes.iter().map(|note| Line::labeled("note", note)));
    if let Some(recovery) = report.recovery_clause() {
        lines.push(Line::labeled("recovery", recovery));
    }

    lines.extend(coverage_lines(&report.coverage));
    if let Some(untried) = report.untried_clause() {
        lines.push(Line::labeled("not tried", untried));
    }

    lines.extend(report.advice.iter().map(|advice| Line::labeled("advice", advice)));
    lines
}

fn coverage_lines(coverage: &Coverage) -> Vec<Line> {
    let Coverage { functions, mechanisms, .. } = coverage;
    let mut lines = Vec::new();

    if !functions.is_empty() {
        let mechanism_list = if mechanisms.is_empty() {
            "no mechanism".to_owned()
        } else {
            let names = name_list(mechanisms.iter().map(|usage| &*usage.name));
            format!("{}: {names}", pluralize(mechanisms.len(), "mechanism"))
        };
        lines.push(Line::labeled(
            "coverage",
            format!("{}, {mechanism_list}", pluralize(functions.len(), "function")),
        ));
    }

    let untried = functions.iter().chain(mechanisms).filter(|usage| usage.is_untried());
    let untried = name_list(untried.map(|usage| &*usage.name));
    if !untried.is_empty() {
        lines.push(Line::labeled("not tried", untried));
    }
    lines
}

/// Returns the totals, followed by the commands that the user is likely to need next.
fn summary_block(report: &Report) -> Vec<Line> {
    let mut lines = vec![Line::plain(totals(report))];
    let caveats = [report.incomplete_message(), report.unreached_message(), failure_causes(report)];
    lines.extend(caveats.into_iter().flatten().map(Line::plain));

    let first_new = report.findings.iter().find(|finding| finding.is_new());
    if let Some(finding) = first_new.or(report.findings.first()) {
        let replay = report.replay_command(finding);
        lines.push(Line::Verbatim(format!("Reproduce: {replay}")));
        lines.push(Line::Verbatim(format!("Debug: {replay} --under gdb")));
    }

    if let Some(finding) = first_new {
        lines.push(Line::plain(format!(
            "To accept {} as known, add this to {}:",
            finding.name, report.known_file
        )));
        lines.extend(finding.known_entry().map(|line| Line::Verbatim(format!("    {line}"))));
    }

    lines.push(Line::Verbatim(format!("Report: {}", Path::new(&report.out).join("report.html").display())));
    lines
}

/// Lists the findings and hints that make the exploration fail. Returns `None` if there are none, or if the
/// list would only repeat all findings that are printed above.
fn failure_causes(report: &Report) -> Option<String> {
    let new: Vec<_> = report.findings.iter().filter(|finding| finding.is_new()).collect();
    let hints: Vec<_> = report.hint_details.iter().filter(|hint| hint.fails).collect();
    if hints.is_empty() && (new.is_empty() || new.len() == report.findings.len()) {
        return None;
    }

    let findings = new.iter().map(|finding| format!("{} (id {})", finding.name, finding.id));
    let causes: Vec<_> = findings.chain(hints.iter().map(|hint| hint.id.clone())).collect();
    Some(format!("New, and not in {}: {}", report.known_file, causes.join(", ")))
}

fn totals(report: &Report) -> String {
    let counts = count_by_status(&run_entries(report));

    let mut parts = Vec::new();
    if !counts.contains_key(&RunStatus::New) {
        parts.push(if report.findings.is_empty() { "no findings" } else { "no new findings" }.to_owned());
    }
    parts.extend(counts.iter().map(|(status, &count)| status.describe(count)));

    let planned_runs = pluralize(report.counts.plans, "run");
    let time = human_duration(report.seconds);
    format!("{} of {planned_runs} in {time}: {}", report.counts.runs, parts.join(", "))
}
