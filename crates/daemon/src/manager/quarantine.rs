//! Preserves the files that a restore or a repair replaces. They are moved to `replaced/` in the data
//! directory, and never deleted.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use strongroom_cluster::SystemClock;
use strongroom_daemon_home::files::FileError;
use strongroom_daemon_home::{AwsApi, Home, HomeError, KeyRing, RootKeys, files};
use strongroom_node::Clock;
use strongroom_os::files::{PRIVATE_DIRECTORY, create_directories, create_directory, remove_tree, rename};

/// A directory for files that were moved out of the way. It has the layout of a data directory. It also
/// contains the root keys that decrypt the files, unless those keys are stored outside the data directory.
pub(crate) struct Quarantine {
    home: Home,
    directory: Home,
    /// The paths of the moved files, relative to both directories.
    moved: Vec<PathBuf>,
    /// Whether the directory has a file that can't be moved back, so that the directory must not be deleted.
    must_keep: bool,
}

impl Quarantine {
    /// Creates a new directory in `replaced/`, and saves the root keys in it.
    pub(crate) fn create(home: &Home, keys: &KeyRing) -> io::Result<Self> {
        let directory = Home::new(create_numbered_directory(&home.replaced())?);

        // Key files that are symbolic links are kept elsewhere on purpose, and must not be copied. `save`
        // writes only the key ring, while `install` also writes the key files.
        if are_keys_linked(home, keys) {
            keys.save(&directory)?;
        } else {
            keys.install(&directory)?;
        }
        Ok(Self { home: home.clone(), directory, moved: Vec::new(), must_keep: false })
    }

    /// Moves a file or directory from the data directory into the quarantine. Does nothing if it doesn't
    /// exist.
    pub(crate) fn move_in(&mut self, path: PathBuf) -> io::Result<()> {
        let Ok(relative) = path.strip_prefix(self.home.path()).map(Path::to_owned) else {
            return Err(ErrorKind::InvalidInput.into());
        };

        let target = self.directory.path().join(&relative);
        let parent = target.parent().expect("the target is in the folder");
        create_directories(parent, PRIVATE_DIRECTORY)?;

        match files::rename(&path, &target) {
            Ok(()) => self.moved.push(relative),
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            // The move has failed after it created the target, which may now be the only complete copy.
            Err(error) if target.exists() => {
                self.must_keep = true;
                return Err(error);
            }
            Err(error) => return Err(error),
        }
        Ok(())
    }

    /// Writes a new file into the quarantine. [`Self::undo`] doesn't delete this file.
    pub(crate) fn write_file(&mut self, name: &str, content: &str) -> Result<(), FileError> {
        files::write_new(&self.directory.path().join(name), content.as_bytes())?;
        self.must_keep = true;
        Ok(())
    }

    /// Moves a cluster's store, commit marker and audit logs into the quarantine.
    pub(crate) fn move_cluster(&mut self, name: &str) -> io::Result<()> {
        self.move_in(self.home.cluster(name))?;
        self.move_in(self.home.commit_marker(name))?;
        // Move the audit logs too, because the nodes of the new cluster start new logs.
        self.move_in(self.home.audit_of(name))
    }

    /// Moves the store of an AWS API into the quarantine, along with its commit marker.
    pub(crate) fn move_records(&mut self, api: AwsApi) -> io::Result<()> {
        let store = self.home.records_of(api);
        let marker = store.with_extension("witness");
        self.move_in(store)?;
        self.move_in(marker)
    }

    /// Returns the quarantine's path. If nothing was moved there, deletes the directory and returns `None`.
    pub(crate) fn finish(self) -> Option<PathBuf> {
        if self.must_keep || !self.moved.is_empty() {
            return Some(self.path().to_owned());
        }
        self.undo();
        None
    }

    /// Moves everything back into the data directory, and deletes the quarantine unless it has files to keep.
    pub(crate) fn undo(self) {
        for relative in self.moved.iter().rev() {
            let from = self.directory.path().join(relative);
            let to = self.home.path().join(relative);
            if let Err(error) = rename(&from, &to) {
                tracing::error!("{} can't be moved back to {}: {error}", from.display(), to.display());
                // Don't delete the quarantine, which still has this file.
                return;
            }
        }

        if !self.must_keep {
            let _ = remove_tree(self.directory.path());
        }
    }

    /// Adds context to an error from moving files into the quarantine.
    pub(crate) fn move_error(&self, error: io::Error) -> HomeError {
        HomeError::io("move files to", &self.home.replaced(), error)
    }

    pub(crate) fn path(&self) -> &Path {
        self.directory.path()
    }
}

/// Creates a directory in `parent`. Its name is the current time in seconds, or the next higher number that
/// is free.
fn create_numbered_directory(parent: &Path) -> io::Result<PathBuf> {
    if let Err(error) = create_directory(parent, PRIVATE_DIRECTORY)
        && error.kind() != ErrorKind::AlreadyExists
    {
        return Err(error);
    }

    let mut number = SystemClock.now();
    loop {
        let directory = parent.join(number.to_string());
        match create_directory(&directory, PRIVATE_DIRECTORY) {
            Ok(()) => return Ok(directory),
            Err(error) if error.kind() == ErrorKind::AlreadyExists => number += 1,
            Err(error) => return Err(error),
        }
    }
}

/// Returns whether the data directory refers to `keys` through symbolic links. Such keys are stored elsewhere
/// on purpose, and must not be copied into the data directory.
pub(crate) fn are_keys_linked(home: &Home, keys: &KeyRing) -> bool {
    (home.root_key().is_symlink() || home.maker_key().is_symlink())
        && RootKeys::load(home).is_ok_and(|found| found.is_same(keys))
}
