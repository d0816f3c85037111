//! `cargo xtask test` and `cargo xtask check`: format, install, build, lint and run the chosen tests.

use std::thread;

use crate::compile::{self, of_workspace};
use crate::needs::{self, Need};
use crate::nextest::{self, Nextest, Outcome, Pass, Test};
use crate::selection::Selection;
use crate::step::{self, TaskError, announce, cargo, output, step};
use crate::{USAGE, budget, changes, comments, failures, lint, portable, system, table, target, warnings};

/// How many of the slowest tests are listed at the end.
const SLOWEST: usize = 10;
/// How often an unexpectedly slow test is measured again before the budget refuses it.
const REPETITIONS: usize = 2;
/// How many of the files that select the whole default level are named.
const NAMED_FILES: usize = 5;
/// The only crate with examples in its documentation; a test in `tests/workspace/tidy.rs` checks that.
const WITH_EXAMPLES: &str = "crates/testkit/";

const PASSES: [Pass; 4] = [
    Pass { what: "tests", full: false, portable: false },
    Pass { what: "tests in portable mode", full: false, portable: true },
    Pass { what: "full tests", full: true, portable: false },
    Pass { what: "full tests in portable mode", full: true, portable: true },
];
const REPETITION: Pass = Pass { what: "measure unexpectedly slow tests again", full: false, portable: false };

/// What a run does.
struct Plan {
    selection: Selection,
    /// Whether it lints Python, Go and shell scripts.
    lint: bool,
    /// Whether it runs the examples in the documentation.
    examples: bool,
    /// Whether it checks the links in the crates' documentation.
    rustdoc: bool,
    /// Whether somebody will soon edit and build again.
    incremental: bool,
}

/// Runs a level, or the tests of some names.
pub(crate) fn test(arguments: &[&str]) -> Result<(), TaskError> {
    let selection = match *arguments {
        [] => Selection::level(false),
        ["--full"] => Selection::level(true),
        ["--since", commit] => {
            let mut selection = affected(&changed_files(Some(commit))?)?;
            selection.add_default_level();
            selection
        }
        [name] if !name.starts_with('-') => Selection::named(name, false),
        [name, "--full"] | ["--full", name] if !name.starts_with('-') => Selection::named(name, true),
        _ => return Err(TaskError::new(USAGE)),
    };
    let whole = selection.has_default_level();
    let rustdoc = whole && !arguments.is_empty();
    run(&Plan { selection, lint: whole, examples: whole, rustdoc, incremental: !whole })
}

/// Runs what the changes since a commit can affect, and the tests that failed last time.
pub(crate) fn check(arguments: &[&str]) -> Result<(), TaskError> {
    let options: Vec<&str> = arguments.iter().copied().filter(|word| *word != "--list").collect();
    let files = match options[..] {
        [] => changed_files(None)?,
        ["--since", commit] => changed_files(Some(commit))?,
        _ => return Err(TaskError::new(USAGE)),
    };
    let mut selection = affected(&files)?;
    for (id, full) in failures::read() {
        eprintln!("Failed last time: {id}");
        selection.add_by_name(&id, full);
    }
    if arguments.contains(&"--list") {
        eprint!("{selection}");
        return Ok(());
    }
    let lint = selection.has_default_level() || files.iter().any(|file| lint::is_checked(file));
    let examples = selection.has_default_level() || files.iter().any(|file| file.starts_with(WITH_EXAMPLES));
    let rustdoc = files.iter().any(|file| file.ends_with(".rs"));
    run(&Plan { selection, lint, examples, rustdoc, incremental: true })
}

/// Installs what a level needs.
pub(crate) fn tools(full: bool) -> Result<(), TaskError> {
    let mut needs = Selection::level(full).needs();
    needs.insert(Need::Linters);
    needs.insert(Need::Debian(&[system::PROTOC]));

    let installed = needs::install(&needs);
    TaskError::all([step("download crates", &mut cargo(&["fetch", "--locked"])), installed])
}

/// Returns the changed files, unless they have comments that are too wide.
fn changed_files(since: Option<&str>) -> Result<Vec<String>, TaskError> {
    let commit = since.map_or_else(changes::base, str::to_owned);
    let files = changes::since(&commit)?;
    announce(&format!("changed files since {commit}: {}", files.len()));
    comments::check(&commit, &files)?;
    Ok(files)
}

fn affected(files: &[String]) -> Result<Selection, TaskError> {
    let (selection, unknown) = Selection::affected(files, &changes::crates()?);
    if !unknown.is_empty() {
        let more = if unknown.len() > NAMED_FILES { " and others" } else { "" };
        let named = unknown[..unknown.len().min(NAMED_FILES)].join(", ");
        eprintln!("The whole default level runs, because xtask/src/table lists no tests for {named}{more}.");
    }
    Ok(selection)
}

