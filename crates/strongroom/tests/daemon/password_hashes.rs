//! Which daemons have fast password hashes, and what becomes of those in a normal daemon.

use std::fs;
use std::process::Command;

use serde_json::Value;
use strongroom_testkit::{Cluster, run, strongroom};

use crate::common::{data, refusal};

const OPTION: &str = "--insecure-fast-password-hashes";
const MEMBER: &str = "insecure_fast_password_hashes";

/// Returns whether `status` shows fast hashes. Its JSON and its text must agree.
#[track_caller]
fn is_fast(cluster: &Cluster) -> bool {
    let is_fast = data(&mut cluster.strongroom(&["status"]))[MEMBER].as_bool().expect("a boolean");
    let text = run(&mut cluster.strongroom(&["status", "--human"])).stdout();
    assert_eq!(text.contains("insecure fast hashes"), is_fast, "{text}");
    is_fast
}

/// Returns whether the next login of `app` commits one change more than the login after it.
fn login_rehashes(cluster: &Cluster, name: &str) -> bool {
    let revision = || {
        let status = data(&mut cluster.strongroom(&["status"]));
        let found = status["clusters"].as_array().unwrap().iter().find(|found| found["name"] == name);
        found.expect("the cluster")["revision"].as_u64().unwrap()
    };
    let [first, second] = [(); 2].map(|()| {
        let before = revision();
        let mut list = cluster.strongroom(&["key", "list", "--cluster", name]);
        run(list.env("STRONGROOM_ROLE", "crypto-user").env("STRONGROOM_PIN", cluster.pin()));
        revision() - before
    });
    assert!(first == second || first == second + 1, "{first} and {second} changes");
    first > second
}

/// Starts the daemon. For a cluster with users, `up` would check their saved passwords by logins.
fn start_without_login(cluster: &Cluster) {
    run(&mut cluster.strongroom(&["up", "--cluster", "empty", "--uninitialized"]));
}

/// Returns what a script prints under `strongroom run`. In the script, `$0` is the command.
fn under_run(options: &[&str], script: &str) -> Value {
    data(
        Command::new(strongroom())
            .arg("run")
            .args(options)
            .args(["--", "sh", "-ec", script])
            .arg(strongroom()),
    )
}

#[test]
fn up_has_fast_hashes_only_on_request() {
    let mut cluster = Cluster::builder().secure_password_hashes().start();
    assert!(!is_fast(&cluster));
    let refused = refusal(&mut cluster.strongroom(&["up", OPTION]));
    assert!(
        refused.contains("with secure password hashes") && refused.contains("strongroom down"),
        "{refused}"
    );
    cluster.stop();
    for _ in 0..2 {
        run(&mut cluster.strongroom(&["up", OPTION]));
        assert!(is_fast(&cluster));
    }
    assert!(!login_rehashes(&cluster, "default"));
    run(&mut cluster.strongroom(&["down"]));
    start_without_login(&cluster);
    assert!(!is_fast(&cluster));
    assert!(!login_rehashes(&cluster, "default"), "the hash is still secure");
}

#[test]
fn normal_daemon_rehashes_fast_hash_at_login() {
    let mut cluster = Cluster::builder().crypto_user("app", "app-secret").start();
    cluster.stop();
    run(&mut cluster.strongroom(&["up", "--cluster", "second", "--crypto-user", cluster.pin()]));
    assert!(is_fast(&cluster), "the setting outlasts a restart");
    let backup = data(&mut cluster.strongroom(&["backup", "create", "--cluster", "default"]));
    let id = backup["id"].as_str().unwrap();
    let restore = |name| run(&mut cluster.strongroom(&["backup", "restore", "--name", name, "--id", id]));
    restore("clone");
    for name in ["default", "second", "clone"] {
        assert!(!login_rehashes(&cluster, name), "{name}");
    }

    run(&mut cluster.strongroom(&["down"]));
    fs::remove_file(cluster.home().join("config.toml")).unwrap();
    start_without_login(&cluster);
    restore("later");
    for name in ["default", "second", "clone", "later"] {
        assert!(login_rehashes(&cluster, name), "{name}");
    }
}

#[test]
fn run_has_fast_hashes_unless_told_otherwise() {
    assert_eq!(under_run(&[], "$0 status")[MEMBER], true);
    assert_eq!(under_run(&["--secure-password-hashes"], "$0 status")[MEMBER], false);
}

#[test]
fn run_keeps_fast_hashes_from_other_daemons() {
    let mut real = Cluster::builder().secure_password_hashes().start();
    real.stop();
    under_run(&[], &format!("$0 up --home '{}'", real.home().display()));
    assert!(!is_fast(&real));
}
