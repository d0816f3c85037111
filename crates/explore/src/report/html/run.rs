//! Renders the details of one run. They appear on the card of a finding, and in the *panel*: an overlay that
//! opens when the reader clicks the run in the table.

use strongroom_text::format::{human_duration, pluralize};

use super::markup::{
    Escaped, bullet_list, chip, code, color_class, copyable, mechanism_and_key, render_each, result_meaning,
    small, to_sentence,
};
use super::output::{comparison, plain_output};
use crate::recording::is_failure;
use crate::report::phrases::fault_clause;
use crate::report::run_status::{RunEntry, RunStatus};
use crate::report::{CallSummary, Report, Run};
use crate::{MAIN_CLUSTER, Plan, RunResult, Stack};

/// The maximum size of the output and calls in all panels together, in bytes. Once it's reached, further
/// panels show only the result and the plan.
const MAX_EVIDENCE_BYTES: usize = 3 << 20;

/// Returns a hidden panel for each run. The style sheet shows the panel whose ID is in the URL's fragment.
pub(super) fn panels(report: &Report, runs: &[RunEntry]) -> String {
    // Render the worst runs first, so that they keep their output and calls if the size limit is reached.
    let mut entries: Vec<_> = runs.iter().collect();
    entries.sort_by_key(|entry| entry.status);

    let mut html = String::new();
    let mut evidence_bytes = 0;
    for entry in entries {
        let plan_text = &entry.run.plan.text;
        let body = if evidence_bytes < MAX_EVIDENCE_BYTES {
            let evidence = evidence(report, entry.run, plan_text);
            evidence_bytes += evidence.len();
            evidence
        } else {
            plan_block(plan_text)
                + "<p class=\"quiet\">This report has too many runs to include each run's output and calls.\
                    </p>"
        };
        html += &panel(report, entry, &body);
    }

    // A click outside a panel links to this hidden element, which closes the panel without scrolling.
    html + "<span id=\"closed\" hidden></span>\n"
}

/// Returns the items of a `<dl>` element that describe the injected fault and its outcome.
pub(super) fn description_items(run: &Run, reason: &str) -> String {
    let plan = &run.plan;
    let tests = render_each(run.failed_tests, |tests| format!(", with {}", pluralize(tests, "failed test")));
    let reason = if reason.is_empty() { String::new() } else { format!("<p><b>{}</b></p>", Escaped(reason)) };

    format!(
        "<dt>The fault</dt><dd><p><b>{failure}</b> at <b>{call}</b>{context}</p><p>{fault}</p></dd>\
         <dt>What happened</dt><dd>{reason}{differences}<p class=\"quiet\">{end} after {time} and {calls}{tests}.</p></dd>\
         {caller}{crash}",
        failure = plan.failure,
        call = code(&plan.call),
        context = call_context(plan),
        fault = Escaped(&to_sentence(&fault_clause(plan))),
        differences = bullet_list(&run.detail.differences),
        end = describe_exit(run),
        time = human_duration(run.seconds),
        calls = pluralize(run.calls, "call"),
        caller = stack_item("Called in", &run.detail.stack),
        crash = stack_item("Crashed in", &run.detail.crash_stack),
    )
}

/// Returns the mechanism, key, test and cluster of a plan's call in parentheses, or the empty string if the
/// call has none of them.
fn call_context(plan: &Plan) -> String {
    let mut parts = mechanism_and_key(plan);
    if let Some(test) = &plan.test {
        parts.push(format!("test {}", code(test)));
    }
    if plan.cluster != MAIN_CLUSTER {
        parts.push(format!("cluster {}", plan.cluster));
    }

    if parts.is_empty() { String::new() } else { format!(" ({})", parts.join(", ")) }
}

fn describe_exit(run: &Run) -> String {
    if run.cut_short {
        return "An earlier run never recovered from the same state, so Strongroom stopped this run"
            .to_owned();
    }
    match run.exit_code {
        Some(code) => format!("The command exited with code {code}"),
        None if run.result == RunResult::Hang => "Strongroom stopped the command".to_owned(),
        None => "A signal terminated the command".to_owned(),
    }
}

