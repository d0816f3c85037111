//! Reports as an exploration makes them.

use std::collections::BTreeMap;

use serde_json::Value;
use strongroom_explore::report::{
    BaselineReport, CallSummary, CapturedOutput, Counts, Coverage, Detail, Finding, Report, Run, Usage,
};
use strongroom_explore::{FailureKind, Frame, Plan, RunResult, Stack};

/// The calls of a program that creates a key and signs, with their mechanisms.
const CALLS: [(&str, Option<&str>); 8] = [
    ("C_GetTokenInfo", None),
    ("C_OpenSession", None),
    ("C_Login", None),
    ("C_GenerateRandom", None),
    ("C_GenerateKeyPair", Some("CKM_EC_KEY_PAIR_GEN")),
    ("C_SignInit", Some("CKM_ECDSA")),
    ("C_Sign", Some("CKM_ECDSA")),
    ("C_CloseSession", None),
];
const CODES: [&str; 4] =
    ["CKR_FUNCTION_FAILED", "CKR_SESSION_HANDLE_INVALID", "CKR_KEY_HANDLE_INVALID", "CKR_USER_NOT_LOGGED_IN"];
const NORMAL: &str = "Opening token \"test\"\nCreated key release with ID 9f3a61c2\nSigned contract.pdf\n";

pub(crate) fn printed(stdout: &str, stderr: &str) -> CapturedOutput {
    CapturedOutput { stdout: stdout.into(), stderr: stderr.into() }
}

pub(crate) fn empty() -> Report {
    Report {
        complete: true,
        command: "./sign contract.pdf".into(),
        server: None,
        out: "explore.out".into(),
        replay: "strongroom explore --replay".into(),
        known_file: "explore-known.toml".into(),
        seconds: 48.2,
        baseline: BaselineReport {
            seconds: 0.5,
            calls: 22,
            same_calls: true,
            printed: BTreeMap::from([(String::new(), printed(NORMAL, ""))]),
        },
        counts: Counts::default(),
        findings: Vec::new(),
        hints: Vec::new(),
        hint_details: Vec::new(),
        notes: Vec::new(),
        advice: Vec::new(),
        coverage: Coverage::default(),
        runs: Vec::new(),
        left: Vec::new(),
        tests_left: 0,
        untried_calls: 0,
        unreached_calls: 0,
    }
}

/// Returns a complete report without findings.
pub(crate) fn good() -> Report {
    use FailureKind::{
        Broken, Code, Error, Logout, LostReply, NoKey, NoSessionKeys, Node, Outage, Removed, Slow,
    };
    let mut report = empty();
    for failure in FailureKind::ALL {
        let places = match failure {
            LostReply => 4..5,
            Logout | Removed => 4..7,
            NoKey | NoSessionKeys => 5..7,
            Error | Outage | Slow | Node | Broken => 0..8,
            _ => continue,
        };
        for place in places {
            let fails = place < 7 && matches!(failure, Error | Outage | LostReply | Logout | Removed | NoKey);
            report.runs.push(run(plan(place, failure, None), fails));
        }
    }
    report.runs.extend(CODES.map(|code| run(plan(6, Code, Some(code)), true)));
    let used = |name: &str| {
        let uses = |run: &&Run| run.plan.function == name || run.plan.mechanism.as_deref() == Some(name);
        Usage { name: name.into(), calls: 2, runs: report.runs.iter().filter(uses).count() }
    };
    report.coverage = Coverage {
        functions: CALLS.iter().map(|call| call.0).chain(["C_Finalize"]).map(used).collect(),
        mechanisms: ["CKM_ECDSA", "CKM_EC_KEY_PAIR_GEN"].map(used).into(),
        unused_functions: ["C_Encrypt", "C_Decrypt", "C_Verify", "C_WrapKey"].map(String::from).into(),
    };
    counted(report)
}

