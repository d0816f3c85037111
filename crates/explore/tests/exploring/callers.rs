//! An accepted ID stays with its caller through edits, and covers no other caller.

use strongroom_explore::report::Finding;
use strongroom_explore::{
    Baseline, EvaluatedRun, Expect, FailureKind, KnownFindings, Planner, Selection, digest, evaluate,
    findings,
};

use crate::causes::ignoring;
use crate::common::{plan, recording, run};

const FIRST: &str = "random<locked<wrapper<request_id<main@2";
const SECOND: &str = "random<locked<wrapper<password<main@3";
/// The ID that the first release gives both of these callers.
const RELEASED: &str = "28f58fa1b6af";

/// Returns the calls of a program that logs in, and draws random bytes from each of these stacks.
fn calls(login: &str, stacks: &[&str], failed: Option<usize>) -> String {
    let draws = stacks.iter().enumerate().map(|(at, stack)| {
        let call = if Some(at) == failed { "!C_GenerateRandom=DEVICE_ERROR" } else { "C_GenerateRandom" };
        format!(" {call},stack:{stack}")
    });
    format!("C_Login,stack:{login}{}", draws.collect::<String>())
}

/// Returns the findings and the notes for such a program, if the `careless` callers ignore an error.
fn explore(login: &str, stacks: &[&str], careless: &[usize], known_id: &str) -> (Vec<Finding>, Vec<String>) {
    let baseline = Baseline::new(&run(0, &calls(login, stacks, None)));
    let plan = plan("C_GenerateRandom", FailureKind::Error);
    let judged = careless.iter().map(|at| {
        let run = ignoring(&calls(login, stacks, Some(*at)));
        EvaluatedRun::new(&plan, &run, &evaluate(&baseline, &plan, &run, Expect::Clean), true)
    });

    let known = KnownFindings::parse(format!("[[known]]\nid = '{known_id}'\nreason = 'a ticket'").as_bytes())
        .unwrap();
    let (_, mut found, notes) = findings(&judged.collect::<Vec<_>>(), &known, "./app");
    found.sort_by_key(|finding| finding.runs[0]);
    (found, notes)
}

fn id_of_first(stacks: &[&str]) -> String {
    explore("connect<main", stacks, &[0], "0").0.remove(0).id
}

fn are_new(stacks: &[&str], careless: &[usize], known_id: &str) -> Vec<bool> {
    explore("connect<main", stacks, careless, known_id).0.iter().map(Finding::is_new).collect()
}

#[test]
fn accepted_id_covers_no_second_caller_of_deep_wrappers() {
    for depth in [0, 1, 3, 20] {
        let wrappers: String = (0..depth).map(|level| format!("wrapper{level}<")).collect();
        let first = format!("random<{wrappers}request_id<main@2");
        let second = format!("random<{wrappers}password<main@3");
        let id = id_of_first(&[&first]);

        assert_eq!(are_new(&[&first, &second], &[0], &id), [false], "{depth}");
        assert_eq!(are_new(&[&first, &second], &[0, 1], &id), [false, true], "{depth}");
        assert_eq!(are_new(&[&first, &second], &[1], &id), [true], "{depth}");
        assert_eq!(are_new(&[&second], &[0], &id), [true], "{depth}");
    }
}

#[test]
fn id_of_a_direct_call_covers_no_caller_in_between() {
    let stacks = ["random<main@2", "random<password<main@3"];
    let id = id_of_first(&stacks[..1]);

    assert_eq!(are_new(&stacks, &[0], &id), [false]);
    assert_eq!(are_new(&stacks, &[1], &id), [true]);
}

#[test]
fn accepted_id_survives_edits_of_outer_functions() {
    let id = id_of_first(&["random<serial<job<main"]);

    for (login, stack) in [
        ("connect<run<main", "random<serial<job<run<main"),
        ("connect<renamed", "random<serial<job<renamed"),
        ("connect<main", "random<serial<job<retry<timed<main"),
        ("connect<main", "random<serial<decorator<job<main"),
    ] {
        assert!(!explore(login, &[stack], &[0], &id).0[0].is_new(), "{stack}");
    }
}

#[test]
fn released_id_accepts_one_caller_and_names_its_successor() {
    let (found, notes) = explore("connect<main", &[FIRST, SECOND], &[0], RELEASED);

    assert!(!found[0].is_new());
    assert!(
        matches!(&notes[..], [note] if note.contains(RELEASED) && note.contains(&found[0].id)),
        "{notes:?}"
    );
}

#[test]
fn released_id_survives_a_new_outer_function() {
    // The first release gives this ID to `serial<main`.
    let (found, _) = explore("connect<run<main", &["serial<run<main"], &[0], "289ec21b9bec");

    assert!(!found[0].is_new());
}

#[test]
fn released_id_of_two_callers_accepts_neither_and_says_why() {
    for id in [RELEASED, &digest("C_GenerateRandom error silent")] {
        let (found, notes) = explore("connect<main", &[FIRST, SECOND], &[0, 1], id);

        assert_eq!(found.iter().map(Finding::is_new).collect::<Vec<_>>(), [true, true]);
        let [note] = &notes[..] else { panic!("{notes:?}") };
        assert!([id, &found[0].id, &found[1].id].iter().all(|id| note.contains(id)), "{note}");
    }
}

#[test]
fn each_caller_gets_a_plan_but_a_recursion_only_one() {
    let selection = Selection {
        calls: Vec::new(),
        failures: vec![FailureKind::Error],
        thorough: false,
        has_server: false,
    };
    let plans = |stacks: &[&str]| {
        let calls = stacks.iter().map(|stack| format!("C_Login C_GenerateRandom,stack:{stack} "));
        let mut planner = Planner::new(&selection);
        planner.add(&[recording(&calls.collect::<String>())], None, 1);
        planner.finish().required.iter().filter(|plan| plan.function == "C_GenerateRandom").count()
    };

    assert_eq!(plans(&[FIRST, SECOND]), 2);
    assert_eq!(plans(&["random<walk<walk<main", "random<walk<walk<walk<walk<main"]), 1);
    assert_eq!(plans(&["random<locked<wrapper<app::tests::one", "random<locked<wrapper<app::tests::two"]), 1);
}
