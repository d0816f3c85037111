//! Each rule, with a program that breaks it and a similar one that is correct.

use strongroom_explore::FailureKind::{Error, Logout, LostReply, Outage, Removed};
use strongroom_explore::{
    Baseline, Exit, Expect, FailureKind, FileState, Limit, Observation, RunResult, State, evaluate,
};

use crate::common::{ended, plan, run, second, state};

fn baseline(runs: &[Observation]) -> Baseline {
    let mut baseline = Baseline::new(&runs[0]);
    runs[1..].iter().for_each(|run| baseline.add(run));
    baseline
}

fn result(baseline: &Baseline, failure: FailureKind, run: &Observation) -> RunResult {
    evaluate(baseline, &plan("C_Sign", failure), run, Expect::Clean).result
}

fn of_calls(usual: &str, failure: FailureKind, code: i32, calls: &str) -> RunResult {
    result(&baseline(&[run(0, usual)]), failure, &run(code, calls))
}

fn of_output(usual: [&str; 2], calls: &str, stdout: &str) -> RunResult {
    let printing = |calls, stdout| Observation { ended: ended(0, stdout), ..run(0, calls) };
    result(&baseline(&usual.map(|stdout| printing("C_FindObjects", stdout))), Error, &printing(calls, stdout))
}

fn leaving(code: i32, calls: &str, state: State) -> Observation {
    Observation { state, ..run(code, calls) }
}

#[test]
fn a_fault_that_didnt_happen_shows_nothing() {
    assert_eq!(of_calls("C_Sign", Error, 139, "C_Login"), RunResult::NotReached);
}

#[test]
fn ignored_error_is_a_finding() {
    let usual = "C_GenerateRandom C_Sign C_CloseSession";
    for (calls, expected) in [
        ("!C_GenerateRandom=DEVICE_ERROR C_Sign C_CloseSession", RunResult::Silent),
        ("!C_GenerateRandom=DEVICE_ERROR C_GenerateRandom C_Sign C_CloseSession", RunResult::Survived),
        (
            "C_GenerateRandom !C_Sign=DEVICE_ERROR C_SignUpdate C_SignFinal C_CloseSession",
            RunResult::Survived,
        ),
        ("C_GenerateRandom C_Sign !C_CloseSession=DEVICE_ERROR", RunResult::Survived),
        // A program has other sources of random numbers, but not of signatures.
        ("!C_GetTokenInfo=DEVICE_ERROR C_Sign", RunResult::Survived),
        ("C_GenerateRandom !C_SignInit=DEVICE_ERROR", RunResult::Silent),
    ] {
        assert_eq!(of_calls(usual, Error, 0, calls), expected, "{calls}");
    }
    assert_eq!(
        of_calls("C_GenerateKey", LostReply, 0, "!C_GenerateKey=DEVICE_ERROR C_FindObjects"),
        RunResult::Survived
    );
}

#[test]
fn only_a_fatal_signal_or_its_message_is_a_crash() {
    let usual = baseline(&[run(0, "C_Sign")]);
    let ending = |exit, stderr: &str| {
        let mut run = run(1, "!C_Sign=DEVICE_ERROR");
        (run.ended.exit, run.ended.stderr) = (exit, stderr.to_owned());
        result(&usual, Error, &run)
    };
    for (exit, stderr, expected) in [
        (Exit::Signal(11), "", RunResult::Crash),
        (Exit::Code(134), "", RunResult::Crash),
        (Exit::Code(1), "sh: line 1: Segmentation fault", RunResult::Crash),
        // Programs exit with -1 or a return code, and end themselves by an alarm.
        (Exit::Code(255), "", RunResult::Error),
        (Exit::Code(0x91), "", RunResult::Error),
        (Exit::Signal(14), "", RunResult::Error),
        (Exit::Stopped(Limit::Time), "", RunResult::Hang),
    ] {
        assert_eq!(ending(exit, stderr), expected, "{exit}");
    }
}

