//! Lists and runs the compiled tests with cargo-nextest, each in a process of its own.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Instant;
use std::{fs, thread};

use serde_json::Value;

use crate::compile::{WORKSPACE, with_lints};
use crate::step::{TaskError, announce, cannot, json, metadata, output, took, without_package_variables};
use crate::table::{self, ALONE, FIRST, QUIET, VERY_LONG};
use crate::{conda, cpu_time, target};

/// The packages of end-to-end tests.
pub(crate) const END_TO_END: [&str; 2] = ["strongroom-tests", "strongroom-sdk-tests"];
/// The program for the classes of Python's `unittest`. Their names begin with their folder.
const PYTHON: &str = "python";
/// The variable that tells a test after how many seconds it's killed.
const TIMEOUT: &str = "STRONGROOM_TEST_TIMEOUT";
/// The seconds that a test may take, and one of [`VERY_LONG`].
const USUAL_TIMEOUT: u32 = 600;
const LONG_TIMEOUT: u32 = 3600;
/// The variable that gives a test the counts and versions of the full level.
const FULL: &str = "STRONGROOM_TEST_FULL";
/// The variable that selects portable mode; see `crates/os/src/mode.rs`.
const PORTABLE: &str = "STRONGROOM_TEST_PORTABLE";

/// The files in nextest's folder with which `xtask cpu-time` measures each test, and where it writes to.
const WRAPPER: &str = "xtask";
const CPU_LOG: &str = "cpu-time.txt";

/// A compiled test.
#[derive(Clone, Debug)]
pub(crate) struct Test {
    /// The name in the table: `FOLDER::NAME` for an end-to-end test, or `PACKAGE PROGRAM NAME`.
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
#[derive(Clone, Debug)]
pub(crate) struct Job {
    pub(crate) test: Test,
    /// Whether it gets the counts and versions of the full level.
    pub(crate) full: bool,
}

/// One call of nextest.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Pass {
    what: &'static str,
    /// The name of its JUnit file.
    report: &'static str,
    portable: bool,
}

impl Pass {
    pub(crate) const FIRST: Self = Self { what: "tests", report: "junit.xml", portable: false };
    pub(crate) const PORTABLE: Self =
        Self { what: "tests in portable mode", report: "portable.xml", portable: true };
    pub(crate) const REPETITION: Self =
        Self { what: "measure unexpectedly slow tests again", report: "repetition.xml", portable: false };
}

/// How a test ended.
#[derive(Debug, Default)]
pub(crate) struct Outcome {
    pub(crate) id: String,
    pub(crate) full: bool,
    pub(crate) portable: bool,
    pub(crate) passed: bool,
    /// The CPU time of all its processes. A test that was killed has none.
    pub(crate) cpu_seconds: f64,
    /// What it printed, if it failed.
    pub(crate) output: String,
}

/// The last build. Nextest reads its description from files, so the build's environment doesn't reach the tests.
pub(crate) struct Nextest {
    folder: PathBuf,
}

impl Nextest {
    /// Describes the last build, with or without the program in `tests/sdk`.
    pub(crate) fn new(with_sdk: bool) -> Result<Self, TaskError> {
        let nextest = Self { folder: target().join("nextest") };
        let metadata = nextest.write("cargo.json", &metadata()?.to_string())?;
        let mut list = program("list");
        list.args(["--list-type", "binaries-only", "--message-format", "json"]).args(WORKSPACE);
        if with_sdk {
            list.args(["--lib", "--bins", "--test", "*"]);
        }
        nextest.write("binaries.json", &output(with_lints(list.arg("--cargo-metadata").arg(metadata)))?)?;
        // A copy, because any `cargo xtask` in another terminal replaces the original.
        let wrapper = nextest.folder.join(WRAPPER);
        let _ = fs::remove_file(&wrapper);
        fs::copy(target().join("debug/xtask"), &wrapper)
            .map_err(|error| cannot("create", &wrapper, &error))?;
        Ok(nextest)
    }

