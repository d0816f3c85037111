//! What the daemon tells the console about calls, keys, users and troubles. These tests need no browser.

use std::fs;
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt;
use std::time::Duration;

use cryptoki_sys::{CKA_PRIVATE, CKA_VALUE, CKO_DATA};
use serde_json::{Value, json};
use strongroom_model::ReturnCode;
use strongroom_testkit::{Cluster, free_port, wait_until};
use strongroom_tests::alone;
use strongroom_tests::console::ConsoleApi;
use strongroom_tests::raw::{Raw, Template};

use super::{cluster_with_key, data, play};

const DIGEST: [u8; 32] = [1; 32];

fn console(cluster: &Cluster) -> ConsoleApi {
    ConsoleApi::at(data(cluster, &["console"])["url"].as_str().expect("an address"))
}

/// Returns some members of each element of a list.
fn columns(list: &Value, members: &[&str]) -> Value {
    let row = |element: &Value| members.iter().map(|member| element[member].clone()).collect::<Value>();
    list.as_array().expect("a list").iter().map(row).collect()
}

fn count(console: &ConsoleApi, filter: &str) -> u64 {
    let calls = console.get(&format!("/calls?cluster=default&{filter}"));
    calls["calls"].as_array().expect("a list").iter().filter_map(|line| line["count"].as_u64()).sum()
}

#[test]
fn each_failed_call_is_listed_once_with_its_cause() {
    alone(|| {
        let cluster = Cluster::start();
        let console = console(&cluster);
        let raw = Raw::start(&cluster);
        let session = raw.logged_in(&cluster);
        let (pair, aes) = (session.p256(true, "tls").unwrap(), session.aes(true, "data").unwrap());
        let requests = || cluster.nodes().iter().map(|node| node.requests).sum::<u64>();
        // For the first signature the module also looks the key up.
        session.ecdsa(pair.private, &DIGEST).expect("a signature");
        let before = requests();
        (0..50).for_each(|_| _ = session.ecdsa(pair.private, &DIGEST).expect("a signature"));
        assert_eq!((count(&console, "function=C_Sign&key=TLS&user=app"), requests() - before), (51, 50));
        assert_eq!(count(&console, "function=C_SignInit"), 0);

        // The module refuses this one, a plan the next, and a node the last.
        assert_eq!(session.ecdsa(aes, &DIGEST), Err(ReturnCode::KEY_TYPE_INCONSISTENT));
        cluster.load_plan("\n[[fault]]\nfunction = \"C_Sign\"\nreturn = \"CKR_DEVICE_ERROR\"\n");
        assert_eq!(session.ecdsa(pair.private, &DIGEST), Err(ReturnCode::DEVICE_ERROR));
        cluster.clear_plan();
        data(&cluster, &["key", "delete", "--filter", "attr.label=tls", "attr.class=private-key"]);
        for _ in 0..2 {
            assert_eq!(session.ecdsa(pair.private, &DIGEST), Err(ReturnCode::KEY_HANDLE_INVALID));
        }
        let errors = &console.get("/calls?cluster=default&result=errors")["calls"];
        let expected = json!([
            ["C_SignInit", "CKR_KEY_HANDLE_INVALID", "tls", "app", null, 1],
            ["C_Sign", "CKR_KEY_HANDLE_INVALID", "tls", "app", null, 1],
            ["C_Sign", "CKR_DEVICE_ERROR", "tls", "app", 2, 1],
            ["C_SignInit", "CKR_KEY_TYPE_INCONSISTENT", "data", "app", null, 1],
        ]);
        assert_eq!(columns(errors, &["function", "result", "key", "user", "fault", "count"]), expected);
        assert_eq!([&errors[0]["message"], &errors[1]["message"]], ["app has deleted the key"; 2]);
        let overview = console.get("/overview");
        let worst = &overview["clusters"][0]["troubles"][0];
        assert_eq!(worst["text"], "1 call failed with CKR_DEVICE_ERROR", "{overview}");

        // The value of a data object may be a secret.
        let secret = Template::of(CKO_DATA).placed(true, "note").flag(CKA_PRIVATE, true);
        let handle = session.create(&secret.bytes(CKA_VALUE, "hunter2")).expect("an object");
        let shown = console.get(&format!("/object?cluster=default&handle={handle}")).to_string();
        assert!(shown.contains("CKA_PRIVATE") && !shown.contains("CKA_VALUE"), "{shown}");

        // The client goes on with the other node.
        let other = session.p256(true, "other").expect("a key").private;
        cluster.stop_node(1);
        wait_until("the timeline has the failover", Duration::from_secs(20), || {
            session.ecdsa(other, &DIGEST).expect("a signature");
            console.marks("default").iter().any(|mark| mark.starts_with("failover: A client lost node 1"))
        });
    });
}

