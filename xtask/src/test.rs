//! `cargo xtask test`: everything that has to hold, as a machine with nothing but Rust can check it.

use std::process::Command;
use std::thread;

use crate::compile::{FEATURES, TestProgram, compile, with_lints};
use crate::packages;
use crate::runner::{self, Job, Kind};
use crate::selection::{self, END_TO_END, Selection};
use crate::step::{Failure, cargo, output, step};
use crate::{conda, dist, lint, suites, target};

/// Tests that measure time or fill all cores, by the beginnings of their names. They run one by one, after the others.
const ALONE: &[&str] = &[
    "attacks::a_hidden_handle_takes_as_long_as_none",
    "durability::kill",
    "failover::blackout",
    "failover::membership::a_node_that_is_added_gets_calls_within_a_second",
    "failover::retries::a_node_that_hangs_is_given_up_after_the_time_that_the_file_allows",
    "several_machines::failures",
    "several_machines::figures",
    "several_machines::logouts",
    "shared_memory::a_host_that_puts_its_own_descriptors_in_the_place_of_ours_keeps_them_and_calls_go_on",
    "strongroom-crypto contract",
    "strongroom-node sharing",
    "threads::c_finalize_while_others_are_in_calls_ends_their_sessions_and_nothing_else",
];

/// Long tests that only compute, and pass however long they wait for a core. They use the time in which the others wait.
const BACKGROUND: &[&str] =
    &["strongroom-cluster simulator", "strongroom-crypto quantum", "strongroom-crypto strongroom_crypto"];

/// Long tests that would start last by their names. They start first, so that the other cores don't wait for them at the end.
const FIRST: &[&str] = &["wycheproof::"];

/// Installs what most tests need.
fn tools() -> Result<(), Failure> {
    packages::install(packages::ETCD)?;
    packages::install(packages::QUICKSTART)?;
    packages::install(packages::TESTS)?;
    packages::unpack_prometheus()?;
    packages::install_python()?;
    conda::install()?;
    packages::install_node()?;
    packages::make_system()
}

/// Installs what all tests need.
pub(crate) fn all_tools() -> Result<(), Failure> {
    tools()?;
    suites::install_python()?;
    suites::install_rust()
}

/// Checks, builds and tests the workspace. Only a failure of an example in the documentation lets the tests run.
pub(crate) fn run() -> Result<(), Failure> {
    step("formatting", &mut cargo(&["fmt", "--all", "--check"]))?;
    // Not after the build, which takes minutes.
    packages::check(packages::TESTS)?;
    packages::install(packages::ETCD)?;
    // Downloads and compilers hardly delay each other.
    let (tools, programs) = thread::scope(|scope| {
        let tools = scope.spawn(|| {
            tools()?;
            lint::run()?;
            suites::install_python()?;
            dist::install_packers()
        });
        let programs = compile(&[&["--workspace", "--all-targets"], FEATURES].concat());
        (tools.join().expect("installing doesn't panic"), programs)
    });
    tools?;
    let programs = programs?;
    // Packing keeps one core busy.
    let (packages, suites, examples) = thread::scope(|scope| {
        let packages = scope.spawn(|| dist::of_binaries(&target().join("debug")));
        let (suites, examples) = (suites::install_rust(), examples());
        (packages.join().expect("packing doesn't panic"), suites, examples)
    });
    packages?;
    suites?;
    let jobs = jobs(&programs, "")?;
    let mut listed = ALONE.iter().chain(BACKGROUND).chain(FIRST);
    if let Some(unknown) = listed.find(|name| !jobs.iter().any(|job| job.name.starts_with(*name))) {
        return Err(Failure::new(format!("no test is called {unknown}, which xtask/src/test.rs lists")));
    }
    runner::run(jobs)?;
    // A broken example must not hide what the tests find.
    examples
}

/// Runs the examples in the documentation.
fn examples() -> Result<(), Failure> {
    step(
        "examples in the documentation",
        with_lints(cargo(&["test", "--workspace", "--doc", "--quiet"]).args(FEATURES)),
    )
}

/// Builds and runs the tests of one crate, or the end-to-end tests whose names begin so, such as those of a client.
pub(crate) fn run_some(name: &str) -> Result<(), Failure> {
    if name.starts_with("suites") {
        all_tools()?
    } else {
        tools()?
    }
    let Selection { arguments, package } = selection::find(name)?;
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let mut programs = compile(&arguments)?;
    programs.retain(|program| program.package == package);
    let jobs = jobs(&programs, if package == END_TO_END { name } else { "" })?;
    let has = |module: &str| jobs.iter().any(|job| job.name.starts_with(module));
    if has("kits::") || has("packages::") {
        dist::of_binaries(&target().join("debug"))?;
    } else if has("cloudhsm_jce::") || package == "strongroom-jce" {
        dist::only_java_provider(&target().join("debug"))?;
    }
    runner::run(jobs)
}

/// What there is to run of some programs. Each end-to-end test whose name begins so gets a process of its own. Those of other
/// packages share one for each program, since most take no time.
fn jobs(programs: &[TestProgram], name: &str) -> Result<Vec<Job>, Failure> {
    let mut jobs = Vec::new();
    for program in programs {
        if program.package != END_TO_END {
            jobs.push(job(format!("{} {}", program.package, program.name), program, &[]));
            continue;
        }
        let listed = output(program.command().args(["--list", "--format", "terse"]))?;
        let tests = listed.lines().filter_map(|line| line.strip_suffix(": test"));
        let wanted = tests.filter(|test| program.name == name || test.starts_with(name));
        jobs.extend(wanted.map(|test| job(test.to_owned(), program, &[test, "--exact"])));
    }
    jobs.sort_by_key(|job| !FIRST.iter().any(|beginning| job.name.starts_with(beginning)));
    Ok(jobs)
}

fn job(name: String, program: &TestProgram, arguments: &[&str]) -> Job {
    let is_in = |list: &[&str]| list.iter().any(|beginning| name.starts_with(beginning));
    let (kind, mut command) = if is_in(BACKGROUND) {
        (Kind::Background, program.command_with_low_priority())
    } else {
        (if is_in(ALONE) { Kind::Alone } else { Kind::Ordinary }, program.command())
    };
    command.args(arguments);
    Job { name, command, kind }
}

impl TestProgram {
    /// The program as cargo would run it.
    fn command(&self) -> Command {
        self.in_its_folder(Command::new(&self.path))
    }

    fn command_with_low_priority(&self) -> Command {
        let mut nice = Command::new("nice");
        nice.args(["-n", "19"]).arg(&self.path);
        self.in_its_folder(nice)
    }

    fn in_its_folder(&self, mut command: Command) -> Command {
        command.current_dir(&self.folder).env("CARGO_MANIFEST_DIR", &self.folder);
        command
    }
}
