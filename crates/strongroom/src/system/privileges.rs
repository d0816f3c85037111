//! Makes root act as the owner of a home directory.
//!
//! The packages run the daemon as a user who is trusted with the keys, but not with the machine. That user
//! can put links into the home directory, and a command into its configuration. So commands get a home
//! directory only from [`enter`], and from then on have no more rights than its owner. They name each
//! exception with [`as_caller`].

use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

use strongroom_daemon_home::Home;
use strongroom_os::{files, process};

use crate::error::{CliError, ErrorCode};

/// The real path of the home directory as whose owner root acts.
static ENTERED: Mutex<Option<PathBuf>> = Mutex::new(None);

/// Returns a home directory. If it's another user's, root acts as that user from now on.
pub(crate) fn enter(path: impl AsRef<Path>) -> Result<Home, CliError> {
    let home = Home::new(path);
    leave();
    let real = files::canonical(home.path()).unwrap_or_else(|_| home.path().to_owned());
    let has_changed = process::act_as_owner_of(home.path()).map_err(|error| {
        let message = format!("root can't act as the owner of {}: {error}", home.path().display());
        CliError::new(ErrorCode::Home, message)
    })?;
    if has_changed {
        *ENTERED.lock().unwrap_or_else(PoisonError::into_inner) = Some(real);
    }
    // The kubelet can change the modes under a running daemon, too. After a failure, as on a read-only
    // volume, the commands that need private files say what is wrong.
    let _ = home.undo_fs_group();
    home.skip_flushes_if_temporary();
    Ok(home)
}

/// Makes this thread root again where the system can, after a command of interactive mode.
pub(crate) fn leave() {
    // Otherwise the process stays the owner, which is safe.
    let _ = entered().map(|_| process::become_root());
}

/// Uses a file that the user has named with that user's rights, unless its path leads through the home
/// directory, where the owner decides what it means.
pub(crate) fn as_caller<T: Send>(path: &Path, work: impl FnOnce() -> T + Send) -> T {
    let Some(home) = entered() else { return work() };
    let is_in_home = |path: &Path| files::canonical(path).is_ok_and(|real| real.starts_with(&home));
    let is_outside = || std::path::absolute(path).is_ok_and(|path| !path.ancestors().any(is_in_home));
    match process::as_root(is_outside) {
        Ok(true) => process::as_root(work).unwrap_or_else(|work| work()),
        _ => work(),
    }
}

/// Looks for a configuration with the rights of the user who has started the command.
pub(crate) fn with_callers_rights<T: Send>(work: impl FnOnce() -> T + Send) -> T {
    if entered().is_none() {
        return work();
    }
    process::as_root(work).unwrap_or_else(|work| work())
}

fn entered() -> Option<PathBuf> {
    ENTERED.lock().unwrap_or_else(PoisonError::into_inner).clone()
}
