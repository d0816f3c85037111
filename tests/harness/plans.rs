//! Plans as such: repeated, hostile, and where they aren't allowed.

use std::fs;
use std::time::Duration;

use strongroom_daemon_control::{ControlRequest, call};
use strongroom_daemon_home::Home;
use strongroom_testkit::{Background, Cluster, run_any, run_with, wait_until};
use strongroom_tests::raw::Raw;
use strongroom_tests::{alone, level};

use super::{cluster_with_key, data, play, refusal};

const LIMIT: Duration = Duration::from_secs(60);

/// One thread, the same plan and seed: the same calls fail, 1,000 times.
#[test]
fn the_same_plan_gives_the_same_results() {
    alone(|| {
        let cluster = cluster_with_key();
        let raw = Raw::load(&cluster);
        raw.initialize().expect("C_Initialize");
        let session = raw.logged_in(&cluster);
        let key = session.p256(false, "own").expect("a key").private;
        let plan = "seed = 5\n[[fault]]\nfunction = \"C_Sign\"\nprobability = 0.3\nreturn = \"CKR_DEVICE_ERROR\"\n\
                    [[fault]]\nnode = 1\nevery = 3\nreturn = \"CKR_FUNCTION_FAILED\"\n";
        let mut first = None;
        for round in 0..if level::is_full() { 1000 } else { 50 } {
            cluster.load_plan(plan);
            let results: Vec<_> = (0..12).map(|_| session.ecdsa(key, &[7; 32]).map(drop)).collect();
            let expected = first.get_or_insert_with(|| results.clone());
            assert!(results.iter().any(Result::is_err) && results.iter().any(Result::is_ok));
            assert_eq!(results, *expected, "round {round}");
        }
    });
}

#[test]
fn a_call_that_nobody_releases_ends_at_its_limit() {
    let cluster = cluster_with_key();
    cluster.load_plan("[[fault]]\nfunction = \"C_Sign\"\nhang = \"300ms\"\n");
    assert_eq!(play(&cluster, &["sign", "2"]), "ok ok");
    assert_eq!(cluster.plan()[0].happened, 2);
}

#[test]
fn a_plan_with_a_mistake_changes_nothing() {
    let cluster = Cluster::start();
    cluster.load_plan("[[fault]]\nfunction = \"C_Sign\"\nhang = \"300ms\"\n");
    let wrong = b"[[fault]]\nfunction = \"C_Sing\"\nhang = \"1s\"\n";
    let refused =
        run_with(&mut cluster.strongroom(&["fault", "load", "-"]), wrong, LIMIT).expect_failure().stdout();
    assert!(refused.contains("line 2, column 12") && refused.contains("`C_Sign`"), "{refused}");
    assert!(refused.contains("SR-FAULT-PLAN"), "{refused}");
    assert_eq!(cluster.plan().len(), 1);
}

#[test]
fn a_daemon_for_real_keys_allows_no_plans_unless_it_says_so() {
    let mut cluster = Cluster::start();
    cluster.stop();
    let file = cluster.folder().join("plan.toml");
    fs::write(&file, "[[fault]]\nhang = \"1s\"\n").expect("a file");
    let serve = || {
        let daemon = Background::start(&mut cluster.strongroom(&["serve"]));
        wait_until("the daemon serves", LIMIT, || {
            run_any(&mut cluster.strongroom(&["status", "--check"])).status().success()
        });
        daemon
    };
    let load = ["fault", "load", file.to_str().expect("a path")];
    let daemon = serve();
    let said = refusal(&cluster, &load);
    assert!(said.contains("fault_plans = true"), "{said}");
    let objects =
        call::<()>(&Home::new(cluster.home()), ControlRequest::Objects { cluster: "default".to_owned() });
    assert!(objects.is_err_and(|error| error.to_string().contains("fault_plans = true")));
    drop(daemon);
    fs::write(cluster.home().join("config.toml"), "fault_plans = true\n").expect("a file");
    let _daemon = serve();
    data(&cluster, &load);
}
