//! One finding for each mistake, and an ID that follows from its cause and place.

use strongroom_explore::FailureKind::{Error, Logout, Outage, Reinitialize, Restart};
use strongroom_explore::report::Finding;
use strongroom_explore::{
    Baseline, Crash, EvaluatedRun, Exit, Expect, FailedRequest, FailureKind, KnownFindings, Limit,
    Observation, Recovery, RunResult, ServerRun, evaluate, findings,
};

use crate::common::{ended, plan, run, second, stack, state};

type Tried = (FailureKind, Observation);

pub(crate) fn found(usual: &Observation, runs: &[Tried], known: &[&str]) -> Vec<Finding> {
    let baseline = Baseline::new(usual);
    let judged = runs.iter().map(|(failure, run)| {
        let plan = plan("C_Sign", *failure);
        EvaluatedRun::new(&plan, run, &evaluate(&baseline, &plan, run, Expect::Clean), true)
    });
    let known: String =
        known.iter().map(|id| format!("[[known]]\nid = '{id}'\nreason = 'a ticket'\n")).collect();
    findings(&judged.collect::<Vec<_>>(), &KnownFindings::parse(known.as_bytes()).unwrap(), "./app").1
}

/// Returns the calls up to one that fails.
fn until_failure(calls: &str, index: usize) -> String {
    let calls: Vec<_> = calls.split(' ').collect();
    format!("{} !{}", calls[..index].join(" "), calls[index].replacen(',', "=DEVICE_ERROR,", 1))
}

/// Returns the findings of a program that ends as `end` says after each of these calls has failed.
fn after_errors(calls: &str, indexes: &[usize], end: impl Fn(&str) -> Observation) -> Vec<Finding> {
    let runs: Vec<_> = indexes.iter().map(|index| (Error, end(&until_failure(calls, *index)))).collect();
    found(&run(0, calls), &runs, &[])
}

pub(crate) fn ignoring(calls: &str) -> Observation {
    Observation { check: Some(ended(1, "")), ..run(0, calls) }
}

pub(crate) fn serving(works: bool, calls: &str) -> Observation {
    let server = ServerRun {
        ready_after: Some(0.1),
        is_listening: true,
        request_count: 20,
        latest_failures: vec![FailedRequest { seconds: 0.01, calls: 1..u64::MAX }],
        recovery: Some(Recovery { works, ..Recovery::default() }),
        ..ServerRun::default()
    };
    Observation { server: Some(server), ..run((!works).into(), calls) }
}

pub(crate) fn stuck(failure: FailureKind, code: &str) -> Tried {
    (failure, serving(false, &format!("!C_Sign={code} C_SignInit={code}")))
}

pub(crate) fn of_server(runs: &[Tried], known: &[&str]) -> Vec<Finding> {
    found(&serving(true, "C_SignInit C_Sign"), runs, known)
}

#[test]
fn steps_of_an_operation_are_one_finding_for_each_caller() {
    let calls =
        "C_SignInit,stack:sign@1<a C_Sign,stack:sign@2<a C_SignInit,stack:sign@1<b C_Sign,stack:sign@2<b";
    let runs: Vec<_> = after_errors(calls, &[0, 1, 2, 3], ignoring).into_iter().map(|one| one.runs).collect();
    assert_eq!(runs, [[0, 1], [2, 3]]);
}

#[test]
fn id_survives_moved_lines_but_no_new_call_inherits_it() {
    let id = |calls, index| after_errors(calls, &[index], ignoring).remove(0).id;
    let old = id("C_Sign,stack:sign@5", 0);
    assert_eq!(id("C_Sign,stack:other@1 C_Sign,stack:sign@9", 1), old);
    let two = "C_Sign,stack:sign@3 C_Sign,stack:sign@5";
    let both: Vec<_> = after_errors(two, &[1, 0], ignoring).into_iter().map(|one| one.id).collect();
    assert_eq!(both, [id(two, 1), id(two, 0)]);
    assert!(!both.contains(&old));
}