#[test]
fn only_missing_lines_of_the_output_count() {
    let (failed, repeated) = ("!C_FindObjects=DEVICE_ERROR", "!C_FindObjects=DEVICE_ERROR C_FindObjects");
    let listing = ["a\nb\n2 keys\n"; 2];
    let random = ["new key 3fa91c07\nin 0.25 s\n", "new key 77b0e2d4\nin 0.25 s\n"];
    for (usual, calls, stdout, expected) in [
        (listing, failed, "a\n2 keys\n", RunResult::Output),
        (listing, failed, "a\nb\n0 keys\n", RunResult::Output),
        (listing, repeated, "trying again\nb\na\n2 keys\n", RunResult::Survived),
        (listing, repeated, "a\n2 keys\n", RunResult::Output),
        (["done, 0 retries\n"; 2], repeated, "done, 1 retries\n", RunResult::Survived),
        (["signing...\n"; 2], repeated, "signing again\n", RunResult::Survived),
        (["at the first attempt\n"; 2], repeated, "after one retry\n", RunResult::Survived),
        (["MAC 0123456789abcdef0123\n"; 2], repeated, "MAC 99999999999999990123\n", RunResult::Output),
        (random, failed, "new key deadbeef\nin 3.01 s\n", RunResult::Survived),
        (random, failed, "new key\nin 0.25 s\n", RunResult::Output),
        (["ok\nok\n", "ok\nok\nok\n"], failed, "ok\n", RunResult::Survived),
        (["a\na\nb\n", "a\nb\nb\n"], failed, "b\nb\nb\n", RunResult::Survived),
        (["one", "other"], failed, "third", RunResult::Survived),
        (["one", "other"], failed, "", RunResult::Output),
    ] {
        assert_eq!(of_output(usual, calls, stdout), expected, "{stdout:?}");
    }
}

#[test]
fn random_labels_logs_and_signatures_may_differ() {
    let files = |signature, size| [("a.sig", size, signature), ("a.txt", 10, 1), ("app.log", 5, 1)];
    let usual = baseline(&[
        leaving(0, "C_Login", state(&["k-17"], &files(1, 72))),
        leaving(0, "C_Login", state(&["k-93"], &files(2, 71))),
    ]);
    for (keys, files, expected) in [
        (&["k-55"][..], &[("a.sig", 70, 3), ("a.txt", 10, 1)][..], RunResult::Survived),
        (&["k-55", "k-56"], &files(3, 70), RunResult::Silent),
        (&[], &files(3, 70), RunResult::Silent),
        (&["k-55"], &files(3, 0), RunResult::Silent),
        (&["k-55"], &[("a.sig", 70, 3), ("a.txt", 10, 2)], RunResult::Silent),
    ] {
        assert_eq!(
            result(&usual, Error, &leaving(0, "!C_Login=DEVICE_ERROR", state(keys, files))),
            expected,
            "{keys:?} {files:?}"
        );
    }
}

#[test]
fn numbers_of_keys_and_sizes_that_vary_arent_compared() {
    let making =
        |calls, keys: usize, size| leaving(0, calls, state(&vec!["k"; keys], &[("list", size, size)]));
    let usual = baseline(&[making("C_Login", 3, 900), making("C_Login", 5, 2000)]);
    for (keys, size, expected) in
        [(1, 100, RunResult::Survived), (9, 5000, RunResult::Survived), (4, 0, RunResult::Silent)]
    {
        assert_eq!(
            result(&usual, Error, &making("!C_Login=DEVICE_ERROR", keys, size)),
            expected,
            "{keys} {size}"
        );
    }
}

#[test]
fn output_may_mention_retry_but_must_keep_data() {
    let writing = |calls, text: &str| {
        let file = FileState::new(text.len() as u64, Some(text.as_bytes()));
        leaving(0, calls, State { files: [("result.json".to_owned(), file)].into(), ..State::default() })
    };
    let usual = baseline(&[writing("C_Sign", "retries 0, MAC 0123456789abcdef0")]);
    let after_retry = |text| result(&usual, Error, &writing("!C_Sign=DEVICE_ERROR C_Sign", text));
    assert_eq!(after_retry("retries 1, MAC 0123456789abcdef0"), RunResult::Survived);
    assert_eq!(after_retry("retries 1, MAC 0123456789abcdef9"), RunResult::Silent);
}

#[test]
fn a_failure_lasts_if_the_work_goes_on_and_all_of_it_fails() {
    let failing = |count: usize| {
        format!("!C_SignInit=USER_NOT_LOGGED_IN {}", "C_SignInit=USER_NOT_LOGGED_IN ".repeat(count))
    };
    let usual = "C_SignInit ".repeat(10);
    assert_eq!(of_calls(&usual, Logout, 1, &failing(9)), RunResult::Lasting);
    assert_eq!(of_calls(&usual, Logout, 1, &(failing(8) + "C_SignInit")), RunResult::Error);
    // It gives up after three more attempts.
    assert_eq!(of_calls(&usual, Logout, 1, &failing(3)), RunResult::Error);
    assert_eq!(of_calls(&usual, Outage, 1, &failing(9)), RunResult::Error);
    // The token was still removed during half of them.
    assert_eq!(of_calls(&usual, Removed, 1, &failing(9)), RunResult::Error);
    assert_eq!(of_calls(&usual, Removed, 1, &failing(15)), RunResult::Lasting);
}

