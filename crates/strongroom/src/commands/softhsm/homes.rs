//! The temporary home directories of the tokens' daemons, and the locks that give each token one daemon.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::thread;
use std::time::{Duration, Instant};

use strongroom_os::files::{self, PRIVATE_FOLDER};
use strongroom_softhsm_files::TokenDirectory;
use strongroom_softhsm_files::files::entries;
use strongroom_softhsm_files::homes::{FOLDER, SPARE_FOLDER, choose, has_daemon, is_home};
use strongroom_wire::token_gate::SOCKET;

use super::{bookmark, failure, file_failure};
use crate::error::CliError;

/// How long another daemon may take to start or to end.
const LOCK_TIMEOUT: Duration = Duration::from_secs(8);
const POLL_INTERVAL: Duration = Duration::from_millis(2);
/// The sticky bit. A home directory has it from its creation on, which tells it from a user's directory.
pub(super) const STICKY: u32 = 0o1000;

/// The right to serve a token. It lasts until all processes that have inherited it have ended.
pub(super) struct Claim {
    home: LockedHome,
    /// Only the daemon of all writers locks the token.
    /// A reader keeps nothing open, so that it can be unmounted.
    _token: Option<File>,
}

/// A locked home directory.
struct LockedHome {
    path: PathBuf,
    folder: File,
}

impl Claim {
    /// Locks a token, and creates an empty home directory. Returns `None` if another daemon serves it.
    pub(super) fn take(token: &TokenDirectory, home: &Path) -> Result<Option<Self>, CliError> {
        if !is_home(home) {
            return Err(failure(format!("{} isn't the home directory of a token", home.display())));
        }
        let unlockable = file_failure("locked", token.path());
        let lock = token
            .has_shared_daemon()
            .then(|| files::open_folder(token.path()))
            .transpose()
            .map_err(&unlockable)?;
        let begun = Instant::now();
        while begun.elapsed() < LOCK_TIMEOUT {
            if lock.as_ref().map_or(Ok(true), files::try_lock).map_err(&unlockable)?
                && let Some(home) = LockedHome::create(home).map_err(|error| unusable(home, &error))?
            {
                return Ok(Some(Self { home, _token: lock }));
            }
            if has_daemon(&choose(home)) {
                return Ok(None);
            }
            thread::sleep(POLL_INTERVAL.max(begun.elapsed() / 20));
        }
        Err(failure(format!(
            "a daemon that doesn't answer in {} has locked it, perhaps in a container or a service with its own /tmp: \
             give that its own copy, or mount the token read-only",
            home.display()
        )))
    }

    /// Deletes the home directory.
    pub(super) fn clean_up(&self) {
        // Otherwise the next daemon that ends does.
        let _ = self.home.remove();
    }
}

impl LockedHome {
    /// Returns `None` if the caller must try again.
    fn create(path: &Path) -> io::Result<Option<Self>> {
        match files::create_folder(path, STICKY | PRIVATE_FOLDER) {
            Err(error) if error.kind() != ErrorKind::AlreadyExists => return Err(error),
            _ => {}
        }
        let Some(home) = Self::lock(path)? else {
            // Another user's daemon would also have the token's lock, or another home directory.
            let is_planted = files::access(path).is_ok_and(|found| !found.owner.is_current());
            return if is_planted { Err(ErrorKind::PermissionDenied.into()) } else { Ok(None) };
        };
        if !files::access(path)?.owner.is_current() || fs::read_dir(path)?.next().is_some() {
            return home.remove().map(|()| None);
        }
        files::set_mode(path, STICKY | 0o711).map(|()| Some(home))
    }

    /// Returns `None` if a daemon has the directory, or has just deleted it.
    fn lock(path: &Path) -> io::Result<Option<Self>> {
        let folder = match files::open_real_folder(path) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            opened => opened?,
        };
        let is_locked = files::try_lock(&folder)? && files::is_at(&folder, path) && !path.is_symlink();
        Ok(is_locked.then(|| Self { path: path.to_owned(), folder }))
    }

    fn remove(&self) -> io::Result<()> {
        if files::is_at(&self.folder, &self.path) { files::remove_tree(&self.path) } else { Ok(()) }
    }
}

/// Deletes the home directories of daemons that were killed together with their supervisors, and the
/// bookmarks of runs that have ended.
pub(crate) fn remove_abandoned() {
    for path in [FOLDER, SPARE_FOLDER].map(Path::new).into_iter().flat_map(entries).flatten() {
        bookmark::remove_if_outdated(&path);
        if is_of_daemon(&path)
            && let Ok(Some(home)) = LockedHome::lock(&path)
        {
            // It may be another user's.
            let _ = home.remove();
        }
    }
}

/// Returns whether a daemon has made a directory. Those of commit a2c6157c have only their socket to show it.
fn is_of_daemon(path: &Path) -> bool {
    is_home(path)
        && (files::access(path).is_ok_and(|found| found.mode & (STICKY | 0o066) == STICKY)
            || path.join(SOCKET).exists())
}

fn unusable(home: &Path, error: &io::Error) -> CliError {
    let path = home.display();
    failure(match files::access(home) {
        Ok(found) if !found.owner.is_current() => format!("{path} belongs to {}: remove it", found.owner),
        _ if home.symlink_metadata().is_ok() => format!("{path} is in the way ({error}): remove it"),
        _ => format!("{path} can't be created ({error}): its daemon needs a writable {FOLDER}"),
    })
}
