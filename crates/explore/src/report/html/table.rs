//! Renders the table of all runs, and its legend.
//!
//! The table has a row for each call and a column for each kind of failure. A cell has a *chip*, a small
//! colored badge, for each plan that injects that failure into that call.

use std::collections::{BTreeMap, BTreeSet};

use super::markup::{
    Escaped, chip, code, color_class, exemption_label, mechanism_and_key, render_each, result_label,
    result_meaning, small, to_sentence,
};
use crate::report::Report;
use crate::report::run_status::{RunEntry, RunStatus};
use crate::{FailureKind, MAIN_CLUSTER, Plan};

/// A plan with its run, or with `None` if the plan hasn't run.
type PlanEntry<'a> = (&'a Plan, Option<&'a RunEntry<'a>>);

/// Returns the table with its introduction, or the empty string if there are no plans.
pub(super) fn table(report: &Report, runs: &[RunEntry]) -> String {
    let rows = group_by_call(report, runs);
    if rows.is_empty() {
        return String::new();
    }

    let columns = planned_failures(report);
    let head = render_each(&columns, |failure| {
        format!("<th scope=\"col\" title=\"{}\">{failure}</th>", failure.meaning())
    });
    let body = table_body(&rows, &columns);
    let filter = if report.findings.is_empty() {
        ""
    } else {
        "<input type=\"checkbox\" id=\"only\"><label for=\"only\">Only calls with findings</label>\n"
    };

    format!(
        "<p class=\"quiet\">Each row is a call, in the order in which the command makes them; #2 is the \
         second call of its function. Each column is a way in which a call fails. Each cell shows how the \
         command reacted. Click a cell for the details of that run. The <a href=\"#legend\">legend</a> \
         explains the terms.</p>\n\
         {filter}<div class=\"grid\"><table>\n\
         <thead><tr><th scope=\"col\">Call</th>{head}</tr></thead>\n\
         <tbody>\n\
         {body}</tbody></table></div>\n"
    )
}

/// Returns a legend for the failures and the results that occur in the table.
pub(super) fn legend(report: &Report, runs: &[RunEntry]) -> String {
    let failures = render_each(planned_failures(report), |failure| {
        format!("<dt><b>{failure}</b></dt><dd>{}</dd>", to_sentence(failure.meaning()))
    });
    if failures.is_empty() {
        return String::new();
    }

    let results: BTreeSet<_> = runs.iter().map(|entry| (entry.status, entry.run.result)).collect();
    let mut results = render_each(results, |(status, result)| {
        let remark = match status {
            RunStatus::Known => " The finding is listed in the file of known findings.",
            RunStatus::Unconfirmed => " No second run has confirmed it yet.",
            RunStatus::Dismissed => " The run belongs to no finding.",
            _ => "",
        };
        format!("<dt>{}</dt><dd>{}{remark}</dd>", chip(result, status), result_meaning(result, status))
    });
    if !report.left.is_empty() {
        results += "<dt><span class=\"chip left\">not run</span></dt><dd>The exploration ended before this \
            plan could run.</dd>";
    }

    format!(
        "<div class=\"pair\"><div class=\"card\"><h3>How a call fails</h3><dl class=\"legend\">{failures}\
         </dl></div>\n\
         <div class=\"card\"><h3>What the command does</h3><dl class=\"legend\">{results}\
         <dt class=\"quiet\">empty cell</dt><dd>No plan injects this failure into this call.</dd></dl></div>\
         </div>\n\
         <p class=\"quiet\">In a run's output, − and + mark every line that differs. That includes times \
         and random numbers, which aren't findings.</p>\n"
    )
}

fn planned_failures(report: &Report) -> BTreeSet<FailureKind> {
    report.runs.iter().map(|run| &run.plan).chain(&report.left).map(|plan| plan.failure).collect()
}

