//! The report as JUnit XML, for CI servers.

use std::collections::BTreeMap;

use strongroom_text::visible;

use super::phrases::{UNCONFIRMED, fault_clause, reason_or_meaning};
use super::run_status::{Judged, Standing, judge};
use super::{Hint, Report};

/// A plan as a test case.
struct Case<'a> {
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

/// Returns JUnit XML with a suite for each function and a case for each plan. Each new finding is one
/// failure.
pub fn junit(report: &Report) -> String {
    let ran = judge(report).into_iter().map(|judged| Case {
        suite: &judged.run.plan.function,
        name: &judged.run.plan.name,
        seconds: judged.run.seconds,
        outcome: outcome(report, &judged),
    });
    let left = report.left.iter().map(|plan| Case {
        suite: &plan.function,
        name: &plan.name,
        seconds: 0.0,
        outcome: Outcome::Skipped { message: "not run: the exploration ended before this plan".to_owned() },
    });
    // Tests that have no plans yet would leave no trace.
    let rest = report.unfinished().map(|message| Case {
        suite: "exploration",
        name: "complete",
        seconds: 0.0,
        outcome: Outcome::Skipped { message },
    });
    let unreached = report.unreached().map(|message| Case {
        suite: "exploration",
        name: "all calls reached",
        seconds: 0.0,
        outcome: Outcome::Skipped { message },
    });
    let hints = report.hint_details.iter().map(hint_case);

    let mut suites = BTreeMap::<&str, Vec<Case>>::new();
    for case in ran.chain(left).chain(rest).chain(unreached).chain(hints) {
        suites.entry(case.suite).or_default().push(case);
    }

    let mut xml = String::from("<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n");
    let all = totals(suites.values().flatten(), report.seconds);
    xml += &format!("<testsuites name=\"strongroom explore\" {all}>\n");
    for (function, cases) in &suites {
        let totals = totals(cases.iter(), cases.iter().map(|case| case.seconds).sum());
        xml += &format!("  <testsuite name=\"{}\" {totals}>\n", escaped(function));
        xml.extend(cases.iter().map(element));
        xml += "  </testsuite>\n";
    }
    xml + "</testsuites>\n"
}

fn hint_case(hint: &Hint) -> Case<'_> {
    let message = hint.line();
    let outcome = if hint.fails {
        Outcome::Failed { kind: "hint", lines: vec![message.clone()], message }
    } else {
        Outcome::Skipped { message }
    };
    Case { suite: "hints", name: &hint.id, seconds: 0.0, outcome }
}

fn outcome(report: &Report, judged: &Judged) -> Outcome {
    let run = judged.run;
    let message = format!("{}: {}", run.result, reason_or_meaning(&run.reason, run.result));
    let Some((_, finding)) = judged.finding else {
        return match judged.standing {
            Standing::NotReached => Outcome::Skipped { message },
            _ => Outcome::Passed { message },
        };
    };
    if !finding.is_new() {
        let why = match &finding.known {
            Some(reason) => format!("known: {reason}"),
            None => format!("unconfirmed: {UNCONFIRMED}"),
        };
        return Outcome::Skipped { message: format!("{message} ({} is {why})", finding.name) };
    }
    if finding.runs.first() != Some(&judged.index) {
        return Outcome::Skipped { message: format!("{message} (another trigger of {})", finding.name) };
    }
    let message = format!("{}: {}", run.result, finding.headline);
    let mut lines = vec![
        format!("Finding {} (id {}): {}", finding.name, finding.id, run.result.meaning()),
        format!("Fault: {}: {}", run.plan.call, fault_clause(&run.plan)),
        format!("Result: {message}"),
    ];
    lines.extend(run.detail.differences.iter().map(|difference| format!("Difference: {difference}")));
    lines.extend(finding.triggers());
    lines.extend(finding.places().map(|place| format!("Place: {place}")));
    lines.push(format!("Remedy: {} See {}", finding.remedy, finding.remedy_link));
    lines.extend([format!("See it again: {}", report.replay_of(finding)), String::new(), "Plan:".to_owned()]);
    lines.extend(run.plan.text.lines().map(str::to_owned));
    Outcome::Failed { kind: run.result.name(), message, lines }
}

fn totals<'a>(cases: impl Iterator<Item = &'a Case<'a>>, seconds: f64) -> String {
    let (mut tests, mut failures, mut skipped) = (0, 0, 0);
    for case in cases {
        tests += 1;
        failures += usize::from(matches!(case.outcome, Outcome::Failed { .. }));
        skipped += usize::from(matches!(case.outcome, Outcome::Skipped { .. }));
    }
    format!(r#"tests="{tests}" failures="{failures}" errors="0" skipped="{skipped}" time="{seconds:.3}""#)
}

fn element(case: &Case) -> String {
    let content = match &case.outcome {
        Outcome::Passed { message } => format!("<system-out>{}</system-out>", escaped(message)),
        Outcome::Skipped { message } => format!("<skipped message=\"{}\"/>", escaped(message)),
        Outcome::Failed { kind, message, lines } => {
            let body: String = lines.iter().map(|line| escaped(line) + "\n").collect();
            format!("<failure type=\"{kind}\" message=\"{}\">{body}</failure>", escaped(message))
        }
    };
    let (function, name, seconds) = (escaped(case.suite), escaped(case.name), case.seconds);
    format!(
        "    <testcase classname=\"explore.{function}\" name=\"{name}\" time=\"{seconds:.3}\">\n      {content}\n    </testcase>\n"
    )
}

/// Escapes one line for an element or an attribute. XML 1.0 (section 2.2) has no way to write most controls, U+FFFE and U+FFFF.
fn escaped(line: &str) -> String {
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
