//! Passes images and root keys between a user and the daemon.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Seek};
use std::path::PathBuf;

use strongroom_daemon_control::{BackupSource, KeyCopies};
use strongroom_daemon_home::Home;
use strongroom_os::files::{IfExists, PRIVATE, create};

use super::unusable;
use crate::args::BackupImage;
use crate::commands::root_keys;
use crate::error::{CliError, ErrorCode};
use crate::secrets;

/// A backup and root keys that a user has named, opened with the rights of that user.
pub(super) struct Given {
    id: Option<String>,
    file: Option<(PathBuf, File)>,
    pub(super) keys: Option<KeyCopies>,
}

impl Given {
    pub(super) fn open(selection: &BackupImage) -> Result<Self, CliError> {
        let file = selection.file.as_ref().map(|path| match File::open(path) {
            Ok(file) if file.metadata().is_ok_and(|found| found.is_file()) => Ok((path.clone(), file)),
            Ok(_) => Err(unusable(path, "read", &"it isn't a file")),
            Err(error) => Err(unusable(path, "read", &error)),
        });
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
        let mut file = create(&self.0, PRIVATE, IfExists::Fail)?;
        from.rewind()?;
        io::copy(from, &mut file)?;
        secrets::give_to_owner(home, &file)
    }
}

impl Drop for Staged {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.0);
    }
}