/// Returns a report with three new findings, an unconfirmed one and a known one.
pub(crate) fn realistic() -> Report {
    use RunResult::{Crash, Hang, Leftover, Silent, Stuck};
    let mut report = good();
    let random = ["C_GenerateRandom #1: error", "C_GenerateRandom #1: broken"];
    let detail = find(&mut report, Silent, "exit code 0, but C_GenerateRandom never succeeded", &random);
    detail.printed = printed(&NORMAL.replace("9f3a61c2", "00000000"), "");
    detail.differences = vec!["the key release has another ID".into()];
    detail.check = Some(printed("", "verify: no key has the ID 00000000\n"));
    let token = ["C_GetTokenInfo #1: error", "C_GetTokenInfo #1: outage"];
    find(&mut report, Crash, "signal 11 (SIGSEGV)", &token).printed = printed("", "Segmentation fault\n");
    let exists = "exit code 1, and the next run fails, too";
    let detail = find(&mut report, Stuck, exists, &["C_GenerateKeyPair #1: lost-reply"]);
    detail.second_run = Some(printed("", "sign: the key release exists already\n"));
    find(&mut report, Hang, "no end within 17 s", &["C_Sign #1: logout"]);
    find(&mut report, Leftover, "it left contract.sig", &["C_Sign #1: outage"]);
    report.findings[3].confirmed = false;
    report.findings[4].known = Some("the caller removes the file".into());
    for (name, result) in
        [("C_Login #1: node", RunResult::NotReached), ("C_CloseSession #1: error", RunResult::Leak)]
    {
        report.runs.iter_mut().find(|run| run.plan.name == name).unwrap().result = result;
    }
    report.hints = vec!["A session stays open after C_CloseSession #1: error.".into()];
    let text = report.hints[0].clone();
    report.hint_details =
        vec![strongroom_explore::report::Hint { id: "hint-leak".into(), text, known: None, fails: false }];
    report.notes = vec!["The command creates its own keys. Create them in --setup.".into()];
    report.advice = vec!["The command searches for the same key 3 times. Keep its handle.".into()];
    report.coverage.mechanisms.push(Usage { name: "CKM_SHA256".into(), calls: 1, runs: 0 });
    counted(report)
}

/// Returns a report whose last six plans haven't run.
pub(crate) fn incomplete() -> Report {
    let mut report = good();
    report.complete = false;
    report.left = report.runs.drain(report.runs.len() - 6..).map(|run| run.plan).collect();
    counted(report)
}

/// Returns a report with all kinds of content, in which each text ends with `suffix`.
pub(crate) fn with_suffix(suffix: &str) -> Report {
    fn extend(value: &mut Value, suffix: &str) {
        match value {
            Value::String(text) => *text += suffix,
            Value::Array(items) => items.iter_mut().for_each(|item| extend(item, suffix)),
            Value::Object(members) => members
                .iter_mut()
                .filter(|(name, _)| !["result", "failure", "failures"].contains(&name.as_str()))
                .for_each(|(_, member)| extend(member, suffix)),
            _ => {}
        }
    }
    let mut plain = realistic();
    plain.left = incomplete().left;
    plain.runs.iter_mut().for_each(|run| run.plan.test = Some("test".into()));
    let mut json = serde_json::to_value(counted(plain)).unwrap();
    extend(&mut json, suffix);
    let mut report: Report = serde_json::from_value(json).unwrap();
    let text = |text: &str| format!("{text}{suffix}");
    let output = |name| printed(&text(name), &text(name));
    report.baseline.printed.insert(text("test"), output("normal"));
    for run in &mut report.runs {
        let call = CallSummary {
            line: 1,
            function: text("f"),
            subject: text("s"),
            result: text("r"),
            is_fault: true,
        };
        run.detail = Detail {
            printed: output("run"),
            differences: vec![text("difference")],
            check: Some(output("check")),
            second_run: Some(output("second")),
            calls: vec![call],
            stack: stack(suffix),
            crash_stack: stack(suffix),
        };
    }
    report
}

/// Returns a report in which each run prints some kilobytes, and the last is a finding.
pub(crate) fn large(runs: usize) -> Report {
    let mut report = empty();
    let lines =
        |word: &str| (0..100).map(|line| format!("{word} line {line} of the output\n")).collect::<String>();
    report.baseline.printed.insert(String::new(), printed(&lines("normal"), ""));
    let output = printed(&lines("other"), "");
    for number in 0..runs {
        let mut run = run(plan(number / 10, FailureKind::ALL[number % 10], None), true);
        run.detail.printed = output.clone();
        report.runs.push(run);
    }
    let last = report.runs[runs - 1].plan.name.clone();
    find(&mut report, RunResult::Crash, "signal 6 (SIGABRT)", &[&last]).printed = printed("", "last words\n");
    counted(report)
}

