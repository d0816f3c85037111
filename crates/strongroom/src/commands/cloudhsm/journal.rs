//! What `on` has created. A path is Strongroom's only while it has exactly the recorded content, so `on`
//! replaces and `off` removes nothing else.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use strongroom_crypto::digest::digest;
use strongroom_daemon_home::files::PUBLIC;
use strongroom_model::{Hash, hex};
use strongroom_os::files::{self as system, User};

use super::failure;
use super::layout::ROOT;
use crate::error::{CliError, ErrorCode};
use crate::system::files;

const FILE: &str = "/opt/cloudhsm/.strongroom.json";

/// What is at a path.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Content {
    Directory,
    /// A symbolic link with its target.
    Link(PathBuf),
    /// A file with the SHA-256 hash of its bytes.
    File(String),
}

/// The journal, which is locked while this value exists.
#[derive(Default)]
pub(super) struct Journal {
    /// A path has two entries while it's being replaced.
    entries: BTreeSet<(PathBuf, Content)>,
    /// The paths that are as `on` has left them.
    owned: BTreeSet<PathBuf>,
    _lock: Option<File>,
}

impl Content {
    pub(super) fn of_bytes(bytes: &[u8]) -> Self {
        Self::File(hex(&digest(Hash::Sha256, &[bytes])))
    }

    /// Returns `None` if the path is missing or unreadable, or is a special file.
    pub(super) fn at(path: &Path) -> Option<Self> {
        let kind = path.symlink_metadata().ok()?.file_type();
        if kind.is_symlink() {
            fs::read_link(path).ok().map(Self::Link)
        } else if kind.is_file() {
            files::read_program(path).ok().map(|bytes| Self::of_bytes(&bytes))
        } else if kind.is_dir() {
            Some(Self::Directory)
        } else {
            None
        }
    }
}

impl Journal {
    /// Reads the journal. It's empty if there is none.
    pub(super) fn open() -> Result<Self, CliError> {
        let root = Path::new(ROOT);
        if !root.is_dir() {
            return Ok(Self::default());
        }

        let lock = files::lock_directory(root).map_err(failure(root))?;
        let mut journal = Self { entries: read()?, owned: BTreeSet::new(), _lock: Some(lock) };
        journal.find_owned();
        Ok(journal)
    }

    /// Reads the journal, after creating its directory.
    pub(super) fn create() -> Result<Self, CliError> {
        let missing = missing_directories(Path::new(ROOT));
        files::create_public_directories(Path::new(ROOT)).map_err(failure(Path::new(ROOT)))?;

        let mut journal = Self::open()?;
        for directory in missing {
            journal.adopt(directory);
        }
        Ok(journal)
    }

    /// Returns whether `on` has written a path, which may have changed since.
    pub(super) fn has_entry(&self, path: &Path) -> bool {
        self.entries.iter().any(|(recorded, _)| recorded == path)
    }

    /// Returns whether a path is as `on` has left it.
    pub(super) fn owns(&self, path: &Path) -> bool {
        self.owned.contains(path)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Records an existing path as Strongroom's.
    pub(super) fn adopt(&mut self, path: &Path) {
        if let Some(content) = Content::at(path) {
            self.replace_entries(path, content);
        }
    }

    /// Leaves a path to another installation.
    pub(super) fn disown(&mut self, path: &Path) {
        self.owned.remove(path);
    }

    /// Compares each recorded path with its entry.
    pub(super) fn find_owned(&mut self) {
        let unchanged =
            self.entries.iter().filter(|(path, content)| Content::at(path).as_ref() == Some(content));
        self.owned = unchanged.map(|(path, _)| path.clone()).collect();

        // `cp` writes through a link into our copy. The links to that copy then lead to somebody else's file.
        while let Some(link) = self.owned.iter().find(|path| self.leads_to_changed_file(path)).cloned() {
            self.owned.remove(&link);
        }
    }

    /// Creates a directory and those above it, unless they exist.
    pub(super) fn create_directory(&mut self, directory: &Path) -> Result<(), CliError> {
        for missing in missing_directories(directory).into_iter().rev() {
            self.write(missing, Content::Directory, || files::create_public_directories(missing))?;
        }
        Ok(())
    }

    /// Records a path before `create` writes it, so that `off` also works after an interruption.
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
            if is_new {
                self.entries.remove(&entry);
                self.save()?;
            }
            return Err(failure(path)(error));
        }
        self.replace_entries(path, entry.1);
        Ok(())
    }

    /// Removes those of the owned files and links that are wanted, and returns them.
    pub(super) fn remove(&mut self, is_wanted: impl Fn(&Path) -> bool) -> Result<Vec<PathBuf>, CliError> {
        let mut removed: Vec<_> = self.owned.iter().cloned().collect();
        removed.retain(|path| is_wanted(path) && (path.is_symlink() || !path.is_dir()));

        for path in &removed {
            fs::remove_file(path).map_err(failure(path))?;
            self.owned.remove(path);
            self.entries.retain(|(recorded, _)| recorded != path);
        }
        Ok(removed)
    }

    pub(super) fn save(&self) -> Result<(), CliError> {
        let content = serde_json::to_vec(&self.entries).map_err(io::Error::other);
        let file = Path::new(FILE);
        content.and_then(|content| super::replace_file(file, &content, PUBLIC)).map_err(failure(file))
    }

    /// Deletes the journal and the owned directories that are empty. Returns the recorded paths that stay.
    pub(super) fn delete(self) -> Result<Vec<PathBuf>, CliError> {
        if Path::new(FILE).exists() {
            fs::remove_file(FILE).map_err(failure(Path::new(FILE)))?;
        }

        // In this order, a directory comes after those in it.
        for directory in self.owned.iter().rev() {
            let _ = fs::remove_dir(directory);
        }
        let paths = self.entries.into_iter().map(|(path, _)| path);
        Ok(paths.filter(|path| path.symlink_metadata().is_ok()).collect())
    }

    fn replace_entries(&mut self, path: &Path, content: Content) {
        self.entries.retain(|(recorded, _)| recorded != path);
        self.entries.insert((path.to_owned(), content));
        self.owned.insert(path.to_owned());
    }

    fn leads_to_changed_file(&self, link: &Path) -> bool {
        fs::read_link(link)
            .is_ok_and(|target| target.exists() && self.has_entry(&target) && !self.owns(&target))
    }
}

fn read() -> Result<BTreeSet<(PathBuf, Content)>, CliError> {
    let file = Path::new(FILE);
    // Another user's journal could make root delete any file.
    let is_trusted =
        system::access(file).is_ok_and(|found| found.owner == User::current() || found.owner.id() == Some(0));
    if !is_trusted || file.is_symlink() {
        return Ok(BTreeSet::new());
    }

    serde_json::from_slice(&files::read_small(file)?).map_err(|error| {
        let message = format!("{FILE} is damaged ({error}): delete it, and run the command again");
        CliError::new(ErrorCode::FileContent, message)
    })
}

/// Returns a directory and those above it, as far as they don't exist.
fn missing_directories(directory: &Path) -> Vec<&Path> {
    directory.ancestors().take_while(|directory| directory.symlink_metadata().is_err()).collect()
}
