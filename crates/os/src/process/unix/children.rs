//! Starts child processes on Linux and macOS.

#![allow(unsafe_code)]

use std::ffi::OsStr;
use std::io::{self, Read, Write};
use std::net::Shutdown;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::process::{Child, ChildStdin, ChildStdout, Command};
use std::sync::{Arc, Weak};
use std::thread;
use std::time::Duration;

use rustix::io::Errno;
use rustix::process::{Pid, Signal, kill_process_group};
use signal_hook::consts::{SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2};
use signal_hook::iterator::SignalsInfo;
use signal_hook::iterator::exfiltrator::WithOrigin;

use super::Process;
use super::signal_origin::is_from_terminal;
use crate::process::SIGNAL_EXIT_OFFSET;

/// The signals that this process forwards to a [`Foreground`] child.
const FORWARDED_SIGNALS: [i32; 6] = [SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2];

#[derive(Debug)]
pub(in crate::process) struct Foreground {
    child: Child,
    /// The process to which signals are forwarded. The forwarding thread has only a weak reference, so
    /// forwarding stops when this value is dropped. It must stop, because another process can reuse the ID
    /// once the child has been reaped.
    _signal_target: Option<Arc<Process>>,
}

#[derive(Debug)]
pub(in crate::process) struct ProcessGroup(Pid);

#[derive(Debug)]
pub(in crate::process) struct ChildChannel(UnixStream);

#[derive(Debug)]
pub(in crate::process) struct ParentChannel(UnixStream);

impl Foreground {
    pub(in crate::process) fn spawn(
        program: &OsStr,
        watchdog: Option<&ChildStdin>,
        prepare: impl Fn(&mut Command) -> &mut Command,
    ) -> io::Result<Self> {
        // The handlers are installed before the child starts, so that no signal is missed. The child runs
        // even if they can't be installed.
        let signals = SignalsInfo::<WithOrigin>::new(FORWARDED_SIGNALS);

        let child = match spawn_watched(&mut Command::new(program), watchdog, &prepare) {
            // The file may be a script without `#!`, so pass it to a shell, as `execvp` does (POSIX.1-2024).
            Err(error) if Errno::from_io_error(&error) == Some(Errno::NOEXEC) => {
                spawn_watched(Command::new("/bin/sh").arg(program), watchdog, &prepare)?
            }
            result => result?,
        };

        let signal_target = Process::open(child.id()).ok().map(Arc::new);
        if let Ok(signals) = signals
            && let Some(target) = &signal_target
        {
            let target = Arc::downgrade(target);
            thread::spawn(move || forward_signals(signals, &target));
        }
        Ok(Self { child, _signal_target: signal_target })
    }

    pub(in crate::process) fn wait(mut self) -> io::Result<u8> {
        let status = self.child.wait()?;
        if let Some(code) = status.code() {
            return Ok(u8::try_from(code).unwrap_or(u8::MAX));
        }

        let signal = status.signal().and_then(|signal| u8::try_from(signal).ok());
        Ok(SIGNAL_EXIT_OFFSET + signal.unwrap_or(0))
    }
}

/// Starts a command whose process reports its ID to `watchdog`.
fn spawn_watched(
    command: &mut Command,
    watchdog: Option<&ChildStdin>,
    prepare: impl Fn(&mut Command) -> &mut Command,
) -> io::Result<Child> {
    if let Some(watchdog) = watchdog {
        let pipe = watchdog.as_fd().try_clone_to_owned()?;
        // The child writes its own ID. If the parent did, it could be killed between the fork and the write,
        // and the watchdog would never learn the ID.
        // SAFETY: `write_process_id` allocates nothing, and calls only the async-signal-safe functions
        // `getpid`, `signal` and `write`.
        unsafe { command.pre_exec(move || write_process_id(&pipe)) };
    }
    prepare(command).spawn()
}

/// Writes the ID of this process to a pipe, as one line. This runs between `fork` and `exec`, so it must not
/// allocate.
fn write_process_id(pipe: &OwnedFd) -> io::Result<()> {
    let mut line = io::Cursor::new([0; 16]);
    writeln!(line, "{}", std::process::id())?;

    // SIGPIPE is ignored during the write, because it would kill the child if the watchdog has exited.
    // SAFETY: `SIG_IGN` installs no handler, so no code runs in a signal context.
    let previous = unsafe { libc::signal(libc::SIGPIPE, libc::SIG_IGN) };
    let _ = rustix::io::write(pipe, &line.get_ref()[..line.position() as usize]);
    // SAFETY: `previous` is the valid disposition that `signal` returned above.
    unsafe { libc::signal(libc::SIGPIPE, previous) };
    Ok(())
}

/// Passes signals on to a child, except for a terminal's signals, which the child receives directly.
fn forward_signals(mut signals: SignalsInfo<WithOrigin>, target: &Weak<Process>) {
    for origin in signals.forever() {
        if !is_from_terminal(&origin)
            && let Some(target) = target.upgrade()
            && let Some(signal) = Signal::from_named_raw(origin.signal)
        {
            // Sending fails harmlessly if the child has already exited.
            let _ = target.send(signal);
        }
    }
}

impl ProcessGroup {
    pub(in crate::process) fn spawn(command: &mut Command) -> io::Result<(Child, Self)> {
        // `setsid` creates a new process group, in a new session. The session has no controlling terminal, so
        // the child can't inject input into this process's terminal, which may be root's.
        // SAFETY: the closure allocates nothing, and calls only the async-signal-safe function `setsid`.
        unsafe { command.pre_exec(|| Ok(rustix::process::setsid().map(drop)?)) };

        let child = command.spawn()?;
        let group = Self(Pid::from_child(&child));
        Ok((child, group))
    }

    pub(in crate::process) fn kill(&self) -> io::Result<()> {
        Ok(kill_process_group(self.0, Signal::KILL)?)
    }
}

impl ChildChannel {
    pub(in crate::process) fn spawn(mut command: Command, timeout: Duration) -> io::Result<(Child, Self)> {
        let (socket, child_socket) = UnixStream::pair()?;
        socket.set_read_timeout(Some(timeout))?;
        // Ctrl-C signals the foreground process group, so the child gets a group of its own.
        let child = command.process_group(0).stdin(OwnedFd::from(child_socket)).spawn()?;
        Ok((child, Self(socket)))
    }

    pub(in crate::process) fn close_writing(&mut self) {
        // The shutdown fails harmlessly if the child has already exited.
        let _ = self.0.shutdown(Shutdown::Write);
    }

    pub(in crate::process) fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read(buffer)
    }

    pub(in crate::process) fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.write(bytes)
    }
}

impl ParentChannel {
    pub(in crate::process) fn open() -> io::Result<Self> {
        io::stdin().as_fd().try_clone_to_owned().map(|socket| Self(socket.into()))
    }

    pub(in crate::process) fn read(&self, buffer: &mut [u8]) -> io::Result<usize> {
        (&self.0).read(buffer)
    }

    pub(in crate::process) fn write(&self, bytes: &[u8]) -> io::Result<usize> {
        (&self.0).write(bytes)
    }
}

pub(in crate::process) fn spawn_daemon(command: &mut Command) -> io::Result<Child> {
    command.spawn()
}

pub(in crate::process) fn read_without_waiting(output: ChildStdout) -> io::Result<impl Read> {
    rustix::io::ioctl_fionbio(&output, true)?;
    Ok(output)
}
