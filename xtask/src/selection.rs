//! Which tests a run has, by the table: those of a level, of a name, or of changed files.

use std::collections::BTreeSet;
use std::fmt;

use crate::changes::Crate;
use crate::needs::Need;
use crate::root;
use crate::table::{Group, LINTS, Level, any_matches, groups, has_level, is_default, matches};

/// The tests that any file can break.
const ALWAYS: [&str; 2] = ["workspace::layers", "workspace::tidy"];

/// The chosen tests.
#[derive(Debug, Default)]
pub(crate) struct Selection {
    /// Whether it has the whole default level.
    pub(crate) whole: bool,
    /// Patterns of tests to run with the counts of the default level, slow ones too.
    default: BTreeSet<String>,
    /// Patterns of tests to run at the full level.
    full: BTreeSet<String>,
    /// What is only compiled and linted.
    lints: BTreeSet<Need>,
}

impl Selection {
    /// Chooses a whole level.
    pub(crate) fn level(full: bool) -> Self {
        let mut selection = Self { whole: true, ..Self::default() };
        if full {
            for group in groups() {
                selection.add_group(group);
            }
            selection.lints.extend(LINTS.iter().map(|(need, _)| need));
        }
        selection
    }

    /// Chooses the tests of a subject, of a crate, and those whose names begin so.
    pub(crate) fn named(name: &str, full: bool) -> Self {
        let mut selection = Self::default();
        let of_subject = groups().filter(|group| group.subject == name).flat_map(|group| group.tests);
        let crates =
            ["strongroom", "strongroom-aws", "strongroom-daemon"].map(|prefix| format!("{prefix}-{name}"));
        for pattern in of_subject.copied().chain([name]).chain(crates.iter().map(String::as_str)) {
            // Whoever names a test that only the full level has wants to run it.
            selection.add(pattern, full || (pattern == name && name.contains("::") && is_only_full(name)));
        }
        selection
    }

    /// Chooses the tests that changed files can affect, and returns the files that the table doesn't know.
    pub(crate) fn affected<'a>(files: &'a [String], crates: &[Crate]) -> (Self, Vec<&'a str>) {
        let mut selection = Self::default();
        for pattern in ALWAYS {
            selection.add(pattern, false);
        }
        let unknown: Vec<_> =
            files.iter().map(String::as_str).filter(|file| !selection.add_file(file, crates)).collect();
        selection.whole = !unknown.is_empty();
        (selection, unknown)
    }

    /// Adds the tests of a pattern.
    pub(crate) fn add(&mut self, pattern: &str, full: bool) {
        if full { &mut self.full } else { &mut self.default }.insert(pattern.to_owned());
    }

    /// Returns whether a test runs at the full level, or `None` if it doesn't run.
    pub(crate) fn runs_in_full(&self, test: &str) -> Option<bool> {
        if any_matches(&self.full, test) {
            // So that `check` doesn't repeat a failed test of the default level with the needs of the full one.
            return Some(has_level(test, Level::is_full));
        }
        let is_asked_for = any_matches(&self.default, test) && !is_only_full(test);
        (is_asked_for || (self.whole && is_default(test))).then_some(false)
    }

    /// Returns what the chosen tests need.
    pub(crate) fn needs(&self) -> BTreeSet<Need> {
        let of_groups = groups().filter(|group| self.runs(group)).flat_map(|group| group.needs);
        of_groups.chain(&self.lints).copied().collect()
    }

    /// Returns the groups beyond the default level that concern the chosen tests, and don't run.
    pub(crate) fn left_out(&self) -> impl Iterator<Item = &'static Group> {
        groups().filter(|group| (self.whole || overlaps(&self.default, group)) && !self.runs(group))
    }

    /// Returns whether some tests of a group run at its level.
    fn runs(&self, group: &Group) -> bool {
        overlaps(&self.full, group)
            || (!group.level.is_full() && overlaps(&self.default, group))
            || (self.whole && group.level == Level::Default)
    }

    fn add_group(&mut self, group: &Group) {
        for pattern in group.tests {
            self.add(pattern, group.level.is_full());
        }
    }

    /// Adds the tests that a file can affect. Returns whether they are known.
    fn add_file(&mut self, file: &str, crates: &[Crate]) -> bool {
        let mut is_known = false;
        for group in groups().filter(|group| group.paths.iter().any(|path| covers(path, file))) {
            self.add_group(group);
            // Other levels only add to the tests of a file.
            is_known |= group.level == Level::Default;
        }
        let linted = LINTS.iter().filter(|(_, paths)| paths.iter().any(|path| covers(path, file)));
        self.lints.extend(linted.map(|(need, _)| need));
        if let Some(pattern) = end_to_end_tests_of(file) {
            self.add(&pattern, false);
            is_known = true;
        }
        for changed in crates.iter().filter(|one| file.starts_with(&one.folder)) {
            self.add(&changed.name, false);
            let inner = &file[changed.folder.len()..];
            if ["tests/", "examples/", "benches/"].iter().any(|folder| inner.starts_with(folder)) {
                return true;
            }
            for dependent in crates.iter().filter(|other| other.dependencies.contains(&changed.name)) {
                self.add(&dependent.name, false);
            }
        }
        is_known
    }
}

impl fmt::Display for Selection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.whole {
            writeln!(f, "the default level")?;
        }
        for pattern in self.default.difference(&self.full) {
            writeln!(f, "{pattern}")?;
        }
        for pattern in &self.full {
            writeln!(f, "{pattern} (full)")?;
        }
        Ok(())
    }
}

/// Returns whether a path of the table stands for a file: `*.md` by its end, any other by its beginning.
pub(crate) fn covers(path: &str, file: &str) -> bool {
    path.strip_prefix('*').map_or_else(|| file.starts_with(path), |end| file.ends_with(end))
}

/// Returns the pattern for the tests that a file in `tests/` belongs to: those of its module, or else those
/// of its folder.
fn end_to_end_tests_of(file: &str) -> Option<String> {
    let (folder, rest) = file.strip_prefix("tests/")?.split_once('/')?;
    if !groups().flat_map(|group| group.tests).any(|pattern| matches(folder, pattern)) {
        return None;
    }
    let first = rest.split('/').next()?;
    let in_rust = first.strip_suffix(".rs").filter(|name| *name != "main");
    let in_python = first.strip_prefix("test_").and_then(|name| name.strip_suffix(".py"));
    let is_module = root().join("tests").join(folder).join(first).join("mod.rs").is_file();
    let module = in_rust.or(in_python).or(is_module.then_some(first));
    Some(module.map_or_else(|| folder.to_owned(), |module| format!("{folder}::{module}::")))
}

fn is_only_full(test: &str) -> bool {
    has_level(test, |level| matches!(level, Level::Full(_)))
}

/// Returns whether a test can match one of the patterns and one of a group's.
fn overlaps(patterns: &BTreeSet<String>, group: &Group) -> bool {
    patterns.iter().any(|one| group.tests.iter().any(|other| matches(one, other) || matches(other, one)))
}

#[cfg(test)]
mod tests;
