//! `strongroom probe` leaves a device as it was, and a twin behaves like its device.

mod profiles;

use std::fs;

use strongroom_testkit::Cluster;
use strongroom_tests::unittest::{VERY_LONG, pass, pass_within};

#[test]
fn real_tokens_and_their_twins_agree() {
    pass_within("twin/test_tokens.py", VERY_LONG);
}

#[test]
fn probe_leaves_a_failing_device_as_it_was() {
    pass("twin/test_safety.py Questions");
}

#[test]
fn probe_refuses_bad_modules_and_risky_logins() {
    pass("twin/test_safety.py Beginning Logins");
}

#[test]
fn interrupted_probe_cleans_up_and_continues() {
    pass("twin/test_safety.py Interruptions");
}

#[test]
fn handwritten_files_work_in_each_command() {
    pass("twin/test_twins.py");
}

#[test]
fn testkit_starts_a_twin_with_weak_defaults() {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, "['default generate aes']\nfalse = ['SENSITIVE']").unwrap();
    let cluster = Cluster::builder().profile(&file.path().to_string_lossy()).weak_defaults().start();
    let config = fs::read_to_string(cluster.config()).unwrap();
    assert!(config.contains("twin = ") && config.contains("weak_defaults = true"), "{config}");
}
