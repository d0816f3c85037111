//! Manages the temporary data directories of the daemons that serve SoftHSM tokens, and the locks that keep a
//! token from being served twice.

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
/// The retry delay grows with the wait: it's the time waited so far, divided by this number.
const RETRY_DELAY_DIVISOR: u32 = 20;
/// The permissions of a data directory. Other users can traverse it, so that they can reach the sockets.
const TRAVERSABLE: u32 = 0o711;
/// The mode bits that let the group and other users read or write.
const SHARED_READ_WRITE: u32 = 0o066;
/// The sticky bit of a file mode. A token's data directory is created with this bit, so that the cleanup can
/// distinguish it from a user's directory with the same name.
pub(super) const STICKY: u32 = 0o1000;

/// The locks that entitle a daemon to serve a token. Forked children inherit the locks, which are released
/// when the last of these processes exits.
pub(super) struct Claim {
    home: LockedHome,
    /// The lock on the token's directory, if all users who write to the token share this daemon. Other
    /// daemons take no such lock, so that a read-only token can be unmounted, for example.
    _token_lock: Option<File>,
}

/// A data directory on which this process holds an exclusive lock.
struct LockedHome {
    path: PathBuf,
    /// The open directory, which holds the lock.
    handle: File,
}

impl Claim {
    /// Locks a token, and creates an empty data directory for its daemon. Returns `None` if another daemon is
    /// already serving the token.
    pub(super) fn acquire(token: &TokenDirectory, home: &Path) -> Result<Option<Self>, CliError> {
        if !is_home(home) {
            return Err(softhsm_error(format!("{} isn't the data directory of a token", home.display())));
        }

        let lock_error = file_error("locked", token.path());
        let token_lock = if token.has_shared_daemon() {
            Some(files::open_directory(token.path()).map_err(&lock_error)?)
        } else {
            None
        };

        let started = Instant::now();
        while started.elapsed() < LOCK_TIMEOUT {
            let may_serve_token = match &token_lock {
                Some(directory) => files::try_lock(directory).map_err(&lock_error)?,
                None => true,
            };
            if may_serve_token
                && let Some(home) = LockedHome::create(home).map_err(|error| home_error(home, &error))?
            {
                return Ok(Some(Self { home, _token_lock: token_lock }));
            }

            // A data directory has several alternative paths, and the other daemon may be using any of them.
            if has_daemon(&choose(home)) {
                return Ok(None);
            }
            thread::sleep(MIN_RETRY_DELAY.max(started.elapsed() / RETRY_DELAY_DIVISOR));
        }

        Err(softhsm_error(format!(
            "a daemon that doesn't respond in {} has locked it, perhaps in a container or a service with \
             its own /tmp: give that container or service its own copy, or mount the token read-only",
            home.display()
        )))
    }

    /// Deletes the data directory. If that fails, a later call of [`remove_abandoned`] deletes it.
    pub(super) fn clean_up(&self) {
        let _ = self.home.remove();
    }
}

impl LockedHome {
    /// Creates and locks an empty data directory. Returns `None` if the caller should retry, because another
    /// daemon holds the lock or because a leftover directory had to be deleted first.
    fn create(path: &Path) -> io::Result<Option<Self>> {
        if let Err(error) = files::create_directory(path, STICKY | PRIVATE_DIRECTORY)
            && error.kind() != ErrorKind::AlreadyExists
        {
            return Err(error);
        }

        let Some(home) = Self::lock(path)? else {
            // If another user has locked the directory, fail instead of retrying. The lock holder can't be a
            // daemon for this token, which would also hold the token's lock or use a different directory.
            let is_foreign = files::access(path).is_ok_and(|access| !access.owner.is_current());
            return if is_foreign { Err(ErrorKind::PermissionDenied.into()) } else { Ok(None) };
        };

        let is_leftover = !files::access(path)?.owner.is_current() || fs::read_dir(path)?.next().is_some();
        if is_leftover {
            home.remove()?;
            return Ok(None);
        }

        files::set_mode(path, STICKY | TRAVERSABLE)?;
        Ok(Some(home))
    }

    /// Locks an existing data directory. Returns `None` if a daemon holds the lock, or has just deleted the
    /// directory.
    fn lock(path: &Path) -> io::Result<Option<Self>> {
        let handle = match files::open_real_directory(path) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            result => result?,
        };

        // The directory may have been deleted or replaced since it was opened, so after locking it, check
        // that `path` still refers to it.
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

/// Deletes the data directories of daemons that were killed together with their supervising processes, and
/// the bookmarks of runs that have ended.
pub(crate) fn remove_abandoned() {
    let base_directories = [BASE_DIRECTORY, FALLBACK_BASE_DIRECTORY].map(Path::new);
    for path in base_directories.into_iter().flat_map(entries).flatten() {
        bookmark::remove_if_outdated(&path);

        // If the directory can be locked, no daemon is using it.
        if was_created_by_daemon(&path)
            && let Ok(Some(home)) = LockedHome::lock(&path)
        {
            // An error is ignored, because the directory may belong to another user.
            let _ = home.remove();
        }
    }
}

/// Returns whether a directory is the data directory of a token's daemon, rather than a user's directory with
/// a similar name. A daemon's directory is sticky, and other users can neither list it nor write to it.
///
/// A directory with a daemon's socket counts too, because builds of commit a2c6157c don't set the sticky bit.
fn was_created_by_daemon(path: &Path) -> bool {
    is_home(path)
        && (files::access(path).is_ok_and(|access| access.mode & (STICKY | SHARED_READ_WRITE) == STICKY)
            || path.join(SOCKET).exists())
}

/// Explains why a data directory can't be created or locked.
fn home_error(home: &Path, error: &io::Error) -> CliError {
    let path = home.display();
    softhsm_error(match files::access(home) {
        Ok(access) if !access.owner.is_current() => format!("{path} belongs to {}: remove it", access.owner),
        _ if home.symlink_metadata().is_ok() => format!("{path} is in the way ({error}): remove it"),
        _ => format!("{path} can't be created ({error}): its daemon needs a writable {BASE_DIRECTORY}"),
    })
}
