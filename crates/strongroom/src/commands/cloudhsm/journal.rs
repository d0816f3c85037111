//! The journal of the files, links and directories that `cloudhsm on` has created.
//!
//! Strongroom *owns* a path only while the path has exactly the recorded content. `cloudhsm on` replaces, and
//! `cloudhsm off` removes, only owned paths, so neither command touches the files of AWS's packages.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use strongroom_crypto::digest::digest;
use strongroom_daemon_home::files::PUBLIC;
use strongroom_model::{Hash, hex};
use strongroom_os::files::{self as system, User};

use super::layout::ROOT;
use super::map_change_error;
use crate::error::{CliError, ErrorCode};
use crate::system::files;

const JOURNAL_PATH: &str = "/opt/cloudhsm/.strongroom.json";
const ROOT_USER_ID: u32 = 0;

/// The content of a path, as the journal records it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Content {
    Directory,
    /// A symbolic link with its target.
    Link(PathBuf),
    /// A regular file, with the SHA-256 hash of its bytes in hexadecimal.
    File(String),
}

/// The journal in memory. It holds a lock, so other commands can't open the journal until it's dropped.
#[derive(Default)]
pub(super) struct Journal {
    /// The recorded paths. While a path is being replaced, it has entries for both its old and new content.
    entries: BTreeSet<(PathBuf, Content)>,
    /// The recorded paths whose content on disk matches an entry.
    owned: BTreeSet<PathBuf>,
    /// The lock on [`ROOT`], or `None` if that directory doesn't exist.
    _lock: Option<File>,
}

impl Content {
    /// Returns the content of a regular file with these bytes.
    pub(super) fn from_bytes(bytes: &[u8]) -> Self {
        Self::File(hex(&digest(Hash::Sha256, &[bytes])))
    }

    /// Reads the content of a path, without following links. Returns `None` if the path is missing or
    /// unreadable, or is a special file.
    pub(super) fn read(path: &Path) -> Option<Self> {
        let file_type = path.symlink_metadata().ok()?.file_type();

        if file_type.is_symlink() {
            fs::read_link(path).ok().map(Self::Link)
        } else if file_type.is_file() {
            files::read_program(path).ok().map(|bytes| Self::from_bytes(&bytes))
        } else if file_type.is_dir() {
            Some(Self::Directory)
        } else {
            None
        }
    }
}

impl Journal {
    /// Locks and reads the journal. Returns an empty journal if there is none on disk.
    pub(super) fn open() -> Result<Self, CliError> {
        let root = Path::new(ROOT);
        if !root.is_dir() {
            return Ok(Self::default());
        }

        let lock = files::lock_directory(root).map_err(map_change_error(root))?;
        let mut journal = Self { entries: read_entries()?, owned: BTreeSet::new(), _lock: Some(lock) };
        journal.refresh_ownership();
        Ok(journal)
    }

    /// Opens the journal like [`Self::open`], but first creates [`ROOT`] if necessary. The directories that
    /// had to be created are recorded as owned.
    pub(super) fn create() -> Result<Self, CliError> {
        let root = Path::new(ROOT);
        let missing = missing_directories(root);
        files::create_public_directories(root).map_err(map_change_error(root))?;

        let mut journal = Self::open()?;
        for directory in missing {
            journal.adopt(directory);
        }
        Ok(journal)
    }

    /// Returns whether the journal records a path, even if the path's content has changed since.
    pub(super) fn has_entry(&self, path: &Path) -> bool {
        self.entries.iter().any(|(recorded, _)| recorded == path)
    }

