//! Passes images and root keys between a user and the daemon.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Read, Seek};
use std::path::{Path, PathBuf};

use strongroom_daemon_backups::check_file;
use strongroom_daemon_control::{BackupSource, KeyCopies};
use strongroom_daemon_home::Home;
use strongroom_os::files::{IfExists, PRIVATE, create, space};

use super::unusable;
use crate::args::BackupSelector;
use crate::commands::root_keys;
use crate::error::{CliError, ErrorCode};
use crate::system::privileges::as_caller;

/// The disk space that a copy of an image leaves.
const SPARE_BYTES: u64 = 1024 * 1024;

/// A backup and root keys that a user has named, opened with the rights of that user.
pub(super) struct Given {
    id: Option<String>,
    file: Option<(PathBuf, File)>,
    pub(super) keys: Option<KeyCopies>,
}

impl Given {
    pub(super) fn open(selection: &BackupSelector) -> Result<Self, CliError> {
        let file = selection.file.as_ref().map(|path| open_image(path).map(|file| (path.clone(), file)));
        let keys = selection.keys.as_deref().map(root_keys::read);
        Ok(Self { id: selection.id.clone(), file: file.transpose()?, keys: keys.transpose()? })
    }

    /// Returns the backup as the daemon finds it.
    pub(super) fn source(&mut self, home: &Home) -> Result<(BackupSource, Option<Staged>), CliError> {
        match (&self.id, &mut self.file) {
            (Some(id), _) => Ok((BackupSource::Id(id.clone()), None)),
            (None, Some((path, file))) => {
                let staged = Staged::new(home)?;
                staged
                    .fill(home, file)
                    .map_err(|error| unusable(path, "copied to the home directory", &error))?;
                Ok((BackupSource::File(staged.0.clone()), Some(staged)))
            }
            (None, None) => Err(CliError::new(ErrorCode::Usage, "name the backup with --id or --file")),
        }
    }
}

/// Opens a file, if its length and its header are those of an image.
fn open_image(path: &Path) -> Result<File, CliError> {
    // Opening a pipe would wait for its writer.
    let open = || {
        if fs::metadata(path)?.is_file() {
            File::open(path)
        } else {
            Err(io::Error::other("it isn't a file"))
        }
    };
    let file = as_caller(path, open).map_err(|error| unusable(path, "read", &error))?;
    check_file(&file).map_err(super::failed)?;
    Ok(file)
}

/// A file in the home directory that passes an image between a user and the daemon. The daemon may run as
/// another user, and a service doesn't see all folders. Dropping this deletes the file. The caller has locked
/// the home directory.
pub(super) struct Staged(pub(super) PathBuf);

impl Staged {
    pub(super) fn new(home: &Home) -> Result<Self, CliError> {
        let path = home.path().join("image.new");
        // A command that was killed may have left it.
        match fs::remove_file(&path) {
            Err(error) if error.kind() != ErrorKind::NotFound => Err(unusable(&path, "deleted", &error)),
            _ => Ok(Self(path)),
        }
    }

    fn fill(&self, home: &Home, from: &mut File) -> io::Result<()> {
        let len = from.metadata()?.len();
        // The clusters that run need their disk.
        if space(home.path())?.free < len.saturating_add(SPARE_BYTES) {
            return Err(ErrorKind::StorageFull.into());
        }
        let mut file = create(&self.0, PRIVATE, IfExists::Fail)?;
        from.rewind()?;
        io::copy(&mut from.take(len), &mut file).map(drop)
    }
}

impl Drop for Staged {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.0);
    }
}
