//! `strongroom cloudhsm off`, which removes the files that `cloudhsm on` has installed.
//!
//! Only paths that the [`Journal`] *owns* are removed: those that still have the content that `on` gave them.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use super::journal::Journal;
use super::layout::{OWN_DIRECTORY, ROOT, TOOLS_WITH_CONFIG_FILE, aws_path, list_directory};
use super::{header, legacy};
use crate::error::CliError;

/// Commands that take a path as their last argument, and succeed if an installed package contains the path.
const PACKAGE_QUERIES: [[&str; 2]; 2] = [["/usr/bin/dpkg-query", "--search"], ["/usr/bin/rpm", "-qf"]];

/// The result of `cloudhsm off`.
pub(super) struct Removal {
    /// The paths of AWS's client that were removed, not counting configuration files.
    pub(super) removed: Vec<PathBuf>,
    /// Everything that remains in [`ROOT`], and the paths elsewhere that `cloudhsm on` has created but that
    /// have changed since.
    pub(super) remaining: BTreeSet<PathBuf>,
}

/// Removes the paths that the journal owns, and then the journal itself.
pub(super) fn uninstall() -> Result<Removal, CliError> {
    let mut journal = Journal::open()?;
    legacy::adopt_installation(&mut journal);
    disown_shared_paths(&mut journal);

    let mut removed = journal.remove_files(|_| true)?;
    removed.retain(|path| !path.starts_with(OWN_DIRECTORY) && !path.starts_with(aws_path("etc")));

    // What remains in `ROOT` is listed from the disk, because the journal doesn't know the files of other
    // software. The ancestors of `ROOT` are omitted, because they remain only to hold those files.
    let mut remaining = BTreeSet::from_iter(journal.delete()?);
    remaining.retain(|path| !path.starts_with(ROOT) && !Path::new(ROOT).starts_with(path));
    remaining.extend(list_remaining(Path::new(ROOT)));
    Ok(Removal { removed, remaining })
}

/// Disowns the paths that an AWS package needs, if one was installed after Strongroom.
///
/// Such a package can have identical configuration files and the same empty `run` directory. These paths
/// still match the journal, so they would otherwise be removed.
fn disown_shared_paths(journal: &mut Journal) {
    for tool in TOOLS_WITH_CONFIG_FILE {
        // If the tool isn't Strongroom's, an AWS package has installed it, and needs its configuration file.
        let program = aws_path("bin").join(tool.name);
        if program.exists() && !journal.owns(&program) {
            journal.disown(Path::new(tool.default_file));
        }
    }

    let run_directory = aws_path("run");
    if journal.owns(&run_directory) && is_in_a_package(&run_directory) {
        journal.disown(&run_directory);
    }
}

fn is_in_a_package(path: &Path) -> bool {
    PACKAGE_QUERIES.iter().any(|[program, option]| {
        let mut query = Command::new(program);
        query.arg(option).arg(path).stdout(Stdio::null()).stderr(Stdio::null());
        query.status().is_ok_and(|status| status.success())
    })
}

/// Lists the existing paths at or below `path`.
///
/// The function descends only into [`ROOT`], its direct subdirectories, and the directory of the C header.
/// Any other directory, and any empty directory, is listed as a single path.
fn list_remaining(path: &Path) -> Vec<PathBuf> {
    let should_descend = path.parent() == Some(Path::new(ROOT)) || aws_path(header::PATH).starts_with(path);
    let children = if should_descend { list_directory(path) } else { Vec::new() };
    if !children.is_empty() {
        return children.iter().flat_map(|child| list_remaining(child)).collect();
    }

    if path.symlink_metadata().is_ok() { vec![path.to_owned()] } else { Vec::new() }
}
