//! `strongroom cloudhsm off`.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use super::journal::Journal;
use super::layout::{OWN_DIRECTORY, ROOT, TOOLS_WITH_FILE, at, entries};
use super::{header, legacy};
use crate::error::CliError;

/// The commands that succeed if an installed package has a path.
const PACKAGE_QUERIES: [[&str; 2]; 2] = [["/usr/bin/dpkg-query", "--search"], ["/usr/bin/rpm", "-qf"]];

/// What `off` has done.
pub(super) struct Removal {
    /// The paths of AWS's client that led to Strongroom.
    pub(super) removed: Vec<PathBuf>,
    /// What stays in [`ROOT`], and what `on` has created elsewhere but is no longer Strongroom's.
    pub(super) left: BTreeSet<PathBuf>,
}

/// Removes what `on` has recorded.
pub(super) fn uninstall() -> Result<Removal, CliError> {
    let mut journal = Journal::open()?;
    legacy::adopt_installation(&mut journal);
    disown_shared_paths(&mut journal);

    let mut removed = journal.remove(|_| true)?;
    removed.retain(|path| !path.starts_with(OWN_DIRECTORY) && !path.starts_with(at("etc")));

    let mut left: BTreeSet<_> = journal.delete()?.into_iter().collect();
    // The directories above the root only stay because of what is listed.
    left.retain(|path| !path.starts_with(ROOT) && !Path::new(ROOT).starts_with(path));
    left.extend(remaining(Path::new(ROOT)));
    Ok(Removal { removed, left })
}

/// A later package of AWS may have the same configuration files, and the same empty directory.
fn disown_shared_paths(journal: &mut Journal) {
    for tool in TOOLS_WITH_FILE {
        let program = at("bin").join(tool.name);
        if program.exists() && !journal.owns(&program) {
            journal.disown(Path::new(tool.usual_file));
        }
    }

    if journal.owns(&at("run")) && is_in_a_package(&at("run")) {
        journal.disown(&at("run"));
    }
}

fn is_in_a_package(path: &Path) -> bool {
    PACKAGE_QUERIES.iter().any(|[program, option]| {
        let mut query = Command::new(program);
        query.arg(option).arg(path).stdout(Stdio::null()).stderr(Stdio::null());
        query.status().is_ok_and(|status| status.success())
    })
}

/// Lists what is at a path. It descends only into the directories that `on` uses.
fn remaining(path: &Path) -> Vec<PathBuf> {
    let is_used = path.parent() == Some(Path::new(ROOT)) || at(header::PATH).starts_with(path);
    let inside = if is_used { entries(path) } else { Vec::new() };

    if inside.is_empty() {
        return path.symlink_metadata().map(|_| path.to_owned()).into_iter().collect();
    }
    inside.iter().flat_map(|entry| remaining(entry)).collect()
}
