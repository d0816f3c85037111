//! What a daemon refuses, so that keys stay unharmed, and what it says then.

use std::path::Path;
use std::process::Command;
use std::{env, fs};

use rustix::process::Signal;
use serde_json::json;
use strongroom_testkit::{run, run_any, wait_until};
use strongroom_tests::clock::at_another_time;
use strongroom_tests::installation::{CRYPTO_USER, PATIENCE, install};
use strongroom_tests::openssl::plain;
use strongroom_tests::{alone, alone_with_own_network, program};

use super::place::{Place, refused};

fn copy(from: &Path, to: &Path) {
    fs::create_dir_all(to.parent().expect("a folder")).expect("a folder");
    run(Command::new("cp").arg("-r").args([from, to]));
}

#[test]
fn an_etcd_of_others_or_without_tls_is_refused() {
    alone_with_own_network(|| {
        let place = Place::new(&[]);
        run(&mut place.up("a"));
        refused(&mut place.up("b"), "contains the clusters of another installation");
        refused(&mut place.strongroom("c", &["up", "--store", "etcd://10.1.1.1"]), "without TLS");
        refused(&mut place.strongroom("c", &["up", "--store", "http://localhost"]), "etcd://HOST:2379");
        assert!(!place.home("c").join("store.json").exists());
    });
}

#[test]
fn an_invitation_is_valid_once_and_for_an_hour() {
    alone(|| {
        let place = Place::new(&[]);
        run(&mut place.up("a"));
        let invite = || run(&mut place.strongroom("a", &["invite"])).stdout();
        let (invitation, late) = (invite(), invite());
        let join = |home| place.strongroom(home, &["join", &invitation]);
        run(&mut join("b"));
        refused(&mut join("c"), "the invitation was used");
        refused(&mut place.strongroom("c", &["join", &invitation[..90]]), "isn't a complete invitation");
        for home in ["a", "b"] {
            run(&mut place.strongroom(home, &["down"]));
        }
        run(at_another_time(&mut place.strongroom("a", &["up"]), "+2h"));
        refused(&mut place.strongroom("c", &["join", &late]), "has expired");
        assert!(!place.home("c").join("root.key").exists());
    });
}

#[test]
fn a_copied_home_and_a_wrong_clock_are_refused() {
    alone(|| {
        let place = Place::new(&[]);
        run(&mut place.up("a"));
        place.create_key("one");
        copy(&place.home("a"), &place.home("copy"));
        refused(&mut place.strongroom("copy", &["up"]), "probably from a copy of this data directory");

        let invitation = run(&mut place.strongroom("a", &["invite"])).stdout();
        run(&mut place.strongroom("b", &["join", &invitation]));
        run(&mut place.strongroom("b", &["down"]));
        refused(at_another_time(&mut place.strongroom("b", &["up"]), "+10m"), "this machine's clock is");
        run(&mut place.strongroom("b", &["up"]));
        assert!(place.keys("a").contains("one") && place.keys("b").contains("one"));
    });
}

#[test]
fn etcd_that_lost_commits_is_refused_until_accepted() {
    alone(|| {
        let mut place = Place::new(&[]);
        run(&mut place.up("a"));
        place.create_key("old");
        run(&mut place.strongroom("a", &["down"]));
        place.restart_etcd(|folder| copy(&folder.join("data"), &folder.join("snapshot")));
        run(&mut place.strongroom("a", &["up"]));
        place.create_key("new");
        run(&mut place.strongroom("a", &["down"]));
        place.restart_etcd(|folder| {
            fs::remove_dir_all(folder.join("data")).expect("etcd's data");
            copy(&folder.join("snapshot"), &folder.join("data"));
        });
        refused(&mut place.strongroom("a", &["up"]), "If etcd was restored from a snapshot");
        run(&mut place.strongroom("a", &["store", "accept"]));
        run(&mut place.strongroom("a", &["up"]));
        place.create_key("later");
        let keys = place.keys("a");
        assert!(keys.contains("old") && keys.contains("later") && !keys.contains("new"), "{keys}");
    });
}

#[test]
fn without_an_answer_of_etcd_a_daemon_says_so_and_goes_on_later() {
    alone(|| {
        let place = Place::new(&[]);
        let up = run(place.up("a").arg("--metrics=127.0.0.1:0")).stdout();
        let up: serde_json::Value = serde_json::from_str(&up).expect("JSON");
        let is_node_up = || {
            let answer = ureq::get(up["data"]["metrics"].as_str().expect("an address")).call();
            let metrics = answer.expect("metrics").body_mut().read_to_string().expect("a text");
            metrics.contains("strongroom_node_up{cluster=\"default\",node=\"0\"} 1")
        };
        place.create_key("one");
        place.etcd.signal(Signal::STOP);
        let stopped = std::time::Instant::now();
        wait_until("the node is down", PATIENCE, || {
            // The time is read first, so that a stall of this test doesn't count against the daemon.
            let (asked, is_up) = (stopped.elapsed(), is_node_up());
            assert!(!is_up || asked.as_secs() < 7, "the node is still up after {asked:?}");
            !is_up
        });
        let listed = run_any(&mut place.strongroom("a", &["key", "list"]));
        assert!(listed.report().contains("disconnected from its cluster"), "{}", listed.report());
        assert!(!is_node_up());
        let status = run(&mut place.strongroom("a", &["status", "--human"])).stdout();
        assert!(status.contains("can't reach etcd") && status.contains(": 0 of "), "{status}");
        place.etcd.signal(Signal::CONT);
        wait_until("the daemon goes on", PATIENCE, || {
            run_any(&mut place.strongroom("a", &["key", "list"])).stdout().contains("one") && is_node_up()
        });
    });
}

