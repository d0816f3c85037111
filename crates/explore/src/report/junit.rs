//! Renders the report as JUnit XML, for CI servers.

use std::collections::BTreeMap;

use strongroom_text::visible;

use super::phrases::{fault_clause, reason_or_meaning};
use super::run_status::{RunEntry, RunStatus, run_entries};
use super::{Finding, Hint, Report, Run};

/// A `<testcase>` element.
struct TestCase<'a> {
    suite: &'a str,
    name: &'a str,
    seconds: f64,
    outcome: Outcome,
}

enum Outcome {
    Passed { message: String },
    Skipped { message: String },
    Failed { kind: &'static str, message: String, lines: Vec<String> },
}

impl<'a> TestCase<'a> {
    const fn skipped(suite: &'a str, name: &'a str, message: String) -> Self {
        Self { suite, name, seconds: 0.0, outcome: Outcome::Skipped { message } }
    }
}

/// Returns JUnit XML with a test suite for each function and a test case for each plan.
///
/// A finding that fails the exploration is reported as one failed test case, that of its example run. Its
/// other runs are reported as skipped.
pub fn junit(report: &Report) -> String {
    let mut suites = BTreeMap::<&str, Vec<TestCase>>::new();
    for case in test_cases(report) {
        suites.entry(case.suite).or_default().push(case);
    }

    let mut xml = String::from("<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n");
    let totals = total_attributes(suites.values().flatten(), report.seconds);
    xml += &format!("<testsuites name=\"strongroom explore\" {totals}>\n");

    for (suite, cases) in &suites {
        let totals = total_attributes(cases.iter(), cases.iter().map(|case| case.seconds).sum());
        xml += &format!("  <testsuite name=\"{}\" {totals}>\n", escape(suite));
        xml.extend(cases.iter().map(test_case_element));
        xml += "  </testsuite>\n";
    }
    xml + "</testsuites>\n"
}

fn test_cases(report: &Report) -> Vec<TestCase<'_>> {
    let mut cases = Vec::new();
    for entry in run_entries(report) {
        let Run { plan, seconds, .. } = entry.run;
        let outcome = run_outcome(report, &entry);
        cases.push(TestCase { suite: &plan.function, name: &plan.name, seconds: *seconds, outcome });
    }

    for plan in &report.left {
        let message = "not run: the exploration ended before this plan could run".to_owned();
        cases.push(TestCase::skipped(&plan.function, &plan.name, message));
    }

    // Some untested work has no plans, such as tests that weren't explored. Add a skipped case for it, so
    // that CI shows the gap.
    if let Some(message) = report.incomplete_message() {
        cases.push(TestCase::skipped("exploration", "complete", message));
    }
    if let Some(message) = report.unreached_message() {
        cases.push(TestCase::skipped("exploration", "all calls reached", message));
    }

    cases.extend(report.hint_details.iter().map(hint_case));
    cases
}

fn hint_case(hint: &Hint) -> TestCase<'_> {
    let message = hint.message();
    let outcome = if hint.fails {
        Outcome::Failed { kind: "hint", lines: vec![message.clone()], message }
    } else {
        Outcome::Skipped { message }
    };
    TestCase { suite: "hints", name: &hint.id, seconds: 0.0, outcome }
}

fn run_outcome(report: &Report, entry: &RunEntry) -> Outcome {
    let run = entry.run;
    let message = format!("{}: {}", run.result, reason_or_meaning(&run.reason, run.result));

    let Some((_, finding)) = entry.finding else {
        return match entry.status {
            RunStatus::NotReached => Outcome::Skipped { message },
            _ => Outcome::Passed { message },
        };
    };
    if let Some(exemption) = finding.exemption_clause() {
        return Outcome::Skipped { message: format!("{message} ({} is {exemption})", finding.name) };
    }
    let is_example = finding.runs.first() == Some(&entry.index);
    if !is_example {
        return Outcome::Skipped { message: format!("{message} (another trigger of {})", finding.name) };
    }

    failure(report, finding, run)
}

/// Returns the outcome for the example `run` of a finding that fails the exploration.
fn failure(report: &Report, finding: &Finding, run: &Run) -> Outcome {
    let message = format!("{}: {}", run.result, finding.headline);
    let mut lines = vec![
        format!("Finding {} (id {}): {}", finding.name, finding.id, run.result.meaning()),
        format!("Fault: {}: {}", run.plan.call, fault_clause(&run.plan)),
        format!("Result: {message}"),
    ];

    lines.extend(run.detail.differences.iter().map(|difference| format!("Difference: {difference}")));
    lines.extend(finding.trigger_clauses());
    lines.extend(finding.location_clauses().iter().map(|location| format!("Place: {location}")));
    lines.push(format!("Fix: {} See {}", finding.remedy, finding.remedy_link));
    lines.push(format!("Reproduce: {}", report.replay_command(finding)));

    lines.extend([String::new(), "Plan:".to_owned()]);
    lines.extend(run.plan.text.lines().map(str::to_owned));
    Outcome::Failed { kind: run.result.name(), message, lines }
}

/// Returns the XML attributes with the totals of these test cases.
fn total_attributes<'a>(cases: impl Iterator<Item = &'a TestCase<'a>>, seconds: f64) -> String {
    let mut tests = 0;
    let mut failures = 0;
    let mut skipped = 0;
    for case in cases {
        tests += 1;
        match case.outcome {
            Outcome::Passed { .. } => {}
            Outcome::Skipped { .. } => skipped += 1,
            Outcome::Failed { .. } => failures += 1,
        }
    }

    format!(r#"tests="{tests}" failures="{failures}" errors="0" skipped="{skipped}" time="{seconds:.3}""#)
}

fn test_case_element(case: &TestCase) -> String {
    let content = match &case.outcome {
        Outcome::Passed { message } => format!("<system-out>{}</system-out>", escape(message)),
        Outcome::Skipped { message } => format!("<skipped message=\"{}\"/>", escape(message)),
        Outcome::Failed { kind, message, lines } => {
            let body: String = lines.iter().map(|line| escape(line) + "\n").collect();
            format!("<failure type=\"{kind}\" message=\"{}\">{body}</failure>", escape(message))
        }
    };

    let suite = escape(case.suite);
    let name = escape(case.name);
    let seconds = case.seconds;
    format!(
        "    <testcase classname=\"explore.{suite}\" name=\"{name}\" time=\"{seconds:.3}\">\n      {content}\n    </testcase>\n"
    )
}

/// Escapes one line for use in an element or an attribute. XML 1.0 (section 2.2) can't represent most control
/// characters, U+FFFE or U+FFFF, so these become Rust-style escapes.
fn escape(line: &str) -> String {
    let mut xml = String::with_capacity(line.len());
    for character in visible(line).chars() {
        match character {
            '&' => xml += "&amp;",
            '<' => xml += "&lt;",
            '>' => xml += "&gt;",
            '"' => xml += "&quot;",
            '\u{fffe}' | '\u{ffff}' => xml.extend(character.escape_default()),
            _ => xml.push(character),
        }
    }
    xml
}
