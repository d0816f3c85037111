//! Lists and runs the compiled tests with cargo-nextest, each in a process of its own.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Instant;
use std::{fs, thread};

use serde_json::Value;

use crate::compile::{FEATURES, with_lints};
use crate::step::{TaskError, announce, cannot, json, metadata, output, took, without_package_variables};
use crate::table::{self, ALONE, FIRST, QUIET, VERY_LONG};
use crate::{conda, target};

/// The package of end-to-end tests.
pub(crate) const END_TO_END: &str = "strongroom-tests";
/// The variable that gives a test the counts and versions of the full level.
const FULL: &str = "STRONGROOM_TEST_FULL";
/// The variable that selects portable mode; see `crates/os/src/mode.rs`.
const PORTABLE: &str = "STRONGROOM_TEST_PORTABLE";

/// A compiled test.
#[derive(Clone, Debug)]
pub(crate) struct Test {
    /// The name in the table: `PROGRAM::NAME` for an end-to-end test, or `PACKAGE PROGRAM NAME`.
    pub(crate) id: String,
    /// Nextest's ID of its program.
    binary: String,
    /// Its name in the program.
    name: String,
}

impl Test {
    pub(crate) fn is_end_to_end(&self) -> bool {
        !self.id.contains(' ')
    }
}

/// A test to run.
#[derive(Debug)]
pub(crate) struct Job {
    pub(crate) test: Test,
    /// Whether it gets the counts and versions of the full level.
    pub(crate) full: bool,
}

/// How a test ended.
#[derive(Debug, Default)]
pub(crate) struct Outcome {
    pub(crate) id: String,
    pub(crate) full: bool,
    pub(crate) portable: bool,
    pub(crate) passed: bool,
    pub(crate) seconds: f64,
    /// What it printed, if it failed.
    pub(crate) output: String,
}

/// The last build. Nextest reads its description from files, so the build's environment doesn't reach the tests.
pub(crate) struct Nextest {
    folder: PathBuf,
}

impl Nextest {
    /// Describes the last build.
    pub(crate) fn new() -> Result<Self, TaskError> {
        let nextest = Self { folder: target().join("nextest") };
        let metadata = nextest.write("cargo.json", &metadata()?.to_string())?;
        let mut list = program("list");
        list.args(["--workspace", "--list-type", "binaries-only", "--message-format", "json"]).args(FEATURES);
        nextest.write("binaries.json", &output(with_lints(list.arg("--cargo-metadata").arg(metadata)))?)?;
        Ok(nextest)
    }

    /// Returns all tests of the workspace.
    pub(crate) fn list(&self) -> Result<Vec<Test>, TaskError> {
        let listed = json(self.command("list").args(["--message-format", "json"]))?;
        let mut tests = Vec::new();
        for (binary, suite) in listed["rust-suites"].as_object().into_iter().flatten() {
            let [package, program] =
                ["package-name", "binary-name"].map(|key| suite[key].as_str().unwrap_or_default());
            for (name, _) in suite["testcases"].as_object().into_iter().flatten() {
                tests.push(Test {
                    id: id(package, program, name),
                    binary: binary.clone(),
                    name: name.clone(),
                });
            }
        }
        Ok(tests)
    }

    /// Runs the jobs, and returns an outcome for each. One that nextest says nothing of has failed.
    pub(crate) fn run(&self, jobs: &[Job], portable: bool) -> Result<Vec<Outcome>, TaskError> {
        let (what, report) =
            if portable { ("tests in portable mode", "portable.xml") } else { ("tests", "junit.xml") };
        announce(what);
        let began = Instant::now();
        let mut run = self.command("run");
        run.arg("--config-file").arg(self.write("nextest.toml", &configuration(jobs, &self.folder, report))?);
        if jobs.len() == 1 {
            run.args(["--success-output", "immediate"]);
        }
        run.args(["--message-format", "libtest-json"]).env("NEXTEST_EXPERIMENTAL_LIBTEST_JSON", "1");
        run.env("STRONGROOM_BIN_DIR", target().join("debug")).env_remove(FULL);
        run.env_remove(PORTABLE).envs(portable.then_some((PORTABLE, "1")));
        let lost = |error| TaskError::new(format!("cargo-nextest can't be run: {error}"));
        let mut child = run.stdin(Stdio::null()).stdout(Stdio::piped()).spawn().map_err(lost)?;
        let mut events = BTreeMap::new();
        for line in BufReader::new(child.stdout.take().expect("a pipe")).lines() {
            events.extend(event(&line.map_err(lost)?).map(|outcome| (outcome.id.clone(), outcome)));
        }
        let status = child.wait().map_err(lost)?;
        took(what, began);
        let outcome = |job: &Job| Outcome {
            id: job.test.id.clone(),
            full: job.full,
            portable,
            ..events.remove(&job.test.id).unwrap_or_default()
        };
        let outcomes: Vec<_> = jobs.iter().map(outcome).collect();
        if !status.success() && outcomes.iter().all(|outcome| outcome.passed) {
            return Err(TaskError::new(format!("\nFailed: cargo-nextest ({status})")));
        }
        Ok(outcomes)
    }

