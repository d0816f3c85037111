//! Fault plans, recordings, the console (docs/guides/faults.md) and metrics (docs/guides/metrics.md). Each example of a plan has a test with a real
//! client, which loads the plan that the page has.

mod alerts;
mod calls;
mod console;
mod events;
mod health;
mod metrics;
mod numbers;
mod operations;
mod plans;
mod prometheus;
mod recordings;
mod timeline;

use std::path::Path;
use std::process::Command;

use serde_json::Value;
use strongroom_testkit::{Cluster, python, run, run_any};
use strongroom_tests::pages::{blocks, page};
use strongroom_tests::pkcs11_tool::generate_key_pair;

/// Loads the plan of an example.
#[track_caller]
fn load_example(cluster: &Cluster, heading: &str) {
    let page = page("docs/guides/faults.md");
    let section = blocks(&page, &format!("### {heading}"), "toml");
    cluster.load_plan(section.first().expect("a plan"));
}

/// A cluster with the key `tls`.
fn cluster_with_key() -> Cluster {
    let cluster = Cluster::start();
    generate_key_pair(&cluster, "EC:prime256v1", "tls", "01");
    cluster
}

/// An application in `tests/harness/harness.py`.
fn application(cluster: &Cluster, words: &[&str]) -> Command {
    let mut command = cluster.command(python());
    command.current_dir(cluster.folder()).env("PYTHONDONTWRITEBYTECODE", "1");
    command.arg(Path::new(env!("CARGO_MANIFEST_DIR")).join("harness/harness.py")).args(words);
    command.env("MODULE", cluster.module()).env("TOKEN", cluster.token_label()).env("PIN", cluster.pin());
    command
}

/// Runs an application, and returns what it prints, in words.
#[track_caller]
fn play(cluster: &Cluster, words: &[&str]) -> String {
    run(&mut application(cluster, words)).stdout().split_whitespace().collect::<Vec<_>>().join(" ")
}

/// The data that a command prints.
#[track_caller]
fn data(cluster: &Cluster, words: &[&str]) -> Value {
    let mut printed: Value =
        serde_json::from_str(&run(&mut cluster.strongroom(words)).stdout()).expect("JSON");
    printed["data"].take()
}

/// The message of a command that fails.
#[track_caller]
fn refusal(cluster: &Cluster, words: &[&str]) -> String {
    run_any(&mut cluster.strongroom(words)).expect_failure().stdout()
}

/// Returns whether the daemon's watch page tells modules to report their calls.
fn is_recorded(cluster: &Cluster) -> bool {
    let page = std::fs::read(cluster.home().join("s/watch")).expect("the watch page");
    u32::from(page[0]) & strongroom_wire::IS_RECORDED != 0
}
