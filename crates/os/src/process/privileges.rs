//! Drops root's privileges, and regains them.

use std::io;
use std::path::Path;

use super::system;

/// Switches from root to the user and group that own a directory, and returns true. Does nothing and returns
/// false if the caller isn't root, if the directory belongs to root or doesn't exist, and on Windows.
///
/// On Linux, the switch affects the calling thread and the threads that it starts, until [`become_root`] is
/// called. On other systems it affects the whole process permanently. Programs that the thread runs never get
/// root's privileges.
pub fn act_as_owner_of(directory: &Path) -> io::Result<bool> {
    system::act_as_owner_of(directory)
}

/// Makes the calling thread root again after [`act_as_owner_of`]. Fails if the process wasn't started by
/// root, and on systems other than Linux.
pub fn become_root() -> io::Result<()> {
    #[cfg(target_os = "linux")]
    if !crate::is_portable() {
        return system::linux::become_root();
    }
    Err(io::ErrorKind::Unsupported.into())
}

/// Runs `work` as root in another thread, so that the calling thread stays unprivileged. If [`become_root`]
/// fails, `work` isn't run and is returned as the error.
pub fn as_root<T: Send, F: FnOnce() -> T + Send>(work: F) -> Result<T, F> {
    std::thread::scope(|scope| {
        let thread = scope.spawn(move || if become_root().is_ok() { Ok(work()) } else { Err(work) });
        thread.join().expect("the work doesn't panic")
    })
}
