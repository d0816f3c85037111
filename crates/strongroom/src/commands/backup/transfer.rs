//! Passes backup archives and root keys between the user's files and the daemon.
//!
//! The daemon may run as another user, or as a service that can't see all directories. Therefore the command
//! opens the user's files itself, and exchanges archives with the daemon through a [`StagedArchive`].

use std::fs::{self, File};
use std::io::{self, ErrorKind, Read, Seek};
use std::path::{Path, PathBuf};

use strongroom_daemon_backups::check_file;
use strongroom_daemon_control::{BackupInfo, BackupSource, KeyCopies};
use strongroom_daemon_home::Home;
use strongroom_os::files::{IfExists, PRIVATE, create, space};

use super::{BackupRequest, backup_error, file_error, not_running, send};
use crate::args::BackupSelector;
use crate::commands::root_keys;
use crate::config::secrets;
use crate::daemon;
use crate::error::{CliError, ErrorCode};
use crate::system::privileges::as_caller;

/// The disk space that must remain free after an archive has been copied into the data directory.
const MIN_FREE_BYTES: u64 = 1024 * 1024;

/// The backup and the root keys that the command line names. The files are opened with the privileges of the
/// user who ran the command, rather than those of the data directory's owner.
///
/// Exactly one of `id` and `file` is set, because clap requires either `--id` or `--file`.
pub(super) struct BackupInput {
    /// The value of `--id`.
    id: Option<String>,
    /// The path of `--file`, and the open archive.
    file: Option<(PathBuf, File)>,
    /// The root keys from the directory of `--keys`.
    pub(super) keys: Option<KeyCopies>,
}

impl BackupInput {
    /// Opens the archive of `--file` and reads the keys of `--keys`, if these options are present.
    pub(super) fn open(selection: &BackupSelector) -> Result<Self, CliError> {
        let file = selection.file.as_ref().map(|path| open_archive(path).map(|file| (path.clone(), file)));
        let keys = selection.keys.as_deref().map(root_keys::read_copies);
        Ok(Self { id: selection.id.clone(), file: file.transpose()?, keys: keys.transpose()? })
    }

    /// Makes the backup accessible to the daemon, and returns its location.
    ///
    /// An archive file is copied into the data directory, to a path that all commands share. The caller must
    /// therefore hold the lock from [`secrets::lock`], and keep both the lock and the returned
    /// [`StagedArchive`] until the daemon has responded.
    pub(super) fn stage(&mut self, home: &Home) -> Result<(BackupSource, Option<StagedArchive>), CliError> {
        if let Some(id) = &self.id {
            return Ok((BackupSource::Id(id.clone()), None));
        }
        let Some((path, file)) = &mut self.file else {
            return Err(CliError::new(ErrorCode::Usage, "select a backup with --id or --file"));
        };

        let staged = StagedArchive::new(home)?;
        staged
            .copy_from(home, file)
            .map_err(|error| file_error(path, "copied to the data directory", &error))?;
        Ok((BackupSource::File(staged.path.clone()), Some(staged)))
    }
}

/// A temporary file in the data directory, which both the command and the daemon can access. The file is
/// deleted on drop.
pub(super) struct StagedArchive {
    path: PathBuf,
}

impl StagedArchive {
    /// Reserves the path without creating the file. All commands use the same path, so the caller must hold
    /// the lock from [`secrets::lock`].
    fn new(home: &Home) -> Result<Self, CliError> {
        // "Image" is another word for a backup archive. `docs/internals/storage.md` lists this file name.
        let path = home.path().join("image.new");

        // Remove any file that a killed command has left behind.
        match fs::remove_file(&path) {
            Err(error) if error.kind() != ErrorKind::NotFound => Err(file_error(&path, "deleted", &error)),
            _ => Ok(Self { path }),
        }
    }

    fn copy_from(&self, home: &Home, source: &mut File) -> io::Result<()> {
        // Running clusters store their state on the same disk, so a copy that would fill the disk is
        // rejected.
        let len = source.metadata()?.len();
        if space(home.path())?.free < len.saturating_add(MIN_FREE_BYTES) {
            return Err(ErrorKind::StorageFull.into());
        }

        let mut file = create(&self.path, PRIVATE, IfExists::Fail)?;
        source.rewind()?;
        io::copy(&mut source.take(len), &mut file)?;
        Ok(())
    }

    fn copy_to(&self, target: &mut File) -> io::Result<()> {
        io::copy(&mut File::open(&self.path)?, target)?;
        target.sync_all()
    }
}

impl Drop for StagedArchive {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.path);
    }
}

/// Writes the archive of the backup `id` to a new file, and returns the backup's description. If the copy
/// fails, the file is deleted.
pub(super) fn export_archive(home: &Home, id: &str, path: &Path) -> Result<BackupInfo, CliError> {
    let mut file = match as_caller(path, || create(path, PRIVATE, IfExists::Fail)) {
        Ok(file) => file,
        Err(error) if error.kind() == ErrorKind::AlreadyExists => {
            let message = format!("{} exists: choose another name, or delete it", path.display());
            return Err(CliError::new(ErrorCode::FileExists, message));
        }
        Err(error) => return Err(file_error(path, "written", &error)),
    };

    let result = copy_from_daemon(home, id, &mut file, path);
    if result.is_err() {
        let _ = as_caller(path, || fs::remove_file(path));
    }
    result
}

/// Has the daemon stage the archive of the backup `id`, and copies it to `file`, which is open at `path`.
fn copy_from_daemon(home: &Home, id: &str, file: &mut File, path: &Path) -> Result<BackupInfo, CliError> {
    if daemon::status(home)?.is_none() {
        return Err(not_running(home));
    }

    let _lock = secrets::lock(home)?;
    let staged = StagedArchive::new(home)?;
    let backup = send(home, BackupRequest::Copy { id: id.to_owned(), to: Some(staged.path.clone()) })?;
    staged.copy_to(file).map_err(|error| file_error(path, "written", &error))?;
    Ok(backup)
}

/// Opens an archive, and checks its length and its header.
fn open_archive(path: &Path) -> Result<File, CliError> {
    let file =
        as_caller(path, || open_regular_file(path)).map_err(|error| file_error(path, "read", &error))?;
    check_file(&file).map_err(backup_error)?;
    Ok(file)
}

/// Opens a regular file. Anything else is rejected, because opening a named pipe would block until the pipe
/// has a writer.
fn open_regular_file(path: &Path) -> io::Result<File> {
    if !fs::metadata(path)?.is_file() {
        return Err(io::Error::other("it isn't a file"));
    }
    File::open(path)
}
