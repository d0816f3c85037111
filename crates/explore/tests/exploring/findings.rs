//! Groups of runs, their ids, and known findings.

use strongroom_explore::report::Finding;
use strongroom_explore::{Baseline, Expect, FailureKind, Judged, Known, findings, judge};

use crate::common::{plan, run};

/// Returns the findings of a program that crashes after two failures, and ignores a third.
fn found(known: &str) -> Vec<Finding> {
    let baseline = Baseline::new(&run(0, "C_Login C_Sign"));
    let runs = [
        ("C_Login", FailureKind::Error, 139),
        ("C_Login", FailureKind::Outage, 1),
        ("C_Sign", FailureKind::Error, 0),
        ("C_Sign", FailureKind::Logout, 139),
    ];
    let judged = runs.map(|(function, failure, code)| {
        let (plan, run) = (plan(function, failure), run(code, &format!("!{function}=DEVICE_ERROR")));
        Judged::new(&plan, &run, &judge(&baseline, &plan, &run, Expect::Clean), true)
    });
    findings(&judged, &Known::parse(known.as_bytes()).expect("a valid file"), "./sign 'a\nb'").1
}

#[test]
fn runs_that_go_wrong_in_the_same_way_are_one_finding() {
    let found = found("");
    let shown: Vec<_> =
        found.iter().map(|one| (one.name.as_str(), one.result.name(), one.runs.as_slice())).collect();
    assert_eq!(shown, [("F1", "silent", &[2][..]), ("F2", "crash", &[0, 3])]);
    // Users keep ids in their files of known findings.
    assert_eq!(found[1].id, "5b455c71d81a");
    assert_eq!(
        found[1].plan.lines().filter(|line| !line.starts_with("# ")).collect::<Vec<_>>(),
        ["[[fault]]"]
    );
}

#[test]
fn a_finding_is_known_by_its_id_or_by_one_of_its_runs() {
    let id = found("")[1].id.to_uppercase();
    let of_other_run = strongroom_explore::digest("C_Sign logout crash");
    for entry in [
        format!("id = ' {id}'"),
        format!("id = ['0', '{of_other_run}']"),
        "result = 'Crash'\r\ncalls = 'C_Sig*'".to_owned(),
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
        ("id = 12\nreason = 'r'", "line 2: write a text in quotes"),
        ("reason = 'r'", "entry 1: it would hide all findings"),
        ("id = 'a'\nreason = ' '", "entry 1: its reason is empty"),
        ("failures = 'logoff'\nreason = 'r'", "\"logoff\" is wrong: the failures are error, outage"),
    ] {
        let error = Known::parse(format!("[[known]]\n{entry}").as_bytes()).expect_err(entry).to_string();
        assert!(error.contains(expected), "{error}");
    }
}
