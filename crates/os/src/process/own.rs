//! The settings of this process.

use std::io;
use std::path::Path;

use super::system;

/// Why memory isn't locked.
#[derive(Debug)]
pub enum LockMemoryError {
    /// Only Linux can lock all memory of a process.
    Unsupported,
    /// The process has a limit for locked memory, beyond which the system would refuse memory.
    Limited,
    /// The system has refused.
    Refused(io::Error),
}

/// Makes new files private unless they get another mode. On Windows they inherit that from a private folder
/// instead.
pub fn keep_new_files_private() {
    system::keep_new_files_private();
}

/// Keeps the system from writing this process's memory to a file after a crash.
pub fn disable_core_dumps() -> io::Result<()> {
    system::disable_core_dumps()
}

/// Keeps other processes of the same user from reading this one's memory. Does nothing on other systems than
/// Linux.
pub fn refuse_debuggers() -> io::Result<()> {
    system::refuse_debuggers()
}

/// Locks all present and future memory, so that it isn't swapped out.
pub fn lock_memory() -> Result<(), LockMemoryError> {
    system::lock_memory()
}

/// Raises the limit of open files as far as possible without privileges. An error comes with the limit that
/// stays.
pub fn raise_limit_of_open_files() -> Result<(), (Option<u64>, io::Error)> {
    system::raise_limit_of_open_files()
}

/// Lets this process outlive its terminal. On Windows, [`spawn_daemon`](super::spawn_daemon) has seen to
/// that.
pub fn leave_terminal() {
    system::leave_terminal();
}

/// Returns the name of this machine.
pub fn host_name() -> String {
    system::host_name()
}

/// Makes root act as the owner of a folder, in this thread and in those that it starts. If `may_return` says
/// so, [`as_root`] works afterwards. Does nothing for other users, and on other systems than Linux.
#[cfg_attr(not(target_os = "linux"), allow(unused_variables))]
pub fn act_as_owner_of(folder: &Path, may_return: impl FnOnce() -> bool) -> io::Result<()> {
    #[cfg(target_os = "linux")]
    if !crate::is_portable() {
        return system::linux::act_as_owner_of(folder, may_return);
    }
    Ok(())
}

/// Does something as root in another thread, while this one stays as it is. Fails unless root has started
/// this process, and on other systems than Linux.
#[cfg_attr(not(target_os = "linux"), allow(unused_variables))]
pub fn as_root<T: Send>(work: impl FnOnce() -> T + Send) -> io::Result<T> {
    #[cfg(target_os = "linux")]
    if !crate::is_portable() {
        return system::linux::as_root(work);
    }
    Err(io::ErrorKind::Unsupported.into())
}
