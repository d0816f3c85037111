//! The numbers of calls in recordings, and the plans that name calls by them.

use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};
use strongroom_daemon_control::{ControlRequest, ObjectSummary, call};
use strongroom_daemon_home::Home;
use strongroom_model::ObjectClass;
use strongroom_testkit::{Cluster, python, run, run_any};

use super::{application, cluster_with_key, play};

/// Runs a command, which may fail, and returns its recording.
fn recording(cluster: &Cluster, command: &mut Command) -> Vec<Value> {
    let file = cluster.folder().join("calls.jsonl");
    fs::write(&file, "").expect("a file");
    run_any(command.env("STRONGROOM_TRACE", &file));
    let text = fs::read_to_string(&file).expect("the recording");
    text.lines().map(|line| serde_json::from_str(line).expect("JSON")).collect()
}

fn signing(cluster: &Cluster) -> Vec<Value> {
    recording(cluster, &mut application(cluster, &["sign", "2"]))
}

fn places_of_faults(calls: &[Value]) -> Vec<usize> {
    (0..calls.len()).filter(|at| !calls[*at]["fault"].is_null()).collect()
}

#[test]
fn a_plan_from_a_recording_meets_the_recorded_call() {
    let cluster = cluster_with_key();
    let twice = || [signing(&cluster), signing(&cluster)].concat();
    let recorded = twice();
    for function in ["C_Initialize", "C_GetSlotList", "C_Sign"] {
        let is_counted = |call: &Value| call["function"] == function && !call["nth"].is_null();
        let at = recorded.iter().rposition(is_counted).expect(function);
        assert_eq!(recorded[at]["process_number"], 2, "{function}");
        let nth = &recorded[at]["nth"];
        cluster.load_plan(&format!(
            "[[fault]]\nfunction = '{function}'\nnth = {nth}\nreturn = 'CKR_DEVICE_ERROR'"
        ));
        let failed = twice();
        assert_eq!(places_of_faults(&failed), [at], "{function}");
        assert_eq!(failed[at]["result"], "CKR_DEVICE_ERROR");
    }

    // Without a plan, clearing begins the numbers again, too.
    for _ in 0..2 {
        cluster.clear_plan();
        let calls = signing(&cluster);
        let signatures = calls.iter().filter(|call| call["function"] == "C_Sign");
        let facts: Vec<_> = signatures
            .map(|call| json!([call["nth"], call["session_number"], call["mechanism"], call["key"]]))
            .collect();
        // The first call of each signature asks for its length.
        assert_eq!(facts, [None, Some(1), None, Some(2)].map(|nth| json!([nth, 1, "CKM_ECDSA", "tls"])));
        assert!(calls[0]["program"].as_str().is_some_and(|name| name.starts_with("python")), "{}", calls[0]);
    }
}

#[test]
fn daemon_sees_only_the_calls_that_a_plan_can_affect() {
    let cluster = cluster_with_key();
    let other = "function = 'C_WrapKey'";
    let failure = "return = 'CKR_DEVICE_ERROR'";

    for (fault, is_seen) in [
        (format!("{other}\n{failure}"), false),
        (format!("function = ['C_WrapKey', 'C_Sign']\nnth = 9\n{failure}"), true),
        (format!("mechanism = 'CKM_AES_GCM'\n{failure}"), true),
        (format!("{other}\nsession = 2\n{failure}"), true),
        (format!("{other}\nprocess = 2\n{failure}"), true),
        (format!("{other}\nonwards = true\n{failure}"), true),
        (format!("{other}\nburst = 2\n{failure}"), true),
        (format!("{other}\nforget = 'sessions'"), true),
        (format!("{other}\nremove_token = true"), true),
        (format!("{other}\ndelay = '1ms'"), false),
    ] {
        cluster.load_plan(&format!("[[fault]]\n{fault}"));
        assert_eq!(play(&cluster, &["sign", "3"]), "ok ok ok");

        // A recording has the number of each call among those that the daemon has seen.
        let calls = signing(&cluster);
        let first = calls.iter().find(|call| call["function"] == "C_Sign" && !call["nth"].is_null());
        assert_eq!(first.expect("a signature")["nth"], if is_seen { 4 } else { 1 }, "{fault}");
    }
}

