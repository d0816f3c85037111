//! Drops root's privileges to those of the data directory's owner.
//!
//! The Linux packages run the daemon as a user who is trusted with the keys, but not with the machine. That
//! user can put symbolic links into the data directory, and a command into its configuration. Root must
//! neither follow those links nor run that command.
//!
//! Therefore commands obtain a data directory only from [`enter`], after which they have no more privileges
//! than its owner. Access to a file outside the data directory is an explicit exception, made with
//! [`as_caller`].

use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

use strongroom_daemon_home::Home;
use strongroom_os::{files, process};

use crate::error::{CliError, ErrorCode};

/// The canonical path of the data directory for which root has dropped its privileges, if there is one.
static ENTERED_HOME: Mutex<Option<PathBuf>> = Mutex::new(None);

/// Returns the data directory at `path`. If root runs the command and another user owns the directory, the
/// command continues as that user.
///
/// This also repairs file modes that Kubernetes has widened, and disables flushes in a temporary data
/// directory.
pub(crate) fn enter(path: impl AsRef<Path>) -> Result<Home, CliError> {
    let home = Home::new(path);
    leave();

    let canonical_path = files::canonical(home.path()).unwrap_or_else(|_| home.path().to_owned());
    let has_changed_user = process::act_as_owner_of(home.path()).map_err(|error| {
        let message = format!("root can't act as the owner of {}: {error}", home.path().display());
        CliError::new(ErrorCode::Home, message)
    })?;
    if has_changed_user {
        *ENTERED_HOME.lock().unwrap_or_else(PoisonError::into_inner) = Some(canonical_path);
    }

    // Kubernetes gives a pod's `fsGroup` access to the files, even while the daemon is running, so every
    // command makes them private again. An error, as on a read-only volume, is ignored here. The commands
    // that need private files report it.
    let _ = home.undo_fs_group();
    home.skip_flushes_if_temporary();
    Ok(home)
}

/// Undoes [`enter`]: makes this thread root again, on systems that allow it. Interactive mode needs this
/// between commands, which can use different data directories.
pub(crate) fn leave() {
    if entered_home().is_some() {
        // If this fails, the process keeps the owner's lower privileges, which is safe.
        let _ = process::become_root();
    }
}

/// Runs `work`, which accesses a file that the user has named, with the privileges that the command started
/// with.
///
/// If `path` passes through the data directory, `work` runs as the directory's owner instead, because the
/// owner controls where such a path resolves to.
pub(crate) fn as_caller<T: Send>(path: &Path, work: impl FnOnce() -> T + Send) -> T {
    let Some(home) = entered_home() else { return work() };

    match process::as_root(|| is_outside_home(path, &home)) {
        Ok(true) => as_root_if_possible(work),
        _ => work(),
    }
}

/// Runs `work` with the privileges that the command started with, whichever files it accesses. This is for
/// the search for a configuration file, whose path isn't known in advance.
pub(crate) fn with_callers_privileges<T: Send>(work: impl FnOnce() -> T + Send) -> T {
    if entered_home().is_none() {
        return work();
    }
    as_root_if_possible(work)
}

/// Runs `work` as root. If the process can't become root again, `work` runs with the current privileges.
fn as_root_if_possible<T: Send>(work: impl FnOnce() -> T + Send) -> T {
    process::as_root(work).unwrap_or_else(|work| work())
}

/// Returns whether neither `path` nor any of its ancestors resolves to a path inside `home`.
fn is_outside_home(path: &Path, home: &Path) -> bool {
    let Ok(path) = std::path::absolute(path) else { return false };
    !path
        .ancestors()
        .any(|ancestor| files::canonical(ancestor).is_ok_and(|resolved| resolved.starts_with(home)))
}

fn entered_home() -> Option<PathBuf> {
    ENTERED_HOME.lock().unwrap_or_else(PoisonError::into_inner).clone()
}
