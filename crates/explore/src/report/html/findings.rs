//! The findings: a list of all, and a card for each.

use std::sync::LazyLock;

use regex::Regex;

use super::markup::{Text, chip, code, copyable, each, meaning, run_link, sentence, tone};
use super::run::{evidence, facts};
use crate::findings::fixes::section;
use crate::report::phrases::{UNCONFIRMED, reason_or_meaning};
use crate::report::run_status::{Judged, Standing};
use crate::report::{Finding, Report, count};

/// The most runs that a card names before it folds their list.
const NAMED_RUNS: usize = 8;

/// Returns all findings, or nothing if there are none.
pub(super) fn findings(report: &Report, runs: &[Judged]) -> String {
    let cards =
        each(report.findings.iter().enumerate(), |(place, finding)| card(report, runs, place, finding));
    if report.findings.len() < 2 {
        return cards;
    }
    let overview = each(report.findings.iter().enumerate(), |(place, finding)| {
        format!(
            "<li><a href=\"#finding-{}\"><b>{}</b> <span>{}</span> <span class=\"reason\">{}</span> \
             <span class=\"quiet\">{}</span></a></li>\n",
            place + 1,
            Text(&finding.name),
            chip(finding.result, Standing::of(finding)),
            Text(reason_or_meaning(&finding.headline, finding.result)),
            count(finding.runs.len(), "run"),
        )
    });
    format!("<ol class=\"card overview\">\n{overview}</ol>\n{cards}")
}

fn card(report: &Report, runs: &[Judged], place: usize, finding: &Finding) -> String {
    let standing = Standing::of(finding);
    let mut own = finding.runs.iter().filter_map(|&index| runs.get(index));
    let example = own.next().map(|judged| judged.run);
    let notice = match &finding.known {
        Some(reason) => {
            format!(
                "<p class=\"notice\"><b>Known.</b> {} says: {}</p>",
                code(&report.known_file),
                Text(reason)
            )
        }
        None if finding.confirmed => String::new(),
        None => format!("<p class=\"notice\"><b>Unconfirmed.</b> {}</p>", sentence(UNCONFIRMED)),
    };
    format!(
        "<details class=\"card finding {tone}\" id=\"finding-{number}\"{open}>\n\
         <summary><h3>{name} {chip} <span>{meaning}</span></h3></summary>\n{notice}\
         <dl class=\"facts\">{facts}{condition}{remedy}{others}<dt>See it again</dt><dd>{replay}</dd></dl>\n{evidence}{more}</details>\n",
        tone = tone(standing),
        number = place + 1,
        open = if standing == Standing::Known { "" } else { " open" },
        name = Text(&finding.name),
        chip = chip(finding.result, standing),
        meaning = meaning(finding.result, standing),
        facts = each(example, |run| facts(run, &finding.headline)),
        condition =
            each(&finding.condition, |clause| format!("<dt>Client</dt><dd>{}</dd>", Text(&sentence(clause)))),
        remedy = remedy(finding),
        others = others(&own.collect::<Vec<_>>()),
        replay = copyable([report.replay_of(finding)]),
        evidence = each(example, |run| evidence(report, run, &finding.plan)),
        more = files_and_acceptance(report, finding),
    )
}

fn remedy(finding: &Finding) -> String {
    // Prose and code take turns between the fences.
    let parts = section(&finding.remedy_link).unwrap_or_default().split("```").enumerate();
    let examples = each(parts, |(at, part)| match at % 2 {
        0 => each(part.trim().split("\n\n"), paragraph),
        _ => copyable(part.lines().skip(1)),
    });
    format!(
        "<dt>Remedy</dt><dd><p>{}</p><details><summary>Surviving HSM failures: {}</summary>{examples}</details></dd>",
        Text(&finding.remedy),
        code(&finding.remedy_link),
    )
}

/// Converts a paragraph of the manual. Its links lead nowhere from the report, so only their texts stay.
fn paragraph(markdown: &str) -> String {
    static LINK: LazyLock<Regex> =
        LazyLock::new(|| Regex::new(r"\[([^]]*)\]\([^)]*\)").expect("a valid pattern"));
    let text = LINK.replace_all(markdown, "$1").replace('\n', " ").replace("**", "");
    let parts = text.split('`').enumerate();
    format!(
        "<p>{}</p>",
        each(parts, |(at, part)| if at % 2 == 0 { Text(part).to_string() } else { code(part) })
    )
}

fn others(runs: &[&Judged]) -> String {
    let links =
        format!("<ul class=\"inline\">{}</ul>", each(runs, |run| format!("<li>{}</li>", run_link(run))));
    match runs.len() {
        0 => String::new(),
        1..=NAMED_RUNS => format!("<dt>Also with</dt><dd>{links}</dd>"),
        number => format!(
            "<dt>Also with</dt><dd><details><summary>{number} other plans</summary>{links}</details></dd>"
        ),
    }
}

fn files_and_acceptance(report: &Report, finding: &Finding) -> String {
    let id = code(&finding.id);
    let mut html = match finding.known {
        Some(_) => format!("<p class=\"quiet\">The finding's id is {id}.</p>"),
        None => format!(
            "<details><summary>Accept it as known (id {id})</summary>\
             <p>Add this to {}. The finding then stays in the report, but no longer fails the exploration.</p>{}</details>",
            code(&report.known_file),
            copyable(finding.known_entry()),
        ),
    };
    if !finding.files.is_empty() {
        let files = each(&finding.files, |file| format!("<li>{}</li>", code(file)));
        html += &format!("<details><summary>Files for a bug report</summary><ul>{files}</ul></details>");
    }
    format!("<div class=\"more\">{html}</div>\n")
}