/// Groups the plans by their call, in the order in which the command makes the calls. No group is empty.
fn group_by_call<'a>(report: &'a Report, runs: &'a [RunEntry<'a>]) -> Vec<Vec<PlanEntry<'a>>> {
    let with_run = runs.iter().map(|entry| (&entry.run.plan, Some(entry)));
    let without_run = report.left.iter().map(|plan| (plan, None));

    let mut calls = BTreeMap::<_, Vec<_>>::new();
    for (plan, entry) in with_run.chain(without_run) {
        calls.entry((plan.place, &plan.test, plan.cluster, &plan.call)).or_default().push((plan, entry));
    }
    calls.into_values().collect()
}

/// Returns the rows of all calls, with a heading before the first call of each test.
fn table_body(rows: &[Vec<PlanEntry>], columns: &BTreeSet<FailureKind>) -> String {
    // The clusters that the command starts are numbered from 1. Their numbers are only shown if there are
    // several.
    let has_several_clusters = rows.iter().flatten().any(|(plan, _)| plan.cluster > 1);
    let mut html = String::new();
    let mut previous_test = &None;

    for entries in rows {
        let (plan, _) = entries[0];
        if let Some(test) = &plan.test
            && plan.test != *previous_test
        {
            html += &format!(
                "</tbody><tbody><tr class=\"test\"><th scope=\"rowgroup\" colspan=\"{}\">Test {}</th></tr>\n",
                columns.len() + 1,
                code(test)
            );
        }
        previous_test = &plan.test;

        html += &row(entries, columns, has_several_clusters);
    }
    html
}

fn row(entries: &[PlanEntry], columns: &BTreeSet<FailureKind>, shows_cluster: bool) -> String {
    let (plan, _) = entries[0];
    // The name of the test is dropped from the call's name, because the heading above the row shows it.
    let call = plan.call.split_once(" in ").map_or(&*plan.call, |(call, _)| call);
    let context = row_context(plan, shows_cluster);
    let cells = render_each(columns, |&failure| cell(entries, failure));

    // The filter "Only calls with findings" hides the rows with the class `calm`.
    let has_finding = entries.iter().any(|(_, entry)| entry.is_some_and(|entry| entry.finding.is_some()));
    let class = if has_finding { "" } else { " class=\"calm\"" };
    format!("<tr{class}><th scope=\"row\">{}{context}</th>{cells}</tr>\n", code(call))
}

/// Returns the mechanism, key, source location and cluster of a plan's call in small print.
fn row_context(plan: &Plan, shows_cluster: bool) -> String {
    let mut parts = mechanism_and_key(plan);
    if let Some(caller) = &plan.caller
        && let Some(line) = caller.line
    {
        parts.push(code(&format!("{}:{line}", caller.file_name())));
    }
    if shows_cluster && plan.cluster != MAIN_CLUSTER {
        parts.push(format!("cluster {}", plan.cluster));
    }

    if parts.is_empty() { String::new() } else { format!(" <small>{}</small>", parts.join(", ")) }
}

/// Returns the cell with a chip for each plan that injects `failure` into the row's call.
fn cell(entries: &[PlanEntry], failure: FailureKind) -> String {
    let chips = render_each(entries.iter().filter(|(plan, _)| plan.failure == failure), plan_chip);
    if chips.is_empty() {
        return "<td></td>".to_owned();
    }

    // A narrow screen shows no column headings, so the style sheet labels each cell from this attribute.
    format!("<td data-failure=\"{failure}\">{chips}</td>")
}

fn plan_chip(&(plan, entry): &PlanEntry) -> String {
    let return_code = render_each(&plan.code, |code| small(code.trim_start_matches("CKR_")));
    let Some(&RunEntry { index, run, finding, status }) = entry else {
        return format!("<span class=\"chip left\">not run{return_code}</span>");
    };

    format!(
        "<a class=\"chip {color}\" id=\"cell-{number}\" href=\"#run-{number}\" title=\"{name}\">{finding}{label}{exemption}{return_code}</a>",
        color = color_class(status),
        number = index + 1,
        name = Escaped(&plan.name),
        finding = render_each(finding, |(_, finding)| format!("{} ", Escaped(&finding.name))),
        label = result_label(run.result, status),
        exemption = render_each(exemption_label(status), small),
    )
}
