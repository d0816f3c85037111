//! The settings of this process.

use std::io;
use std::path::PathBuf;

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

/// Returns the path of this program's file, beside which the rest of an installation is. Only Linux resolves
/// by itself the symbolic link through which a program was started.
pub fn own_program() -> io::Result<PathBuf> {
    let started = std::env::current_exe()?;
    // An upgrade may have removed the file.
    Ok(crate::files::canonical(&started).unwrap_or(started))
}

/// Returns the file of the program that has started this process. Only Linux tells it.
pub fn parent_program() -> Option<PathBuf> {
    #[cfg(target_os = "linux")]
    return std::fs::read_link(format!("/proc/{}/exe", std::os::unix::process::parent_id())).ok();
    #[cfg(not(target_os = "linux"))]
    None
}

/// Returns the name of this machine.
pub fn host_name() -> String {
    system::host_name()
}

/// Returns freed memory to the system. glibc keeps some megabytes for each thread that has ever needed them.
#[allow(unsafe_code)]
pub fn release_free_memory() {
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    // SAFETY: The function has no preconditions, and locks each arena while it works on it.
    unsafe {
        libc::malloc_trim(0);
    }
}
