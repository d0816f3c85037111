//! Processes: starting and ending others, signals, and the protection of this one.

mod children;
mod own;
mod privileges;
#[cfg(test)]
mod tests;
#[cfg(unix)]
mod unix;
#[cfg(windows)]
mod windows;

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;
use std::{fmt, io};

pub use self::children::{
    BY_SIGNAL, ChildChannel, Foreground, Group, ParentChannel, read_without_waiting, spawn_daemon,
};
pub use self::own::{
    LockMemoryError, disable_core_dumps, host_name, keep_new_files_private, leave_terminal, lock_memory,
    own_program, parent_program, raise_limit_of_open_files, refuse_debuggers, release_free_memory,
};
pub use self::privileges::{act_as_owner_of, as_root, become_root};
#[cfg(unix)]
use self::unix as system;
#[cfg(windows)]
use self::windows as system;

/// The command that kills a process, whose id follows.
pub const KILL_COMMAND: &str = system::KILL_COMMAND;

/// Another process. On Windows and since Linux 5.3 this is a handle, which never refers to a later process
/// with the same id. Elsewhere it's only the id, so use it soon after the process was known to live.
#[derive(Debug)]
pub struct Process(system::Process);

/// A signal that asks this process to end: `SIGINT`, `SIGTERM` or `SIGHUP`, or on Windows an event of the
/// console, such as Ctrl-C. It's displayed as its number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StopSignal {
    number: i32,
    /// Whether it's `SIGHUP`, which tells a daemon without a terminal to reopen its log.
    pub is_hangup: bool,
}

impl Process {
    /// Finds a process. Fails if none has this id.
    pub fn open(id: u32) -> io::Result<Self> {
        system::Process::open(id).map(Self)
    }

    /// Asks the process to end. Windows has no such request for a process without a window, so it's killed
    /// there.
    pub fn terminate(&self) -> io::Result<()> {
        self.0.terminate()
    }

    /// Ends the process at once.
    pub fn kill(&self) -> io::Result<()> {
        self.0.kill()
    }

    /// Waits for the end of the process, and returns whether it has ended. Without a handle, this returns
    /// after a moment, and a process lives until its parent has waited for it.
    pub fn wait_at_most(&self, limit: Duration) -> bool {
        self.0.wait_at_most(limit)
    }
}

impl fmt::Display for StopSignal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.number.fmt(f)
    }
}

/// Returns whether a process has this id.
pub fn exists(id: u32) -> bool {
    system::exists(id)
}

/// Calls `handle` in another thread for each [`StopSignal`], which then no longer ends this process.
pub fn on_stop_signals(handle: impl FnMut(StopSignal) + Send + 'static) -> io::Result<()> {
    system::on_stop_signals(handle)
}

/// Sets a flag at a [`StopSignal`]. If the flag is set already, the signal ends this process as usual.
pub fn flag_first_stop_signal(flag: &Arc<AtomicBool>) -> io::Result<()> {
    system::flag_first_stop_signal(flag)
}
