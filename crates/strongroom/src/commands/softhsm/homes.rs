//! Creates and cleans up the temporary home directories of SoftHSM tokens' daemons, and holds the locks that
//! keep a token from being served twice.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::thread;
use std::time::{Duration, Instant};

use strongroom_os::files::{self, PRIVATE_DIRECTORY};
use strongroom_softhsm_files::TokenDirectory;
use strongroom_softhsm_files::files::entries;
use strongroom_softhsm_files::homes::{BASE_DIRECTORY, FALLBACK_BASE_DIRECTORY, choose, has_daemon, is_home};
use strongroom_wire::token_gate::SOCKET;

use super::{bookmark, file_error, softhsm_error};
use crate::error::CliError;

/// How long a new daemon waits for the token's locks while another daemon is starting or exiting.
const LOCK_TIMEOUT: Duration = Duration::from_secs(8);
/// The minimum delay between two attempts to take the locks.
const MIN_RETRY_DELAY: Duration = Duration::from_millis(2);
/// The sticky bit of a file mode. A token's home directory is created with this bit, so that the cleanup can
/// distinguish it from a user's directory with the same name.
pub(super) const STICKY: u32 = 0o1000;

/// The locks that entitle a daemon to serve a token. They are held until all processes that have inherited
/// them have exited.
pub(super) struct Claim {
    home: LockedHome,
    /// The lock on the token's directory, which only the daemon that is shared by all writers takes. The
    /// daemon of a read-only token keeps nothing open, so that the token can be unmounted.
    _token_lock: Option<File>,
}

/// A home directory on which this process holds an exclusive lock.
struct LockedHome {
    path: PathBuf,
    /// The open directory, which holds the lock.
    handle: File,
}

impl Claim {
    /// Locks a token, and creates an empty home directory for its daemon. Returns `None` if another daemon is
    /// already serving the token.
    pub(super) fn acquire(token: &TokenDirectory, home: &Path) -> Result<Option<Self>, CliError> {
        if !is_home(home) {
            return Err(softhsm_error(format!("{} isn't the home directory of a token", home.display())));
        }

        let lock_error = file_error("locked", token.path());
        let token_lock = if token.has_shared_daemon() {
            Some(files::open_directory(token.path()).map_err(&lock_error)?)
        } else {
            None
        };

        let started = Instant::now();
        while started.elapsed() < LOCK_TIMEOUT {
            if token_lock.as_ref().map_or(Ok(true), files::try_lock).map_err(&lock_error)?
                && let Some(home) = LockedHome::create(home).map_err(|error| home_error(home, &error))?
            {
                return Ok(Some(Self { home, _token_lock: token_lock }));
            }
            if has_daemon(&choose(home)) {
                return Ok(None);
            }
            thread::sleep(MIN_RETRY_DELAY.max(started.elapsed() / 20));
        }

        Err(softhsm_error(format!(
            "a daemon that doesn't answer in {} has locked it, perhaps in a container or a service with its \
             own /tmp: give that its own copy, or mount the token read-only",
            home.display()
        )))
    }

    /// Deletes the home directory. If that fails, a later call of [`remove_abandoned`] deletes it.
    pub(super) fn clean_up(&self) {
        let _ = self.home.remove();
    }
}

impl LockedHome {
    /// Creates and locks an empty home directory. Returns `None` if the caller should retry, because another
    /// daemon holds the lock or because a leftover directory had to be deleted first.
    fn create(path: &Path) -> io::Result<Option<Self>> {
        if let Err(error) = files::create_directory(path, STICKY | PRIVATE_DIRECTORY)
            && error.kind() != ErrorKind::AlreadyExists
        {
            return Err(error);
        }

        let Some(home) = Self::lock(path)? else {
            // A directory that another user has locked can't belong to a daemon for this token. Such a daemon
            // would either hold the token's lock too, or use a different home directory.
            let is_foreign = files::access(path).is_ok_and(|access| !access.owner.is_current());
            return if is_foreign { Err(ErrorKind::PermissionDenied.into()) } else { Ok(None) };
        };

        let is_leftover = !files::access(path)?.owner.is_current() || fs::read_dir(path)?.next().is_some();
        if is_leftover {
            home.remove()?;
            return Ok(None);
        }

        // Clients of other users must be able to reach the sockets in the directory.
        files::set_mode(path, STICKY | 0o711)?;
        Ok(Some(home))
    }

    /// Locks an existing home directory. Returns `None` if a daemon holds the lock, or has just deleted the
    /// directory.
    fn lock(path: &Path) -> io::Result<Option<Self>> {
        let handle = match files::open_real_directory(path) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            result => result?,
        };

        // The directory can have been deleted or replaced between opening and locking it.
        if !files::try_lock(&handle)? || !files::is_at(&handle, path) || path.is_symlink() {
            return Ok(None);
        }
        Ok(Some(Self { path: path.to_owned(), handle }))
    }

    /// Deletes the directory, unless its path has since been taken by a different directory.
    fn remove(&self) -> io::Result<()> {
        if files::is_at(&self.handle, &self.path) { files::remove_tree(&self.path) } else { Ok(()) }
    }
}

/// Deletes the home directories of daemons that were killed together with their supervising processes, and
/// the bookmarks of runs that have ended.
pub(crate) fn remove_abandoned() {
    for path in
        [BASE_DIRECTORY, FALLBACK_BASE_DIRECTORY].map(Path::new).into_iter().flat_map(entries).flatten()
    {
        bookmark::remove_if_outdated(&path);

        if was_created_by_daemon(&path)
            && let Ok(Some(home)) = LockedHome::lock(&path)
        {
            // Deleting can fail if the directory belongs to another user.
            let _ = home.remove();
        }
    }
}

/// Returns whether a directory is the home directory of a token's daemon, rather than a user's directory with
/// a similar name. Daemons built from commit a2c6157c didn't set the sticky bit, so their socket counts too.
fn was_created_by_daemon(path: &Path) -> bool {
    is_home(path)
        && (files::access(path).is_ok_and(|access| access.mode & (STICKY | 0o066) == STICKY)
            || path.join(SOCKET).exists())
}

/// Explains why a home directory can't be created or locked.
fn home_error(home: &Path, error: &io::Error) -> CliError {
    let path = home.display();
    softhsm_error(match files::access(home) {
        Ok(access) if !access.owner.is_current() => format!("{path} belongs to {}: remove it", access.owner),
        _ if home.symlink_metadata().is_ok() => format!("{path} is in the way ({error}): remove it"),
        _ => format!("{path} can't be created ({error}): its daemon needs a writable {BASE_DIRECTORY}"),
    })
}
