//! `cargo xtask test` and `cargo xtask check`: format, install, build, lint and run the chosen tests.

use std::thread;

use crate::compile::{self, FEATURES, with_lints};
use crate::needs::{self, Need};
use crate::nextest::{Job, Nextest, Outcome, Test};
use crate::selection::Selection;
use crate::step::{self, TaskError, announce, cargo, step};
use crate::table::{self, Level, any_matches};
use crate::{USAGE, changes, failures, lint, portable};

/// How many of the slowest tests are listed at the end.
const SLOWEST: usize = 10;
/// How many of the files that select the whole default level are named.
const NAMED_FILES: usize = 5;
/// The only crate with examples in its documentation; a test in `tests/workspace/tidy.rs` checks that.
const WITH_EXAMPLES: &str = "crates/testkit/";

/// What a run does.
struct Plan {
    selection: Selection,
    /// Whether it lints Python files and shell scripts.
    lint: bool,
    /// Whether it runs the examples in the documentation.
    examples: bool,
    /// Whether somebody will soon edit and build again.
    incremental: bool,
}

/// Runs a level, or the tests of some names.
pub(crate) fn test(arguments: &[&str]) -> Result<(), TaskError> {
    let (options, names): (Vec<&str>, Vec<&str>) = arguments.iter().partition(|word| word.starts_with('-'));
    let full = options.contains(&"--full");
    let selection = match names[..] {
        _ if options.len() > usize::from(full) => return Err(TaskError::new(USAGE)),
        [] => Selection::level(full),
        [name] => Selection::named(name, full),
        _ => return Err(TaskError::new(USAGE)),
    };
    let whole = selection.whole;
    run(&Plan { selection, lint: whole, examples: whole, incremental: !whole })
}

/// Runs what the changes since a commit can affect, and the tests that failed last time.
pub(crate) fn check(since: Option<&str>) -> Result<(), TaskError> {
    let commit = since.map_or_else(changes::base, str::to_owned);
    let files = changes::since(&commit)?;
    announce(&format!("changed files since {commit}: {}", files.len()));
    let (mut selection, unknown) = Selection::affected(&files, &changes::crates()?);
    if !unknown.is_empty() {
        let more = if unknown.len() > NAMED_FILES { " and others" } else { "" };
        let named = unknown[..unknown.len().min(NAMED_FILES)].join(", ");
        eprintln!(
            "The whole default level runs, because xtask/src/table.rs names no tests for {named}{more}."
        );
    }
    for (id, full) in failures::read() {
        eprintln!("Failed last time: {id}");
        selection.add(&id, full);
    }
    let lint = selection.whole || files.iter().any(|file| lint::is_checked(file));
    let examples = selection.whole || files.iter().any(|file| file.starts_with(WITH_EXAMPLES));
    run(&Plan { selection, lint, examples, incremental: true })
}

/// Installs what a level needs.
pub(crate) fn tools(full: bool) -> Result<(), TaskError> {
    let mut needs = Selection::level(full).needs();
    needs.insert(Need::Linters);
    needs::install(&needs)?;
    step("download crates", &mut cargo(&["fetch", "--locked"]))
}

fn run(plan: &Plan) -> Result<(), TaskError> {
    let mut needs = plan.selection.needs();
    needs.extend(plan.lint.then_some(Need::Linters));
    // Not after the build, which takes minutes.
    needs::check(&needs)?;
    step("formatting", &mut cargo(&["fmt", "--all", "--check"]))?;
    needs::install_for_build()?;
    // Downloads and compilers hardly delay each other.
    let install = || needs::install(&needs).and_then(|()| if plan.lint { lint::run() } else { Ok(()) });
    let (installed, built) = side_by_side(install, || compile::workspace(plan.incremental));
    installed.and(built)?;
    // Packing keeps one core busy.
    let (packed, (tests, examples)) =
        side_by_side(|| needs::pack(&needs), || (list(), if plan.examples { examples() } else { Ok(()) }));
    packed?;
    let (nextest, tests) = tests?;

    let job = |test: &Test| Some(Job { full: plan.selection.runs_in_full(&test.id)?, test: test.clone() });
    let jobs: Vec<Job> = tests.iter().filter_map(job).collect();
    if jobs.is_empty() {
        return Err(TaskError::new(format!(
            "no test of this level has that name: add --full, or name a crate, the beginning of a test's name, or one of {}",
            table::subjects().join(", ")
        )));
    }
    let mut outcomes = nextest.run(&jobs, false)?;
    let again: Vec<Job> = jobs.into_iter().filter(|job| portable::runs(&job.test.id)).collect();
    if !again.is_empty() {
        outcomes.extend(nextest.run(&again, true)?);
    }
    failures::update(&tests, &outcomes)?;
    conclude(&plan.selection, outcomes)?;
    // A broken example must not hide what the tests find.
    examples
}

fn side_by_side<A: Send, B>(one: impl FnOnce() -> A + Send, other: impl FnOnce() -> B) -> (A, B) {
    thread::scope(|scope| {
        let (one, other) = (scope.spawn(one), other());
        (one.join().expect("a step doesn't panic"), other)
    })
}

/// Returns all tests. Fails if the table is out of date, since a renamed test would silently change its level.
fn list() -> Result<(Nextest, Vec<Test>), TaskError> {
    let nextest = Nextest::new()?;
    let tests = nextest.list()?;
    if let Some(gone) = table::patterns()
        .chain(portable::patterns())
        .find(|pattern| !tests.iter().any(|test| table::matches(pattern, &test.id)))
    {
        return Err(TaskError::new(format!(
            "no test is called {gone}, which xtask/src/table.rs or portable.rs lists"
        )));
    }
    let is_listed = |id: &str| table::TABLE.iter().any(|group| any_matches(group.tests, id));
    if let Some(new) = tests.iter().find(|test| test.is_end_to_end() && !is_listed(&test.id)) {
        return Err(TaskError::new(format!("the test {} needs a group in xtask/src/table.rs", new.id)));
    }
    Ok((nextest, tests))
}

fn examples() -> Result<(), TaskError> {
    step(
        "examples in the documentation",
        with_lints(cargo(&["test", "--workspace", "--doc", "--quiet"]).args(FEATURES)),
    )
}

/// Prints the slow tests, what was left out, the time of each step, and the sum.
fn conclude(selection: &Selection, mut outcomes: Vec<Outcome>) -> Result<(), TaskError> {
    outcomes.sort_by(|one, other| other.seconds.total_cmp(&one.seconds));
    announce("slowest tests");
    for outcome in outcomes.iter().take(SLOWEST) {
        eprintln!("{:6.1} s  {}", outcome.seconds, outcome.id);
    }
    step::print_times();
    let mut left_out = selection.left_out().peekable();
    if left_out.peek().is_some() {
        announce("left to `cargo xtask test --full`");
    }
    for group in left_out {
        if let Level::Full(what) | Level::Larger(what) = group.level {
            eprintln!("{}: {what}", group.subject);
        }
    }
    let failed: Vec<_> = outcomes.iter().filter(|one| !one.passed).map(failures::summary).collect();
    eprintln!("\n{} passed, {} failed", outcomes.len() - failed.len(), failed.len());
    if failed.is_empty() {
        return Ok(());
    }
    Err(TaskError::new(format!("\nFailed: tests; `cargo xtask check` repeats them\n{}", failed.join("\n"))))
}
