//! Keeps what a restore replaces. Files are moved away, never deleted.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use strongroom_cluster::SystemClock;
use strongroom_daemon_home::files::FileError;
use strongroom_daemon_home::{AwsApi, Home, HomeError, KeyRing, RootKeys, files};
use strongroom_node::Clock;
use strongroom_os::files::{PRIVATE_FOLDER, create_folder, create_folders, remove_tree, rename};

/// Files that were moved out of the way. Their folder has the layout of a home directory, with the root keys
/// that they need, unless those are kept elsewhere.
pub(crate) struct Quarantine {
    home: Home,
    directory: Home,
    moved: Vec<PathBuf>,
    /// Whether the folder has something that can't be moved back.
    is_kept: bool,
}

impl Quarantine {
    /// Creates the folder, in `replaced/` in the home directory.
    pub(crate) fn create(home: &Home, keys: &KeyRing) -> io::Result<Self> {
        let create = |path: &Path| create_folder(path, PRIVATE_FOLDER);
        let all = home.replaced();
        create(&all)
            .or_else(|error| if error.kind() == ErrorKind::AlreadyExists { Ok(()) } else { Err(error) })?;
        let mut number = SystemClock.now();
        let directory = loop {
            let directory = all.join(number.to_string());
            match create(&directory) {
                Err(error) if error.kind() == ErrorKind::AlreadyExists => number += 1,
                created => break created.map(|()| Home::new(&directory))?,
            }
        };
        if are_keys_linked(home, keys) { keys.save(&directory) } else { keys.install(&directory) }?;
        Ok(Self { home: home.clone(), directory, moved: Vec::new(), is_kept: false })
    }

    /// Moves a file or directory of the home directory, if it exists.
    pub(crate) fn move_in(&mut self, path: PathBuf) -> io::Result<()> {
        let Ok(place) = path.strip_prefix(self.home.path()).map(Path::to_owned) else {
            return Err(ErrorKind::InvalidInput.into());
        };
        let target = self.directory.path().join(&place);
        let parent = target.parent().expect("the target is in the folder");
        create_folders(parent, PRIVATE_FOLDER)?;
        match files::rename(&path, &target) {
            Ok(()) => self.moved.push(place),
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            // The move has failed in its last steps, so the target may be the only whole copy.
            Err(error) if target.exists() => {
                self.is_kept = true;
                return Err(error);
            }
            Err(error) => return Err(error),
        }
        Ok(())
    }

    /// Writes a file that stays, also if the others are moved back.
    pub(crate) fn write_file(&mut self, name: &str, content: &str) -> Result<(), FileError> {
        files::write_new(&self.directory.path().join(name), content.as_bytes())?;
        self.is_kept = true;
        Ok(())
    }

    /// Moves the files of a cluster.
    pub(crate) fn move_cluster(&mut self, name: &str) -> io::Result<()> {
        self.move_in(self.home.cluster(name))?;
        self.move_in(self.home.commit_marker(name))?;
        // The nodes of the new cluster begin logs of their own.
        self.move_in(self.home.audit_of(name))
    }

    /// Moves the store of an AWS API.
    pub(crate) fn move_records(&mut self, api: AwsApi) -> io::Result<()> {
        let store = self.home.records_of(api);
        let marker = store.with_extension("witness");
        self.move_in(store).and_then(|()| self.move_in(marker))
    }

    /// Returns the folder, or deletes it if nothing was moved there.
    pub(crate) fn finish(self) -> Option<PathBuf> {
        if self.is_kept || !self.moved.is_empty() {
            return Some(self.path().to_owned());
        }
        self.undo();
        None
    }

    /// Moves everything back.
    pub(crate) fn undo(self) {
        for place in self.moved.iter().rev() {
            let from = self.directory.path().join(place);
            let to = self.home.path().join(place);
            if let Err(error) = rename(&from, &to) {
                tracing::error!("{} can't be moved back to {}: {error}", from.display(), to.display());
                return;
            }
        }
        if !self.is_kept {
            let _ = remove_tree(self.directory.path());
        }
    }

    /// Describes an error of moving files here.
    pub(crate) fn move_error(&self, error: io::Error) -> HomeError {
        HomeError::io("move files to", &self.home.replaced(), error)
    }

    pub(crate) fn path(&self) -> &Path {
        self.directory.path()
    }
}

/// Returns whether the home directory has only symbolic links to these keys. Then they must stay outside it.
pub(crate) fn are_keys_linked(home: &Home, keys: &KeyRing) -> bool {
    (home.root_key().is_symlink() || home.maker_key().is_symlink())
        && RootKeys::load(home).is_ok_and(|found| found.is_same(keys))
}
