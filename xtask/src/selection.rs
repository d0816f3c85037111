//! Which tests a run has: those of a level, of a name, or of changed files.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use crate::changes::{Crate, dependents};
use crate::needs::Need;
use crate::root;
use crate::table::{CORE, DOCS, FOLDERS, LINTS, Level, Row, is_larger, is_only_full, matches, rows};

/// The pattern of all tests.
const ALL: &str = "";
/// The tests that any file can break.
const ALWAYS: [&str; 2] = ["workspace", "xtask"];

/// The chosen tests.
#[derive(Debug, Default)]
pub(crate) struct Selection {
    patterns: BTreeMap<String, Level>,
    /// What is only compiled and linted.
    lints: BTreeSet<Need>,
}

impl Selection {
    /// Chooses a whole level.
    pub(crate) fn level(full: bool) -> Self {
        let mut selection = Self::default();
        selection.add_default_level();

        if full {
            selection.add(ALL, Level::Full);
            selection.lints.extend(LINTS.iter().map(|(need, _)| need));
        }
        selection
    }

    /// Chooses the tests whose IDs begin with a name, and those of the crates and modules with that name.
    pub(crate) fn named(name: &str, full: bool) -> Self {
        let mut selection = Self::default();
        selection.add_by_name(name, full);

        for prefix in ["strongroom", "strongroom-aws", "strongroom-daemon"] {
            selection.add_by_name(&format!("{prefix}-{name}"), full);
        }

        let module = name.replace('-', "_");
        for folder in FOLDERS.iter().flat_map(|row| row.tests) {
            let files = [module.clone(), format!("{module}.rs"), format!("test_{module}.py")];
            if files.iter().any(|file| root().join("tests").join(folder).join(file).exists()) {
                selection.add_by_name(&format!("{folder}::{module}::"), full);
            }
        }

        if name == "docs" {
            for pattern in DOCS {
                selection.add_by_name(pattern, full);
            }
        }
        selection
    }

    /// Chooses the tests that changed files can affect, and returns the files that the table doesn't know.
    pub(crate) fn affected<'a>(files: &'a [String], crates: &[Crate]) -> (Self, Vec<&'a str>) {
        let mut selection = Self::default();
        for pattern in ALWAYS {
            selection.add(pattern, Level::Default);
        }

        let mut unknown = Vec::new();
        for file in files {
            if !selection.add_file(file, crates) {
                selection.add_default_level();
                unknown.push(file.as_str());
            }
        }
        (selection, unknown)
    }

    pub(crate) fn add_default_level(&mut self) {
        self.add(ALL, Level::Default);
    }

    /// Adds the tests of a pattern, slow ones too.
    pub(crate) fn add_by_name(&mut self, pattern: &str, full: bool) {
        // Whoever names a test that only the full level has wants to run it.
        let is_full = full || (pattern.contains("::") && is_only_full(pattern));
        self.add(pattern, if is_full { Level::Full } else { Level::Slow });
    }

    pub(crate) fn has_default_level(&self) -> bool {
        self.patterns.contains_key(ALL)
    }

    /// Returns whether a test runs in nextest's profile `full`, or `None` if it doesn't run.
    pub(crate) fn runs_in_full(&self, id: &str, is_slow: bool) -> Option<bool> {
        match self.highest_level(|pattern| matches(pattern, id))? {
            Level::Full => Some(is_larger(id) || is_only_full(id)),
            Level::Slow if !is_only_full(id) => Some(false),
            Level::Default if !is_slow => Some(false),
            Level::Slow | Level::Default => None,
        }
    }

    /// Returns what the chosen tests need.
    pub(crate) fn needs(&self) -> BTreeSet<Need> {
        let mut needs = self.lints.clone();
        for (row, level) in rows() {
            let overlaps =
                |one: &str| row.tests.iter().any(|other| matches(one, other) || matches(other, one));
            if self.highest_level(overlaps) >= Some(level) {
                needs.extend(row.needs);
            }
        }
        needs
    }

    fn highest_level(&self, counts: impl Fn(&str) -> bool) -> Option<Level> {
        self.patterns.iter().filter(|(pattern, _)| counts(pattern)).map(|(_, level)| *level).max()
    }

    fn add(&mut self, pattern: &str, level: Level) {
        let highest = self.patterns.entry(pattern.to_owned()).or_insert(level);
        *highest = level.max(*highest);
    }

    fn add_row(&mut self, row: &Row, level: Level) {
        for pattern in row.tests {
            self.add(pattern, level);
        }
    }

    /// Adds the tests that a file can affect. Returns whether they are known.
    fn add_file(&mut self, file: &str, crates: &[Crate]) -> bool {
        let covers_it = |paths: &[&str]| paths.iter().any(|path| covers(path, file));
        self.lints.extend(LINTS.iter().filter(|(_, paths)| covers_it(paths)).map(|(need, _)| need));

        let its_crate = crates.iter().find(|one| file.starts_with(&one.folder));
        let is_test_of_crate = its_crate.is_some_and(|one| one.is_only_for_tests(file));
        let mut is_known = false;
        for (row, level) in rows().filter(|(row, _)| covers_it(row.paths)) {
            if level == Level::Full || !is_test_of_crate {
                self.add_row(row, level.max(Level::Slow));
                is_known = true;
            }
        }

        if let Some(changed) = its_crate {
            self.add(&changed.name, Level::Slow);
            if !is_test_of_crate {
                self.add_dependents(changed, crates);
            }
            return true;
        }

        if let Some(pattern) = end_to_end_tests_of(file) {
            self.add_by_name(&pattern, false);
            return true;
        }
        is_known
    }

    /// Adds the default level's tests of all that is built from a crate.
    fn add_dependents(&mut self, changed: &Crate, crates: &[Crate]) {
        for affected in dependents(changed, crates) {
            for user in crates.iter().filter(|one| one.dependencies.contains_key(&affected.name)) {
                self.add(&user.name, Level::Default);
            }

            let folder = affected.folder.as_str();
            for row in FOLDERS.iter().filter(|row| row.paths.contains(&folder)) {
                self.add_row(row, Level::Default);
            }
            if CORE.contains(&folder) {
                self.add_default_level();
            }
        }
    }
}

impl fmt::Display for Selection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (pattern, level) in &self.patterns {
            match level {
                Level::Default if pattern == ALL => writeln!(f, "the default level")?,
                Level::Default if self.has_default_level() => {}
                Level::Default => writeln!(f, "{pattern}")?,
                Level::Slow => writeln!(f, "{pattern} (with slow tests)")?,
                Level::Full => writeln!(f, "{pattern} (full)")?,
            }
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
    if !FOLDERS.iter().any(|row| row.tests.contains(&folder)) {
        return None;
    }
    let first = rest.split('/').next()?;
    let in_rust = first.strip_suffix(".rs").filter(|name| *name != "main");
    let in_python = first.strip_prefix("test_").and_then(|name| name.strip_suffix(".py"));
    let is_module = root().join("tests").join(folder).join(first).join("mod.rs").is_file();
    let module = in_rust.or(in_python).or(is_module.then_some(first));
    Some(module.map_or_else(|| folder.to_owned(), |module| format!("{folder}::{module}::")))
}

#[cfg(test)]
mod tests;
