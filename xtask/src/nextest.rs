//! Lists and runs the compiled tests with cargo-nextest, each in a process of its own.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Instant;
use std::{fs, thread};

use serde_json::Value;

use crate::compile::of_workspace;
use crate::step::{
    TaskError, announce, cannot, cargo, create_folder, json, metadata, output, step, took,
    without_package_variables, write,
};
use crate::{conda, cpu_time, system, target, warnings};

/// The packages of end-to-end tests.
pub(crate) const END_TO_END: [&str; 2] = ["strongroom-tests", "strongroom-sdk-tests"];
/// The program for the classes of Python's `unittest`. Their names begin with their folder.
const UNITTEST_RUNNER: &str = "unittest_runner";
const CONFIGURATION: &str = ".config/nextest.toml";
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
    /// Whether the profile `default` leaves it out.
    pub(crate) is_slow: bool,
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

/// One call of nextest.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Pass {
    pub(crate) what: &'static str,
    /// Whether it has the profile `full`.
    pub(crate) full: bool,
    pub(crate) portable: bool,
}

/// How a test ended.
#[derive(Debug, Default)]
pub(crate) struct Outcome {
    pub(crate) id: String,
    pub(crate) full: bool,
    pub(crate) portable: bool,
    pub(crate) is_slow: bool,
    pub(crate) passed: bool,
    /// The CPU time of all its processes. A test that was killed has none.
    pub(crate) cpu_seconds: f64,
    /// What it printed, if it failed.
    pub(crate) output: String,
}

/// The last build. Nextest reads its description from files, so the build's environment doesn't reach the tests.
pub(crate) struct Nextest {
    program: PathBuf,
    folder: PathBuf,
}

impl Nextest {
    /// Describes the last build, with or without the program in `tests/sdk`.
    pub(crate) fn new(with_sdk: bool) -> Result<Self, TaskError> {
        let program =
            find().ok_or_else(|| TaskError::new("\nFailed: no test can run without cargo-nextest"))?;
        let nextest = Self { program, folder: create_folder(target().join("nextest"))? };
        let metadata = nextest.write("cargo.json", &metadata()?.to_string())?;
        let mut list = nextest.without_build("list");
        list.args(["--list-type", "binaries-only", "--message-format", "json"]);
        if with_sdk {
            list.args(["--lib", "--bins", "--test", "*"]);
        }
        nextest.write("binaries.json", &output(of_workspace(list.arg("--cargo-metadata").arg(metadata)))?)?;
        // A copy, because any `cargo xtask` in another terminal replaces the original.
        let wrapper = nextest.folder.join(WRAPPER);
        let _ = fs::remove_file(&wrapper);
        fs::copy(target().join("debug/xtask"), &wrapper)
            .map_err(|error| cannot("create", &wrapper, &error))?;
        Ok(nextest)
    }

    /// Returns all tests of the workspace.
    pub(crate) fn list(&self) -> Result<Vec<Test>, TaskError> {
        let list =
            |profile| json(self.command("list").args(["--message-format", "json", "--profile", profile]));
        let listed = list("full")?;
        let default = list("default")?;

        let mut tests = Vec::new();
        for (binary, suite) in listed["rust-suites"].as_object().into_iter().flatten() {
            let package = suite["package-name"].as_str().unwrap_or_default();
            let program = suite["binary-name"].as_str().unwrap_or_default();
            for (name, _) in suite["testcases"].as_object().into_iter().flatten() {
                tests.push(Test {
                    id: id(package, program, name),
                    is_slow: default["rust-suites"][binary]["testcases"][name]["filter-match"]["status"]
                        != "matches",
                    binary: binary.clone(),
                    name: name.clone(),
                });
            }
        }
        Ok(tests)
    }