    fn command(&self, subcommand: &str) -> Command {
        let mut command = program(subcommand);
        command.arg("--cargo-metadata").arg(self.folder.join("cargo.json"));
        command.arg("--binaries-metadata").arg(self.folder.join("binaries.json"));
        command
    }

    fn write(&self, name: &str, text: &str) -> Result<PathBuf, TaskError> {
        let file = self.folder.join(name);
        let written = fs::create_dir_all(&self.folder).and_then(|()| fs::write(&file, text));
        written.map_err(|error| cannot("write", &file, &error))?;
        Ok(file)
    }
}

fn program(subcommand: &str) -> Command {
    let mut command = without_package_variables(Command::new(conda::NEXTEST.program()));
    command.args(["nextest", subcommand]);
    command
}

fn id(package: &str, program: &str, name: &str) -> String {
    if package == END_TO_END { format!("{program}::{name}") } else { format!("{package} {program} {name}") }
}

/// Reads the outcome of a test that has ended, apart from its level. Its name is `PACKAGE::PROGRAM$NAME`.
fn event(line: &str) -> Option<Outcome> {
    let event: Value = serde_json::from_str(line).ok()?;
    let (binary, name) = event["name"].as_str()?.split_once('$')?;
    let (package, program) = binary.split_once("::")?;
    Some(Outcome {
        id: id(package, program, name),
        passed: event["event"] == "ok",
        seconds: event["exec_time"].as_f64()?,
        output: event["stdout"].as_str().unwrap_or_default().to_owned(),
        ..Outcome::default()
    })
}

/// Returns nextest's configuration. For each setting, the first override that matches a test counts.
fn configuration(jobs: &[Job], folder: &Path, report: &str) -> String {
    let listed =
        |patterns: &[&str]| filterset(jobs.iter().filter(|job| table::any_matches(patterns, &job.test.id)));
    // Most tests wait for much of their time.
    let threads = 2 * thread::available_parallelism().map_or(2, usize::from);
    format!(
        r#"experimental = ["wrapper-scripts"]

[store]
dir = {folder}

[scripts.wrapper.full]
command = "env {FULL}=1"

[profile.default]
default-filter = '{all}'
test-threads = {threads}
fail-fast = false
slow-timeout = {{ period = "60s", terminate-after = 10 }}
junit = {{ path = "{report}", store-success-output = true }}

[[profile.default.scripts]]
filter = '{full}'
run-wrapper = "full"

[[profile.default.overrides]]
filter = '{very_long}'
slow-timeout = {{ period = "300s", terminate-after = 12 }}

[[profile.default.overrides]]
filter = '{alone}'
threads-required = "num-test-threads"
priority = -1

[[profile.default.overrides]]
filter = '{quiet}'
priority = -2

[[profile.default.overrides]]
filter = '{first}'
priority = 1
"#,
        folder = Value::from(folder.to_string_lossy()),
        all = filterset(jobs),
        full = filterset(jobs.iter().filter(|job| job.full)),
        very_long = listed(VERY_LONG),
        alone = listed(ALONE),
        quiet = listed(QUIET),
        first = listed(FIRST),
    )
}

/// Returns the expression that matches exactly these jobs. Names of tests need no escaping.
fn filterset<'a>(jobs: impl IntoIterator<Item = &'a Job>) -> String {
    let mut binaries = BTreeMap::<&str, Vec<&str>>::new();
    for Job { test, .. } in jobs {
        binaries.entry(&test.binary).or_default().push(&test.name);
    }
    let terms = binaries
        .iter()
        .map(|(binary, names)| format!(" | (binary_id(={binary}) & test(/^({})$/))", names.join("|")));
    terms.fold("none()".to_owned(), |all, term| all + &term)
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_ended_tests_are_events() {
        let event = |line: &str| super::event(line).map(|one| (one.id, one.passed, one.seconds, one.output));
        let line = |event: &str, rest: &str| format!(r#"{{"type":"test","event":"{event}","name":{rest}}}"#);
        assert_eq!(event(&line("started", r#""strongroom-tests::aws$kms::a""#)), None);
        assert_eq!(event(r#"{"type":"suite","event":"ok","exec_time":1.0}"#), None);
        assert_eq!(
            event(&line("ok", r#""strongroom-tests::aws$kms::a","exec_time":1.5"#)),
            Some(("aws::kms::a".to_owned(), true, 1.5, String::new()))
        );
        assert_eq!(
            event(&line("failed", r#""strongroom-node::keys$a","exec_time":0.5,"stdout":"why""#)),
            Some(("strongroom-node keys a".to_owned(), false, 0.5, "why".to_owned()))
        );
    }
}
