//! The probed files of the built-in profiles are current, so that each change of behavior shows in a diff.

use std::path::Path;
use std::time::Duration;
use std::{env, fs};

use strongroom_testkit::{Cluster, run_with, strongroom};
use strongroom_twin::compare;

const LIMIT: Duration = Duration::from_secs(540);
/// The parts in which a file is saved, each with the text that it begins with.
const PARTS: [(&str, &str); 6] = [
    ("1-token.toml", ""),
    ("2-operations.toml", "\n[\"digest "),
    ("3-templates.toml", "\n[\"generate "),
    ("4-combinations.toml", "\n[\"together "),
    ("5-defaults.toml", "\n[\"default "),
    ("6-access.toml", "\n[\"secret "),
];

#[test]
fn standard_answers_as_its_file_says() {
    check("standard");
}

#[test]
fn cloudhsm_answers_as_its_file_says() {
    check("cloudhsm");
}

#[test]
fn strict_answers_as_its_file_says() {
    check("strict");
}

fn check(profile: &str) {
    let cluster = Cluster::builder().profile(profile).start();
    let output = cluster.folder().join("probed.toml");
    let mut probe = cluster.command(strongroom());
    probe
        .args(["probe", "--token-objects", "--yes", "--module"])
        .arg(cluster.module())
        .arg("--output")
        .arg(&output);
    run_with(probe.env("STRONGROOM_PIN", cluster.pin()), b"", LIMIT).expect_success();
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../crates/twin/profiles").join(profile);
    let probed = fs::read_to_string(output).expect("the probe's file");
    if env::var_os("STRONGROOM_REGENERATE").is_some() {
        let mut rest = probed.clone();
        for (name, beginning) in PARTS.into_iter().rev() {
            let part = rest.split_off(rest.find(beginning).expect("a table for each part"));
            fs::write(folder.join(name), part).expect("a writable checkout");
        }
    }
    let saved = PARTS.map(|(name, _)| fs::read_to_string(folder.join(name)).expect("a saved part")).concat();
    assert!(
        saved == probed,
        "{profile} has changed; run `STRONGROOM_REGENERATE=1 cargo xtask test twin::profiles`, and read the diff: {:?}",
        compare(&saved.parse().expect("a probed file"), &probed.parse().expect("a probed file")).differences
    );
}