fn stack(suffix: &str) -> Stack {
    Stack(vec![Frame {
        function: Some(format!("main{suffix}")),
        file: format!("sign.c{suffix}"),
        line: Some(42),
    }])
}

fn plan(place: usize, failure: FailureKind, code: Option<&str>) -> Plan {
    let ((function, mechanism), nth) = (CALLS[place % CALLS.len()], place / CALLS.len() + 1);
    let call = format!("{function} #{nth}");
    let returned = code.unwrap_or("CKR_DEVICE_ERROR");
    Plan {
        name: format!("{call}: {}", code.unwrap_or(failure.name())),
        call,
        place,
        function: function.into(),
        mechanism: mechanism.map(Into::into),
        key: function.starts_with("C_Sign").then(|| "release".into()),
        failure,
        code: code.map(Into::into),
        caller: stack("").0.pop(),
        at_start: false,
        test: None,
        cluster: 0,
        text: format!("[[fault]]\nfunction = \"{function}\"\nnth = {nth}\nreturn = \"{returned}\"\n"),
    }
}

fn run(plan: Plan, fails: bool) -> Run {
    let place = plan.place % CALLS.len();
    let shown = |at: usize| CallSummary {
        line: at + 5,
        function: CALLS[at].0.into(),
        subject: CALLS[at].1.unwrap_or_default().into(),
        result: if at == place && fails { "CKR_DEVICE_ERROR" } else { "CKR_OK" }.into(),
        is_fault: at == place,
    };
    let error = format!("sign: {} failed\n", plan.function);
    Run {
        id: format!("{:08x}", 0x5eed_0000 + plan.place * 16 + plan.failure as usize),
        result: if fails { RunResult::Error } else { RunResult::Survived },
        reason: if fails { "exit code 1" } else { "" }.into(),
        finding: None,
        seconds: 0.4,
        exit_code: Some(fails.into()),
        calls: 22,
        failed_tests: None,
        recovery_seconds: None,
        cut_short: false,
        detail: Detail {
            printed: if fails { printed("Opening token \"test\"\n", &error) } else { printed(NORMAL, "") },
            calls: (place.saturating_sub(2)..CALLS.len().min(place + 3)).map(shown).collect(),
            ..Detail::default()
        },
        plan,
    }
}

/// Makes a finding of the runs of these plans, and returns the details of its example.
fn find<'a>(report: &'a mut Report, result: RunResult, reason: &str, plans: &[&str]) -> &'a mut Detail {
    let name = format!("F{}", report.findings.len() + 1);
    let place = |plan: &&str| report.runs.iter().position(|run| run.plan.name == *plan).unwrap();
    let runs: Vec<_> = plans.iter().map(place).collect();
    for &index in &runs {
        let run = &mut report.runs[index];
        (run.result, run.reason, run.finding) = (result, reason.into(), Some(name.clone()));
        run.exit_code = match result {
            RunResult::Silent => Some(0),
            RunResult::Crash | RunResult::Hang => None,
            _ => Some(1),
        };
    }
    let example = &mut report.runs[runs[0]];
    report.findings.push(Finding {
        id: example.id.clone(),
        result,
        reason: reason.into(),
        headline: reason.into(),
        condition: (result == RunResult::Hang).then(|| "it matters with some clients".into()),
        confirmed: true,
        known: None,
        caller: example.plan.caller.clone(),
        stack: stack(""),
        crash_stack: if result == RunResult::Crash { stack("") } else { Stack::default() },
        remedy: "Check the result. Report the error.".into(),
        remedy_link: "docs/guides/surviving-hsm-failures.md#check-every-result".into(),
        calls: vec![example.plan.call.clone()],
        failures: vec![example.plan.failure],
        plan: format!("# Observed: {reason}\n{}", example.plan.text),
        files: vec![format!("explore.out/findings/{name}/plan.toml")],
        name,
        runs,
    });
    &mut example.detail
}

fn counted(mut report: Report) -> Report {
    let mut results = BTreeMap::new();
    report.runs.iter().for_each(|run| *results.entry(run.result).or_default() += 1);
    report.complete = report.left.is_empty();
    report.counts = Counts {
        plans: report.runs.len() + report.left.len(),
        runs: report.runs.len(),
        left: report.left.len(),
        findings: report.findings.iter().filter(|finding| finding.is_new()).count(),
        known: report.findings.iter().filter(|finding| finding.known.is_some()).count(),
        results,
    };
    report
}
