//! The report for a terminal or a log.

use std::collections::BTreeSet;
use std::path::Path;

use strongroom_text::visible;

use super::phrases::{UNCONFIRMED, names, reason_or_meaning};
use super::run_status::{Standing, judge, tally};
use super::{Coverage, Finding, Report, count, duration};
use crate::RunResult;

/// Puts a text beside its heading. It may divide the text, and ends each line with a line feed.
pub type Layout = fn(heading: &str, text: &str) -> String;

enum Line {
    /// A heading with its padding, which can be empty, and the text beside it.
    Beside(String, String),
    /// A line that people copy. It stays whole.
    Whole(String),
}

/// Returns what the terminal shows at the end of an exploration. Each line ends with a line feed.
pub fn text(report: &Report, layout: Layout) -> String {
    let findings = report.findings.iter().flat_map(|finding| finding_block(report, finding)).collect();
    let blocks = [findings, remarks(report), ending(report)];
    let blocks = blocks.iter().filter(|lines| !lines.is_empty()).map(|lines| shown(lines, layout));
    blocks.collect::<Vec<_>>().join("\n")
}

/// Returns the two lines that announce a finding, each with a line feed. `name` can be empty.
pub fn finding_lines(name: &str, result: RunResult, reason: &str, plan_name: &str, layout: Layout) -> String {
    shown(&announcement(name, result, reason, plan_name.to_owned()), layout)
}

/// Joins lines. All output passes through here, so no text can steer the terminal or begin a line of its own.
fn shown(lines: &[Line], layout: Layout) -> String {
    let show = |line: &Line| match line {
        Line::Beside(heading, text) => layout(&visible(heading), &visible(text)),
        Line::Whole(line) => visible(line) + "\n",
    };
    lines.iter().map(show).collect()
}

fn announcement(name: &str, result: RunResult, reason: &str, runs: String) -> [Line; 2] {
    let heading = format!("{name:<3} {:<9} ", result.name().to_uppercase());
    [Line::Beside(heading, reason_or_meaning(reason, result).to_owned()), Line::Beside(indent(name), runs)]
}

fn indent(name: &str) -> String {
    " ".repeat(name.chars().count().max(3) + 11)
}

fn finding_block(report: &Report, finding: &Finding) -> Vec<Line> {
    let example = finding.runs.first().and_then(|&index| report.runs.get(index));
    let plan_name = example.map_or("", |run| &run.plan.name);
    let others = match finding.runs.len() {
        0 | 1 => String::new(),
        runs => format!(", and {}", count(runs - 1, "other")),
    };
    let runs = format!("{plan_name}{others} (id {})", finding.id);
    let mut lines = Vec::from(announcement(&finding.name, finding.result, &finding.headline, runs));
    let indent = indent(&finding.name);
    lines.extend(
        finding.triggers().chain(finding.places()).map(|clause| Line::Beside(indent.clone(), clause)),
    );
    let alike = report.findings.iter().find(|other| other.is_new() && other.remedy == finding.remedy);
    match &finding.known {
        Some(reason) => lines.push(Line::Beside(indent, format!("known: {reason}"))),
        None if !finding.confirmed => lines.push(Line::Beside(indent, format!("unconfirmed: {UNCONFIRMED}"))),
        None => match alike.filter(|first| first.name != finding.name) {
            Some(first) => lines.push(Line::Beside(indent, format!("remedy: as for {}", first.name))),
            None => lines.push(Line::Beside(
                indent,
                format!("remedy: {} See {}", finding.remedy, finding.remedy_link),
            )),
        },
    }
    lines
}

fn remarks(report: &Report) -> Vec<Line> {
    let mut lines = Vec::new();
    let mut add =
        |label: &str, text: &str| lines.push(Line::Beside(format!("{label:<11} "), text.to_owned()));
    let examples = report.findings.iter().filter_map(|finding| report.runs.get(*finding.runs.first()?));
    for failure in examples.map(|run| run.plan.failure).collect::<BTreeSet<_>>() {
        add(failure.name(), &format!("means: {}", failure.meaning()));
    }
    for hint in &report.hint_details {
        add("hint", &hint.line());
    }
    report.notes.iter().for_each(|note| add("note", note));
    report.recovery().inspect(|clause| add("recovery", clause));
    let Coverage { functions, mechanisms, .. } = &report.coverage;
    if !functions.is_empty() {
        let used = match mechanisms.len() {
            0 => "no mechanism".to_owned(),
            number => format!(
                "{}: {}",
                count(number, "mechanism"),
                names(mechanisms.iter().map(|used| &*used.name))
            ),
        };
        add("coverage", &format!("{}, {used}", count(functions.len(), "function")));
    }
    let untried =
        names(functions.iter().chain(mechanisms).filter(|used| used.is_untried()).map(|used| &*used.name));
    if !untried.is_empty() {
        add("not tried", &untried);
    }
    report.untried_calls().inspect(|clause| add("not tried", clause));
    report.advice.iter().for_each(|advice| add("advice", advice));
    lines
}

fn ending(report: &Report) -> Vec<Line> {
    let sentence = |text| Line::Beside(String::new(), text);
    let mut lines = vec![sentence(summary(report))];
    lines.extend(report.unfinished().into_iter().chain(report.unreached()).map(sentence));
    lines.extend(what_fails(report).map(sentence));
    let new = report.findings.iter().find(|finding| finding.is_new());
    if let Some(finding) = new.or(report.findings.first()) {
        lines.push(Line::Whole(format!("See one again: {}", report.replay_of(finding))));
        lines.push(Line::Whole(format!("Debug it: {} --under gdb", report.replay_of(finding))));
    }
    if let Some(finding) = new {
        lines.push(sentence(format!(
            "To accept {} as known, add this to {}:",
            finding.name, report.known_file
        )));
        lines.extend(finding.known_entry().map(|line| Line::Whole(format!("    {line}"))));
    }
    lines.push(Line::Whole(format!("Report: {}", Path::new(&report.out).join("report.html").display())));
    lines
}

/// Says what makes the exploration fail, unless that is simply every finding.
fn what_fails(report: &Report) -> Option<String> {
    let new: Vec<_> = report.findings.iter().filter(|finding| finding.is_new()).collect();
    let hints: Vec<_> = report.hint_details.iter().filter(|hint| hint.fails).collect();
    if hints.is_empty() && (new.is_empty() || new.len() == report.findings.len()) {
        return None;
    }

    let findings = new.iter().map(|finding| format!("{} (id {})", finding.name, finding.id));
    let all: Vec<_> = findings.chain(hints.iter().map(|hint| hint.id.clone())).collect();
    Some(format!("New, and not in {}: {}", report.known_file, all.join(", ")))
}

fn summary(report: &Report) -> String {
    let tally = tally(&judge(report));
    let mut parts: Vec<_> = tally.iter().map(|(standing, &runs)| standing.counted(runs)).collect();
    if !tally.contains_key(&Standing::New) {
        parts
            .insert(0, if report.findings.is_empty() { "no findings" } else { "no new findings" }.to_owned());
    }
    let plans = count(report.counts.plans, "run");
    format!("{} of {plans} in {}: {}", report.counts.runs, duration(report.seconds), parts.join(", "))
}
