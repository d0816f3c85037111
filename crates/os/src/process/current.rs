//! Settings and properties of the current process.

use std::io;
use std::path::PathBuf;

use super::system;

/// The reason why [`lock_memory`] failed.
#[derive(Debug)]
pub enum LockMemoryError {
    /// The system can't lock all memory of a process. Only Linux can.
    Unsupported,
    /// The process can't lift its limit on locked memory (`RLIMIT_MEMLOCK`). With all memory locked,
    /// allocations beyond that limit would fail.
    Limited,
    /// `mlockall` failed.
    Refused(io::Error),
}

/// Sets the umask so that new files are private to their owner. Does nothing on Windows, where new files
/// inherit their permissions from a private directory.
pub fn keep_new_files_private() {
    system::keep_new_files_private();
}

/// Prevents the system from writing this process's memory to a file after a crash.
pub fn disable_core_dumps() -> io::Result<()> {
    system::disable_core_dumps()
}

/// Prevents other processes of the same user from reading this process's memory. Does nothing on systems
/// other than Linux.
pub fn block_debuggers() -> io::Result<()> {
    system::block_debuggers()
}

/// Locks all current and future memory of this process, so that secrets are never swapped to disk.
pub fn lock_memory() -> Result<(), LockMemoryError> {
    system::lock_memory()
}

/// Raises the limit on open files as far as an unprivileged process can. On failure, returns the limit that
/// remains in effect (`None` means unlimited), together with the error.
pub fn raise_open_file_limit() -> Result<(), (Option<u64>, io::Error)> {
    system::raise_open_file_limit()
}

/// Starts a new session, so that this process outlives its terminal. Does nothing on Windows, where
/// [`spawn_daemon`](super::spawn_daemon) has already detached the process.
pub fn leave_terminal() {
    system::leave_terminal();
}

/// Returns the path of the running executable, from which callers locate the other installed files.
///
/// If the program was started through a symbolic link, the link is resolved. `current_exe` does that only on
/// Linux.
pub fn own_program() -> io::Result<PathBuf> {
    let executable = std::env::current_exe()?;
    // Resolving fails if an upgrade has removed the file. The unresolved path is returned in that case.
    Ok(crate::files::canonical(&executable).unwrap_or(executable))
}

/// Returns the path of the parent process's executable, or `None` on systems other than Linux.
pub fn parent_program() -> Option<PathBuf> {
    #[cfg(target_os = "linux")]
    return std::fs::read_link(format!("/proc/{}/exe", std::os::unix::process::parent_id())).ok();
    #[cfg(not(target_os = "linux"))]
    None
}

/// Returns the host name of this machine.
pub fn host_name() -> String {
    system::host_name()
}

/// Returns freed heap memory to the system. Otherwise glibc keeps several megabytes for each thread that once
/// needed them.
#[allow(unsafe_code)]
pub fn release_free_memory() {
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    // SAFETY: `malloc_trim` has no preconditions, and locks each arena while it trims that arena.
    unsafe {
        libc::malloc_trim(0);
    }
}
