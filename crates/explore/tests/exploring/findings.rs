//! Groups of runs, their ids, and known findings.

use strongroom_explore::report::Finding;
use strongroom_explore::{
    Baseline, EvaluatedRun, Expect, FailureKind, KnownFindings, Observation, evaluate, findings,
};

use crate::common::{ended, plan, run};

/// Returns the findings of a program that crashes after two failures of one call, and ignores a third.
fn found(known: &str) -> Vec<Finding> {
    let runs = [
        ("C_Login", FailureKind::Error, 139),
        ("C_Login", FailureKind::Outage, 1),
        ("C_Sign", FailureKind::Error, 0),
        ("C_Login", FailureKind::Logout, 139),
    ];
    findings_of(&runs, known)
}

fn findings_of(runs: &[(&str, FailureKind, i32)], known: &str) -> Vec<Finding> {
    let baseline = Baseline::new(&run(0, "C_Login C_Sign"));
    let judged = runs.iter().map(|&(call, failure, code)| {
        let (function, place) = call.split_once(" in ").unwrap_or((call, "main"));
        let (plan, run) =
            (plan(function, failure), run(code, &format!("!{function}=DEVICE_ERROR,stack:{place}")));
        EvaluatedRun::new(&plan, &run, &evaluate(&baseline, &plan, &run, Expect::Clean), true)
    });
    findings(
        &judged.collect::<Vec<_>>(),
        &KnownFindings::parse(known.as_bytes()).expect("a valid file"),
        "./sign 'a\nb'",
    )
    .1
}

#[test]
fn runs_that_go_wrong_in_the_same_way_are_one_finding() {
    let found = found("");
    let shown: Vec<_> =
        found.iter().map(|one| (one.name.as_str(), one.result.name(), one.runs.as_slice())).collect();
    assert_eq!(shown, [("F1", "silent", &[2][..]), ("F2", "crash", &[0, 3])]);
    // Users keep ids in their files of known findings.
    assert_eq!(found[1].id, "cc5608730ec0");
    assert_eq!(
        found[1].plan.lines().filter(|line| !line.starts_with("# ")).collect::<Vec<_>>(),
        ["[[fault]]"]
    );
}

#[test]
fn a_finding_is_known_by_its_id_or_by_one_of_its_runs() {
    let id = found("")[1].id.to_uppercase();
    let of_other_run = strongroom_explore::digest("C_Login logout crash");
    for entry in [
        format!("id = ' {id}'"),
        // Version 0.4 gave the finding this ID.
        "id = '5b455c71d81a'".to_owned(),
        format!("id = ['0', '{of_other_run}']"),
        "result = 'Crash'\r\ncalls = 'C_Log*'".to_owned(),
    ] {
        let found = found(&format!("\u{feff}[[known]]\r\n{entry}\r\nreason = 'reported'\r\n"));
        let known: Vec<_> = found.iter().map(|one| (one.result.name(), one.known.as_deref())).collect();
        assert_eq!(known, [("silent", None), ("crash", Some("reported"))], "{entry}");
    }
}

#[test]
fn a_mistake_in_the_file_is_named() {
    for (entry, expected) in [
        ("id = 'a'", "missing field `reason`"),
        ("id = 12\nreason = 'r'", "line 2: write a quoted string"),
        ("reason = 'r'", "entry 1: it would hide all findings"),
        ("id = 'a'\nreason = ' '", "entry 1: `reason` is empty"),
        ("failures = 'logoff'\nreason = 'r'", "\"logoff\" is wrong: the valid failures are error, outage"),
    ] {
        let error =
            KnownFindings::parse(format!("[[known]]\n{entry}").as_bytes()).expect_err(entry).to_string();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn known_finding_hides_no_other_function_or_place() {
    let known = ("C_Sign in sign", FailureKind::Error, 139);
    let entry = format!("[[known]]\nid = '{}'\nreason = 'reported'", findings_of(&[known], "")[0].id);
    for call in ["C_Login in sign", "C_Sign in renew"] {
        let new = (call, FailureKind::Error, 139);
        for runs in [[known, new], [new, known]] {
            let found = findings_of(&runs, &entry);
            assert_eq!(found.iter().map(Finding::is_new).collect::<Vec<_>>(), [true, false], "{runs:?}");
            assert_eq!(runs[found[0].runs[0]], new);
        }
    }
}

#[test]
fn worst_run_is_the_example_and_does_not_change_the_id() {
    let printing = |calls, stdout| Observation { ended: ended(0, stdout), ..run(0, calls) };
    let baseline = Baseline::new(&printing("C_FindObjects", "one\ntwo\nthree"));
    let judged = [(FailureKind::Error, "one\ntwo"), (FailureKind::Outage, "one")].map(|(failure, stdout)| {
        let (plan, run) = (plan("C_FindObjects", failure), printing("!C_FindObjects=DEVICE_ERROR", stdout));
        EvaluatedRun::new(&plan, &run, &evaluate(&baseline, &plan, &run, Expect::Clean), true)
    });
    let (_, of_first, _) = findings(&judged[..1], &KnownFindings::default(), "./list");
    let (runs, found, _) = findings(&judged, &KnownFindings::default(), "./list");
    assert_eq!(
        (&found[0].id, &found[0].runs[..], &found[0].reason),
        (&of_first[0].id, &[1, 0][..], &runs[1].reason)
    );
}

#[test]
fn former_id_with_a_suffix_accepts_the_second_place() {
    let runs = ["C_Login in sign", "C_Login in renew"].map(|call| (call, FailureKind::Error, 139));
    let found = findings_of(&runs, "[[known]]\nid = '5b455c71d81a-2'\nreason = 'reported'");
    assert_eq!(
        found.iter().map(|one| (one.runs[0], one.is_new())).collect::<Vec<_>>(),
        [(0, true), (1, false)]
    );
}