    /// Runs tests, and returns an outcome for each. One that nextest says nothing of has failed.
    pub(crate) fn run(&self, tests: &[&Test], pass: Pass) -> Result<Vec<Outcome>, TaskError> {
        if tests.is_empty() {
            return Ok(Vec::new());
        }

        let Pass { what, full, portable } = pass;
        announce(what);
        let began = Instant::now();
        let profile = if full { "full" } else { "default" };
        // Most tests wait for much of their time.
        let threads = 2 * thread::available_parallelism().map_or(2, usize::from);
        let mut run = self.command("run");
        run.args(["--profile", profile, "--test-threads", &threads.to_string()]);
        run.arg("--ignore-default-filter").args(filters(tests));
        if tests.len() == 1 {
            run.args(["--success-output", "immediate"]);
        }

        let log = self.write(CPU_LOG, "")?;
        let runner = serde_json::json!([self.folder.join(WRAPPER), cpu_time::TASK, log]);
        run.arg(format!("--config=target.'cfg(all())'.runner={runner}"));
        run.args(["--message-format", "libtest-json", "--message-format-version", "0.1"]);
        run.env("NEXTEST_EXPERIMENTAL_LIBTEST_JSON", "1").env("STRONGROOM_BIN_DIR", target().join("debug"));
        warnings::for_c_and_java(&mut run);
        run.env_remove(PORTABLE).envs(portable.then_some((PORTABLE, "1")));

        let lost = |error| TaskError::new(format!("cannot run cargo-nextest: {error}"));
        let mut child = run.stdin(Stdio::null()).stdout(Stdio::piped()).spawn().map_err(lost)?;
        let mut events = BTreeMap::new();
        for line in BufReader::new(child.stdout.take().expect("a pipe")).lines() {
            events.extend(event(&line.map_err(lost)?).map(|outcome| (outcome.id.clone(), outcome)));
        }
        let status = child.wait().map_err(lost)?;
        took(what, began);
        // The next pass would overwrite it.
        let report = self.folder.join(what.replace(' ', "-")).with_extension("xml");
        let _ = fs::copy(format!("target/nextest/{profile}/junit.xml"), report);

        let log = fs::read_to_string(&log).map_err(|error| cannot("read", &log, &error))?;
        let cpu_times = cpu_time::parse(&log);
        let outcome = |test: &&Test| Outcome {
            cpu_seconds: cpu_times
                .get(&(test.binary.as_str(), test.name.as_str()))
                .copied()
                .unwrap_or_default(),
            id: test.id.clone(),
            full,
            is_slow: test.is_slow,
            portable,
            ..events.remove(&test.id).unwrap_or_default()
        };
        let outcomes: Vec<_> = tests.iter().map(outcome).collect();
        if !status.success() && outcomes.iter().all(|outcome| outcome.passed) {
            return Err(TaskError::new(format!("\nFailed: cargo-nextest ({status})")));
        }
        Ok(outcomes)
    }

    fn without_build(&self, subcommand: &str) -> Command {
        let mut command = without_package_variables(Command::new(&self.program));
        command.args(["nextest", subcommand]);
        command
    }

    fn command(&self, subcommand: &str) -> Command {
        let mut command = self.without_build(subcommand);
        command.arg("--cargo-metadata").arg(self.folder.join("cargo.json"));
        command.arg("--binaries-metadata").arg(self.folder.join("binaries.json"));
        command
    }

    fn write(&self, name: &str, text: &str) -> Result<PathBuf, TaskError> {
        let file = self.folder.join(name);
        write(&file, text)?;
        Ok(file)
    }
}

/// Installs nextest, unless the machine has one that is new enough.
pub(crate) fn install() -> Result<(), TaskError> {
    if find().is_some() {
        return Ok(());
    }
    let Err(error) = system::install(&["python3-venv"]).and_then(|()| conda::NEXTEST.install()) else {
        return Ok(());
    };

    // No test runs without it.
    eprintln!("{error}");
    let mut compile =
        cargo(&["install", "--locked", "--debug", "cargo-nextest", "--version", conda::NEXTEST.release]);
    step("compile cargo-nextest instead", compile.arg("--root").arg(target().join("cargo-nextest")))
}

/// Fails if the configuration names a test that doesn't exist. A renamed one would silently lose its level
/// or its schedule.
pub(crate) fn check_configuration(tests: &[Test]) -> Result<(), TaskError> {
    let text = fs::read_to_string(CONFIGURATION)
        .map_err(|error| cannot("read", Path::new(CONFIGURATION), &error))?;

    for (name, _) in text.split("test(/^").skip(1).filter_map(|rest| rest.split_once("/)")) {
        if !tests.iter().any(|test| test.name.starts_with(name)) {
            return Err(TaskError::new(format!("{CONFIGURATION} lists {name}, but no test has that name")));
        }
    }
    Ok(())
}

/// Returns a nextest of at least the version that the configuration asks for.
fn find() -> Option<PathBuf> {
    let fits =
        |program: &PathBuf| output(Command::new(program).args(["nextest", "show-config", "version"])).is_ok();
    [conda::NEXTEST.program(), "cargo-nextest".into()].into_iter().find(fits)
}

fn id(package: &str, program: &str, name: &str) -> String {
    match program {
        _ if !END_TO_END.contains(&package) => format!("{package} {program} {name}"),
        UNITTEST_RUNNER => name.to_owned(),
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

/// Returns the options that select exactly these tests, one for each program. Their names need no escaping.
fn filters(tests: &[&Test]) -> Vec<String> {
    let mut binaries = BTreeMap::<&str, Vec<&str>>::new();
    for test in tests {
        binaries.entry(&test.binary).or_default().push(&test.name);
    }

    binaries
        .iter()
        .map(|(binary, names)| format!("-Ebinary_id(={binary}) & test(/^({})$/)", names.join("|")))
        .collect()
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
            event(&line("ok", r#""strongroom-tests::unittest_runner$jce::tools::Tools","exec_time":1.5"#)),
            Some(("jce::tools::Tools".to_owned(), true, String::new()))
        );
        assert_eq!(
            event(&line("failed", r#""strongroom-node::keys$a","exec_time":0.5,"stdout":"why""#)),
            Some(("strongroom-node keys a".to_owned(), false, "why".to_owned()))
        );
    }
}
