//! Processes: starting and stopping other processes, handling signals, and hardening this process.

mod children;
mod current;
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
    ChildChannel, Foreground, Group, ParentChannel, SIGNAL_EXIT_OFFSET, read_without_waiting, spawn_daemon,
};
pub use self::current::{
    LockMemoryError, block_debuggers, disable_core_dumps, host_name, keep_new_files_private, leave_terminal,
    lock_memory, own_program, parent_program, raise_open_file_limit, release_free_memory,
};
pub use self::privileges::{act_as_owner_of, as_root, become_root};
#[cfg(unix)]
use self::unix as system;
#[cfg(windows)]
use self::windows as system;

/// The shell command that kills a process, for use in messages. Append the process ID.
pub const KILL_COMMAND: &str = system::KILL_COMMAND;

/// A reference to another process.
///
/// On Windows and on Linux 5.3 or later, this holds a handle, which never refers to a later process that
/// reuses the ID. On other systems it holds only the ID. The ID can be reused once the process has exited, so
/// don't keep the value for long.
#[derive(Debug)]
pub struct Process(system::Process);

/// A signal that requests this process to exit: `SIGINT`, `SIGTERM` or `SIGHUP`, or on Windows a console
/// event such as Ctrl-C. It's displayed as its number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StopSignal {
    number: i32,
    /// Whether the signal is `SIGHUP`, which a daemon without a terminal treats as a request to reopen its
    /// log.
    pub is_hangup: bool,
}

impl Process {
    /// Opens the process with the given ID. Fails if there is no such process.
    pub fn open(id: u32) -> io::Result<Self> {
        system::Process::open(id).map(Self)
    }

    /// Requests the process to exit, with `SIGTERM`. On Windows this kills the process, because there is no
    /// such request for a process without a window.
    pub fn terminate(&self) -> io::Result<()> {
        self.0.terminate()
    }

    /// Kills the process immediately.
    pub fn kill(&self) -> io::Result<()> {
        self.0.kill()
    }

    /// Waits up to `timeout` for the process to exit, and returns whether it has exited.
    ///
    /// On systems without process handles, this waits only briefly, so call it in a loop. On those systems, a
    /// process also counts as running until its parent has reaped it.
    pub fn wait_at_most(&self, timeout: Duration) -> bool {
        self.0.wait_at_most(timeout)
    }
}

impl fmt::Display for StopSignal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.number.fmt(f)
    }
}

/// Returns whether a process with the given ID exists.
pub fn exists(id: u32) -> bool {
    system::exists(id)
}

/// Calls `handler` in another thread for each [`StopSignal`]. These signals then no longer terminate this
/// process.
pub fn on_stop_signals(handler: impl FnMut(StopSignal) + Send + 'static) -> io::Result<()> {
    system::on_stop_signals(handler)
}

/// Sets `flag` when a [`StopSignal`] arrives. If the flag is already set, the signal has its default effect
/// and terminates this process.
pub fn flag_first_stop_signal(flag: &Arc<AtomicBool>) -> io::Result<()> {
    system::flag_first_stop_signal(flag)
}
