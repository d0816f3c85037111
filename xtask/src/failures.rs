//! The tests that failed when they last ran. `cargo xtask check` repeats them.

use std::fs;
use std::path::PathBuf;

use crate::nextest::{Outcome, Test};
use crate::step::{Failure, cannot};
use crate::target;

/// Returns the ID of each test, and whether it failed at the full level.
pub(crate) fn read() -> Vec<(String, bool)> {
    let text = fs::read_to_string(file()).unwrap_or_default();
    let entries = text.lines().filter_map(|line| line.split_once(' '));
    entries.map(|(level, id)| (id.to_owned(), level == "full")).collect()
}

/// Records a run. `tests` are all that exist.
pub(crate) fn update(tests: &[Test], outcomes: &[Outcome]) -> Result<(), Failure> {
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
    fn failure_stays_until_it_passes_at_its_level() {
        let entries =
            |all: &[(&str, bool)]| all.iter().map(|&(id, full)| (id.to_owned(), full)).collect::<Vec<_>>();
        let outcome = |id: &str, full, passed| Outcome { id: id.to_owned(), full, passed, seconds: 0.0 };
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