#[test]
fn a_call_that_goes_on_after_its_fault_has_the_fault_in_its_line() {
    let cluster = cluster_with_key();
    for action in ["delay = '1ms'", "drop = 'before'", "stop = 0", "stop = 1", "stop = 'all'\nfor = '100ms'"]
    {
        cluster.load_plan(&format!("\n[[fault]]\nfunction = 'C_Sign'\nnth = 1\n{action}"));
        let calls = signing(&cluster);
        let counted = calls.iter().filter(|call| call["function"] == "C_Sign" && !call["nth"].is_null());
        let signatures: Vec<_> =
            counted.map(|call| json!([call["result"], call["fault"], call["plan"]])).collect();
        assert_eq!(signatures, [json!(["CKR_OK", 2, "-"]), json!(["CKR_OK", null, "-"])], "{action}");
    }
}

#[test]
fn outage_affects_all_processes_until_cleared() {
    let cluster = cluster_with_key();
    cluster.load_plan("[[fault]]\nfunction = 'C_Sign'\nnth = 2\nonwards = true\nreturn = 'CKR_DEVICE_ERROR'");
    assert_eq!(play(&cluster, &["sign", "3"]), "ok DeviceError DeviceError");
    let first = signing(&cluster).remove(0);
    assert_eq!(
        json!([first["function"], first["result"], first["fault"]]),
        json!(["C_Initialize", "CKR_DEVICE_ERROR", 1])
    );
    cluster.load_plan("");
    assert_eq!(play(&cluster, &["sign", "1"]), "ok");
}

#[test]
fn initialize_and_fork_start_a_new_process_number() {
    let cluster = Cluster::start();
    let plan = "[[fault]]\nfunction = 'C_Initialize'\nnth = 1\nreturn = 'CKR_DEVICE_ERROR'\n\
                [[fault]]\nfunction = 'C_GetInfo'\nprocess = 3\nreturn = 'CKR_DEVICE_ERROR'\n";
    let mut program = cluster.command(python());
    program.arg(Path::new(env!("CARGO_MANIFEST_DIR")).join("harness/initialization.py"));
    program.env("MODULE", cluster.module());
    cluster.load_plan(plan);
    assert_eq!(
        run(&mut program).stdout().split_whitespace().collect::<Vec<_>>(),
        ["DeviceError", "NotInitialized", "ok", "AlreadyInitialized", "DeviceError", "ok", "ok", "ok"]
    );
    cluster.load_plan(plan);
    let calls = recording(&cluster, &mut program);
    let processes: Vec<_> = calls.iter().map(|call| &call["process_number"]).collect();
    assert_eq!(json!(processes), json!([1, null, 2, 2, 3, 2, 2, 4, 4]));
    assert_eq!(places_of_faults(&calls), [0, 4]);
}

#[test]
fn the_daemon_lists_private_objects_without_a_login_while_a_node_runs() {
    let cluster = cluster_with_key();
    let list = || {
        call::<Vec<ObjectSummary>>(
            &Home::new(cluster.home()),
            ControlRequest::Objects { cluster: "default".to_owned() },
        )
    };
    let objects = list().unwrap();
    assert_eq!(objects.iter().map(|object| object.label.as_str()).collect::<Vec<_>>(), ["tls"; 2]);
    assert!(objects.iter().any(|object| object.class == ObjectClass::PrivateKey));
    cluster.load_plan("[[fault]]\nstop = [0, 1]");
    let refused = list().expect_err("no node runs").to_string();
    assert!(refused.contains("none of its nodes is running"), "{refused}");
    cluster.clear_plan();
    assert_eq!(list().unwrap(), objects);
}
