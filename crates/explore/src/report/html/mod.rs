//! The report as one HTML page. The page has no script and loads nothing.

mod coverage;
mod findings;
mod markup;
mod output;
mod run;
mod table;
mod verdict;

use self::markup::{Text, code, each, list};
use super::run_status::judge;
use super::{Hint, Report};

/// The page's fixed elements. Their policy forbids everything but its own styles, in case a text ever became markup.
const HEAD: &str = include_str!("head.html");
const STYLE: &str = include_str!("page.css");

/// Returns the page: the verdict, the findings, the table of all runs, and the coverage.
pub fn html(report: &Report) -> String {
    let runs = judge(report);
    let sections = [
        ("findings", "Findings", findings::findings(report, &runs)),
        ("runs", "All runs", table::table(report, &runs)),
        ("legend", "Legend", table::legend(report, &runs)),
        ("coverage", "Coverage", coverage::coverage(&report.coverage)),
        ("remarks", "Hints and notes", remarks(report)),
    ];
    let sections = sections.iter().filter(|(_, _, content)| !content.is_empty());
    let links = each(sections.clone(), |(id, title, _)| format!("<a href=\"#{id}\">{title}</a>"));
    let sections = each(sections, |(id, title, content)| {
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
{verdict}{sections}{details}</main>
<footer>The directory {out} has this report as JSON and JUnit XML, and the files of each finding.</footer>
</body>
</html>
"#,
        command = Text(&report.command),
        verdict = verdict::verdict(report, &runs),
        details = run::panels(report, &runs),
        out = code(&report.out),
    )
}

fn remarks(report: &Report) -> String {
    let hints: Vec<_> = report.hint_details.iter().map(Hint::line).collect();
    let kinds = [
        ("Hints", "These are suspicious, but aren't findings.", &hints),
        ("Notes", "These are about the exploration itself.", &report.notes),
        ("Advice", "This is about the calls that the command makes without a fault.", &report.advice),
    ];
    each(kinds.iter().filter(|(_, _, texts)| !texts.is_empty()), |(title, about, texts)| {
        format!("<div class=\"card\"><h3>{title}</h3><p class=\"quiet\">{about}</p>{}</div>\n", list(texts))
    })
}
