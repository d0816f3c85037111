//! The samples in `kits/`, outside this checkout, with the packages of `cargo xtask dist`.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;
use std::{env, fs};

use serde_json::Value;
use strongroom_testkit::{Finished, bin_dir, node_modules, python, run_with};
use strongroom_tests::pages::{blocks, page};
use tempfile::TempDir;

use crate::{jar, package, target};

const LIMIT: Duration = Duration::from_secs(300);

fn kits() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).with_file_name("kits")
}

fn temporary() -> TempDir {
    tempfile::Builder::new().prefix("sr").tempdir().expect("a temporary folder")
}

/// A copy of a language's sample.
fn sample(language: &str) -> TempDir {
    let copy = temporary();
    let mut copying = Command::new("cp");
    copying.arg("-r").arg(kits().join(language).join("sample/.")).arg(copy.path());
    run_with(&mut copying, b"", LIMIT).expect_success();
    copy
}

/// Runs a program in a folder, with `strongroom` in the path.
#[track_caller]
fn run_in(folder: &Path, command: &mut Command) -> Finished {
    let path = env::var_os("PATH").unwrap_or_default();
    let path = env::join_paths([bin_dir()].into_iter().chain(env::split_paths(&path))).expect("a path");
    run_with(command.current_dir(folder).env("PATH", path), b"", LIMIT).expect_success()
}

/// Returns a command that explores with the two failures that leave most behind. The caller adds options and the command.
fn explore(out: &TempDir) -> Command {
    let mut explore = Command::new("strongroom");
    explore
        .args(["explore", "--json", "--failures", "error,lost-reply", "--out"])
        .arg(out.path().join("out"));
    explore
}

/// Checks that an exploration has tried all its plans without a finding. Returns the run in which a new key's reply was lost.
#[track_caller]
fn expect_no_findings(explored: &Finished) -> Value {
    let printed: Value = serde_json::from_str(&explored.stdout()).expect("JSON");
    let report = &printed["data"];
    assert!(report["complete"] == true && report["counts"]["findings"] == 0, "{}", explored.report());
    let runs = report["runs"].as_array().expect("runs");
    let lost =
        runs.iter().find(|run| run["function"] == "C_GenerateKeyPair" && run["failure"] == "lost-reply");
    let lost = lost.expect("a run with a lost reply");
    assert_eq!(lost["result"], "error");
    lost.clone()
}

#[test]
fn python_with_pytest() {
    let work = temporary();
    let wheels = target().join("wheels");
    assert!(wheels.is_dir(), "{} is missing; make it with `cargo xtask tools`", wheels.display());
    let mut check = Command::new(kits().join("python/check.sh"));
    // The wheels are for this interpreter.
    check.env("PYTHON", python()).env("PIP_NO_INDEX", "1").env("PIP_FIND_LINKS", wheels);
    run_in(work.path(), check.arg(package(".whl")).arg(work.path()));
}

#[test]
fn java_with_junit() {
    let work = temporary();
    let mut check = Command::new(kits().join("java/check.sh"));
    run_in(work.path(), check.arg(jar("junit")).arg(jar("jce")).arg(work.path()));
}

/// Saves the first example of the Rust guide as `tests/hsm.rs` in a copy of the sample. The example shares
/// the sample's build, because a separate project would compile all dependencies again.
fn add_rust_guide_example(sample: &Path) {
    let guide = page("docs/guides/rust.md");
    let [dependencies, example] =
        ["toml", "rust"].map(|language| blocks(&guide, "# Testing with Rust", language).concat());

    let manifest = fs::read_to_string(sample.join("Cargo.toml")).expect("a manifest");
    for line in dependencies.lines() {
        assert!(manifest.contains(line), "the guide has `{line}`, but the sample's manifest doesn't");
    }

    fs::write(sample.join("tests/hsm.rs"), example).expect("a test file");
}

#[test]
fn rust_with_the_testkit() {
    let sample = sample("rust");
    add_rust_guide_example(sample.path());
    let manifest = sample.path().join("Cargo.toml");
    let text = fs::read_to_string(&manifest).expect("a manifest");
    let testkit = kits().with_file_name("crates/testkit");
    let text = text.replace("../../../crates/testkit", &testkit.display().to_string());
    fs::write(&manifest, text).expect("a manifest");
    // The versions that the workspace uses are there already.
    fs::copy(kits().with_file_name("Cargo.lock"), sample.path().join("Cargo.lock")).expect("a copy");
    let cargo = env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    // A test of this workspace finds its binaries beside itself.
    let variables = [
        ("STRONGROOM_BIN_DIR", bin_dir()),
        ("CARGO_TARGET_DIR", target().join("kits")),
        // Nobody debugs or edits this copy.
        ("CARGO_PROFILE_DEV_DEBUG", "0".into()),
        ("CARGO_INCREMENTAL", "0".into()),
    ];
    let tested =
        run_in(sample.path(), Command::new(&cargo).args(["test", "--offline"]).envs(variables.clone()));
    assert!(tested.stdout().contains("login_works_again_after_an_error ... ok"), "{}", tested.report());

    let out = temporary();
    let mut explore = explore(&out);
    // Cargo would compile each copy of the folder.
    explore.args(["--in-place", "--calls", "C_GenerateKeyPair,C_FindObjects,C_Sign,C_Verify"]);
    explore.args(["--test", r#""$CARGO" test --quiet --offline --test signer -- --exact {}"#, "--"]);
    explore.arg(&cargo).args(["test", "--quiet", "--offline", "--test", "signer"]);
    let lost = expect_no_findings(&run_in(sample.path(), explore.env("CARGO", &cargo).envs(variables)));
    assert_eq!(lost["test"], "documents_are_signed_while_an_hsm_fails");
}

#[test]
fn node_with_a_command() {
    let sample = sample("node");
    let mut run = Command::new("strongroom");
    run.args(["run", "--", "node", "--test"]).env("NODE_PATH", node_modules());
    run_in(sample.path(), &mut run);

    let out = temporary();
    let mut explore = explore(&out);
    explore.args(["--calls", "C_GenerateKeyPair,C_FindObjects,C_Sign", "--", "node", "signer.test.js"]);
    expect_no_findings(&run_in(sample.path(), explore.env("NODE_PATH", node_modules())));
}
