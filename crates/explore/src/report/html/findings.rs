//! Renders the findings section: an overview of all findings, and a card for each.

use std::sync::LazyLock;

use regex::Regex;
use strongroom_text::format::pluralize;

use super::markup::{
    Escaped, chip, code, color_class, copyable, render_each, result_meaning, run_link, to_sentence,
};
use super::run::{description_items, evidence};
use crate::findings::fixes::guide_section;
use crate::report::phrases::{UNCONFIRMED, reason_or_meaning};
use crate::report::run_status::{RunEntry, RunStatus};
use crate::report::{Finding, Report};

/// The maximum number of other runs that a finding's card shows at once. A longer list is collapsed.
const MAX_LISTED_RUNS: usize = 8;

/// Returns the section's content, or the empty string if there are no findings.
pub(super) fn findings(report: &Report, runs: &[RunEntry]) -> String {
    let numbered = report.findings.iter().zip(1..);
    let cards = render_each(numbered.clone(), |(finding, number)| card(report, runs, finding, number));
    let needs_overview = report.findings.len() > 1;
    if !needs_overview {
        return cards;
    }

    let overview = render_each(numbered, |(finding, number)| overview_item(finding, number));
    format!("<ol class=\"card overview\">\n{overview}</ol>\n{cards}")
}

fn overview_item(finding: &Finding, number: usize) -> String {
    format!(
        "<li><a href=\"#finding-{number}\"><b>{}</b> <span>{}</span> <span class=\"reason\">{}</span> \
         <span class=\"quiet\">{}</span></a></li>\n",
        Escaped(&finding.name),
        chip(finding.result, RunStatus::for_finding(finding)),
        Escaped(reason_or_meaning(&finding.headline, finding.result)),
        pluralize(finding.runs.len(), "run"),
    )
}

fn card(report: &Report, runs: &[RunEntry], finding: &Finding, number: usize) -> String {
    let status = RunStatus::for_finding(finding);
    let mut entries = finding.runs.iter().filter_map(|&index| runs.get(index));
    let example = entries.next().map(|entry| entry.run);
    let other_entries: Vec<_> = entries.collect();

    let condition = render_each(&finding.condition, |clause| {
        format!("<dt>Client</dt><dd>{}</dd>", Escaped(&to_sentence(clause)))
    });

    format!(
        "<details class=\"card finding {color}\" id=\"finding-{number}\"{open}>\n\
         <summary><h3>{name} {chip} <span>{meaning}</span></h3></summary>\n\
         {notice}<dl class=\"facts\">{description}{condition}{fix}{other_runs}<dt>Reproduce</dt><dd>{replay}\
         </dd></dl>\n\
         {evidence}{footer}</details>\n",
        color = color_class(status),
        open = if status == RunStatus::Known { "" } else { " open" },
        name = Escaped(&finding.name),
        chip = chip(finding.result, status),
        meaning = result_meaning(finding.result, status),
        notice = exemption_notice(report, finding),
        description = render_each(example, |run| description_items(run, &finding.headline)),
        fix = fix_item(finding),
        other_runs = other_runs_item(&other_entries),
        replay = copyable([report.replay_command(finding)]),
        evidence = render_each(example, |run| evidence(report, run, &finding.plan)),
        footer = card_footer(report, finding),
    )
}

/// Returns the notice that explains why a finding doesn't fail the exploration: the user has accepted it, or
/// it hasn't been reproduced. Returns the empty string for any other finding.
fn exemption_notice(report: &Report, finding: &Finding) -> String {
    match &finding.known {
        Some(reason) => {
            format!(
                "<p class=\"notice\"><b>Known.</b> {} says: {}</p>",
                code(&report.known_file),
                Escaped(reason)
            )
        }
        None if finding.confirmed => String::new(),
        None => format!("<p class=\"notice\"><b>Unconfirmed.</b> {}</p>", to_sentence(UNCONFIRMED)),
    }
}

/// Returns the suggested fix, with the matching section of the manual in a collapsed element.
fn fix_item(finding: &Finding) -> String {
    // Splitting at the code fences yields prose at even indexes and code at odd indexes. The first line of a
    // code block is skipped, because it only names the language.
    let parts = guide_section(&finding.remedy_link).unwrap_or_default().split("```").enumerate();
    let examples = render_each(parts, |(index, part)| match index % 2 {
        0 => render_each(part.trim().split("\n\n"), markdown_paragraph),
        _ => copyable(part.lines().skip(1)),
    });

    format!(
        "<dt>Fix</dt><dd><p>{}</p><details><summary>Surviving HSM failures: {}</summary>{examples}</details>\
         </dd>",
        Escaped(&finding.remedy),
        code(&finding.remedy_link),
    )
}

/// Converts a paragraph of the manual to HTML. Links are reduced to their text, because their relative
/// targets don't exist next to the report.
fn markdown_paragraph(markdown: &str) -> String {
    static LINK: LazyLock<Regex> =
        LazyLock::new(|| Regex::new(r"\[([^]]*)\]\([^)]*\)").expect("a valid pattern"));

    let text = LINK.replace_all(markdown, "$1").replace('\n', " ").replace("**", "");
    // Splitting at the backticks yields prose at even indexes and code at odd indexes.
    let html = render_each(text.split('`').enumerate(), |(index, part)| match index % 2 {
        0 => Escaped(part).to_string(),
        _ => code(part),
    });
    format!("<p>{html}</p>")
}

/// Returns a `<dl>` item with links to a finding's runs other than the one that the card shows.
fn other_runs_item(entries: &[&RunEntry]) -> String {
    let items = render_each(entries, |entry| format!("<li>{}</li>", run_link(entry)));
    let links = format!("<ul class=\"inline\">{items}</ul>");

    match entries.len() {
        0 => String::new(),
        1..=MAX_LISTED_RUNS => format!("<dt>Also with</dt><dd>{links}</dd>"),
        count => format!(
            "<dt>Also with</dt><dd><details><summary>{count} other plans</summary>{links}</details></dd>"
        ),
    }
}

/// Returns the instructions for accepting a finding, and the list of its saved files.
fn card_footer(report: &Report, finding: &Finding) -> String {
    let id = code(&finding.id);
    let mut html = match finding.known {
        Some(_) => format!("<p class=\"quiet\">The finding's ID is {id}.</p>"),
        None => format!(
            "<details><summary>Accept it as known (id {id})</summary><p>Add this entry to {}. The finding \
             then stays in the report, but no longer fails the exploration.</p>{}</details>",
            code(&report.known_file),
            copyable(finding.known_entry()),
        ),
    };

    if !finding.files.is_empty() {
        let files = render_each(&finding.files, |file| format!("<li>{}</li>", code(file)));
        html += &format!("<details><summary>Files for a bug report</summary><ul>{files}</ul></details>");
    }
    format!("<div class=\"more\">{html}</div>\n")
}