#[test]
fn a_console_that_starts_late_knows_the_troubles_and_their_causes() {
    let cluster = cluster_with_key();
    cluster
        .load_plan("[[fault]]\nfunction = \"C_Sign\"\nnth = 2\nreturn = 0x80000001\n[[fault]]\nstop = 1\n");
    assert_eq!(play(&cluster, &["sign", "3"]).matches("ok").count(), 2);
    cluster.delay(0, Duration::from_millis(5));
    data(&cluster, &["up", "--cluster=archive", "--nodes=1"]);

    let console = console(&cluster);
    let clusters = &console.get("/overview")["clusters"];
    assert_eq!(
        columns(clusters, &["name", "health", "faults"]),
        json!([["default", "bad", 4], ["archive", "good", 0]])
    );
    let troubles = &clusters[0]["troubles"];
    let expected = json!([
        ["Node 1 is stopped", { "node": 1 }],
        ["Node 0 delays answers by 5 ms", { "node": 0 }],
        ["1 call failed with CKR_0x80000001", { "result": "CKR_0x80000001" }],
    ]);
    assert_eq!(columns(troubles, &["text", "about"]), expected);
    assert!(
        troubles[0]["cause"]
            .as_str()
            .is_some_and(|cause| cause.starts_with("Caused by line 5 of the fault plan"))
    );
    assert!(troubles[2]["cause"].as_str().is_some_and(|cause| cause.contains("line 1 of the fault plan")));
    let since = |at: usize| troubles[at]["since"].as_f64().expect("a time");
    assert!(since(0) < since(1), "{troubles}");

    // Keys and users need no node.
    cluster.stop_node(0);
    assert_eq!(console.get("/overview")["clusters"][0]["troubles"][0]["text"], "No node is up");
    let keys = console.get("/objects?cluster=default&search=TL&user=app&limit=1");
    assert_eq!(
        (columns(&keys["objects"], &["label", "owner"]), &keys["more"]),
        (json!([["tls", "app"]]), &json!(true))
    );
    let users = console.get("/users?cluster=default");
    assert_eq!(columns(&users["users"], &["name", "owned"]), json!([["admin", 0], ["app", 2]]));
    cluster.clear_plan();
    data(&cluster, &["backup", "create"]);
    let marks = console.marks("default");
    for mark in [
        "stop: Node 1 stopped",
        "fault: The fault in line 1 of the plan fired",
        "plan: The fault plan was cleared",
        "recovery: Node 1 started",
        "backup: The daemon created backup-",
    ] {
        assert!(marks.iter().any(|made| made.starts_with(mark)), "{mark} isn't in {marks:#?}");
    }
}

#[test]
fn errors_are_unknown_and_each_cause_is_named_once_without_nodes() {
    let cluster = Cluster::builder().nodes(3).start();
    let console = console(&cluster);
    let overview = || console.get("/overview")["clusters"][0].clone();
    cluster.load_plan("[[fault]]\nfunction = \"C_Sign\"\nreturn = \"CKR_DEVICE_ERROR\"\n");

    cluster.stop_node(0);
    cluster.stop_node(1);
    assert_eq!(overview()["errors"], 0.0);
    assert_eq!(columns(&overview()["nodes"], &["errors"]), json!([[null], [null], [0.0]]));

    for fault in ["hang", "stop"] {
        data(&cluster, &["fault", "node", fault, "2"]);
        assert!(overview()["errors"].is_null(), "{fault}");
    }
    let troubles = &data(&cluster, &["status", "--check"])["troubles"];
    assert_eq!(columns(troubles, &["text"]), json!([["No node is up"], ["A fault plan is loaded"]]));
    assert_eq!(
        troubles[0]["cause"],
        "Nodes 0, 1 and 2 are stopped. The daemon's owner ran `fault node stop`"
    );

    data(&cluster, &["fault", "node", "start", "0"]);
    assert_eq!(overview()["errors"], 0.0);
}

#[test]
fn console_keeps_address_and_token_across_restarts() {
    let mut cluster = Cluster::builder().nodes(1).start();
    let (first, file) = (console(&cluster), cluster.home().join("console.json"));
    assert_eq!(fs::metadata(&file).expect("a file").permissions().mode() & 0o777, 0o600);
    let challenge = first.get("/challenge");
    cluster.restart();
    assert_eq!(first.get("/overview")["clusters"][0]["health"], "good");
    assert_ne!(first.get("/challenge"), challenge);

    // As without the earlier console, the first command after a start chooses the address.
    let address = format!("127.0.0.1:{}", free_port());
    data(&cluster, &["console", "--listen", &address]);
    let second = console(&cluster);
    assert_eq!(second.address, format!("http://{address}"));

    cluster.stop();
    let taken = TcpListener::bind(&address).expect("the console's port");
    cluster.start_again();
    drop(taken);
    let third = console(&cluster);
    assert_ne!(third.token, second.token);

    assert_eq!(data(&cluster, &["console", "--stop"]), json!({ "url": null }));
    assert!(!file.exists());
    assert_ne!(console(&cluster).token, third.token);
}