#[test]
fn crash_is_one_finding_whichever_call_of_a_helper_fails() {
    let calls = "C_OpenSession,stack:connect@1<main@7 C_Login,stack:connect@2<main@7";
    let count = |frames| {
        let crashing = |calls: &str| Observation {
            crashes: vec![Crash { signal: 11, stack: stack(frames), python_stack: Default::default() }],
            ..run(139, calls)
        };
        after_errors(calls, &[0, 1], crashing).len()
    };
    assert_eq!(["main@8", "abort@<die<main@8"].map(count), [1, 1]);
}

#[test]
fn crash_of_an_error_path_is_one_finding_that_each_trigger_accepts() {
    let calls = "C_OpenSession,stack:main@1 C_Login,stack:main@2 C_Sign,stack:main@3";
    let crashing = |index, frames| {
        let crashes = vec![Crash { signal: 11, stack: stack(frames), python_stack: Default::default() }];
        (Error, Observation { crashes, ..run(139, &until_failure(calls, index)) })
    };
    let of = |runs: &[Tried], known: &[&str]| found(&run(0, calls), runs, known);
    let runs = [crashing(0, "main@9"), crashing(1, "main@9"), crashing(2, "main@9")];
    let [all] = &of(&runs, &[])[..] else { panic!("not one finding") };
    let single = of(&runs[1..2], &[]).remove(0).id;

    assert!(!of(&runs, &[&single])[0].is_new() && !of(&runs[..1], &[&all.id])[0].is_new());
    let aborts = [crashing(0, "abort@<die<main@1"), crashing(1, "abort@<die<main@2")];
    assert_eq!(of(&aborts, &[]).len(), 2);
}

#[test]
fn deadlock_is_at_the_last_failure_of_the_faults_thread() {
    let hanging = |calls: &str| {
        let mut hanging = run(1, calls);
        (hanging.ended.exit, hanging.ended.seconds) = (Exit::Stopped(Limit::Time), 60.0);
        (Outage, hanging)
    };
    let runs = [
        hanging("!C_Sign=DEVICE_ERROR,stack:a !C_OpenSession=DEVICE_ERROR,stack:b"),
        hanging("!C_OpenSession=DEVICE_ERROR,stack:b !C_Login=DEVICE_ERROR,thread:8"),
    ];

    let [hang] = &found(&run(0, "C_Sign,stack:a C_OpenSession,stack:b"), &runs, &[])[..] else {
        panic!("not one finding")
    };
    assert!(hang.headline.starts_with("hangs after a failed C_OpenSession"), "{}", hang.headline);
}

#[test]
fn replay_of_another_crash_is_not_the_same_finding() {
    let calls = "C_Sign,stack:main@1";
    let crashing = |frames| {
        let crashes = vec![Crash { signal: 11, stack: stack(frames), python_stack: Default::default() }];
        Observation { crashes, ..run(139, &until_failure(calls, 0)) }
    };
    let repeats = |finding: &Finding, again: &Observation| {
        evaluate(&Baseline::new(&run(0, calls)), &plan("C_Sign", Error), again, Expect::Clean)
            .repeats(finding)
    };
    let crash = found(&run(0, calls), &[(Error, crashing("print@5<main@2"))], &[]).remove(0);
    let silent = after_errors(calls, &[0], ignoring).remove(0);

    assert!(repeats(&crash, &crashing("print@6<main@2")) && !repeats(&crash, &crashing("save@9<main@3")));
    assert!(repeats(&Finding { result: RunResult::Output, ..silent }, &ignoring(&until_failure(calls, 0))));
}

#[test]
fn server_that_opens_a_session_is_told_to_log_in() {
    let calls = "!C_Sign=SESSION_HANDLE_INVALID C_OpenSession C_SignInit=USER_NOT_LOGGED_IN";
    assert!(
        of_server(&[(Restart, serving(false, calls))], &[])[0]
            .headline
            .starts_with("reconnects without C_Login")
    );
}

#[test]
fn missing_cleanup_is_one_finding_for_each_new_key() {
    let calls =
        "C_GenerateKey,stack:a C_WrapKey,stack:b C_Encrypt,stack:c C_GenerateKey,stack:d C_Sign,stack:e";
    let leaving = |calls: &str| Observation { second: second(0, state(&["left"], &[])), ..run(1, calls) };
    let runs: Vec<_> = after_errors(calls, &[1, 2, 4], leaving).into_iter().map(|one| one.runs).collect();
    assert_eq!(runs, [&[0, 1][..], &[2]]);
}

