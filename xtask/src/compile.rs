//! Compiling the workspace and its tests, and linting it in the same pass.

use std::collections::BTreeSet;
use std::fs;
use std::io::{BufRead, BufReader, IsTerminal};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Instant;

use serde_json::Value;

use crate::step::{TaskError, announce, cannot, cargo, output, took};
use crate::{root, system, target, warnings};

/// A compiled program that holds tests.
#[derive(Debug)]
pub(crate) struct TestProgram {
    /// The name of its target, such as that of the file in `tests`.
    pub(crate) name: String,
    /// The program.
    pub(crate) path: PathBuf,
}

/// The variable that makes cargo compile our crates with `rustc.sh`.
const WRAPPER: &str = "RUSTC_WORKSPACE_WRAPPER";
/// The targets that every run of tests builds.
const TARGETS: &[&str] = &["--lib", "--bins", "--tests", "--examples"];
/// The targets of `quickstart`. The example makes cargo resolve features as it does for tests.
const PRODUCT: &[&str] = &["--lib", "--bins", "--example", "hold"];
/// The most packages that the default level may compile, and the most test programs. Unlike the time of a
/// build, these counts are the same on every machine.
const MAX_PACKAGES: usize = 420;
const MAX_TEST_PROGRAMS: usize = 120;

/// What a build has compiled, or found up to date.
#[derive(Debug, Default)]
pub(crate) struct Build {
    pub(crate) test_programs: Vec<TestProgram>,
    /// Cargo's IDs of the packages.
    packages: BTreeSet<String>,
    warnings: usize,
}

impl Build {
    /// Fails if the build had warnings, as far as they are fatal with this compiler.
    pub(crate) fn check_warnings(&self) -> Result<(), TaskError> {
        if !has_clippy() {
            warnings::lacks_component("clippy")?;
        }
        if self.warnings == 0 {
            return Ok(());
        }
        warnings::judge(Err(TaskError::new(format!("\nFailed: the build has {} warnings", self.warnings))))
    }

    /// Prints the size of the default level's build, and fails if it has outgrown its limits.
    pub(crate) fn check_size(&self) -> Result<(), TaskError> {
        let size = format!(
            "The build contains {} packages (limit: {MAX_PACKAGES}) and {} test programs (limit: \
             {MAX_TEST_PROGRAMS}).",
            self.packages.len(),
            self.test_programs.len()
        );
        if self.packages.len() > MAX_PACKAGES || self.test_programs.len() > MAX_TEST_PROGRAMS {
            return Err(TaskError::new(format!(
                "\nFailed: budget. {size}\nMove tests with large dependencies to tests/sdk, or merge a crate's \
                 test programs."
            )));
        }
        eprintln!("{size}");
        Ok(())
    }
}

/// Compiles the command and the libraries as [`workspace`] does, which then has only the tests left.
///
/// Lints don't fail it, because each new version of Clippy has more of them.
pub(crate) fn product() -> Result<(), TaskError> {
    let mut build = cargo(&["build"]);
    run("build", of_workspace(&mut build).args(PRODUCT), false).map(drop)
}

/// Compiles and lints the workspace with its tests, and then the `further` targets. Returns the first of
/// these builds, with the warnings of both.
pub(crate) fn workspace(further: &[&str], incremental: bool) -> Result<Build, TaskError> {
    let build = |what: &str, targets: &[&str]| {
        let mut build = cargo(&["build", "--keep-going"]);
        of_workspace(&mut build).args(targets);
        if incremental {
            // `rustc.sh` reads it. With cargo's own setting, each change between the two kinds of build would
            // compile all crates again.
            build.env("STRONGROOM_INCREMENTAL", target().join("debug/incremental"));
        }
        run(what, &mut build, true)
    };
    let mut first = build("build and lint", TARGETS)?;
    // Beside `--tests`, cargo ignores `--test NAME`.
    if !further.is_empty() {
        first.warnings += build(&format!("build and lint {}", further.join(" ")), further)?.warnings;
    }
    Ok(first)
}

