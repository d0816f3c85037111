//! Recordings of calls, and what their summary says.

use std::fs;
use std::time::Duration;

use strongroom_testkit::{Background, run, strongroom, wait_until};

use super::{application, cluster_with_key, play};

#[test]
fn an_application_learns_what_cloudhsm_would_refuse() {
    let cluster = cluster_with_key();
    let calls = cluster.folder().join("calls.jsonl");
    run(application(&cluster, &["old_habits"]).env("STRONGROOM_TRACE", &calls));
    let summary =
        run(cluster.command(strongroom()).args(["trace", "summary", "--human"]).arg(&calls)).stdout();
    for refused in ["C_CopyObject with CKR_FUNCTION_NOT_SUPPORTED", "C_GenerateKey with CKR_FUNCTION_FAILED"]
    {
        assert!(summary.contains(refused), "{summary}");
    }
    let text = fs::read_to_string(&calls).expect("the recording");
    let password = cluster.pin().split_once(':').expect("a user and a password").1;
    assert!(!text.contains(password) && !text.contains("pin_len"), "{text}");
    // A killed application leaves a part of its last call.
    fs::write(&calls, &text[..text.len() - 20]).expect("the recording");
    let summary = run(cluster.command(strongroom()).args(["trace", "summary"]).arg(&calls)).stdout();
    assert!(summary.contains("\"unfinished\":true"), "{summary}");
}

/// Nothing else tells that there is no recording.
#[test]
fn a_recording_that_cannot_be_written_is_told_once() {
    let cluster = cluster_with_key();
    let nowhere = cluster.folder().join("missing/calls.jsonl");
    let said = run(application(&cluster, &["old_habits"]).env("STRONGROOM_TRACE", &nowhere)).stderr();
    assert_eq!(said.matches("missing/calls.jsonl").count(), 1, "{said}");
    assert_eq!(said.lines().count(), 1, "{said}");
}

#[test]
fn a_recording_of_the_cluster_has_the_calls_of_all_applications() {
    let cluster = cluster_with_key();
    let calls = cluster.folder().join("calls.jsonl");
    let file = fs::File::create(&calls).expect("a file");
    let recording = Background::start(cluster.strongroom(&["trace", "record"]).stdout(file));
    let text = || fs::read_to_string(&calls).expect("the recording");
    wait_until("a call is recorded", Duration::from_secs(20), || {
        play(&cluster, &["sign", "1"]);
        text().contains("\"C_Sign\"") && text().contains("\"C_Initialize\"")
    });
    drop(recording);
    // Modules stop reporting some seconds later.
    wait_until("the recording ends", Duration::from_secs(20), || !super::is_recorded(&cluster));
}