#[test]
fn an_etcd_that_can_only_be_read_is_refused_and_keys_stay() {
    alone_with_own_network(|| {
        let folder = env::temp_dir();
        let sites = install(&folder, 1);
        let site = &sites[0];
        let key = |label: &str| {
            let arguments =
                ["key", "generate-symmetric", "aes", "--key-length-bytes", "32", "--label", label];
            let mut command = site.strongroom(&arguments);
            command.env("STRONGROOM_PIN", CRYPTO_USER).env("STRONGROOM_ROLE", "crypto-user");
            command
        };
        run(&mut key("one"));
        let certificates = folder.join("certificates");
        // etcd's HTTP interface accepts no certificate with the name of a user.
        for command in [
            "req -newkey rsa:2048 -nodes -keyout curl.key -out curl.csr -subj /O=administrators",
            "x509 -req -in curl.csr -CA ca.crt -CAkey ca.key -CAcreateserial -days 30 -out curl.crt",
        ] {
            run(plain(&command.split(' ').collect::<Vec<_>>()).current_dir(&certificates));
        }
        let call = |path: &str, body: &str, token: &str| {
            let mut curl = site.machine.command(program("curl", "curl"));
            for (option, file) in [("--cacert", "ca.crt"), ("--cert", "curl.crt"), ("--key", "curl.key")] {
                curl.arg(option).arg(certificates.join(file));
            }
            curl.args(["-sSf", "--max-time", "20", "-H", &format!("Authorization: {token}"), "-d", body]);
            run(curl.arg(format!("https://{}/v3/auth/{path}", site.etcd.address))).stdout()
        };
        // The certificates of the daemon are those of the user "etcd". The range has all keys.
        for (path, body) in [
            ("user/add", r#"{"name": "root", "password": "secret"}"#),
            ("role/add", r#"{"name": "root"}"#),
            ("user/grant", r#"{"user": "root", "role": "root"}"#),
            ("role/add", r#"{"name": "reader"}"#),
            (
                "role/grant",
                r#"{"name": "reader", "perm": {"permType": "READ", "key": "AA==", "range_end": "AA=="}}"#,
            ),
            ("user/add", r#"{"name": "etcd", "options": {"no_password": true}}"#),
            ("user/grant", r#"{"user": "etcd", "role": "reader"}"#),
            ("enable", "{}"),
        ] {
            call(path, body, "");
        }
        refused(&mut key("two"), "read and write access");
        run(&mut site.strongroom(&["down"]));
        refused(&mut site.strongroom(&["up"]), "read and write access");
        let answer = call("authenticate", r#"{"name": "root", "password": "secret"}"#, "");
        let answer: serde_json::Value = serde_json::from_str(&answer).expect("JSON");
        call("disable", "{}", answer["token"].as_str().expect("a token"));
        site.start_daemon();
        let mut list = site.strongroom(&["key", "list"]);
        list.env("STRONGROOM_PIN", CRYPTO_USER).env("STRONGROOM_ROLE", "crypto-user");
        let keys = run(&mut list).stdout();
        assert!(keys.contains("one") && !keys.contains("two"), "{keys}");
    });
}

#[test]
fn a_full_etcd_refuses_changes_and_loses_nothing() {
    alone(|| {
        let place = Place::new(&[]);
        run(&mut place.up("a"));
        place.create_key("one");
        let alarm = |action: &str| {
            place.call_etcd("maintenance/alarm", &json!({"action": action, "alarm": "NOSPACE"}))
        };
        // As etcd does when it reaches its quota.
        alarm("ACTIVATE");
        refused(&mut place.new_key("a", "two"), "etcd's database is full");
        let create = ["up", "--cluster", "other", "--nodes", "1", "--crypto-user", CRYPTO_USER];
        refused(&mut place.strongroom("a", &create), "etcd's database is full");
        assert!(place.keys("a").contains("one"));
        alarm("DEACTIVATE");
        place.create_key("three");
        run(&mut place.strongroom("a", &create));
        run(&mut place.strongroom("a", &["down"]));
        run(&mut place.strongroom("a", &["up"]));
        let keys = place.keys("a");
        assert!(keys.contains("one") && keys.contains("three") && !keys.contains("two"), "{keys}");
    });
}

#[test]
fn machines_with_clusters_of_the_same_name_keep_their_own() {
    alone(|| {
        let place = Place::new(&[]);
        let local = ["up", "--nodes", "1", "--crypto-user", CRYPTO_USER];
        run(&mut place.strongroom("a", &local));
        place.create_key("mine");
        run(&mut place.up("a"));
        let invitation = run(&mut place.strongroom("a", &["invite"])).stdout();
        run(&mut place.strongroom("b", &["join", &invitation]));
        run(&mut place.up("b"));
        run(&mut place.new_key("b", "theirs"));
        refused(
            &mut place.strongroom("a", &["store", "move", "--to", &format!("etcd://{}", place.etcd.address)]),
            "another machine has a cluster with this name",
        );
        for _ in 0..2 {
            for (home, own, other) in [("a", "mine", "theirs"), ("b", "theirs", "mine")] {
                let keys = place.keys(home);
                assert!(keys.contains(own) && !keys.contains(other), "{home}: {keys}");
                run(&mut place.strongroom(home, &["down"]));
                run(&mut place.strongroom(home, &["up"]));
            }
        }
    });
}
