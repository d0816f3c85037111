//! The table of all calls and failures, and its legend.

use std::collections::{BTreeMap, BTreeSet};

use super::markup::{Text, chip, code, each, excuse, meaning, sentence, subject, tone, word};
use crate::report::Report;
use crate::report::run_status::{Judged, Standing};
use crate::{FailureKind, Plan};

/// A plan, and its run if it has run.
type Entry<'a> = (&'a Plan, Option<&'a Judged<'a>>);

/// Returns a table with a row for each call and a column for each failure, or nothing if there is no plan.
pub(super) fn table(report: &Report, runs: &[Judged]) -> String {
    let mut rows = BTreeMap::<_, Vec<Entry>>::new();
    let ran = runs.iter().map(|judged| (&judged.run.plan, Some(judged)));
    for (plan, judged) in ran.chain(report.left.iter().map(|plan| (plan, None))) {
        rows.entry((plan.place, &plan.test, plan.cluster, &plan.call)).or_default().push((plan, judged));
    }
    if rows.is_empty() {
        return String::new();
    }
    let columns = failures(report);
    let head =
        each(&columns, |failure| format!("<th scope=\"col\" title=\"{}\">{failure}</th>", failure.meaning()));
    let has_clusters = rows.keys().any(|&(_, _, cluster, _)| cluster > 1);
    let mut last_test = &None;
    let body = each(&rows, |(&(_, test, _, _), entries)| {
        let heading = match test {
            Some(name) if test != last_test => {
                format!(
                    "</tbody><tbody><tr class=\"test\"><th scope=\"rowgroup\" colspan=\"{}\">Test {}</th></tr>\n",
                    columns.len() + 1,
                    code(name)
                )
            }
            _ => String::new(),
        };
        last_test = test;
        heading + &row(entries, &columns, has_clusters)
    });
    let filter = match report.findings.is_empty() {
        true => "",
        false => {
            "<input type=\"checkbox\" id=\"only\"><label for=\"only\">Only calls with findings</label>\n"
        }
    };
    format!(
        "<p class=\"quiet\">Each row is a call, in the order in which the command makes them; #2 is the second call of its function. \
         Each column is a way in which a call fails. \
         A cell shows what the command did then, and opens the details of that run. \
         The <a href=\"#legend\">legend</a> explains the words.</p>\n\
         {filter}<div class=\"grid\"><table>\n<thead><tr><th scope=\"col\">Call</th>{head}</tr></thead>\n\
         <tbody>\n{body}</tbody></table></div>\n"
    )
}

/// Returns the meaning of each failure and result in the table.
pub(super) fn legend(report: &Report, runs: &[Judged]) -> String {
    let failures = each(failures(report), |failure| {
        format!("<dt><b>{failure}</b></dt><dd>{}</dd>", sentence(failure.meaning()))
    });
    if failures.is_empty() {
        return failures;
    }
    let results: BTreeSet<_> = runs.iter().map(|judged| (judged.standing, judged.run.result)).collect();
    let mut results = each(results, |(standing, result)| {
        let remark = match standing {
            Standing::Known => " The file of known findings accepts it.",
            Standing::Unconfirmed => " No second run has confirmed it yet.",
            Standing::Dismissed => " The run belongs to no finding.",
            _ => "",
        };
        format!("<dt>{}</dt><dd>{}{remark}</dd>", chip(result, standing), meaning(result, standing))
    });
    if !report.left.is_empty() {
        results += "<dt><span class=\"chip left\">not run</span></dt><dd>The exploration ended before this plan.</dd>";
    }
    format!(
        "<div class=\"pair\"><div class=\"card\"><h3>How a call fails</h3><dl class=\"legend\">{failures}</dl></div>\n\
         <div class=\"card\"><h3>What the command does</h3><dl class=\"legend\">{results}\
         <dt class=\"quiet\">empty cell</dt><dd>No plan has this failure for this call.</dd></dl></div></div>\n\
         <p class=\"quiet\">The marks − and + in an output show every line that differs, \
         also times and random numbers, which aren't findings.</p>\n"
    )
}

fn failures(report: &Report) -> BTreeSet<FailureKind> {
    report.runs.iter().map(|run| &run.plan).chain(&report.left).map(|plan| plan.failure).collect()
}

fn row(entries: &[Entry], columns: &BTreeSet<FailureKind>, has_clusters: bool) -> String {
    let (plan, _) = entries[0];
    let mut about = subject(plan);
    about.extend(
        plan.caller
            .as_ref()
            .and_then(|caller| Some(code(&format!("{}:{}", caller.file.rsplit('/').next()?, caller.line?)))),
    );
    // The heading names the test.
    let call = plan.call.split_once(" in ").map_or(&*plan.call, |(call, _)| call);
    about.extend((has_clusters && plan.cluster > 0).then(|| format!("cluster {}", plan.cluster)));
    let about =
        if about.is_empty() { String::new() } else { format!(" <small>{}</small>", about.join(", ")) };
    let cells = each(columns, |&failure| {
        match each(entries.iter().filter(|(plan, _)| plan.failure == failure), cell) {
            chips if chips.is_empty() => "<td></td>".to_owned(),
            // A narrow screen has no columns, so each cell names its failure.
            chips => format!("<td data-failure=\"{failure}\">{chips}</td>"),
        }
    });
    let has_finding = entries.iter().any(|(_, judged)| judged.is_some_and(|judged| judged.finding.is_some()));
    let class = if has_finding { "" } else { " class=\"calm\"" };
    format!("<tr{class}><th scope=\"row\">{}{about}</th>{cells}</tr>\n", code(call))
}

fn cell(&(plan, judged): &Entry) -> String {
    let small = |text: &str| format!(" <small>{}</small>", Text(text));
    let code = each(&plan.code, |code| small(code.trim_start_matches("CKR_")));
    let Some(&Judged { index, run, finding, standing }) = judged else {
        return format!("<span class=\"chip left\">not run{code}</span>");
    };
    format!(
        "<a class=\"chip {tone}\" id=\"cell-{number}\" href=\"#run-{number}\" title=\"{name}\">{finding}{word}{excuse}{code}</a>",
        tone = tone(standing),
        number = index + 1,
        name = Text(&plan.name),
        finding = each(finding, |(_, finding)| format!("{} ", Text(&finding.name))),
        word = word(run.result, standing),
        excuse = each(excuse(standing), small),
    )
}
