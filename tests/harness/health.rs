//! What `status` and the console say about clients, audit logs and damaged clusters.

use std::fs;
use std::io::Write;
use std::os::unix::net::UnixStream;
use std::time::Duration;

use strongroom_testkit::{Cluster, run_any, wait_until};
use strongroom_tests::console::ConsoleApi;
use strongroom_wire::{Hello, InstanceId, encode};

use super::data;

/// Waits for a trouble with a part in its text, and returns its cause.
#[track_caller]
fn cause(cluster: &Cluster, part: &str) -> String {
    let find = || {
        let status = data(cluster, &["status", "--check"]);
        let found = status["troubles"]
            .as_array()?
            .iter()
            .find(|trouble| trouble["text"].to_string().contains(part))?;
        found["cause"].as_str().map(str::to_owned)
    };
    wait_until(part, Duration::from_secs(20), || find().is_some());
    find().expect("the trouble lasts")
}

#[test]
fn status_names_the_process_that_locked_a_user() {
    let cluster = Cluster::builder().nodes(1).start();
    let fail_logins = |count| {
        for _ in 0..count {
            let mut list = cluster.strongroom(&["key", "list"]);
            list.env("STRONGROOM_PIN", "app:a wrong password").env("STRONGROOM_ROLE", "crypto-user");
            run_any(&mut list).expect_failure();
        }
    };

    fail_logins(9);
    let wrong = cause(&cluster, "CKR_PIN_INCORRECT");
    assert!(wrong.contains("9 as app, the last from pid "), "{wrong}");

    // The lock replaces the troubles of the logins, and has only one count of them.
    fail_logins(2);
    let locked = cause(&cluster, "app is locked");
    assert!(locked.contains("11 as app, the last from pid ") && !locked.contains("10 logins"), "{locked}");
    assert_eq!(data(&cluster, &["status"])["troubles"].as_array().map(Vec::len), Some(1));
    assert!(cause(&cluster, "app is locked").contains("strongroom user reset-password"));
}

#[test]
fn status_names_a_removed_audit_log() {
    let cluster = Cluster::builder().nodes(1).start();
    fs::remove_dir_all(cluster.home().join("audit/default/0")).expect("the log's folder");
    data(&cluster, &["key", "list"]);
    assert!(cause(&cluster, "audit log of node 0 of cluster default is damaged").contains("audit verify"));
}

#[test]
fn console_has_the_last_backup_of_an_unserved_cluster() {
    let mut cluster = Cluster::builder().nodes(1).start();
    data(&cluster, &["up", "--cluster=lost", "--nodes=1"]);
    data(&cluster, &["backup", "create", "--cluster=lost"]);
    cluster.stop();
    fs::remove_dir_all(cluster.home().join("clusters/lost")).expect("the cluster's folder");
    cluster.restart();
    let console = ConsoleApi::at(data(&cluster, &["console"])["url"].as_str().expect("an address"));
    let lost = &console.get("/overview")["clusters"][0];
    assert!(lost["is_served"] == false && lost["last_backup"].is_number(), "{lost}");
}

#[test]
fn status_names_a_client_with_an_unknown_protocol() {
    let cluster = Cluster::builder().nodes(1).start();
    let mut stream = UnixStream::connect(cluster.sockets()[0]).expect("the node's socket");
    let hello = Hello { protocol: 3, ..Hello::new(InstanceId([1; 16])) };
    let mut frame = Vec::new();
    encode(&hello, &mut frame).expect("a message that fits");
    stream.write_all(&frame).expect("a node that reads");
    let cause = cause(&cluster, "A client was refused");
    assert!(cause.contains(&format!("pid {}", std::process::id())) && cause.contains("protocol"), "{cause}");
}
