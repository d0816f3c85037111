//! What the page says about one run, in the card of a finding or in the panel that a cell opens.

use super::markup::{Text, chip, code, copyable, each, list, meaning, sentence, subject, tone};
use super::output::{comparison, printed};
use crate::recording::is_failure;
use crate::report::phrases::fault_clause;
use crate::report::run_status::{Judged, Standing};
use crate::report::{Report, Run, ShownCall, count, duration};
use crate::{RunResult, Stack};

/// The bytes that all panels together spend on output and calls. Further panels only have the result and the plan.
const EVIDENCE_BYTES: usize = 3 << 20;

/// Returns a panel for each run. CSS shows the one that the address names.
pub(super) fn panels(report: &Report, runs: &[Judged]) -> String {
    // The worst runs get their evidence first.
    let mut runs: Vec<_> = runs.iter().collect();
    runs.sort_by_key(|judged| judged.standing);
    let mut spent = 0;
    let panels = each(runs, |judged| {
        let run = judged.run;
        if spent >= EVIDENCE_BYTES {
            let note =
                "<p class=\"quiet\">The page has too many runs to show the output and calls of each.</p>";
            return panel(report, judged, &(plan(&run.plan.text) + note));
        }
        let evidence = evidence(report, run, &run.plan.text);
        spent += evidence.len();
        panel(report, judged, &evidence)
    });
    // A click beside a panel leads to this hidden element, which closes the panel without scrolling.
    panels + "<span id=\"closed\" hidden></span>\n"
}

/// Returns what was done and what happened, as items of a `dl`.
pub(super) fn facts(run: &Run, reason: &str) -> String {
    let plan = &run.plan;
    let mut context = subject(plan);
    context.extend(plan.test.as_deref().map(|test| format!("test {}", code(test))));
    context.extend((plan.cluster > 0).then(|| format!("cluster {}", plan.cluster)));
    let context = if context.is_empty() { String::new() } else { format!(" ({})", context.join(", ")) };
    let end = match run.exit_code {
        _ if run.cut_short => "Another run had waited in vain in this state, so this one ended".to_owned(),
        Some(code) => format!("The command ended with exit code {code}"),
        None if run.result == RunResult::Hang => "Strongroom ended the command".to_owned(),
        None => "A signal ended the command".to_owned(),
    };
    let tests = each(run.failed_tests, |tests| format!(", with {}", count(tests, "failed test")));
    let reason = if reason.is_empty() { String::new() } else { format!("<p><b>{}</b></p>", Text(reason)) };
    format!(
        "<dt>The fault</dt><dd><p><b>{failure}</b> at <b>{call}</b>{context}</p><p>{fault}</p></dd>\
         <dt>What happened</dt><dd>{reason}{differences}<p class=\"quiet\">{end} after {time} and {calls}{tests}.</p></dd>\
         {caller}{crash}",
        caller = stack("Called in", &run.detail.stack),
        crash = stack("Crashed in", &run.detail.crash_stack),
        call = code(&plan.call),
        failure = plan.failure,
        fault = Text(&sentence(&fault_clause(plan))),
        differences = list(&run.detail.differences),
        time = duration(run.seconds),
        calls = count(run.calls, "call"),
    )
}

/// Returns the output, the calls around the fault, and the plan.
pub(super) fn evidence(report: &Report, run: &Run, plan_text: &str) -> String {
    let detail = &run.detail;
    let normal = report.baseline.printed.get(run.plan.test.as_deref().unwrap_or_default());
    let mut html = comparison(&detail.printed, normal);
    if let Some(check) = &detail.check {
        html += &format!("<h4>The check failed</h4>{}", printed(check));
    }
    if let Some(second) = &detail.second_run {
        html += &format!("<h4>The next run failed, although it had no fault</h4>{}", printed(second));
    }
    html + &format!("<div class=\"pair\">{}<div>{}</div></div>\n", calls(&detail.calls), plan(plan_text))
}

fn panel(report: &Report, judged: &Judged, evidence: &str) -> String {
    let Judged { index, run, finding, standing } = *judged;
    let finding = each(finding, |(place, finding)| {
        let (name, replay) = (Text(&finding.name), code(&report.replay_of(finding)));
        format!(
            "<dt>Finding</dt><dd><a href=\"#finding-{}\">{name}</a>. See its example again: {replay}</dd>",
            place + 1
        )
    });
    let dismissed = if standing == Standing::Dismissed { " This run belongs to no finding." } else { "" };
    format!(
        "<div class=\"panel\" id=\"run-{number}\" role=\"dialog\" aria-label=\"{name}\" tabindex=\"-1\">\
         <a class=\"outside\" href=\"#closed\" tabindex=\"-1\" aria-hidden=\"true\"></a><div class=\"card {tone}\">\
         <div class=\"top\"><h3>{name}</h3><a class=\"close\" href=\"#cell-{number}\">Close</a></div>\
         <p>{chip} {meaning}{dismissed}</p><dl class=\"facts\">{facts}{finding}</dl>{evidence}</div></div>\n",
        number = index + 1,
        name = Text(&run.plan.name),
        tone = tone(standing),
        chip = chip(run.result, standing),
        meaning = meaning(run.result, standing),
        facts = facts(run, &run.reason),
    )
}

fn stack(title: &str, stack: &Stack) -> String {
    each(stack.caller(), |caller| {
        let (caller, frames) = (code(&caller.to_string()), copyable(stack.0.iter().map(ToString::to_string)));
        format!("<dt>{title}</dt><dd><details><summary>{caller}</summary>{frames}</details></dd>")
    })
}

fn plan(text: &str) -> String {
    format!("<h4>Fault plan</h4>{}", copyable(text.lines()))
}

fn calls(calls: &[ShownCall]) -> String {
    if calls.is_empty() {
        return String::new();
    }
    let mut previous = 0;
    let rows = each(calls, |call| {
        let gap = match call.line.saturating_sub(previous).saturating_sub(1) {
            0 => String::new(),
            gap => {
                format!("<tr><td></td><td colspan=\"2\" class=\"quiet\">… {}</td></tr>", count(gap, "call"))
            }
        };
        previous = call.line;
        let (class, mark) = match call.is_fault {
            true => (" class=\"fault\"", " <span class=\"chip bad\">fault</span>"),
            false => ("", ""),
        };
        let subject = match call.subject.as_str() {
            "" => String::new(),
            subject => format!(" <small>{}</small>", Text(subject)),
        };
        format!(
            "{gap}<tr{class}><td>{}</td><td>{}{mark}{subject}</td><td{}>{}</td></tr>",
            call.line,
            Text(&call.function),
            if is_failure(&call.result) { " class=\"failed\"" } else { "" },
            Text(&call.result),
        )
    });
    format!(
        "<div><h4>Calls around the fault</h4><div class=\"box\"><table class=\"calls\">{rows}</table></div></div>"
    )
}
