//! What `up` has written down, `secrets.json` and `client.toml`, while the cluster goes on without it.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::process::Command;

use serde_json::Value;
use strongroom_testkit::{Cluster, run, run_any, strongroom};
use strongroom_tests::pkcs11_tool::{pkcs11_tool, pkcs11_tool_with_pin};

fn printed(command: &mut Command) -> Value {
    let finished = run_any(command);
    let mut printed: Value = serde_json::from_str(&finished.stdout())
        .unwrap_or_else(|error| panic!("{error}: {}", finished.report()));
    printed["data"].take()
}

#[test]
fn stale_saved_password_is_dropped_without_lockout() {
    let cluster = Cluster::builder().crypto_user("app", "first-secret").start();
    run(pkcs11_tool(&cluster).args(["--change-pin", "--new-pin", "second-secret"]));

    let mut refused = 0;
    for _ in 0..12 {
        let sentence = printed(&mut cluster.strongroom(&["key", "list"]));
        let sentence = sentence.as_str().expect("a sentence");
        refused += usize::from(sentence.contains("the saved password of app is wrong"));
        assert!(sentence.contains("secrets.json") && sentence.contains("STRONGROOM_PIN"), "{sentence}");
    }
    assert_eq!(refused, 1, "a wrong password was tried again");
    run(pkcs11_tool_with_pin(&cluster, "app:second-secret").arg("--list-objects"));

    let up = |words: &[&str]| printed(cluster.strongroom(&["up"]).args(words));
    assert_eq!(up(&[])["crypto_users"], Value::Array(Vec::new()));
    let sentence = up(&["--crypto-user", "app:first-secret"]);
    assert!(
        sentence.as_str().is_some_and(|said| said.contains("app has a different password")),
        "{sentence}"
    );
    assert_eq!(up(&["--crypto-user", "app:second-secret"])["crypto_users"][0]["pin"], "app:second-secret");
    assert!(printed(&mut cluster.strongroom(&["key", "list"]))["matched_keys"].is_array());

    run(pkcs11_tool_with_pin(&cluster, "app:second-secret").args([
        "--change-pin",
        "--new-pin",
        "third-secret",
    ]));
    assert_eq!(up(&[])["crypto_users"], Value::Array(Vec::new()), "`up` told of a password that isn't one");
}

#[test]
fn wrong_password_never_makes_another_user_the_default() {
    let cluster =
        Cluster::builder().crypto_user("ann", "anns-secret").crypto_user("bob", "bobs-secret").start();
    let command = |line: &str| cluster.strongroom(&Vec::from_iter(line.split(' ')));
    for user in ["ann", "bob"] {
        run(command("key generate-symmetric aes --label k --key-length-bytes 32")
            .args(["--login-username", user]));
    }

    let delete = || command("key delete --filter attr.label=k --human");
    run_any(delete().env("STRONGROOM_PIN", OsStr::from_bytes(b"bob:\xff"))).expect_failure();
    run(pkcs11_tool(&cluster).args(["--change-pin", "--new-pin", "second-secret"]));
    for _ in 0..2 {
        run_any(&mut delete()).expect_failure();
    }

    run(&mut command("up --crypto-user ann:second-secret"));
    assert!(run(&mut delete()).stdout().contains("as ann in cluster default"));

    let change = "user change-password --username bob --role crypto-user --password third-secret --human";
    assert!(run(&mut command(change)).stdout().contains("secrets.json"));
}

/// `login` takes what is written down, too; the next one asks.
#[test]
fn a_login_by_a_password_that_was_changed_says_so_and_isnt_tried_again() {
    let cluster = Cluster::builder().crypto_user("app", "first-secret").start();
    run(pkcs11_tool(&cluster).args(["--change-pin", "--new-pin", "second-secret"]));
    let login = ["login", "--username", "app", "--role", "crypto-user"];
    let sentence = printed(&mut cluster.strongroom(&login));
    assert!(sentence.as_str().is_some_and(|said| said.contains("it was removed from")), "{sentence}");
    let secrets = std::fs::read_to_string(cluster.home().join("secrets.json")).expect("a file");
    assert!(!secrets.contains("first-secret"), "it's still written down");
}

/// Whoever keeps copies of a home may run it as often as wanted.
#[test]
fn up_leaves_a_cluster_as_it_is() {
    let cluster = Cluster::start();
    let revision = || printed(&mut cluster.strongroom(&["status"]))["clusters"][0]["revision"].take();
    let before = revision();
    (0..3).for_each(|_| {
        assert!(printed(&mut cluster.strongroom(&["up"]))["crypto_users"][0]["pin"].is_string())
    });
    assert_eq!(revision(), before);
    // Without a node nobody can say whether the passwords are right.
    for node in [0, 1] {
        cluster.stop_node(node);
    }
    assert!(printed(&mut cluster.strongroom(&["up"]))["crypto_users"][0]["pin"].is_string());
}

#[test]
fn commands_find_home_from_client_config() {
    let cluster = Cluster::start();
    let command = |words: &[&str]| {
        let mut command = cluster.command(strongroom());
        command.env("STRONGROOM_CONFIG", cluster.config()).env_remove("STRONGROOM_HOME").args(words);
        command
    };
    assert_eq!(printed(&mut command(&["status"]))["pid"], cluster.daemon_pid());
    assert_eq!(printed(&mut command(&["up"]))["pid"], cluster.daemon_pid());
    assert!(printed(&mut command(&["key", "list"]))["matched_keys"].is_array());
    run(&mut command(&["fault", "node", "stop", "1"]));
    run(&mut command(&["fault", "node", "start", "1"]));
    assert_eq!(printed(&mut command(&["down"]))["was_running"], true);
    assert_eq!(printed(&mut cluster.strongroom(&["status"]))["running"], false);
}