    /// Returns all tests of the workspace.
    pub(crate) fn list(&self) -> Result<Vec<Test>, TaskError> {
        let listed = json(self.command("list").args(["--message-format", "json"]))?;
        let mut tests = Vec::new();
        for (binary, suite) in listed["rust-suites"].as_object().into_iter().flatten() {
            let package = suite["package-name"].as_str().unwrap_or_default();
            let program = suite["binary-name"].as_str().unwrap_or_default();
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
    pub(crate) fn run(&self, jobs: &[Job], pass: Pass) -> Result<Vec<Outcome>, TaskError> {
        let Pass { what, report, portable } = pass;
        announce(what);
        let began = Instant::now();
        let log = self.write(CPU_LOG, "")?;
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
        let log = fs::read_to_string(&log).map_err(|error| cannot("read", &log, &error))?;
        let cpu_times = cpu_time::parse(&log);
        let outcome = |job: &Job| Outcome {
            cpu_seconds: cpu_times
                .get(&(job.test.binary.as_str(), job.test.name.as_str()))
                .copied()
                .unwrap_or_default(),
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
    match program {
        _ if !END_TO_END.contains(&package) => format!("{package} {program} {name}"),
        PYTHON => name.to_owned(),
        _ => format!("{program}::{name}"),
    }
}

/// Reads the outcome of a test that has ended, apart from its level. Its name is `PACKAGE::PROGRAM$NAME`.
fn event(line: &str) -> Option<Outcome> {
    let event: Value = serde_json::from_str(line).ok()?;
    let (binary, name) = event["name"].as_str()?.split_once('$')?;
    let (package, program) = binary.split_once("::")?;
    // Only a test that has ended has a time.
    event.get("exec_time")?;
    Some(Outcome {
        id: id(package, program, name),
        passed: event["event"] == "ok",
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

[profile.default]
default-filter = '{all}'
test-threads = {threads}
fail-fast = false
slow-timeout = {{ period = "60s", terminate-after = {usual_periods} }}
junit = {{ path = "{report}", store-success-output = true }}

{wrappers}
[[profile.default.overrides]]
filter = '{very_long}'
slow-timeout = {{ period = "300s", terminate-after = {long_periods} }}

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
        usual_periods = USUAL_TIMEOUT / 60,
        long_periods = LONG_TIMEOUT / 300,
        wrappers = wrappers(jobs, folder),
        very_long = listed(VERY_LONG),
        alone = listed(ALONE),
        quiet = listed(QUIET),
        first = listed(FIRST),
    )
}

/// Returns the part of the configuration that gives each test its level and timeout, and measures it.
fn wrappers(jobs: &[Job], folder: &Path) -> String {
    let mut by_variables = BTreeMap::<Vec<String>, Vec<&Job>>::new();
    for job in jobs {
        let timeout = if table::any_matches(VERY_LONG, &job.test.id) { LONG_TIMEOUT } else { USUAL_TIMEOUT };
        let mut variables = vec![format!("{TIMEOUT}={timeout}")];
        if job.full {
            variables.push(format!("{FULL}=1"));
        }
        by_variables.entry(variables).or_default().push(job);
    }
    let file = |name: &str| folder.join(name).display().to_string();
    let wrapper = |(number, (variables, jobs))| {
        let measure = vec![file(WRAPPER), cpu_time::TASK.to_owned(), file(CPU_LOG)];
        let command = Value::from([vec!["env".to_owned()], variables, measure].concat());
        format!(
            "[scripts.wrapper.wrapper-{number}]\ncommand = {command}\n\n\
             [[profile.default.scripts]]\nfilter = '{}'\nrun-wrapper = \"wrapper-{number}\"\n\n",
            filterset(jobs)
        )
    };
    by_variables.into_iter().enumerate().map(wrapper).collect()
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
        let event = |line: &str| super::event(line).map(|one| (one.id, one.passed, one.output));
        let line = |event: &str, rest: &str| format!(r#"{{"type":"test","event":"{event}","name":{rest}}}"#);
        assert_eq!(event(&line("started", r#""strongroom-tests::aws$kms::a""#)), None);
        assert_eq!(event(r#"{"type":"suite","event":"ok","exec_time":1.0}"#), None);
        assert_eq!(
            event(&line("ok", r#""strongroom-tests::aws$kms::a","exec_time":1.5"#)),
            Some(("aws::kms::a".to_owned(), true, String::new()))
        );
        assert_eq!(
            event(&line("ok", r#""strongroom-tests::python$jce::tools::Tools","exec_time":1.5"#)),
            Some(("jce::tools::Tools".to_owned(), true, String::new()))
        );
        assert_eq!(
            event(&line("failed", r#""strongroom-node::keys$a","exec_time":0.5,"stdout":"why""#)),
            Some(("strongroom-node keys a".to_owned(), false, "why".to_owned()))
        );
    }
}
