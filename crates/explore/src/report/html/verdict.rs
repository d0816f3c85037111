//! The top of the page: the verdict, and the numbers behind it.

use super::markup::{self, Text, code, each, tone};
use crate::report::run_status::{Judged, Standing, tally};
use crate::report::{Report, count, duration};

/// Returns the verdict, what was done, and a bar with the results.
pub(super) fn verdict(report: &Report, runs: &[Judged]) -> String {
    let (colour, sentence) = judgement(report, runs);
    let unfinished =
        each(report.unfinished(), |rest| format!("<p class=\"notice\"><b>Incomplete.</b> {rest}</p>"));
    let baseline = &report.baseline;
    let varies = if baseline.same_calls { "" } else { ", but not the same ones each time" };
    let remarks = [(report.hint_details.len(), "hint"), (report.notes.len(), "note")];
    let remarks: Vec<_> =
        remarks.iter().filter(|(number, _)| *number > 0).map(|&(number, noun)| count(number, noun)).collect();
    let notes = match remarks.join(" and ") {
        none if none.is_empty() => none,
        remarks => format!(" This report also has <a href=\"#remarks\">{remarks}</a>."),
    };
    format!(
        "<section class=\"card verdict {colour}\" aria-label=\"Verdict\">\n<p class=\"command\">{command}</p>\n\
         <p class=\"sentence\">{sentence}</p>\n\
         <p class=\"quiet\">Without a fault, the command takes {time} and makes {calls}{varies}. \
         Strongroom ran it {times} more in {total}, each time with a plan that makes one of these calls fail.{more}{notes}</p>\n\
         {unfinished}{bar}</section>\n",
        command = each(&report.server, |server| format!("{} with the request ", code(server)))
            + &code(&report.command),
        more = each(report.recovery().into_iter().chain(report.untried_calls()), |clause| format!(
            " {}",
            Text(&markup::sentence(&clause))
        )),
        sentence = Text(&sentence),
        time = duration(baseline.seconds),
        calls = count(baseline.calls, "call"),
        times = count(runs.len(), "time"),
        total = duration(report.seconds),
        bar = bar(report, runs),
    )
}

/// Returns the colour and the sentence. Only a complete exploration in which faults happened is green.
fn judgement(report: &Report, runs: &[Judged]) -> (&'static str, String) {
    let findings =
        |standing| report.findings.iter().filter(|&finding| Standing::of(finding) == standing).count();
    let (new, unconfirmed, known) =
        (findings(Standing::New), findings(Standing::Unconfirmed), findings(Standing::Known));
    let with = |standing| runs.iter().filter(|judged| judged.standing == standing).count();
    let reached = runs.len() - with(Standing::NotReached);
    let faulty = count(reached, "run");
    let service = report.service();
    if new > 0 {
        let (new, all) =
            (count(new, if known > 0 { "new finding" } else { "finding" }), count(runs.len(), "run"));
        return (
            "bad",
            format!(
                "{new}: the command mishandles an {service} failure in {} of {all}.",
                with(Standing::New)
            ),
        );
    }
    if let hints @ 1.. = report.hint_details.iter().filter(|hint| hint.fails).count() {
        return ("bad", format!("{}, which --fail-on-hints doesn't allow.", count(hints, "new hint")));
    }
    if reached == 0 {
        return ("warn", "No fault has fired, so this report says nothing about the command.".to_owned());
    }
    if unconfirmed > 0 {
        let possible = count(unconfirmed, "possible finding");
        return ("warn", format!("{possible}: the exploration ended before it could confirm that."));
    }
    let none = if known > 0 { "No new findings" } else { "No findings" };
    if !report.complete {
        return ("warn", format!("{none} in {faulty} so far, but the exploration is incomplete."));
    }
    if let Some(unreached) = report.unreached() {
        return ("warn", format!("{none} in {faulty}. {unreached}"));
    }
    if reached < runs.len() {
        return ("warn", format!("{none} in {faulty}. Not tried: {}.", count(runs.len() - reached, "plan")));
    }

    let sentence = match known {
        0 if with(Standing::Dismissed) > 0 => format!("{none} in {faulty} with an {service} failure."),
        0 if with(Standing::CleanError) == 0 => {
            format!("{none}: the command survives every {service} failure in {faulty}.")
        }
        0 => format!("{none}: the command succeeds or fails cleanly in {faulty} with an {service} failure."),
        _ => format!("{none} in {faulty} with an {service} failure, besides {}.", count(known, "known one")),
    };
    ("good", sentence)
}

fn bar(report: &Report, runs: &[Judged]) -> String {
    let counted = |(standing, runs): (Standing, _)| (tone(standing), runs, standing.counted(runs));
    let mut parts: Vec<_> = tally(runs).into_iter().map(counted).collect();
    if !report.left.is_empty() {
        parts.push(("left", report.left.len(), format!("{} not run", report.left.len())));
    }
    if parts.is_empty() {
        return String::new();
    }
    format!(
        "<div class=\"bar\" aria-hidden=\"true\">{}</div>\n<ul class=\"parts\">{}</ul>\n",
        each(&parts, |(tone, runs, _)| format!("<span class=\"{tone}\" style=\"flex-grow:{runs}\"></span>")),
        each(&parts, |(tone, _, words)| format!("<li class=\"{tone}\">{words}</li>")),
    )
}
