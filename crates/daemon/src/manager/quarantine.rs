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
pub(crate) struct SetAside {
    home: Home,
    folder: Home,
    moved: Vec<PathBuf>,
    /// Whether the folder has something that can't be moved back.
    is_kept: bool,
}

impl SetAside {
    /// Creates the folder, in `replaced/` in the home directory.
    pub(crate) fn begin(home: &Home, keys: &KeyRing) -> io::Result<Self> {
        let create = |path: &Path| create_folder(path, PRIVATE_FOLDER);
        let all = home.replaced();
        create(&all)
            .or_else(|error| if error.kind() == ErrorKind::AlreadyExists { Ok(()) } else { Err(error) })?;
        let mut number = SystemClock.now();
        let folder = loop {
            let folder = all.join(number.to_string());
            match create(&folder) {
                Err(error) if error.kind() == ErrorKind::AlreadyExists => number += 1,
                created => break created.map(|()| Home::new(&folder))?,
            }
        };
        if are_linked(home, keys) { keys.save(&folder) } else { keys.install(&folder) }?;
        Ok(Self { home: home.clone(), folder, moved: Vec::new(), is_kept: false })
    }

    /// Moves a file or directory of the home directory, if it exists.
    pub(crate) fn take(&mut self, path: PathBuf) -> io::Result<()> {
        let Ok(place) = path.strip_prefix(self.home.path()).map(Path::to_owned) else {
            return Err(ErrorKind::InvalidInput.into());
        };
        let target = self.folder.path().join(&place);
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
    pub(crate) fn keep(&mut self, name: &str, content: &str) -> Result<(), FileError> {
        files::write_new(&self.folder.path().join(name), content.as_bytes())?;
        self.is_kept = true;
        Ok(())
    }

    /// Moves the files of a cluster.
    pub(crate) fn take_cluster(&mut self, name: &str) -> io::Result<()> {
        self.take(self.home.cluster(name))?;
        self.take(self.home.commit_marker(name))?;
        // The nodes of the new cluster begin logs of their own.
        self.take(self.home.audit_of(name))
    }

    /// Moves the store of an AWS API.
    pub(crate) fn take_records(&mut self, api: AwsApi) -> io::Result<()> {
        let store = self.home.records_of(api);
        let marker = store.with_extension("witness");
        self.take(store).and_then(|()| self.take(marker))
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
            let from = self.folder.path().join(place);
            let to = self.home.path().join(place);
            if let Err(error) = rename(&from, &to) {
                tracing::error!("{} can't be moved back to {}: {error}", from.display(), to.display());
                return;
            }
        }
        if !self.is_kept {
            let _ = remove_tree(self.folder.path());
        }
    }

    /// Describes an error of moving files here.
    pub(crate) fn move_error(&self, error: io::Error) -> HomeError {
        HomeError::io("move files to", &self.home.replaced(), error)
    }

    pub(crate) fn path(&self) -> &Path {
        self.folder.path()
    }
}

/// Returns whether the home directory has only symbolic links to these keys. Then they must stay outside it.
pub(crate) fn are_linked(home: &Home, keys: &KeyRing) -> bool {
    (home.root_key().is_symlink() || home.maker_key().is_symlink())
        && RootKeys::load(home).is_ok_and(|found| found.is_same(keys))
}