/// Returns a run's output, its calls around the fault, and its fault plan.
pub(super) fn evidence(report: &Report, run: &Run, plan_text: &str) -> String {
    let detail = &run.detail;
    // Without `--test`, the output of the run without a fault is stored under the empty name.
    let baseline = report.baseline.printed.get(run.plan.test.as_deref().unwrap_or_default());

    let mut html = comparison(&detail.printed, baseline);
    if let Some(check) = &detail.check {
        html += &format!("<h4>The check failed</h4>{}", plain_output(check));
    }
    if let Some(second) = &detail.second_run {
        html += &format!("<h4>The next run failed, although it had no fault</h4>{}", plain_output(second));
    }

    html + &format!(
        "<div class=\"pair\">{}<div>{}</div></div>\n",
        call_table(&detail.calls),
        plan_block(plan_text)
    )
}

fn panel(report: &Report, entry: &RunEntry, body: &str) -> String {
    let RunEntry { index, run, finding, status } = *entry;
    let finding = render_each(finding, |(finding_index, finding)| {
        format!(
            "<dt>Finding</dt><dd><a href=\"#finding-{}\">{}</a>. Reproduce its example run: {}</dd>",
            finding_index + 1,
            Escaped(&finding.name),
            code(&report.replay_command(finding)),
        )
    });
    let dismissed = if status == RunStatus::Dismissed { " This run belongs to no finding." } else { "" };

    format!(
        "<div class=\"panel\" id=\"run-{number}\" role=\"dialog\" aria-label=\"{name}\" tabindex=\"-1\">\
         <a class=\"outside\" href=\"#closed\" tabindex=\"-1\" aria-hidden=\"true\"></a><div class=\"card {color}\">\
         <div class=\"top\"><h3>{name}</h3><a class=\"close\" href=\"#cell-{number}\">Close</a></div>\
         <p>{chip} {meaning}{dismissed}</p><dl class=\"facts\">{description}{finding}</dl>{body}</div></div>\n",
        number = index + 1,
        name = Escaped(&run.plan.name),
        color = color_class(status),
        chip = chip(run.result, status),
        meaning = result_meaning(run.result, status),
        description = description_items(run, &run.reason),
    )
}

/// Returns a `<dl>` item that shows the application's frame and expands to the whole stack.
fn stack_item(title: &str, stack: &Stack) -> String {
    let Some(caller) = stack.caller() else { return String::new() };

    let caller = code(&caller.to_string());
    let frames = copyable(stack.0.iter().map(ToString::to_string));
    format!("<dt>{title}</dt><dd><details><summary>{caller}</summary>{frames}</details></dd>")
}

fn plan_block(text: &str) -> String {
    format!("<h4>Fault plan</h4>{}", copyable(text.lines()))
}

/// Returns a table of some of a run's calls, with a row that counts the omitted calls in each gap.
fn call_table(calls: &[CallSummary]) -> String {
    if calls.is_empty() {
        return String::new();
    }

    let mut rows = String::new();
    let mut previous_line = 0;
    for call in calls {
        let omitted = call.line.saturating_sub(previous_line + 1);
        if omitted > 0 {
            rows += &format!(
                "<tr><td></td><td colspan=\"2\" class=\"quiet\">… {}</td></tr>",
                pluralize(omitted, "call")
            );
        }
        rows += &call_row(call);
        previous_line = call.line;
    }

    format!(
        "<div><h4>Calls around the fault</h4><div class=\"box\"><table class=\"calls\">{rows}</table></div></div>"
    )
}

fn call_row(call: &CallSummary) -> String {
    let row_class = if call.is_fault { " class=\"fault\"" } else { "" };
    let fault_chip = if call.is_fault { " <span class=\"chip bad\">fault</span>" } else { "" };
    let subject = if call.subject.is_empty() { String::new() } else { small(&call.subject) };
    let result_class = if is_failure(&call.result) { " class=\"failed\"" } else { "" };

    format!(
        "<tr{row_class}><td>{}</td><td>{}{fault_chip}{subject}</td><td{result_class}>{}</td></tr>",
        call.line,
        Escaped(&call.function),
        Escaped(&call.result),
    )
}
