//! What tests need, and which files they cover. `.config/nextest.toml` says which of them are slow.
//!
//! A pattern is the beginning of a test's ID: `aws` and `aws::kms::keys` for end-to-end tests, and
//! `strongroom-node` or `strongroom-node sharing` for a crate and one of its test programs. The class `Plans`
//! in `tests/explore/test_options.py` is `explore::options::Plans`.

mod folders;
mod slowest;

use crate::needs::Need;
use crate::nextest::Test;
use crate::step::TaskError;
pub(crate) use folders::{CORE, DOCS, FOLDERS};
pub(crate) use slowest::LINTS;
use slowest::{LARGER, ONLY_FULL, SLOW};

/// Tests with the same needs, which the same files can break.
#[derive(Debug)]
pub(crate) struct Row {
    /// Patterns of the tests.
    pub(crate) tests: &'static [&'static str],
    pub(crate) needs: &'static [Need],
    /// The files whose change selects them: by the beginning of their path, or after `*` by its end.
    pub(crate) paths: &'static [&'static str],
}

/// How much runs of the tests that a pattern names.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Level {
    /// Those in nextest's profile `default`.
    Default,
    /// Also the slow ones, except [`ONLY_FULL`].
    Slow,
    /// All, and [`LARGER`] with all counts and versions.
    Full,
}

/// The test program that only some runs build.
const SDK: &str = "sdk";

/// Returns all rows, each with the level from which its needs count.
pub(crate) fn rows() -> impl Iterator<Item = (&'static Row, Level)> {
    [(FOLDERS, Level::Default), (SLOW, Level::Slow), (LARGER, Level::Full), (ONLY_FULL, Level::Full)]
        .into_iter()
        .flat_map(|(rows, level)| rows.iter().map(move |row| (row, level)))
}

pub(crate) fn is_larger(id: &str) -> bool {
    has(LARGER, id)
}

pub(crate) fn is_only_full(id: &str) -> bool {
    has(ONLY_FULL, id)
}

/// Fails if the table or the `further` patterns are out of date. Patterns for `tests/sdk` count only if that
/// program was built.
pub(crate) fn check(
    tests: &[Test],
    with_sdk: bool,
    further: impl Iterator<Item = &'static str>,
) -> Result<(), TaskError> {
    for pattern in rows().flat_map(|(row, _)| row.tests).copied().chain(further) {
        let is_built = with_sdk || !matches(SDK, pattern);
        if is_built && !tests.iter().any(|test| matches(pattern, &test.id)) {
            return Err(TaskError::new(format!(
                "no test is called {pattern}, which xtask/src/table, budget or portable.rs lists"
            )));
        }
    }

    for test in tests {
        let id = &test.id;
        if test.is_end_to_end() && !has(FOLDERS, id) {
            return Err(TaskError::new(format!("the test {id} needs a row in xtask/src/table/folders.rs")));
        }
        if !test.is_slow && is_only_full(id) {
            return Err(TaskError::new(format!("the test {id} must be slow in .config/nextest.toml")));
        }
    }
    Ok(())
}

/// Returns whether a pattern names a test. Only one with `::` may end within a word, so that `strongroom`
/// isn't `strongroom-node`. The empty one names all.
pub(crate) fn matches(pattern: &str, id: &str) -> bool {
    let Some(rest) = id.strip_prefix(pattern) else { return false };
    pattern.is_empty() || pattern.contains("::") || rest.is_empty() || rest.starts_with([' ', ':'])
}

pub(crate) fn any_matches(patterns: &[&str], id: &str) -> bool {
    patterns.iter().any(|pattern| matches(pattern, id))
}

fn has(rows: &[Row], id: &str) -> bool {
    rows.iter().any(|row| any_matches(row.tests, id))
}
