//! Which tests a run has, by the table: those of a level, of a name, or of changed files.

use std::collections::BTreeSet;

use crate::changes::Crate;
use crate::needs::Need;
use crate::root;
use crate::table::{Group, Level, TABLE, any_matches, matches};

/// The tests that any file can break.
const ALWAYS: [&str; 2] = ["workspace::layers", "workspace::tidy"];

/// The chosen tests.
#[derive(Debug, Default)]
pub(crate) struct Selection {
    /// Whether it has the whole default level.
    pub(crate) whole: bool,
    /// Patterns of tests to run at the default level.
    default: BTreeSet<String>,
    /// Patterns of tests to run at the full level.
    full: BTreeSet<String>,
}

impl Selection {
    /// Chooses a whole level.
    pub(crate) fn level(full: bool) -> Self {
        let mut selection = Self { whole: true, ..Self::default() };
        TABLE.iter().filter(|_| full).for_each(|group| selection.add_group(group));
        selection
    }

    /// Chooses the tests of a subject, of a crate, and those whose names begin so.
    pub(crate) fn named(name: &str, full: bool) -> Self {
        let mut selection = Self::default();
        let of_subject = TABLE.iter().filter(|group| group.subject == name).flat_map(|group| group.tests);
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
            return Some(
                TABLE.iter().any(|group| group.level != Level::Default && any_matches(group.tests, test)),
            );
        }
        ((self.whole || any_matches(&self.default, test)) && !is_only_full(test)).then_some(false)
    }

    /// Returns what the chosen tests need.
    pub(crate) fn needs(&self) -> BTreeSet<Need> {
        let is_chosen = |group: &&Group| {
            overlaps(&self.full, group) || (group.level == Level::Default && self.has_default_of(group))
        };
        TABLE.iter().filter(is_chosen).flat_map(|group| group.needs).copied().collect()
    }

    /// Returns the groups of the full level that concern the chosen tests, and don't run.
    pub(crate) fn left_out(&self) -> impl Iterator<Item = &'static Group> {
        let is_left_out = |group: &&Group| self.has_default_of(group) && !overlaps(&self.full, group);
        TABLE.iter().filter(|group| group.level != Level::Default).filter(is_left_out)
    }

    fn has_default_of(&self, group: &Group) -> bool {
        self.whole || overlaps(&self.default, group)
    }

    fn add_group(&mut self, group: &Group) {
        group.tests.iter().for_each(|pattern| self.add(pattern, group.level != Level::Default));
    }

    /// Adds the tests that a file can affect. Returns whether they are known.
    fn add_file(&mut self, file: &str, crates: &[Crate]) -> bool {
        let mut is_known = false;
        for group in TABLE.iter().filter(|group| group.paths.iter().any(|path| covers(path, file))) {
            self.add_group(group);
            // The full level only adds to the tests of a file.
            is_known |= group.level == Level::Default;
        }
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
            let dependents = crates.iter().filter(|other| other.dependencies.contains(&changed.name));
            dependents.for_each(|dependent| self.add(&dependent.name, false));
        }
        is_known
    }
}

/// Returns whether a path of the table stands for a file: `*.md` by its end, any other by its beginning.
pub(crate) fn covers(path: &str, file: &str) -> bool {
    path.strip_prefix('*').map_or_else(|| file.starts_with(path), |end| file.ends_with(end))
}

/// Returns the pattern for the tests that a file in `tests/` belongs to: those of its module, or else those
/// of its program.
fn end_to_end_tests_of(file: &str) -> Option<String> {
    let (program, rest) = file.strip_prefix("tests/")?.split_once('/')?;
    let folder = root().join("tests").join(program);
    if !folder.join("main.rs").is_file() {
        return None;
    }
    let first = rest.split('/').next()?;
    let module = match first.strip_suffix(".rs") {
        Some(name) => Some(name).filter(|name| *name != "main"),
        None => Some(first).filter(|name| folder.join(name).join("mod.rs").is_file()),
    };
    Some(module.map_or_else(|| program.to_owned(), |module| format!("{program}::{module}::")))
}

fn is_only_full(test: &str) -> bool {
    TABLE.iter().any(|group| matches!(group.level, Level::Full(_)) && any_matches(group.tests, test))
}

/// Returns whether a test can match one of the patterns and one of a group's.
fn overlaps(patterns: &BTreeSet<String>, group: &Group) -> bool {
    patterns.iter().any(|one| group.tests.iter().any(|other| matches(one, other) || matches(other, one)))
}

#[cfg(test)]
mod tests;
