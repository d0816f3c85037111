//! What has changed: the files by git, and their crates by cargo.

use std::path::Path;
use std::process::Command;

use crate::nextest::END_TO_END;
use crate::root;
use crate::step::{TaskError, metadata, output};

/// A package of the workspace.
#[derive(Debug)]
pub(crate) struct Crate {
    pub(crate) name: String,
    /// Its path from the root, with a slash at the end.
    pub(crate) folder: String,
    /// The packages that it or its tests use directly.
    pub(crate) dependencies: Vec<String>,
}

/// Returns the packages of the workspace, except that of the end-to-end tests.
pub(crate) fn crates() -> Result<Vec<Crate>, TaskError> {
    let metadata = metadata()?;
    let root = metadata["workspace_root"].as_str().map_or_else(root, Into::into);
    let read = |package: &serde_json::Value| {
        let folder = Path::new(package["manifest_path"].as_str()?).parent()?.strip_prefix(&root).ok()?;
        let dependencies = package["dependencies"].as_array()?.iter().filter_map(|one| one["name"].as_str());
        Some(Crate {
            name: package["name"].as_str().filter(|name| *name != END_TO_END)?.to_owned(),
            folder: format!("{}/", folder.display()),
            dependencies: dependencies.map(str::to_owned).collect(),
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
        TaskError::new(format!("{commit} is no commit of this repository: `git log` lists them"))
    })?;
    let changed = git(&["diff", "--name-only", "--no-renames", "-z", commit, "--"])?;
    let new = git(&["ls-files", "--others", "--exclude-standard", "-z"])?;
    Ok(changed.split_terminator('\0').chain(new.split_terminator('\0')).map(str::to_owned).collect())
}

fn git(arguments: &[&str]) -> Result<String, TaskError> {
    output(Command::new("git").args(arguments))
}