#[test]
fn excess_calls_are_reported_as_retry_storm() {
    let repeating = |count: usize| of_calls("C_Sign", Outage, 1, &"!C_Sign=DEVICE_ERROR ".repeat(count));
    assert_eq!((repeating(53), repeating(54)), (RunResult::Error, RunResult::Storm));
}

#[test]
fn failed_recovery_in_next_run_is_a_finding() {
    let whole = || state(&["ca"], &[("ca.pem", 500, 1)]);
    let failed = |left, second| Observation { second, ..leaving(1, "!C_Sign=DEVICE_ERROR", left) };
    let repeats = baseline(&[Observation { second: second(0, whole()), ..leaving(0, "C_Sign", whole()) }]);
    let half = || state(&["ca"], &[]);
    assert_eq!(result(&repeats, Error, &failed(half(), second(0, whole()))), RunResult::Error);
    assert_eq!(result(&repeats, Error, &failed(half(), second(1, half()))), RunResult::Stuck);
    assert_eq!(result(&repeats, Error, &failed(half(), second(0, half()))), RunResult::Leftover);
    let twice = || state(&["ca", "ca"], &[("ca.pem", 500, 1)]);
    assert_eq!(result(&repeats, Outage, &failed(half(), second(0, twice()))), RunResult::Leftover);

    let refuses = baseline(&[Observation { second: second(1, whole()), ..leaving(0, "C_Sign", whole()) }]);
    assert_eq!(result(&refuses, Error, &failed(whole(), second(1, whole()))), RunResult::Error);
    assert_eq!(result(&refuses, Error, &failed(half(), second(1, half()))), RunResult::Stuck);

    // It can't delete its new key while the HSM is gone.
    let adds = baseline(&[Observation { second: second(0, twice()), ..leaving(0, "C_Sign", whole()) }]);
    assert_eq!(result(&adds, Error, &failed(half(), second(0, twice()))), RunResult::Leftover);
    assert_eq!(result(&adds, Outage, &failed(half(), second(0, twice()))), RunResult::Error);
}

#[test]
fn an_error_is_a_finding_only_if_success_is_expected_and_possible() {
    let (usual, failed) = (baseline(&[run(0, "C_Sign")]), run(1, "!C_Sign=DEVICE_ERROR"));
    let is_finding =
        |failure, expect| evaluate(&usual, &plan("C_Sign", failure), &failed, expect).cause.is_some();
    assert_eq!(
        [
            is_finding(Error, Expect::Clean),
            is_finding(Error, Expect::Success),
            is_finding(Outage, Expect::Success)
        ],
        [false, true, false]
    );
}

#[test]
fn a_session_that_nobody_closes_is_a_leak() {
    let usual = "C_OpenSession C_Sign C_CloseSession";
    let again = "C_OpenSession,session_number:2 C_Sign,session_number:2 C_CloseSession,session_number:2";
    assert_eq!(
        of_calls(usual, Error, 0, &format!("C_OpenSession !C_Sign=DEVICE_ERROR {again}")),
        RunResult::Leak
    );
    assert_eq!(
        of_calls(usual, Error, 0, &format!("C_OpenSession !C_Sign=SESSION_HANDLE_INVALID {again}")),
        RunResult::Survived
    );
}

#[test]
fn loop_that_never_obtains_its_result_again_is_lasting() {
    let usual = "C_FindObjects C_Sign ".repeat(12);
    let after =
        |rest: &str| of_calls(&usual, Logout, 1, &format!("C_FindObjects !C_Sign=USER_NOT_LOGGED_IN {rest}"));
    assert_eq!(after(&"C_FindObjects ".repeat(11)), RunResult::Lasting);
    // It gives up, cleans up, or recovers late.
    for rest in [
        "C_FindObjects ".repeat(3),
        "C_FindObjects C_DestroyObject ".repeat(11),
        "C_FindObjects ".repeat(11) + "C_Sign",
    ] {
        assert_eq!(after(&rest), RunResult::Error, "{rest}");
    }
    let without_key = format!("!C_FindObjects=DEVICE_ERROR {}", "C_SignInit=KEY_HANDLE_INVALID ".repeat(12));
    assert_eq!(
        of_calls(&format!("C_FindObjects {}", "C_SignInit C_Sign ".repeat(12)), Error, 1, &without_key),
        RunResult::Lasting
    );
}