/// Runs the plan. Only a failed build keeps the tests from running.
fn run(plan: &Plan) -> Result<(), TaskError> {
    let mut needs = plan.selection.needs();
    if plan.lint {
        needs.insert(Need::Linters);
    }

    let formatted = check_formatting();
    let protoc = system::install(&[system::PROTOC]);
    // Downloads and compilers hardly delay each other.
    let install = || (needs::install(&needs), if plan.lint { lint::run() } else { Ok(()) });
    let ((installed, linted), build) =
        side_by_side(install, || compile::workspace(&needs::targets(&needs), plan.incremental));
    let build = build?;
    // Each of the two keeps one core busy.
    let (packed, documented) = side_by_side(|| needs::pack(&needs), || check_documentation(plan));

    let tested = run_tests(&plan.selection, needs.contains(&Need::SdkTests));
    let namespaces = if tested.is_err() { system::check_namespaces() } else { Ok(()) };

    // What is missing comes last, because it explains the failures before it.
    let checked = TaskError::all([formatted, linted, build.check_warnings(), build.check_size(), documented]);
    TaskError::all([tested, checked, packed, protoc, installed, namespaces])
}

fn check_formatting() -> Result<(), TaskError> {
    if output(&mut cargo(&["fmt", "--version"])).is_err() {
        return warnings::lacks_component("rustfmt");
    }
    warnings::judge(step("formatting", &mut cargo(&["fmt", "--all", "--check"])))
}

fn side_by_side<A: Send, B>(one: impl FnOnce() -> A + Send, other: impl FnOnce() -> B) -> (A, B) {
    thread::scope(|scope| {
        let one = scope.spawn(one);
        let other = other();
        (one.join().expect("a step doesn't panic"), other)
    })
}

fn check_documentation(plan: &Plan) -> Result<(), TaskError> {
    if plan.examples {
        let mut examples = cargo(&["test", "--doc", "--quiet"]);
        step("examples in the documentation", of_workspace(&mut examples))?;
    }
    if plan.rustdoc { compile::check_documentation(&target().join("debug")) } else { Ok(()) }
}

fn run_tests(selection: &Selection, with_sdk: bool) -> Result<(), TaskError> {
    let nextest = Nextest::new(with_sdk)?;
    let tests = nextest.list()?;
    let tables = TaskError::all([
        table::check(&tests, with_sdk, portable::patterns().chain(budget::patterns())),
        nextest::check_configuration(&tests),
        budget::check_listed(&tests),
    ]);

    let mut outcomes = Vec::new();
    for pass in PASSES {
        let is_chosen = |test: &&Test| selection.runs_in_full(&test.id, test.is_slow) == Some(pass.full);
        let mut chosen: Vec<&Test> = tests.iter().filter(is_chosen).collect();
        if pass.portable {
            chosen.retain(|test| portable::runs(&test.id));
        }
        outcomes.extend(nextest.run(&chosen, pass)?);
    }
    if outcomes.is_empty() {
        return Err(TaskError::new(
            "no test at this level matches that name: add --full, or specify a crate, a directory or module in \
             tests/, or the beginning of a test's name",
        ));
    }

    // The search for an RSA key's primes, for one, sometimes takes several times as long as usual.
    for _ in 0..REPETITIONS {
        let slow = budget::Usage::of(&outcomes).unexpectedly_slow();
        let again: Vec<_> = tests.iter().filter(|test| slow.iter().any(|(id, _)| *id == test.id)).collect();
        keep_cheaper(&mut outcomes, nextest.run(&again, REPETITION)?);
    }

    failures::update(&tests, &outcomes)?;
    let left_out = tests.iter().filter(|test| selection.runs_in_full(&test.id, test.is_slow).is_none());
    TaskError::all([conclude(outcomes, left_out.count()), tables])
}

/// Replaces each outcome by its repetition, if that was cheaper or has failed.
fn keep_cheaper(outcomes: &mut [Outcome], repetitions: Vec<Outcome>) {
    for again in repetitions {
        let first = outcomes.iter_mut().find(|first| first.id == again.id).expect("a test that has run");
        if !again.passed || again.cpu_seconds < first.cpu_seconds {
            *first = again;
        }
    }
}

/// Prints the slow tests, the time of each step, what was left out, the budget, and the sum.
fn conclude(mut outcomes: Vec<Outcome>, left_out: usize) -> Result<(), TaskError> {
    outcomes.sort_by(|one, other| other.cpu_seconds.total_cmp(&one.cpu_seconds));
    let list = budget::write_times(&outcomes)?;
    announce(&format!("tests that used the most CPU time ({} lists all tests)", list.display()));
    for outcome in outcomes.iter().take(SLOWEST) {
        eprintln!("{:6.1} s  {}", outcome.cpu_seconds, outcome.id);
    }
    step::print_times();
    if left_out > 0 {
        announce(&format!(
            "skipped {left_out} tests; `cargo xtask test --full` runs them, and adds larger counts and more versions"
        ));
    }

    let usage = budget::Usage::of(&outcomes);
    announce("budget of the default level, in CPU seconds");
    eprint!("{usage}");
    let failed: Vec<&Outcome> = outcomes.iter().filter(|one| !one.passed).collect();
    eprintln!("\n{} passed, {} failed", outcomes.len() - failed.len(), failed.len());
    TaskError::all([usage.check(), report(&failed)])
}

fn report(failed: &[&Outcome]) -> Result<(), TaskError> {
    if failed.is_empty() {
        return Ok(());
    }
    let mut lines = vec!["\nFailed: tests. To rerun them, run `cargo xtask check`.".to_owned()];
    lines.extend(failed.iter().copied().map(failures::summary));
    Err(TaskError::new(lines.join("\n")))
}
