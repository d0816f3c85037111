//! Compiling the workspace and its tests, and linting it in the same pass.

use std::io::{BufRead, BufReader, IsTerminal};
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::Instant;

use serde_json::Value;

use crate::root;
use crate::step::{Failure, announce, cargo, took};

/// A compiled program that holds tests.
#[derive(Debug)]
pub(crate) struct TestProgram {
    /// The name of its package.
    pub(crate) package: String,
    /// The folder of its package, where cargo would run it.
    pub(crate) folder: PathBuf,
    /// The name of its target, such as that of the file in `tests`.
    pub(crate) name: String,
    /// The program.
    pub(crate) path: PathBuf,
}

/// The features of the command that the tests and the packages have. All builds have the same, so that cargo compiles once.
pub(crate) const FEATURES: &[&str] = &["--features", "strongroom/etcd"];

/// Compiles what cargo's arguments select, and returns the programs that hold tests. Warnings fail it.
pub(crate) fn compile(selection: &[&str]) -> Result<Vec<TestProgram>, Failure> {
    announce("build and lint");
    // With large pages, the allocator of rustc causes fewer page faults, which are slow in virtual machines.
    let large_pages = "thp:always,metadata_thp:always";
    test_programs(with_lints(cargo(&["build"]).args(selection).env("MALLOC_CONF", large_pages)))
}

/// Runs a `cargo build`, and returns the programs that hold tests. Warnings fail it.
pub(crate) fn test_programs(build: &mut Command) -> Result<Vec<TestProgram>, Failure> {
    let began = Instant::now();
    let rendered = if std::io::stderr().is_terminal() { "json-diagnostic-rendered-ansi" } else { "json" };
    build.args(["--message-format", rendered]).stdin(Stdio::null()).stdout(Stdio::piped());
    let mut child =
        build.spawn().map_err(|error| Failure::new(format!("cargo can't be started: {error}")))?;
    let messages = BufReader::new(child.stdout.take().expect("a pipe"));

    let (mut programs, mut complaints) = (Vec::new(), 0);
    for line in messages.lines() {
        let line = line.map_err(|error| Failure::new(format!("cargo's messages can't be read: {error}")))?;
        // Build scripts and macros may print, too.
        let Ok(message) = serde_json::from_str::<Value>(&line) else { continue };
        match message["reason"].as_str() {
            Some("compiler-message") => {
                eprint!("{}", message["message"]["rendered"].as_str().unwrap_or_default());
                complaints += usize::from(message["message"]["level"] == "warning");
            }
            Some("compiler-artifact") => programs.extend(test_program(&message)),
            _ => {}
        }
    }
    let status = child.wait().map_err(|error| Failure::new(format!("cargo is lost: {error}")))?;
    if !status.success() {
        return Err(Failure::new("\nFailed: build"));
    }
    if complaints > 0 {
        return Err(Failure::new(format!("\nFailed: build: {complaints} warnings")));
    }
    took("build", began);
    programs.sort_by(|one, other| (&one.package, &one.name).cmp(&(&other.package, &other.name)));
    Ok(programs)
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

/// The program that an artefact is, if it holds tests. Benchmarks don't.
fn test_program(artefact: &Value) -> Option<TestProgram> {
    let target = &artefact["target"];
    let is_test = artefact["profile"]["test"] == true && target["kind"][0] != "bench";
    let path = artefact["executable"].as_str().filter(|_| is_test)?;
    let folder = PathBuf::from(artefact["manifest_path"].as_str()?).parent()?.to_path_buf();
    Some(TestProgram {
        package: package_name(artefact["package_id"].as_str()?).to_owned(),
        folder,
        name: target["name"].as_str()?.to_owned(),
        path: path.into(),
    })
}

/// The name in a package's id, which is `path+file:///FOLDER#NAME@VERSION`, or `...#VERSION` where the folder has that name.
fn package_name(id: &str) -> &str {
    let (path, rest) = id.rsplit_once('#').unwrap_or((id, id));
    match rest.split_once('@') {
        Some((name, _)) => name,
        None => path.rsplit('/').next().unwrap_or(path),
    }
}
