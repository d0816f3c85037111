//! Renders the report as one self-contained HTML page, which has no scripts and loads no resources.

mod coverage;
mod findings;
mod markup;
mod output;
mod run;
mod table;
mod verdict;

use self::markup::{Escaped, bullet_list, code, render_each};
use super::run_status::run_entries;
use super::{Hint, Report};

/// The fixed elements of `<head>`. Their content security policy allows nothing but the page's own styles, as
/// a second line of defense in case a string isn't escaped.
const HEAD: &str = include_str!("head.html");
const STYLE: &str = include_str!("page.css");

/// Returns the HTML page, with the verdict, the findings, the table of all runs, and the coverage.
pub fn html(report: &Report) -> String {
    let runs = run_entries(report);
    // Each section has an element ID, a title and its content. Sections without content are omitted.
    let sections = [
        ("findings", "Findings", findings::findings(report, &runs)),
        ("runs", "All runs", table::table(report, &runs)),
        ("legend", "Legend", table::legend(report, &runs)),
        ("coverage", "Coverage", coverage::coverage(&report.coverage)),
        ("remarks", "Hints and notes", remarks(report)),
    ];

    let sections = sections.iter().filter(|(_, _, content)| !content.is_empty());
    let links = render_each(sections.clone(), |(id, title, _)| format!("<a href=\"#{id}\">{title}</a>"));
    let sections = render_each(sections, |(id, title, content)| {
        format!("<section id=\"{id}\">\n<h2>{title}</h2>\n{content}</section>\n")
    });

    format!(
        r#"<!doctype html>
<html lang="en">
<head>
{HEAD}<title>Strongroom explore: {command}</title>
<style>
{STYLE}</style>
</head>
<body>
<header><h1>Strongroom <span>explore</span></h1><nav aria-label="Sections">{links}</nav></header>
<main>
{verdict}{sections}{panels}</main>
<footer>The directory {out} has this report as JSON and JUnit XML, and the files of each finding.</footer>
</body>
</html>
"#,
        command = Escaped(&report.command),
        verdict = verdict::verdict(report, &runs),
        panels = run::panels(report, &runs),
        out = code(&report.out),
    )
}

/// Returns one card each for the hints, the notes and the advice, if the report has any.
fn remarks(report: &Report) -> String {
    let hints: Vec<_> = report.hint_details.iter().map(Hint::message).collect();
    let kinds = [
        ("Hints", "This behavior is suspicious, but doesn't count as a finding.", &hints),
        ("Notes", "These notes are about the exploration itself.", &report.notes),
        ("Advice", "This advice is about the calls that the command makes without a fault.", &report.advice),
    ];

    render_each(kinds.iter().filter(|(_, _, messages)| !messages.is_empty()), |(title, about, messages)| {
        let list = bullet_list(messages);
        format!("<div class=\"card\"><h3>{title}</h3><p class=\"quiet\">{about}</p>{list}</div>\n")
    })
}