/// Runs rustdoc on the crates that were compiled into a folder, such as `target/debug`, since they last
/// passed.
pub(crate) fn check_documentation(binaries: &Path) -> Result<(), TaskError> {
    let what = "check the crates' documentation";
    announce(what);
    let began = Instant::now();
    // Not one folder for all systems, whose checks run at the same time.
    let pages = binaries.join("rustdoc-pages");
    for entry in fs::read_dir(binaries.join("rustdoc")).into_iter().flatten().flatten() {
        let file = entry.path();
        let command = fs::read_to_string(&file).map_err(|error| cannot("read", &file, &error))?;
        let words: Vec<&str> = command.split_terminator('\0').collect();
        let was_removed = words.iter().any(|word| word.ends_with(".rs") && !Path::new(word).exists());
        if !was_removed {
            let mut rustdoc = Command::new("env");
            rustdoc.args(words).args(["--deny", "warnings", "--out-dir"]).arg(&pages).stdin(Stdio::null());
            let passed = rustdoc.status().is_ok_and(|status| status.success());
            let _ = fs::remove_dir_all(&pages);
            if !passed {
                let failure = format!("\nFailed: rustdoc of {}", entry.file_name().display());
                warnings::judge(Err(TaskError::new(failure)))?;
            }
        }
        fs::remove_file(&file).map_err(|error| cannot("remove", &file, &error))?;
    }
    took(what, began);
    Ok(())
}

/// Runs a `cargo build` as a step, and checks its warnings.
pub(crate) fn without_warnings(what: &str, command: &mut Command) -> Result<Build, TaskError> {
    let build = run(what, command, true)?;
    build.check_warnings()?;
    Ok(build)
}

fn run(what: &str, command: &mut Command, shows_warnings: bool) -> Result<Build, TaskError> {
    announce(what);
    let began = Instant::now();
    let rendered = if std::io::stderr().is_terminal() { "json-diagnostic-rendered-ansi" } else { "json" };
    command.args(["--message-format", rendered]).stdin(Stdio::null()).stdout(Stdio::piped());
    with_large_pages(command);
    let mut child =
        command.spawn().map_err(|error| TaskError::new(format!("cannot start cargo: {error}")))?;
    let messages = BufReader::new(child.stdout.take().expect("a pipe"));

    let mut build = Build::default();
    for line in messages.lines() {
        let line = line.map_err(|error| TaskError::new(format!("cannot read cargo's messages: {error}")))?;
        // Build scripts and macros may print, too.
        let Ok(message) = serde_json::from_str::<Value>(&line) else { continue };
        match message["reason"].as_str() {
            // Zig links for macOS without Apple's SDK, and rustc has no option to stop looking for that.
            Some("compiler-message") if is_about_missing_sdk(&message) => {}
            Some("compiler-message") => {
                let is_warning = message["message"]["level"] == "warning";
                if shows_warnings || !is_warning {
                    eprint!("{}", message["message"]["rendered"].as_str().unwrap_or_default());
                }
                build.warnings += usize::from(is_warning);
            }
            Some("compiler-artifact") => {
                build.packages.insert(message["package_id"].to_string());
                build.test_programs.extend(test_program(&message));
            }
            _ => {}
        }
    }
    let status =
        child.wait().map_err(|error| TaskError::new(format!("cannot wait for cargo to exit: {error}")))?;
    if !status.success() {
        return Err(TaskError::new("\nFailed: build"));
    }
    took(what, began);
    Ok(build)
}

fn is_about_missing_sdk(message: &Value) -> bool {
    message["message"]["message"].as_str().is_some_and(|text| text.contains("to find MacOSX.sdk failed"))
}

/// Gives cargo the packages, features and settings of every build, so that it compiles once. Another
/// selection would change the features of dependencies, and cargo would compile nearly everything again.
pub(crate) fn of_workspace(command: &mut Command) -> &mut Command {
    // The feature adds the tests of a crate that start other programs.
    command.args(["--workspace", "--features", "external-tools"]);
    if system::has(system::PROTOC) {
        with_protoc(command).args(["--features", "strongroom/etcd"]);
    }
    with_lints(command)
}

/// Gives rustc's allocator large pages. It then causes fewer page faults, which are slow in virtual machines.
pub(crate) fn with_large_pages(command: &mut Command) -> &mut Command {
    command.env("MALLOC_CONF", "thp:always,metadata_thp:always")
}

/// Has a build find `protoc` if that was unpacked.
pub(crate) fn with_protoc(command: &mut Command) -> &mut Command {
    let unpacked = system::launchers().join("protoc");
    if unpacked.is_file() {
        command.env("PROTOC", unpacked);
    }
    command
}

fn has_clippy() -> bool {
    output(Command::new("clippy-driver").arg("--version")).is_ok()
}

/// Has cargo lint the crates of the workspace while it compiles them.
pub(crate) fn with_lints(command: &mut Command) -> &mut Command {
    if has_clippy() {
        command.env(WRAPPER, root().join("xtask/rustc.sh"));
    }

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