    /// Returns whether a path still has the content that `cloudhsm on` gave it.
    pub(super) fn owns(&self, path: &Path) -> bool {
        self.owned.contains(path)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Records an existing path as owned, with its current content.
    pub(super) fn adopt(&mut self, path: &Path) {
        if let Some(content) = Content::read(path) {
            self.replace_entries(path, content);
        }
    }

    /// Gives up the ownership of a path, so that it isn't removed.
    pub(super) fn disown(&mut self, path: &Path) {
        self.owned.remove(path);
    }

    /// Determines which paths are owned, by comparing each entry with the content on disk.
    pub(super) fn refresh_ownership(&mut self) {
        let unchanged =
            self.entries.iter().filter(|(path, content)| Content::read(path).as_ref() == Some(content));
        self.owned = unchanged.map(|(path, _)| path.clone()).collect();

        // Copying a library onto one of Strongroom's links with `cp` overwrites the link's target. The links
        // to that target are unchanged, but they now point to another vendor's file, so they are disowned
        // too. The loop repeats, because a link can point to another link.
        while let Some(link) = self.owned.iter().find(|path| self.points_to_changed_file(path)).cloned() {
            self.owned.remove(&link);
        }
    }

    /// Creates a directory and its missing parents, and records each directory that it creates.
    pub(super) fn create_directory(&mut self, directory: &Path) -> Result<(), CliError> {
        for missing in missing_directories(directory).into_iter().rev() {
            self.write(missing, Content::Directory, || files::create_public_directories(missing))?;
        }
        Ok(())
    }

    /// Calls `create` to give `path` its `content`. The entry is saved to disk first, so that `cloudhsm off`
    /// can clean up even if this command is interrupted.
    pub(super) fn write(
        &mut self,
        path: &Path,
        content: Content,
        create: impl FnOnce() -> io::Result<()>,
    ) -> Result<(), CliError> {
        let entry = (path.to_owned(), content);
        let is_new = self.entries.insert(entry.clone());
        self.save()?;

        if let Err(error) = create() {
            // The path didn't get the content, so the entry that was just added is withdrawn.
            if is_new {
                self.entries.remove(&entry);
                self.save()?;
            }
            return Err(map_change_error(path)(error));
        }

        self.replace_entries(path, entry.1);
        Ok(())
    }

    /// Deletes the owned files and links that match `predicate`, and returns their paths. Directories aren't
    /// deleted.
    pub(super) fn remove_files(
        &mut self,
        predicate: impl Fn(&Path) -> bool,
    ) -> Result<Vec<PathBuf>, CliError> {
        let mut removed: Vec<_> = self.owned.iter().cloned().collect();
        removed.retain(|path| predicate(path) && (path.is_symlink() || !path.is_dir()));

        for path in &removed {
            fs::remove_file(path).map_err(map_change_error(path))?;
            self.owned.remove(path);
            self.entries.retain(|(recorded, _)| recorded != path);
        }
        Ok(removed)
    }

    /// Writes the entries to disk atomically.
    pub(super) fn save(&self) -> Result<(), CliError> {
        let file = Path::new(JOURNAL_PATH);
        let bytes = serde_json::to_vec(&self.entries).map_err(io::Error::other);
        bytes.and_then(|bytes| super::replace_file(file, &bytes, PUBLIC)).map_err(map_change_error(file))
    }

    /// Deletes the journal and the owned directories that are empty. Returns the recorded paths that still
    /// exist.
    pub(super) fn delete(self) -> Result<Vec<PathBuf>, CliError> {
        let file = Path::new(JOURNAL_PATH);
        if file.exists() {
            fs::remove_file(file).map_err(map_change_error(file))?;
        }

        // The reverse order visits subdirectories before their parents. Errors are ignored, because
        // `remove_dir` is meant to fail for a directory that isn't empty.
        for directory in self.owned.iter().rev() {
            let _ = fs::remove_dir(directory);
        }

        let paths = self.entries.into_iter().map(|(path, _)| path);
        Ok(paths.filter(|path| path.symlink_metadata().is_ok()).collect())
    }

    /// Makes `content` the only entry of `path`, and marks the path as owned.
    fn replace_entries(&mut self, path: &Path, content: Content) {
        self.entries.retain(|(recorded, _)| recorded != path);
        self.entries.insert((path.to_owned(), content));
        self.owned.insert(path.to_owned());
    }

    /// Returns whether `link` points to a recorded path that still exists, but is no longer owned.
    fn points_to_changed_file(&self, link: &Path) -> bool {
        fs::read_link(link)
            .is_ok_and(|target| target.exists() && self.has_entry(&target) && !self.owns(&target))
    }
}

/// Reads the entries from disk. A missing or untrusted journal counts as empty.
fn read_entries() -> Result<BTreeSet<(PathBuf, Content)>, CliError> {
    let file = Path::new(JOURNAL_PATH);

    // The journal is trusted only if it belongs to this user or to root, and isn't a link. If another user
    // could supply the journal, that user could make root delete any file.
    let is_trusted = system::access(file)
        .is_ok_and(|access| access.owner == User::current() || access.owner.id() == Some(ROOT_USER_ID));
    if !is_trusted || file.is_symlink() {
        return Ok(BTreeSet::new());
    }

    serde_json::from_slice(&files::read_small(file)?).map_err(|error| {
        let message = format!("{JOURNAL_PATH} is damaged ({error}): delete it, and run the command again");
        CliError::new(ErrorCode::FileContent, message)
    })
}

/// Returns the directories that must be created for `directory` to exist, from the innermost to the
/// outermost.
fn missing_directories(directory: &Path) -> Vec<&Path> {
    directory.ancestors().take_while(|directory| directory.symlink_metadata().is_err()).collect()
}
