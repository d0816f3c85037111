//! Compares the CPU time of the default level's tests with their allowances.
//!
//! Other load changes CPU time far less than wall time. The machine's speed cancels out, because all times
//! are divided by how much longer than listed the known slow tests took in the same run.

mod allowances;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::{fmt, fs};

use crate::nextest::{Outcome, Test};
use crate::step::{TaskError, cannot};
use crate::table::{any_matches, matches};
use crate::target;
use allowances::{ALLOWANCES, Allowance, PORTABLE, SLOW_TESTS};

/// The most seconds of a test that [`SLOW_TESTS`] doesn't list. It's twice the cost from which tests should
/// be listed or leave the level, so that noise fails no run.
const MAX_UNLISTED: f64 = 10.0;
/// The factors by which noise may take one group, and all together, beyond the allowance.
const GROUP_TOLERANCE: f64 = 1.5;
const TOTAL_TOLERANCE: f64 = 1.25;
/// How many known slow tests a run needs to tell the machine's speed.
const MIN_SAMPLES: usize = 5;
/// A faster machine counts as having this slowdown, since tests that run for a fixed time gain nothing there.
const MIN_SLOWDOWN: f64 = 0.7;

/// What a run has used of the budget.
#[derive(Debug)]
pub(crate) struct Usage {
    /// How many times as long as the reference machine this one took, if the run can tell.
    slowdown: Option<f64>,
    /// The seconds on the reference machine, by the name of the allowance.
    used: BTreeMap<&'static str, f64>,
    /// The IDs and such seconds of the tests that [`SLOW_TESTS`] doesn't list.
    unlisted: Vec<(String, f64)>,
}

impl Usage {
    /// Adds up the tests that have passed, as far as they ran as at the default level.
    pub(crate) fn of(outcomes: &[Outcome]) -> Self {
        let counts = |one: &&Outcome| one.passed && !one.full && !one.is_slow;
        let outcomes: Vec<&Outcome> = outcomes.iter().filter(counts).collect();
        let slowdown = slowdown(&outcomes);
        let mut usage = Self { slowdown, used: BTreeMap::new(), unlisted: Vec::new() };
        for outcome in outcomes {
            let seconds = outcome.cpu_seconds / slowdown.unwrap_or(1.0);
            *usage.used.entry(allowance_of(outcome).name).or_default() += seconds;
            if !outcome.portable && listed_seconds(&outcome.id).is_none() {
                usage.unlisted.push((outcome.id.clone(), seconds));
            }
        }
        usage
    }

    /// Returns the ID and seconds of each test that is slow without an allowance of its own.
    pub(crate) fn unexpectedly_slow(&self) -> Vec<(String, f64)> {
        let is_slow = |(_, seconds): &&(String, f64)| self.slowdown.is_some() && *seconds > MAX_UNLISTED;
        self.unlisted.iter().filter(is_slow).cloned().collect()
    }

    /// Fails if a test, a group or the sum is beyond its limit.
    pub(crate) fn check(&self) -> Result<(), TaskError> {
        if self.slowdown.is_none() {
            return Ok(());
        }
        let mut excesses = Vec::new();
        for (id, seconds) in self.unexpectedly_slow() {
            excesses.push(format!(
                "  the test {id} took {seconds:.1} s, but the limit for unlisted tests is {MAX_UNLISTED} s"
            ));
        }
        for (name, used, allowed) in self.rows() {
            let tolerance = if name == TOTAL { TOTAL_TOLERANCE } else { GROUP_TOLERANCE };
            if used > allowed * tolerance {
                excesses.push(format!(
                    "  the tests of `{name}` took {used:.0} s, but their allowance is {allowed} s"
                ));
            }
        }
        if excesses.is_empty() {
            return Ok(());
        }
        Err(TaskError::new(format!(
            "\nFailed: budget\n{}\nMake the tests cheaper, list them as slow in .config/nextest.toml, \
             or take the seconds from another group in xtask/src/budget/allowances.rs.",
            excesses.join("\n")
        )))
    }

    /// Returns the name, use and allowance of each group that has run, and of all groups together.
    fn rows(&self) -> Vec<(&'static str, f64, f64)> {
        let row =
            |group: &Allowance| Some((group.name, *self.used.get(group.name)?, f64::from(group.seconds)));
        let mut rows: Vec<_> = ALLOWANCES.iter().filter_map(row).collect();
        rows.push((TOTAL, self.used.values().fold(0.0, |sum, used| sum + used), f64::from(allowances::SUM)));
        rows
    }
}

/// The name of the row for all groups together.
const TOTAL: &str = "all groups";

impl fmt::Display for Usage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{:12} {:>9} {:>6}", "", "allowance", "used")?;
        for (name, used, allowed) in self.rows() {
            writeln!(f, "{name:12} {allowed:9} {used:6.0}")?;
        }
        match self.slowdown {
            Some(slowdown) => {
                writeln!(f, "Times are divided by {slowdown:.2} to adjust for this machine's speed.")
            }
            None => writeln!(f, "Not checked: too few slow tests ran to estimate this machine's speed."),
        }
    }
}

/// Returns all patterns of the budget.
pub(crate) fn patterns() -> impl Iterator<Item = &'static str> {
    let groups = ALLOWANCES.iter().flat_map(|group| group.tests).copied();
    groups.chain(SLOW_TESTS.iter().map(|(pattern, _)| *pattern))
}

/// Fails if a test has an allowance of its own, but isn't in the default level.
pub(crate) fn check_listed(tests: &[Test]) -> Result<(), TaskError> {
    match tests.iter().find(|test| test.is_slow && listed_seconds(&test.id).is_some()) {
        Some(test) => Err(TaskError::new(format!(
            "SLOW_TESTS lists {}, so the default level must include that test",
            test.id
        ))),
        None => Ok(()),
    }
}

/// Writes the CPU time of each test into a file, and returns its path.
pub(crate) fn write_times(outcomes: &[Outcome]) -> Result<PathBuf, TaskError> {
    let file = target().join("test-times.txt");
    let line = |one: &Outcome| {
        let full = if one.full { " (full)" } else { "" };
        let portable = if one.portable { " (portable)" } else { "" };
        format!("{:7.2} {}{full}{portable}\n", one.cpu_seconds, one.id)
    };
    fs::write(&file, outcomes.iter().map(line).collect::<String>())
        .map_err(|error| cannot("write", &file, &error))?;
    Ok(file)
}

/// Returns the median ratio of measured to listed time.
fn slowdown(outcomes: &[&Outcome]) -> Option<f64> {
    let ratio = |one: &&Outcome| Some(one.cpu_seconds / listed_seconds(&one.id)?);
    let mut ratios: Vec<f64> = outcomes.iter().filter(|one| !one.portable).filter_map(ratio).collect();
    ratios.sort_by(f64::total_cmp);
    (ratios.len() >= MIN_SAMPLES).then(|| ratios[ratios.len() / 2].max(MIN_SLOWDOWN))
}

fn listed_seconds(id: &str) -> Option<f64> {
    SLOW_TESTS.iter().find(|(pattern, _)| matches(pattern, id)).map(|(_, seconds)| f64::from(*seconds))
}

fn allowance_of(outcome: &Outcome) -> &'static Allowance {
    let is_its = |group: &&Allowance| {
        if outcome.portable { group.name == PORTABLE } else { any_matches(group.tests, &outcome.id) }
    };
    ALLOWANCES.iter().find(is_its).or(ALLOWANCES.last()).expect("an allowance")
}

#[cfg(test)]
mod tests;
