//! Recognizes what Strongroom 0.5 and earlier have installed. Those versions kept no journal.

use std::fs;
use std::path::{Path, PathBuf};

use super::journal::{Content, Journal};
use super::layout::{
    COMMAND, COPIES, MODULE, OPENSSL_LIBRARIES, OWN_DIRECTORY, PACKAGE_DIRECTORIES, PROGRAMS, ROOT,
    TOOLS_WITH_FILE, at, entries, jars, openssl_links, own,
};
use crate::system::files;

/// Records an earlier installation in an empty journal.
pub(super) fn adopt_installation(journal: &mut Journal) {
    let links: Vec<(PathBuf, PathBuf)> =
        link_paths().filter_map(|link| Some((fs::read_link(&link).ok()?, link))).collect();
    let copies = COPIES.map(own);
    if !journal.is_empty() || !links.iter().any(|(target, _)| copies.contains(target) || is_packaged(target))
    {
        return;
    }

    for copy in copies.iter().filter(|copy| is_of_strongroom(copy)) {
        journal.adopt(copy);
    }
    for (target, link) in links {
        let is_dangling = copies.contains(&target) && !target.exists();
        if journal.owns(&target) || is_packaged(&target) || is_dangling {
            journal.adopt(&link);
        }
    }
    for (target, link) in openssl_links() {
        if journal.owns(&target) && fs::read_link(&link).is_ok_and(|found| found == target) {
            journal.adopt(&link);
        }
    }

    adopt_configuration(journal);
    adopt_directories(journal);
}

/// Takes back the copies that an earlier version has overwritten after a downgrade.
pub(super) fn adopt_replaced_copies(journal: &mut Journal) {
    for copy in COPIES.map(own) {
        if journal.has_entry(&copy) && !journal.owns(&copy) && is_of_strongroom(&copy) {
            journal.adopt(&copy);
            journal.find_owned();
        }
    }
}

fn adopt_configuration(journal: &mut Journal) {
    for tool in TOOLS_WITH_FILE {
        let file = Path::new(tool.usual_file);
        let installed = Content::of_bytes(tool.installed_content().as_bytes());
        if journal.owns(&at("bin").join(tool.name)) && Content::at(file) == Some(installed) {
            journal.adopt(file);
        }
    }
}

/// Who has created a directory is unknown. So none is adopted beside another installation, or outside `/opt`.
fn adopt_directories(journal: &mut Journal) {
    let mut directories = vec![PathBuf::from(OWN_DIRECTORY)];
    let installed: Vec<_> =
        ["bin", "lib", "java"].iter().flat_map(|directory| entries(&at(directory))).collect();
    if installed.iter().all(|path| journal.owns(path)) {
        directories.extend(["bin", "lib", "java", "run", "etc"].map(at));
        directories.push(ROOT.into());
    }

    for directory in &directories {
        if Content::at(directory) == Some(Content::Directory) {
            journal.adopt(directory);
        }
    }
}

fn link_paths() -> impl Iterator<Item = PathBuf> {
    let programs = PROGRAMS.map(|name| at("bin").join(name));
    [at("lib").join(MODULE)].into_iter().chain(programs).chain(OPENSSL_LIBRARIES.map(at)).chain(jars())
}

/// The first packages linked straight to their own files.
fn is_packaged(target: &Path) -> bool {
    let [commands, libraries] = PACKAGE_DIRECTORIES.map(Path::new);
    target == commands.join(COMMAND) || target.parent() == Some(libraries)
}

/// Somebody may have copied another library over one of ours, and that one lacks our name.
fn is_of_strongroom(copy: &Path) -> bool {
    if let Ok(target) = fs::read_link(copy) {
        return is_packaged(&target);
    }

    if !copy.is_file() {
        return false;
    }
    let bytes = files::read_program(copy).unwrap_or_default();
    bytes.windows(COMMAND.len()).any(|part| part == COMMAND.as_bytes())
}