#[test]
fn command_may_finish_one_phase_and_skip_the_next() {
    let usual = "C_FindObjects ".repeat(12) + &"C_Sign ".repeat(12);
    assert_eq!(
        of_calls(&usual, Error, 1, &format!("!C_FindObjects=DEVICE_ERROR {}", "C_FindObjects ".repeat(11))),
        RunResult::Error
    );
}

#[test]
fn failed_final_that_only_cancels_is_no_finding() {
    for (update, expected) in [("", RunResult::Survived), ("C_EncryptUpdate", RunResult::Silent)] {
        let calls = |last: &str| format!("C_EncryptInit {update} {last}");
        assert_eq!(
            of_calls(&calls("C_EncryptFinal"), Error, 0, &calls("!C_EncryptFinal=DEVICE_ERROR")),
            expected
        );
    }
}

#[test]
fn failed_run_must_keep_earlier_files_and_keys() {
    let left = |keys, lost: &str| State {
        lost_files: [lost.to_owned()].into(),
        earlier_objects: state(&["tls"], &[]).objects,
        ..state(keys, &[])
    };
    let baseline = baseline(&[leaving(0, "C_Sign", left(&["tls"], "input"))]);
    let after = |state| result(&baseline, Outage, &leaving(1, "!C_Sign=DEVICE_ERROR", state));
    assert_eq!([left(&["tls"], "release.sig"), left(&[], "input")].map(after), [RunResult::Damage; 2]);
    let harmless = [left(&["tls"], "input"), left(&["tls"], "sign.log"), left(&["tls-new"], "input")];
    assert_eq!(harmless.map(after), [RunResult::Error; 3]);
    let failed_check = Observation {
        check: Some(ended(1, "")),
        ..leaving(1, "!C_Sign=DEVICE_ERROR", left(&["tls"], "input"))
    };
    assert_eq!(result(&baseline, Outage, &failed_check), RunResult::Damage);
}

#[test]
fn hang_with_growing_pauses_names_the_timeout() {
    let calls =
        [0, 1, 3, 7, 15].map(|second| format!("!C_Sign=DEVICE_ERROR,time:2026-01-01T00:00:{second}Z"));
    let mut waiting = run(1, &calls.join(" "));
    waiting.ended.exit = Exit::Stopped(Limit::Time);
    let verdict = evaluate(&baseline(&[run(0, "C_Sign")]), &plan("C_Sign", Outage), &waiting, Expect::Clean);
    assert!(verdict.reason.contains("--timeout"), "{verdict:?}");
}

#[test]
fn later_call_of_the_same_function_is_no_retry() {
    for (usual, calls, expected) in [
        (
            "C_GenerateRandom C_GenerateRandom",
            "!C_GenerateRandom=DEVICE_ERROR C_GenerateRandom",
            RunResult::Silent,
        ),
        ("C_Sign C_Sign", "!C_SignInit=DEVICE_ERROR C_Sign", RunResult::Silent),
        ("C_Sign C_Sign", "!C_Sign=DEVICE_ERROR C_Sign C_Sign", RunResult::Survived),
    ] {
        assert_eq!(of_calls(usual, Error, 0, calls), expected, "{calls}");
    }

    let varying = baseline(&[run(0, &"C_Sign ".repeat(3)), run(0, &"C_Sign ".repeat(5))]);
    assert_eq!(result(&varying, Error, &run(0, "!C_Sign=DEVICE_ERROR C_Sign")), RunResult::Survived);
}

#[test]
fn programming_error_is_a_crash_unless_the_baseline_prints_it() {
    let printing =
        |code, calls| Observation { ended: ended(code, "TypeError: no session"), ..run(code, calls) };
    let failed = printing(1, "!C_Sign=DEVICE_ERROR");

    assert_eq!(result(&baseline(&[run(0, "C_Sign")]), Error, &failed), RunResult::Crash);
    assert_eq!(result(&baseline(&[printing(0, "C_Sign")]), Error, &failed), RunResult::Error);
}

#[test]
fn output_of_a_test_runner_is_not_compared() {
    let after_warning =
        of_output(["3 passed in 0.1s"; 2], "!C_FindObjects=DEVICE_ERROR", "3 passed, 1 warning in 0.1s");

    assert_eq!(after_warning, RunResult::Survived);
}

#[test]
fn fault_in_a_process_without_a_recording_is_not_survived() {
    let unrecorded = Observation { fault_fired: true, ..run(0, "C_Sign") };

    assert_eq!(result(&baseline(&[run(0, "C_Sign")]), Error, &unrecorded), RunResult::NotReached);
}
