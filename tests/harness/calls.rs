//! Examples in which calls fail.

use std::fs;

use strongroom_testkit::{Cluster, run};
use strongroom_tests::handshakes::shake_hands;
use strongroom_tests::java::Java;
use strongroom_tests::nginx::Nginx;

use super::{application, cluster_with_key, load_example, play};

#[test]
fn an_hsm_is_lost_during_a_handshake() {
    let cluster = Cluster::start();
    let nginx = Nginx::start(&cluster);
    load_example(&cluster, "An HSM is lost during a handshake");
    let counted = shake_hands(nginx.site("ec"), "TLSv1.3", 400, 8);
    assert_eq!((counted.good, counted.failed), (400, 0), "{}", nginx.errors());
    assert_eq!((cluster.plan()[0].happened, cluster.node(0).state.as_str()), (1, "stopped"));
    cluster.clear_plan();
    assert_eq!(cluster.node(0).state, "running");
    nginx.quit(&[]);
}

#[test]
fn a_pool_keeps_a_dead_session() {
    let cluster = Cluster::start();
    load_example(&cluster, "A pool keeps a dead session");
    let said = run(&mut Java::new(&cluster).program("Pool")).stdout();
    assert_eq!(said.split_whitespace().collect::<Vec<_>>(), ["ok", "failed", "ok"]);
}

#[test]
fn a_retry_loop_meets_the_rate_limit() {
    let cluster = cluster_with_key();
    load_example(&cluster, "A retry loop hits the rate limit");
    let own = cluster.folder().join("own.toml");
    let config = fs::read_to_string(cluster.config()).expect("client.toml");
    fs::write(&own, format!("{config}\nretry = \"off\"\nreconnect_ms = 0\n")).expect("a file");
    let said = run(application(&cluster, &["sign_patiently", "20"]).env("STRONGROOM_CONFIG", own));
    assert_eq!(said.stdout().trim(), "refused");
    // The client repeats by itself otherwise.
    assert_eq!(play(&cluster, &["sign_patiently", "20"]), "never refused");
}

#[test]
fn the_reply_to_a_key_generation_is_lost() {
    let cluster = Cluster::start();
    load_example(&cluster, "The response to a key generation is lost");
    assert_eq!(play(&cluster, &["generate"]), "DeviceError 2");
    assert_eq!(play(&cluster, &["generate"]), "ok 4");
}

#[test]
fn a_key_is_on_one_node_only() {
    let cluster = cluster_with_key();
    load_example(&cluster, "A key is on one node only");
    let said = play(&cluster, &["sign", "6"]);
    // The nodes take turns, and the search for the key has taken some.
    let sequences = ["KeyHandleInvalid ok", "ok KeyHandleInvalid"].map(|pair| [pair; 3].join(" "));
    assert!(sequences.contains(&said), "{said}");
}

#[test]
fn there_are_no_sessions_left() {
    let cluster = Cluster::start();
    cluster.load_plan("[[fault]]\nnth = 3\nfull = \"sessions\"");
    assert_eq!(play(&cluster, &["open_sessions"]), "ok ok SessionCount ok");
}

#[test]
fn a_login_locks() {
    let cluster = Cluster::start();
    load_example(&cluster, "A user is locked out");
    assert_eq!(play(&cluster, &["log_in"]), "PinIncorrect PinIncorrect PinLocked PinLocked");
    cluster.clear_plan();
    assert_eq!(play(&cluster, &["log_in"]), "ok ok ok ok");
}
