//! The three forms of a report: text, JUnit XML and the page.

mod report_samples;

use std::collections::HashSet;

use strongroom_explore::RunResult;
use strongroom_explore::report::{self, Layout, Report, finding_lines, html, junit};
use strongroom_text::is_hidden;

use report_samples::{empty, good, incomplete, large, printed, realistic, with_suffix};
use strongroom_text::format::{human_duration, pluralize};

/// The layout for a pipe.
const PIPE: Layout = |heading, text| format!("{heading}{text}\n");
const HOSTILE: &str =
    "</pre><script>alert(1)</script>\" onclick=\"x' &amp; ]]><!--\u{1b}[2J\0\r\u{9b}\u{202e}\u{ffff}";

#[test]
fn times_and_numbers_read_as_people_say_them() {
    let times = [
        (0.0, "0 s"),
        (0.01, "0.1 s"),
        (0.5, "0.5 s"),
        (3.0, "3 s"),
        (9.97, "10 s"),
        (48.2, "48 s"),
        (59.6, "1 min"),
        (150.0, "2 min 30 s"),
        (310.0, "5 min"),
        (3590.0, "1 h"),
        (7800.0, "2 h 10 min"),
        (-1.0, "0 s"),
        (f64::NAN, "0 s"),
    ];
    for (seconds, words) in times {
        assert_eq!(human_duration(seconds), words);
    }
    assert_eq!([0, 1, 22].map(|number| pluralize(number, "call")), ["0 calls", "1 call", "22 calls"]);
    assert_eq!(pluralize(2, "process"), "2 processes");
}

#[test]
fn a_finding_is_announced_in_two_aligned_lines() {
    let lines = |name| finding_lines(name, RunResult::Crash, "signal 11", "C_Sign #2: error", PIPE);
    assert_eq!(lines("F2"), "F2  CRASH     signal 11\n              C_Sign #2: error\n");
    assert_eq!(lines(""), "    CRASH     signal 11\n              C_Sign #2: error\n");
    assert_eq!(lines("F100"), "F100 CRASH     signal 11\n               C_Sign #2: error\n");
}

#[test]
fn a_terminal_may_divide_all_lines_but_those_that_people_copy() {
    let whole = "\n\nReproduce: strongroom explore --replay F1\nDebug: strongroom explore --replay F1 --under gdb\n    [[known]]\n    id = \"5eed0030\"\n    \
                 reason = \"why it's acceptable\"\nReport: explore.out/report.html\n";
    assert_eq!(report::text(&realistic(), |_, _| String::new()), whole);
}

#[test]
fn the_text_has_the_findings_and_says_what_to_do_next() {
    insta::assert_snapshot!("findings", text(&realistic()));
}

#[test]
fn the_text_of_a_good_exploration_is_short() {
    insta::assert_snapshot!("no_findings", text(&good()));
}

