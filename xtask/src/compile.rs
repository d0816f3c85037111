//! Compiling the workspace and its tests, and linting it in the same pass.

use std::io::{BufRead, BufReader, IsTerminal};
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::Instant;

use serde_json::Value;

use crate::step::{TaskError, announce, cargo, took};
use crate::{root, target};

/// A compiled program that holds tests.
#[derive(Debug)]
pub(crate) struct TestProgram {
    /// The name of its target, such as that of the file in `tests`.
    pub(crate) name: String,
    /// The program.
    pub(crate) path: PathBuf,
}

/// The features of every build for tests, so that cargo compiles once. `external-tools` adds the tests of a crate that start other
/// programs.
pub(crate) const FEATURES: &[&str] = &["--features", "strongroom/etcd,external-tools"];

/// Compiles and lints all targets. Warnings fail it.
///
/// Also a run of a few tests builds all packages, since another selection changes the features of dependencies, and cargo would then
/// compile nearly everything again.
pub(crate) fn workspace(incremental: bool) -> Result<(), TaskError> {
    let mut build = cargo(&["build", "--workspace", "--all-targets", "--keep-going"]);
    // With large pages, the allocator of rustc causes fewer page faults, which are slow in virtual machines.
    build.args(FEATURES).env("MALLOC_CONF", "thp:always,metadata_thp:always");
    if incremental {
        // `rustc.sh` reads it. With cargo's own setting, each change between the two kinds of build would compile all crates again.
        build.env("STRONGROOM_INCREMENTAL", target().join("debug/incremental"));
    }
    test_programs("build and lint", with_lints(&mut build)).map(drop)
}

/// Runs a `cargo build` as a step, and returns the programs that hold tests. Warnings fail it.
pub(crate) fn test_programs(what: &str, build: &mut Command) -> Result<Vec<TestProgram>, TaskError> {
    announce(what);
    let began = Instant::now();
    let rendered = if std::io::stderr().is_terminal() { "json-diagnostic-rendered-ansi" } else { "json" };
    build.args(["--message-format", rendered]).stdin(Stdio::null()).stdout(Stdio::piped());
    let mut child =
        build.spawn().map_err(|error| TaskError::new(format!("cargo can't be started: {error}")))?;
    let messages = BufReader::new(child.stdout.take().expect("a pipe"));

    let (mut programs, mut complaints) = (Vec::new(), 0);
    for line in messages.lines() {
        let line =
            line.map_err(|error| TaskError::new(format!("cargo's messages can't be read: {error}")))?;
        // Build scripts and macros may print, too.
        let Ok(message) = serde_json::from_str::<Value>(&line) else { continue };
        match message["reason"].as_str() {
            // Zig links for macOS without Apple's SDK, and rustc has no option to stop looking for that.
            Some("compiler-message") if is_about_missing_sdk(&message) => {}
            Some("compiler-message") => {
                eprint!("{}", message["message"]["rendered"].as_str().unwrap_or_default());
                complaints += usize::from(message["message"]["level"] == "warning");
            }
            Some("compiler-artifact") => programs.extend(test_program(&message)),
            _ => {}
        }
    }
    let status = child.wait().map_err(|error| TaskError::new(format!("cargo is lost: {error}")))?;
    if !status.success() {
        return Err(TaskError::new("\nFailed: build"));
    }
    if complaints > 0 {
        return Err(TaskError::new(format!("\nFailed: build: {complaints} warnings")));
    }
    took(what, began);
    Ok(programs)
}

fn is_about_missing_sdk(message: &Value) -> bool {
    message["message"]["message"].as_str().is_some_and(|text| text.contains("to find MacOSX.sdk failed"))
}

/// Has cargo lint the crates of the workspace and their documentation while it compiles them.
pub(crate) fn with_lints(command: &mut Command) -> &mut Command {
    command.env("RUSTC_WORKSPACE_WRAPPER", root().join("xtask/rustc.sh"));
    // Nobody edits between a build and its tests, so data for the next build would be written in vain. Panics name their line
    // without debug information.
    command.envs([
        ("CARGO_INCREMENTAL", "0"),
        ("CARGO_PROFILE_DEV_CODEGEN_UNITS", "1"),
        ("CARGO_PROFILE_DEV_DEBUG", "0"),
    ])
}

/// The program that an artefact is, if it holds tests.
fn test_program(artefact: &Value) -> Option<TestProgram> {
    let path = artefact["executable"].as_str().filter(|_| artefact["profile"]["test"] == true)?;
    Some(TestProgram { name: artefact["target"]["name"].as_str()?.to_owned(), path: path.into() })
}
