//! The IDs in users' files of known findings. Never change one of these literals.

use strongroom_explore::FailureKind::{
    Error, Logout, LostReply, NoSessionKeys, Outage, Reinitialize, Removed, Restart,
};
use strongroom_explore::{
    Baseline, Crash, EvaluatedRun, Exit, Expect, FailureKind, KnownFindings, Limit, Observation, ServerRun,
    State, evaluate, findings,
};

use crate::causes::{found, ignoring, of_server, serving, stuck};
use crate::common::{plan, run, second, stack, state};

const CALLS: &str = "C_GenerateKey,stack:create@1<main@7 C_Sign,stack:sign@2<main@8";
const FAILED: &str = "C_GenerateKey,stack:create@1<main@7 !C_Sign=DEVICE_ERROR,stack:sign@2<main@8";

fn stopped(limit: Limit, calls: &str) -> Observation {
    let mut stopped = run(1, calls);
    stopped.ended.exit = Exit::Stopped(limit);
    stopped.ended.seconds = 60.0;
    stopped
}

fn crashed(frames: &str) -> Observation {
    Observation {
        crashes: vec![Crash { signal: 11, stack: stack(frames), python_stack: Default::default() }],
        ..run(139, FAILED)
    }
}

#[test]
fn mistakes_of_commands_keep_their_ids() {
    let retries = format!("{FAILED} {}", "C_Sign=DEVICE_ERROR,stack:sign@2<main@8 ".repeat(99));
    let lost_file = State { lost_files: ["out.sig".to_owned()].into(), ..State::default() };
    let leftover = Observation { second: second(0, state(&["left"], &[])), ..run(1, FAILED) };
    let runs = [
        (Error, ignoring(FAILED)),
        (LostReply, Observation { state: state(&["twice"], &[]), ..run(0, FAILED) }),
        (Error, crashed("main@9")),
        (Error, crashed("abort@<die<main@9")),
        (Error, stopped(Limit::Time, FAILED)),
        (Outage, stopped(Limit::Calls, &retries)),
        (Outage, run(1, &retries)),
        (Error, Observation { state: lost_file, ..run(1, FAILED) }),
        (Error, Observation { second: second(1, State::default()), ..run(1, FAILED) }),
        (Error, leftover.clone()),
        (LostReply, leftover),
    ];

    let ids = [
        "06109c553b54",
        "bcdad79a5cf8",
        "b7e928d420c6",
        "2f174b02d877",
        "e11ace156734",
        "de9e2f446795",
        "e5539d7dd314",
        "75f211e1bbba",
        "a5a819969d8c",
        "a5a819969d8c",
        "012bbf63037d",
    ];

    // Each ID accepts its own mistake, and none of the others.
    for (tried, own) in runs.into_iter().zip(ids) {
        let tried = [tried];
        for id in ids {
            assert_eq!(found(&run(0, CALLS), &tried, &[id])[0].is_new(), id != own, "{id} for {own}");
        }
    }
}

#[test]
fn deadlock_is_accepted_by_the_id_of_its_trigger() {
    let runs = [(Outage, stopped(Limit::Time, &format!("{FAILED} C_Login=DEVICE_ERROR,stack:retry")))];

    assert!(found(&run(0, CALLS), &runs, &[])[0].is_new());
    assert!(!found(&run(0, CALLS), &runs, &["e11ace156734"])[0].is_new());
}

#[test]
fn mistakes_of_servers_keep_their_ids() {
    let mut at_start = serving(false, "!C_OpenSession=DEVICE_ERROR");
    at_start.server =
        at_start.server.map(|server| ServerRun { ready_after: None, is_listening: false, ..server });
    let runs = [
        stuck(Restart, "SESSION_HANDLE_INVALID"),
        stuck(Error, "DEVICE_ERROR"),
        stuck(Error, "OPERATION_ACTIVE"),
        (
            Restart,
            serving(false, "!C_Sign=SESSION_HANDLE_INVALID C_OpenSession C_SignInit=USER_NOT_LOGGED_IN"),
        ),
        (Restart, serving(false, "!C_Sign=SESSION_HANDLE_INVALID C_Login=SESSION_HANDLE_INVALID")),
        (Reinitialize, serving(false, "!C_Sign=DEVICE_ERROR C_Login=DEVICE_ERROR")),
        (Error, at_start),
    ];

    assert_eq!(
        runs.map(|tried| of_server(&[tried], &[]).remove(0).id),
        [
            "887fc8c1d761",
            "96f851a68579",
            "90d45bf9d5e4",
            "887fc8c1d761",
            "caf98b73949a",
            "13d69bd9f9b5",
            "ef8b1486f58b"
        ]
    );
}

#[test]
fn overlooked_losses_keep_their_ids() {
    let recovers = (Restart, serving(true, "!C_Sign=SESSION_HANDLE_INVALID C_OpenSession C_Login C_Sign"));
    let ids = [Logout, Restart, Removed, Reinitialize]
        .map(|failure| of_server(&[stuck(failure, "DEVICE_ERROR"), recovers.clone()], &[]).remove(0).id);

    assert_eq!(ids, ["d3fcdc7ede89", "0d877d7fffe9", "0d877d7fffe9", "cfe459f21706"]);
}

#[test]
fn clean_errors_under_expect_success_keep_their_ids() {
    let baseline = Baseline::new(&run(0, CALLS));
    let accepts = |id: &str, failure: FailureKind| {
        let plan = plan("C_Sign", failure);
        let failed = run(1, FAILED);
        let judged =
            EvaluatedRun::new(&plan, &failed, &evaluate(&baseline, &plan, &failed, Expect::Success), true);
        let known =
            KnownFindings::parse(format!("[[known]]\nid = '{id}'\nreason = 'a ticket'").as_bytes()).unwrap();
        !findings(&[judged], &known, "./app").1[0].is_new()
    };

    let ids = [
        (Error, "26b4b1943d34"),
        (FailureKind::Stale, "26b4b1943d34"),
        (Logout, "61548f30de4e"),
        (Restart, "ccde91f69644"),
        (Removed, "ccde91f69644"),
        (Reinitialize, "71a1a2128cb5"),
        (NoSessionKeys, "c66d75c276bd"),
    ];
    for (failure, own) in ids {
        for (_, id) in ids {
            assert_eq!(accepts(id, failure), id == own, "{id} after {failure}");
        }
    }
}