#[test]
fn junit_has_one_failure_for_each_new_finding() {
    let xml = junit(&realistic());
    assert!(
        xml.contains(
            r#"<testsuites name="strongroom explore" tests="56" failures="3" errors="0" skipped="6""#
        )
    );
    let elements = elements(&xml);
    let number = |name| elements.iter().filter(|element| **element == name).count();
    assert_eq!(["testsuite", "testcase", "failure", "skipped"].map(number), [9, 56, 3, 6]);
    let case = |name: &str| between(&xml, &format!("name=\"{name}\""), "</testcase>");
    assert_has(case("C_GetTokenInfo #1: outage"), &["<skipped", "another trigger of F2"]);
    let failed = case("C_GetTokenInfo #1: error");
    assert_has(
        failed,
        &[r#"<failure type="crash" message="crash: signal 11 (SIGSEGV)">"#, "--replay F2", "\nnth = 1\n"],
    );
    assert_has(case("C_Sign #1: outage"), &["<skipped", "F5 is known: the caller removes the file"]);
    assert_has(case("C_Sign #1: logout"), &["<skipped", "F4 is unconfirmed"]);
    assert_has(case("C_Login #1: node"), &["<skipped", "not-reached"]);
}

#[test]
fn a_finding_on_the_page_has_its_evidence() {
    let page = html(&realistic());
    let card = |number| between(&page, &format!("id=\"finding-{number}\""), "<div class=\"more\">");
    let silent = [
        "The command reports success, but its result is wrong or missing.",
        "This one call returns CKR_DEVICE_ERROR.",
        "the key release has another ID",
        "strongroom explore --replay F1",
        "<samp>Signed contract.pdf</samp>",
        "<del>Created key release with ID 9f3a61c2</del>",
        "<ins>Created key release with ID 00000000</ins>",
        "verify: no key has the ID 00000000",
        "<tr class=\"fault\"><td>8</td><td>C_GenerateRandom",
        "# Observed: exit code 0",
    ];
    assert_has(card(1), &silent);
    assert_has(card(3), &["the key release exists already"]);
    assert_has(card(4), &["Unconfirmed."]);
    assert_has(card(5), &["Known.", "the caller removes the file"]);
}

#[test]
fn the_table_has_the_calls_in_order_and_each_cell_opens_its_run() {
    let mut report = realistic();
    report.runs.iter_mut().for_each(|run| run.plan.place = 7 - run.plan.place);
    let page = html(&report);
    let table = between(&page, "<div class=\"grid\">", "</table>");
    let rows: Vec<_> = table.split("<th scope=\"row\">").skip(1).collect();
    assert_eq!(rows.len(), 8);
    assert!(rows.iter().all(|row| row.matches("<td").count() == 11), "no plan has the failure `hang`");
    assert_has(rows[1], &["C_Sign #1", "CKM_ECDSA", "key <code>release"]);
    assert_eq!(between(rows[1], "data-failure=\"code\"", "</td>").matches("<a ").count(), 4);
    for (number, run) in (1..).zip(&report.runs) {
        assert_has(table, &[&format!("href=\"#run-{number}\" title=\"{}\"", run.plan.name)]);
        assert_eq!(
            between(between(&page, &format!("id=\"run-{number}\""), "</h3>"), "label=\"", "\""),
            run.plan.name
        );
    }
}

#[test]
fn the_page_loads_nothing_and_each_link_has_a_target() {
    for report in [realistic(), good(), incomplete(), empty()] {
        let page = html(&report);
        assert_has(&page, &["http-equiv=\"Content-Security-Policy\" content=\"default-src 'none';"]);
        for loader in ["<script", "<link", "src=", "url(", "@import"] {
            assert!(!page.contains(loader), "{loader}");
        }
        elements(&page);
        let values = |start| page.split(start).skip(1).map(|rest| rest.split('"').next().unwrap());
        let ids: HashSet<_> = values(" id=\"").map(|id| format!("#{id}")).collect();
        assert_eq!(ids.len(), values(" id=\"").count());
        assert_eq!(values("href=\"").find(|link| !ids.contains(*link)), None);
    }
}

#[test]
fn the_verdict_is_green_only_if_all_plans_ran_and_found_nothing_new() {
    let with_findings = |first, last| {
        let mut report = realistic();
        report.findings = report.findings[first..last].to_vec();
        report
    };
    let mut missed = good();
    missed.runs.iter_mut().for_each(|run| run.result = RunResult::NotReached);
    let mut all_reached = with_findings(4, 5);
    all_reached.runs.iter_mut().for_each(|run| run.result = run.result.min(RunResult::Survived));
    let verdicts = [
        (realistic(), "bad", "3 new findings: the command mishandles an HSM failure in 5 of 55 runs."),
        (good(), "good", "No findings: the command succeeds or fails cleanly in 55 runs"),
        (with_findings(3, 4), "warn", "1 possible finding"),
        (all_reached, "good", "besides 1 known finding"),
        (with_findings(4, 5), "warn", "Not tried: 1 plan"),
        (Report { unreached_calls: 4, ..good() }, "warn", "Not tried: 4 calls"),
        (incomplete(), "warn", "No findings in 49 runs so far"),
        (missed, "warn", "No fault has fired"),
        (empty(), "warn", "No fault has fired"),
    ];
    for (report, colour, sentence) in verdicts {
        assert_has(&html(&report), &[&format!("class=\"card verdict {colour}\""), sentence]);
    }
}

#[test]
fn an_incomplete_report_shows_what_is_left() {
    let report = incomplete();
    let left = "6 plans haven't run. Run the same command again to continue.";
    assert_has(&text(&report), &["49 of 55 runs", left]);
    assert_eq!(junit(&report).matches("<skipped message=\"not run").count(), 6);
    let page = html(&report);
    assert_has(&page, &[left]);
    assert_has(&junit(&report), &[left]);
    assert_eq!(between(&page, "<div class=\"grid\">", "</table>").matches(">not run").count(), 6);
}

#[test]
fn an_empty_report_has_all_forms() {
    assert_eq!(text(&empty()), "0 of 0 runs in 48 s: no findings\nReport: explore.out/report.html\n");
    assert_eq!(elements(&junit(&empty())), ["testsuites"]);
    assert!(!elements(&html(&empty())).contains(&"table"));
}

#[test]
fn texts_of_the_program_stay_texts() {
    let (harmless, hostile) = (with_suffix("!"), with_suffix(HOSTILE));
    for form in [junit, html] {
        let (expected, markup) = (form(&harmless), form(&hostile));
        assert_eq!(elements(&markup), elements(&expected));
        assert_has(
            &markup,
            &["&lt;script&gt;alert(1)&lt;/script&gt;&quot; onclick=&quot;x' &amp;amp;", r"\u{202e}"],
        );
        assert!(!markup.contains("onclick=\""));
        assert_eq!(markup.chars().find(|&character| character != '\n' && is_hidden(character)), None);
    }
    assert!(!junit(&hostile).contains('\u{ffff}'));

    let forged = format!("{HOSTILE}\nF9  forged");
    let shown =
        text(&with_suffix(&forged)) + &finding_lines(&forged, RunResult::Hang, &forged, &forged, PIPE);
    assert_eq!(shown.lines().count(), text(&harmless).lines().count() + 2);
    assert_eq!(shown.chars().find(|&character| character != '\n' && is_hidden(character)), None);
}

#[test]
fn long_output_is_folded_around_the_lines_that_differ() {
    let mut report = realistic();
    let lines: String = (0..100).map(|line| format!("line {line}\n")).collect();
    report.baseline.printed.insert(String::new(), printed(&lines, ""));
    report.runs[report.findings[0].runs[0]].detail.printed =
        printed(&lines.replace("line 50", "line 49"), "");
    let page = html(&report);
    let output =
        between(between(&page, "id=\"finding-1\"", "The check failed"), "Output with the fault", "</div>");
    assert_eq!(output.matches("<samp>").count(), 99);
    assert_has(
        output,
        &["</details><samp>line 48</samp><samp>line 49</samp><ins>line 49</ins>", "46 more lines"],
    );
}

#[test]
fn thousands_of_runs_make_a_page_that_opens() {
    let page = html(&large(5000));
    assert!(page.len() < 10 << 20, "{} bytes", page.len());
    assert_eq!(page.matches("id=\"run-").count(), 5000);
    // The finding is the last run, and keeps its output although the page leaves out that of others.
    assert_has(between(&page, "id=\"run-5000\"", "Fault plan"), &["last words"]);
    assert_has(&page, &["too many runs to include each run's output"]);
}

fn text(report: &Report) -> String {
    report::text(report, PIPE)
}

#[track_caller]
fn assert_has(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "{part:?} isn't in {text:.5000}");
    }
}

#[track_caller]
fn between<'a>(text: &'a str, start: &str, end: &str) -> &'a str {
    let (_, rest) = text.split_once(start).unwrap_or_else(|| panic!("{start:?} is missing"));
    rest.split_once(end).map_or(rest, |(inner, _)| inner)
}

/// Returns the names of all elements, and checks that each is closed in the right order.
fn elements(markup: &str) -> Vec<&str> {
    // The styles have `<` in their media queries.
    let (head, rest) = markup.split_once("<style>").unwrap_or((markup, "</style>"));
    let (_, body) = rest.split_once("</style>").unwrap();
    let (mut all, mut open) = (Vec::new(), Vec::new());
    for rest in head.split('<').skip(1).chain(body.split('<').skip(1)) {
        let (tag, _) = rest.split_once('>').expect("each tag ends");
        let name = tag.split(' ').next().unwrap();
        if let Some(name) = name.strip_prefix('/') {
            assert_eq!(open.pop(), Some(name));
        } else if !["?xml", "!doctype"].contains(&name) {
            all.push(name);
            open.extend((!tag.ends_with('/') && !["meta", "input"].contains(&name)).then_some(name));
        }
    }
    assert!(open.is_empty(), "{open:?}");
    all
}