#[test]
fn retry_loop_is_one_finding_wherever_it_fails() {
    let runs = ["!C_Login=DEVICE_ERROR ", "C_Login !C_Digest=DEVICE_ERROR "]
        .map(|round| (Outage, run(1, &round.repeat(99))));
    assert_eq!(found(&run(0, "C_Login C_Digest"), &runs, &[]).len(), 1);
}

#[test]
fn never_reconnects_stays_accepted_when_more_plans_run() {
    let runs = [
        stuck(Restart, "SESSION_HANDLE_INVALID"),
        stuck(Logout, "USER_NOT_LOGGED_IN"),
        stuck(Reinitialize, "DEVICE_ERROR"),
    ];
    let first = of_server(&runs[..1], &[]).remove(0);
    assert_eq!(
        first.headline,
        "never reconnects: C_SignInit returns CKR_SESSION_HANDLE_INVALID for every request"
    );
    assert!(first.condition.is_some());
    assert_eq!(of_server(&runs, &[&first.id]).iter().map(Finding::is_new).collect::<Vec<_>>(), [false]);
}

#[test]
fn server_that_can_reconnect_has_a_finding_for_each_loss() {
    let recovers = (Restart, serving(true, "!C_Sign=SESSION_HANDLE_INVALID C_OpenSession C_Login C_Sign"));
    let runs = [stuck(Reinitialize, "DEVICE_ERROR"), stuck(Logout, "USER_NOT_LOGGED_IN"), recovers];
    let accepted = of_server(&runs, &[]).remove(0).id;
    let new = |runs| of_server(runs, &[&accepted]).iter().map(Finding::is_new).collect::<Vec<_>>();
    assert_eq!([new(&runs[..1]), new(&runs[..2]), new(&runs)], [&[false][..], &[true], &[true, false]]);
}

#[test]
fn searches_that_stay_active_are_a_finding_for_each_place() {
    let runs = ["keys", "certificates"].map(|place| {
        (
            Error,
            serving(
                false,
                &format!("!C_FindObjects=DEVICE_ERROR,stack:{place} C_FindObjectsInit=OPERATION_ACTIVE"),
            ),
        )
    });
    assert_eq!(of_server(&runs, &[]).iter().map(|one| &one.condition).collect::<Vec<_>>(), [&None, &None]);
}

#[test]
fn deadlock_at_the_start_and_in_a_request_is_one_hang() {
    let [mut start, mut request] = ["start", "request"]
        .map(|caller| serving(false, &format!("!C_OpenSession=DEVICE_ERROR,stack:library@<{caller}")));
    start.server = start.server.map(|server| ServerRun { ready_after: None, is_listening: false, ..server });
    request.server.as_mut().unwrap().latest_failures[0].seconds = 5.0;
    let [hang] = &of_server(&[(Error, start), (Error, request)], &[])[..] else { panic!("not one finding") };
    assert_eq!(hang.result, RunResult::Hang);
    assert!(hang.reason.contains("never became ready; its last call is C_OpenSession"), "{}", hang.reason);
}

#[test]
fn unanswered_request_is_a_retry_loop_only_if_its_calls_repeat() {
    for (calls, cause) in [(1, "hangs after a failed C_Login"), (9, "never stops retrying C_Login")] {
        let mut run =
            serving(false, &format!("!C_Sign=DEVICE_ERROR {}", "C_Login=DEVICE_ERROR ".repeat(calls)));
        run.ended.exit = Exit::Stopped(Limit::Time);
        assert!(of_server(&[(Error, run)], &[])[0].headline.starts_with(cause), "{cause}");
    }
}

#[test]
fn ids_of_aws_calls_without_stacks_ignore_random_key_ids() {
    let ids =
        |calls| after_errors(calls, &[0, 1], ignoring).into_iter().map(|one| one.id).collect::<Vec<_>>();
    let first = ids("kms:Sign,key:a kms:Sign,key:b");
    assert_eq!((first.len(), first), (2, ids("kms:Sign,key:y kms:Sign,key:x")));
}
