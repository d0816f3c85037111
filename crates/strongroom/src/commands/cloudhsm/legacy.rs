//! Recognizes the files that Strongroom 0.5 and earlier have installed, and *adopts* them: records them in
//! the [`Journal`] as Strongroom's own. These legacy versions kept no journal, so ownership has to be
//! inferred from link targets and file contents. A *copy* is one of the files in [`OWN_DIRECTORY`].

use std::fs;
use std::path::{Path, PathBuf};

use super::journal::{Content, Journal};
use super::layout::{
    COMMAND, COPIES, Link, MODULE, OPENSSL_LIBRARIES, OWN_DIRECTORY, PACKAGE_DIRECTORIES, PROGRAMS, ROOT,
    TOOLS_WITH_CONFIG_FILE, aws_path, existing_jars, list_directory, openssl_links, own_path,
};
use crate::system::files;

/// Records the files of a legacy installation in the journal. Does nothing if the journal already has
/// entries, or if no link at one of AWS's paths points to Strongroom.
pub(super) fn adopt_installation(journal: &mut Journal) {
    let links = existing_links();
    let copies = COPIES.map(own_path);
    let is_installed = links.iter().any(|link| copies.contains(&link.target) || is_packaged(&link.target));
    if !journal.is_empty() || !is_installed {
        return;
    }

    // The copies are adopted first, because a link belongs to Strongroom only if its target does.
    for copy in copies.iter().filter(|copy| is_strongroom_file(copy)) {
        journal.adopt(copy);
    }
    for Link { path, target } in links {
        let is_dangling = copies.contains(&target) && !target.exists();
        if journal.owns(&target) || is_packaged(&target) || is_dangling {
            journal.adopt(&path);
        }
    }
    for Link { path, target } in openssl_links() {
        if journal.owns(&target) && fs::read_link(&path).is_ok_and(|actual| actual == target) {
            journal.adopt(&path);
        }
    }

    adopt_configuration(journal);
    adopt_directories(journal);
}

/// Adopts the copies that a legacy version has overwritten after a downgrade. These files no longer match the
/// journal, but they still belong to Strongroom.
pub(super) fn adopt_replaced_copies(journal: &mut Journal) {
    for copy in COPIES.map(own_path) {
        if journal.has_entry(&copy) && !journal.owns(&copy) && is_strongroom_file(&copy) {
            journal.adopt(&copy);
            // A link belongs to Strongroom only if its target does. Now that the file is Strongroom's again,
            // so are the links to it.
            journal.refresh_ownership();
        }
    }
}

/// Adopts the configuration files of Strongroom's tools, if the files still have their initial content.
fn adopt_configuration(journal: &mut Journal) {
    for tool in TOOLS_WITH_CONFIG_FILE {
        let file = Path::new(tool.default_file);
        let initial = Content::from_bytes(tool.initial_content().as_bytes());
        if journal.owns(&aws_path("bin").join(tool.name)) && Content::read(file) == Some(initial) {
            journal.adopt(file);
        }
    }
}

/// Adopts the directories of the installation.
///
/// It's unknown who has created a directory. Therefore [`ROOT`] and its standard subdirectories are adopted
/// only if Strongroom owns all files in `bin`, `lib` and `java`. Directories outside `/opt` aren't adopted.
fn adopt_directories(journal: &mut Journal) {
    let mut directories = vec![PathBuf::from(OWN_DIRECTORY)];
    let installed: Vec<_> =
        ["bin", "lib", "java"].iter().flat_map(|directory| list_directory(&aws_path(directory))).collect();
    if installed.iter().all(|path| journal.owns(path)) {
        directories.extend(["bin", "lib", "java", "run", "etc"].map(aws_path));
        directories.push(ROOT.into());
    }

    for directory in &directories {
        if Content::read(directory) == Some(Content::Directory) {
            journal.adopt(directory);
        }
    }
}

/// Returns the symbolic links that exist at the paths of AWS's libraries, programs and jars.
fn existing_links() -> Vec<Link> {
    let mut paths = vec![aws_path("lib").join(MODULE)];
    paths.extend(PROGRAMS.map(|name| aws_path("bin").join(name)));
    paths.extend(OPENSSL_LIBRARIES.map(aws_path));
    paths.extend(existing_jars());

    paths.into_iter().filter_map(|path| Some(Link { target: fs::read_link(&path).ok()?, path })).collect()
}

/// Returns whether a link's target is a file of Strongroom's system packages. The earliest packages linked
/// AWS's paths directly to those files.
fn is_packaged(target: &Path) -> bool {
    let [commands, libraries] = PACKAGE_DIRECTORIES.map(Path::new);
    target == commands.join(COMMAND) || target.parent() == Some(libraries)
}

/// Returns whether a file in [`OWN_DIRECTORY`] is still one of Strongroom's.
///
/// An administrator may have overwritten the file with another vendor's library. Such a library is recognized
/// by not containing the string "strongroom".
fn is_strongroom_file(path: &Path) -> bool {
    if let Ok(target) = fs::read_link(path) {
        return is_packaged(&target);
    }
    if !path.is_file() {
        return false;
    }

    let bytes = files::read_program(path).unwrap_or_default();
    bytes.windows(COMMAND.len()).any(|window| window == COMMAND.as_bytes())
}
