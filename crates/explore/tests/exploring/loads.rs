//! What the calls of a server's requests show: leaks, races and ignored errors.

use strongroom_explore::FailureKind::{self, Error, Parallel, Repeated};
use strongroom_explore::{
    Baseline, Expect, Mistake, Observation, Recovery, RunResult, ServerRun, Verdict, evaluate,
};

use crate::common::{LINE, plan, run};

/// Makes a server's run from the calls of its requests. A request that begins with `x` fails.
fn serving(requests: &[impl AsRef<str>]) -> Observation {
    let recovery = Some(Recovery { works: true, ..Recovery::default() });
    let mut server =
        ServerRun { ready_after: Some(0.1), request_count: requests.len(), recovery, ..ServerRun::default() };
    let mut calls = Vec::new();
    for request in requests {
        let start = calls.len() as u64 * LINE;
        calls.extend(request.as_ref().trim_start_matches('x').split_whitespace());
        if request.as_ref().starts_with('x') {
            server.failure_count += 1;
        } else {
            server.served.push(start..calls.len() as u64 * LINE);
        }
    }
    Observation { server: Some(server), ..run(0, &calls.join(" ")) }
}

fn verdict(usual: &Observation, failure: FailureKind, requests: &[impl AsRef<str>]) -> Verdict {
    evaluate(&Baseline::new(usual), &plan("C_Sign", failure), &serving(requests), Expect::Clean)
}

fn mistake(usual: &str, failure: FailureKind, requests: &[impl AsRef<str>]) -> Option<Mistake> {
    verdict(&serving(&[usual; 3]), failure, requests).cause.map(|cause| cause.mistake)
}

/// Returns the mistake of a server whose thirty requests make these calls.
fn repeated(request: impl Fn(usize) -> String) -> Option<Mistake> {
    mistake("C_Sign", Repeated, &(0..=30).map(request).collect::<Vec<_>>())
}

#[test]
fn sessions_leak_unless_they_level_off_or_close() {
    let open = |number| format!("C_OpenSession,handles:[{number}]");

    assert_eq!(repeated(open), Some(Mistake::Leak));
    assert_eq!(repeated(|number| if number < 20 { open(number) } else { "C_Sign".to_owned() }), None);
    assert_eq!(repeated(|number| format!("{} C_CloseSession,session_number:{number}", open(number))), None);
    assert_eq!(repeated(|number| format!("{},process:{number}", open(number))), None);
}

#[test]
fn session_objects_leak_unless_they_end() {
    let with = |rest: &'static str| {
        repeated(move |number| {
            format!("C_GenerateKey,handles:[{number}]{}", rest.replace('N', &number.to_string()))
        })
    };

    assert_eq!(with(""), Some(Mistake::Leak));
    for rest in [" C_DestroyObject,arguments.object:N", " C_CloseSession"] {
        assert_eq!(with(rest), None, "{rest}");
    }
    assert_eq!(
        repeated(|number| format!(
            r#"C_GenerateKey,handles:[{number}],arguments.template:{{"CKA_TOKEN":true}}"#
        )),
        None
    );
}

#[test]
fn failed_overlap_is_a_finding_only_with_a_race_in_its_calls() {
    let with = |usual, failed| mistake(usual, Parallel, &[usual, failed]);
    let empty = "xC_FindObjectsInit C_FindObjects,arguments.returned_count:0";

    for race in ["xC_SignInit=OPERATION_ACTIVE", "xC_Login=USER_ALREADY_LOGGED_IN C_CloseSession", empty] {
        assert_eq!(with("C_Sign", race), Some(Mistake::Race), "{race}");
    }
    for other in ["xC_Sign", "xC_Decrypt=ENCRYPTED_DATA_INVALID", "xC_Login=USER_ALREADY_LOGGED_IN C_Sign"] {
        assert_eq!(with("C_Sign", other), None, "{other}");
    }
    assert_eq!(with(&empty[1..], empty), None);
    assert_eq!(with(r#"C_GenerateKey,arguments.template:{"CKA_TOKEN":true}"#, empty), None);
}

#[test]
fn later_request_is_no_retry() {
    let with = |second| mistake("C_Sign", Error, &["C_Sign", second, "C_Sign"]);

    assert_eq!(with("!C_Sign=DEVICE_ERROR"), Some(Mistake::IgnoredError));
    assert_eq!(with("!C_SignInit=DEVICE_ERROR"), Some(Mistake::IgnoredError));
    assert_eq!(with("!C_Sign=DEVICE_ERROR C_Sign"), None);
    assert_eq!(with("x!C_Sign=DEVICE_ERROR"), None);
}

#[test]
fn call_that_also_comes_between_requests_may_fail() {
    let request = "C_GenerateRandom,stack:timer C_Sign";
    let requests = [request, "!C_GenerateRandom=DEVICE_ERROR,stack:timer C_Sign", request];
    let mut usual = serving(&[request; 3]);
    assert_eq!(verdict(&usual, Error, &requests).result, RunResult::Silent);

    usual.recording = serving(&[request; 4]).recording;
    usual.recording.set_idle_from(6 * LINE);
    assert_eq!(verdict(&usual, Error, &requests).result, RunResult::Survived);
}

#[test]
fn session_that_a_fault_leaves_open_is_a_hint() {
    let hint =
        |second| verdict(&serving(&["C_Sign"; 3]), Error, &["C_Sign", second, "C_Sign", "C_Sign"]).hint;

    assert!(
        hint("!C_Sign=DEVICE_ERROR C_OpenSession C_Sign")
            .is_some_and(|hint| hint.text.contains("leaks sessions"))
    );
    assert_eq!(hint("!C_Sign=DEVICE_ERROR C_CloseSession C_OpenSession C_Sign"), None);
}

#[test]
fn worker_that_gets_no_later_request_has_not_recovered() {
    let result = |running: u64, later: &str| {
        let mut run = serving(&["C_Sign", "x!C_Sign=DEVICE_ERROR", later, "C_Sign,process:8"]);
        run.recording.running_processes.insert(running);
        evaluate(&Baseline::new(&serving(&["C_Sign"; 3])), &plan("C_Sign", Error), &run, Expect::Clean).result
    };

    assert_eq!(result(7, "C_Sign,process:8"), RunResult::NotReached);
    assert_eq!([result(7, "C_Sign"), result(8, "C_Sign,process:8")], [RunResult::Error; 2]);
}

#[test]
fn race_after_a_logout_names_the_logout() {
    let race = "xC_Logout,thread:8,stack:release C_Sign=USER_NOT_LOGGED_IN,stack:sign";
    let verdict = verdict(&serving(&["C_Sign"; 3]), Parallel, &["C_Sign", race]);

    assert_eq!(verdict.stack.caller().unwrap().function.as_deref(), Some("release"));
}
