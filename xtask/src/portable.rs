//! The tests that run a second time, in portable mode: with the code that Windows and macOS use.

use crate::table::any_matches;

/// Patterns as in `table.rs`.
const TESTS: &[&str] =
    &["cluster::failover", "cluster::restart", "command::run", "harness::plans", "strongroom-os"];

/// Those among them that show what only Linux promises.
const ONLY_LINUX: &[&str] = &[];

/// Returns whether a test runs in portable mode, too.
pub(crate) fn runs(id: &str) -> bool {
    any_matches(TESTS, id) && !any_matches(ONLY_LINUX, id)
}

/// Returns all patterns of this file.
pub(crate) fn patterns() -> impl Iterator<Item = &'static str> {
    TESTS.iter().chain(ONLY_LINUX).copied()
}
