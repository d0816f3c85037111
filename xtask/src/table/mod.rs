//! Which tests belong to which level, what they need, and which files they cover.
//!
//! A pattern names tests by the beginning of their ID: `aws` and `aws::kms::keys` for end-to-end tests, and
//! `strongroom-node` or `strongroom-node sharing` for a crate and one of its test programs. The class `Plans`
//! in `tests/explore/test_options.py` is `explore::options::Plans`. The tests of a crate need no group. They
//! belong to the default level, and run when the crate or one of its direct dependencies changes.
//!
//! A file that no group of the default level covers selects that whole level. So the crates that every test
//! depends on, such as `crates/node/`, stand only in groups of other levels.

mod groups;
mod schedule;

use crate::needs::Need;
use crate::nextest::Test;
use crate::step::TaskError;
pub(crate) use groups::{LINTS, groups};
pub(crate) use schedule::{ALONE, FIRST, QUIET, VERY_LONG};

/// Tests with the same level, needs and paths. A test can be in several groups.
#[derive(Debug)]
pub(crate) struct Group {
    /// The name for `cargo xtask test NAME`.
    pub(crate) subject: &'static str,
    pub(crate) level: Level,
    /// Patterns of the tests.
    pub(crate) tests: &'static [&'static str],
    /// A group of another level names only what it needs beyond the default group of its tests.
    pub(crate) needs: &'static [Need],
    /// The files whose change selects the group: by the beginning of their path, or after `*` by its end. A
    /// file in `tests/` also selects the tests of its own folder.
    pub(crate) paths: &'static [&'static str],
}

/// When the tests of a group run. The text tells what the default level leaves out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Level {
    /// At both levels, unless a group with [`Level::Slow`] or [`Level::Full`] has them too.
    Default,
    /// At the full level, and whenever they are asked for: by a subject, a crate, a name, or the paths of any
    /// group that has them.
    Slow(&'static str),
    /// At both levels. At the full one they find `STRONGROOM_TEST_FULL`, and use larger counts or more
    /// versions.
    Larger(&'static str),
    /// Only at the full level, and for the paths of this group.
    Full(&'static str),
}

/// The test program that only some runs build.
const SDK: &str = "sdk";

impl Level {
    /// Returns whether its tests run with the counts and versions of the full level.
    pub(crate) fn is_full(self) -> bool {
        matches!(self, Self::Larger(_) | Self::Full(_))
    }
}

/// Returns whether a test is in a group whose level meets a condition.
pub(crate) fn has_level(id: &str, condition: impl Fn(Level) -> bool) -> bool {
    groups().any(|group| condition(group.level) && any_matches(group.tests, id))
}

/// Returns whether the default level has a test.
pub(crate) fn is_default(id: &str) -> bool {
    !has_level(id, |level| matches!(level, Level::Slow(_) | Level::Full(_)))
}

/// Fails if the table or the `further` patterns are out of date, since a renamed test would silently change
/// its level. Patterns for `tests/sdk` count only if that program was built.
pub(crate) fn check(
    tests: &[Test],
    with_sdk: bool,
    further: impl Iterator<Item = &'static str>,
) -> Result<(), TaskError> {
    let exists = |pattern: &str| tests.iter().any(|test| matches(pattern, &test.id));
    let is_built = |pattern: &str| with_sdk || !matches(SDK, pattern);
    if let Some(gone) = patterns().chain(further).find(|pattern| is_built(pattern) && !exists(pattern)) {
        return Err(TaskError::new(format!(
            "no test is called {gone}, which xtask/src/table, budget or portable.rs lists"
        )));
    }
    if let Some(new) = tests.iter().find(|test| test.is_end_to_end() && !has_level(&test.id, |_| true)) {
        return Err(TaskError::new(format!("the test {} needs a group in xtask/src/table/groups/", new.id)));
    }
    Ok(())
}

/// Returns whether a pattern names a test. Only one with `::` may end within a word, so that `strongroom`
/// isn't `strongroom-node`.
pub(crate) fn matches(pattern: &str, id: &str) -> bool {
    id.strip_prefix(pattern)
        .is_some_and(|rest| pattern.contains("::") || rest.is_empty() || rest.starts_with([' ', ':']))
}

pub(crate) fn any_matches(patterns: impl IntoIterator<Item = impl AsRef<str>>, id: &str) -> bool {
    patterns.into_iter().any(|pattern| matches(pattern.as_ref(), id))
}

/// Returns all patterns of the table.
pub(crate) fn patterns() -> impl Iterator<Item = &'static str> {
    groups().map(|group| group.tests).chain([ALONE, QUIET, FIRST, VERY_LONG]).flatten().copied()
}

/// Returns the subjects in alphabetical order.
pub(crate) fn subjects() -> Vec<&'static str> {
    let subjects: std::collections::BTreeSet<_> = groups().map(|group| group.subject).collect();
    subjects.into_iter().collect()
}
