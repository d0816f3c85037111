//! The tests that failed when they last ran, and why. `cargo xtask check` repeats them.

use std::fs;
use std::path::PathBuf;

use crate::nextest::{Outcome, Test};
use crate::step::{TaskError, cannot};
use crate::target;

/// The limits of a failure's summary.
const LINES: usize = 6;
const COLUMNS: usize = 300;

/// Returns a failed test's ID, and the lines of its output that say why: those of a panic, or of an exception in Python.
/// A CI often shows only the end of a log.
pub(crate) fn summary(failed: &Outcome) -> String {
    let mut is_in_exception = false;
    let mut is_panic_message = false;
    let is_reason = |line: &&str| {
        let is_panic = line.contains(" panicked at ");
        // A traceback ends with its only line that isn't indented.
        let ends_exception = is_in_exception && !line.starts_with(' ');
        is_in_exception = line.starts_with("Traceback ") || (is_in_exception && !ends_exception);
        let is_heading = line.starts_with("FAIL: ") || line.starts_with("ERROR: ");
        std::mem::replace(&mut is_panic_message, is_panic) || is_panic || is_heading || ends_exception
    };
    let reasons = failed.output.lines().filter(is_reason).take(LINES);
    let mode = if failed.portable { ", in portable mode" } else { "" };
    reasons.fold(format!("  {}{mode}", failed.id), |all, line| format!("{all}\n      {line:.COLUMNS$}"))
}

/// Returns the ID of each test, and whether it failed at the full level.
pub(crate) fn read() -> Vec<(String, bool)> {
    let text = fs::read_to_string(file()).unwrap_or_default();
    let entries = text.lines().filter_map(|line| line.split_once(' '));
    entries.map(|(level, id)| (id.to_owned(), level == "full")).collect()
}

/// Records a run. `tests` are all that exist.
pub(crate) fn update(tests: &[Test], outcomes: &[Outcome]) -> Result<(), TaskError> {
    let mut failures = read();
    failures.retain(|(id, _)| tests.iter().any(|test| test.id == *id));
    let line = |(id, full): &(String, bool)| format!("{} {id}\n", if *full { "full" } else { "default" });
    let text: String = after(failures, outcomes).iter().map(line).collect();
    fs::write(file(), text).map_err(|error| cannot("write", &file(), &error))
}

fn after(mut failures: Vec<(String, bool)>, outcomes: &[Outcome]) -> Vec<(String, bool)> {
    // A run at the default level says nothing of a failure at the full one.
    failures.retain(|(id, full)| !outcomes.iter().any(|outcome| outcome.id == *id && outcome.full >= *full));
    failures.extend(outcomes.iter().filter(|one| !one.passed).map(|one| (one.id.clone(), one.full)));
    failures
}

fn file() -> PathBuf {
    target().join("failed-tests.txt")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn summary_names_panics_and_exceptions() {
        let reasons =
            ["thread 'a' panicked at a.rs:1:2:", "`python` failed", "ERROR: test_b", "TimeoutError: 60 s"];
        let [panic, message, heading, exception] = reasons;
        let output = format!(
            "running 1 test\n{panic}\n{message}\ntest_b ... ERROR\n{heading}\n---\nTraceback (most recent call last):\n  \
             File \"b.py\"\n    wait()\n{exception}\n\nRan 1 test\n"
        );
        let failed = Outcome { id: "a".to_owned(), output, ..Outcome::default() };
        assert_eq!(summary(&failed), format!("  a\n      {}", reasons.join("\n      ")));
    }

    #[test]
    fn failure_stays_until_it_passes_at_its_level() {
        let entries =
            |all: &[(&str, bool)]| all.iter().map(|&(id, full)| (id.to_owned(), full)).collect::<Vec<_>>();
        let outcome =
            |id: &str, full, passed| Outcome { id: id.to_owned(), full, passed, ..Outcome::default() };
        let before =
            entries(&[("not run", false), ("passes", false), ("only full", true), ("in full", true)]);
        let outcomes = [
            outcome("passes", false, true),
            outcome("only full", false, true),
            outcome("in full", true, true),
            outcome("new", false, false),
        ];
        assert_eq!(
            after(before, &outcomes),
            entries(&[("not run", false), ("only full", true), ("new", false)])
        );
    }
}
