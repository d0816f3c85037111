//! What has changed: the files by git, and their crates by cargo.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;

use crate::nextest::END_TO_END;
use crate::root;
use crate::step::{TaskError, metadata, output};

const LOCK_FILE: &str = "Cargo.lock";

/// A package of the workspace.
#[derive(Debug)]
pub(crate) struct Crate {
    pub(crate) name: String,
    /// Its path from the root, with a slash at the end.
    pub(crate) folder: String,
    /// The packages that it or its tests use directly, and whether it's built from them.
    pub(crate) dependencies: BTreeMap<String, bool>,
}

impl Crate {
    /// Returns whether one of its files is no part of what others are built from.
    pub(crate) fn is_only_for_tests(&self, file: &str) -> bool {
        ["tests/", "examples/", "benches/"]
            .iter()
            .any(|folder| file.starts_with(&format!("{}{folder}", self.folder)))
    }
}

/// Returns a crate, and all that are built from it, directly or not.
pub(crate) fn dependents<'a>(of: &'a Crate, crates: &'a [Crate]) -> Vec<&'a Crate> {
    let mut found = BTreeMap::new();
    let mut pending = vec![of];
    while let Some(next) = pending.pop() {
        if found.insert(&next.name, next).is_none() {
            pending.extend(crates.iter().filter(|one| one.dependencies.get(&next.name) == Some(&true)));
        }
    }
    found.into_values().collect()
}

/// Returns the packages of the workspace, except those of the end-to-end tests.
pub(crate) fn crates() -> Result<Vec<Crate>, TaskError> {
    let metadata = metadata()?;
    let root = metadata["workspace_root"].as_str().map_or_else(root, Into::into);
    let read = |package: &serde_json::Value| {
        let folder = Path::new(package["manifest_path"].as_str()?).parent()?.strip_prefix(&root).ok()?;
        let mut dependencies = BTreeMap::new();
        for one in package["dependencies"].as_array()? {
            *dependencies.entry(one["name"].as_str()?.to_owned()).or_default() |= one["kind"] != "dev";
        }
        Some(Crate {
            name: package["name"].as_str().filter(|name| !END_TO_END.contains(name))?.to_owned(),
            folder: format!("{}/", folder.display()),
            dependencies,
        })
    };
    Ok(metadata["packages"].as_array().into_iter().flatten().filter_map(read).collect())
}

/// Returns the commit at which this branch left its upstream or `main`. On `main` without an upstream, that is `HEAD`.
pub(crate) fn base() -> String {
    let found =
        ["@{upstream}", "main"].into_iter().find_map(|other| git(&["merge-base", "HEAD", other]).ok());
    found.map_or_else(|| "HEAD".to_owned(), |commit| commit.trim().to_owned())
}

/// Returns the files that differ from a commit, also those that git doesn't have yet. A moved file counts under both names.
pub(crate) fn since(commit: &str) -> Result<Vec<String>, TaskError> {
    git(&["rev-parse", "--verify", "--end-of-options", &format!("{commit}^{{commit}}")]).map_err(|_| {
        TaskError::new(format!("{commit} isn't a commit in this repository: `git log` lists the commits"))
    })?;
    let changed = git(&["diff", "--name-only", "--no-renames", "-z", commit, "--"])?;
    let new = git(&["ls-files", "--others", "--exclude-standard", "-z"])?;
    let mut files: Vec<_> = changed.split_terminator('\0').chain(new.split_terminator('\0')).collect();
    // Otherwise only our own crates use other packages than before, and their manifests have changed, too.
    if !changes_a_release(&git(&["diff", "--no-color", "--no-ext-diff", commit, "--", LOCK_FILE])?) {
        files.retain(|file| *file != LOCK_FILE);
    }
    Ok(files.into_iter().map(str::to_owned).collect())
}

/// Returns a file's text at a commit, if it was there.
pub(crate) fn text_at(commit: &str, file: &str) -> Option<String> {
    git(&["show", &format!("{commit}:{file}")]).ok()
}

/// Returns whether a diff of the lock file adds, removes or updates a package from a registry.
fn changes_a_release(diff: &str) -> bool {
    diff.lines().any(|line| line.starts_with("+checksum") || line.starts_with("-checksum"))
}

fn git(arguments: &[&str]) -> Result<String, TaskError> {
    output(Command::new("git").args(arguments))
}
