//! Child processes on Linux and macOS.

use std::ffi::OsStr;
use std::io::{self, Read, Write};
use std::net::Shutdown;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::process::{Child, ChildStdin, ChildStdout, Command};
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use rustix::io::Errno;
use rustix::process::{Pid, Signal, kill_process_group};
use signal_hook::consts::{SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2};
use signal_hook::iterator::SignalsInfo;
use signal_hook::iterator::exfiltrator::WithOrigin;

use super::Process;
use super::signal_origin::is_from_terminal;
use crate::process::BY_SIGNAL;

/// The signals that a command in the foreground gets, too.
const FORWARDED: [i32; 6] = [SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2];

#[derive(Debug)]
pub(in crate::process) struct Foreground {
    child: Child,
    /// Signals are forwarded as long as this exists. Later, another process can have the id.
    _receiver: Option<Arc<Process>>,
}

#[derive(Debug)]
pub(in crate::process) struct Members(Pid);

#[derive(Debug)]
pub(in crate::process) struct ChildChannel(UnixStream);

#[derive(Debug)]
pub(in crate::process) struct ParentChannel(UnixStream);

impl Foreground {
    pub(in crate::process) fn spawn(
        program: &OsStr,
        watcher: Option<&ChildStdin>,
        prepare: impl Fn(&mut Command) -> &mut Command,
    ) -> io::Result<Self> {
        let spawn = |command: &mut Command| {
            if let Some(watcher) = watcher {
                report_id(command, watcher.as_fd().try_clone_to_owned()?);
            }
            prepare(command).spawn()
        };

        let signals = SignalsInfo::<WithOrigin>::new(FORWARDED);
        let child = match spawn(&mut Command::new(program)) {
            // A script without `#!` is for a shell (POSIX.1-2024, "execvp").
            Err(error) if Errno::from_io_error(&error) == Some(Errno::NOEXEC) => {
                spawn(Command::new("/bin/sh").arg(program))
            }
            spawned => spawned,
        }?;
        let receiver = Process::open(child.id()).ok().map(Arc::new);
        if let (Ok(mut signals), Some(receiver)) = (signals, receiver.as_ref().map(Arc::downgrade)) {
            thread::spawn(move || {
                for origin in signals.forever().filter(|origin| !is_from_terminal(origin)) {
                    if let Some((receiver, signal)) =
                        receiver.upgrade().zip(Signal::from_named_raw(origin.signal))
                    {
                        // The command may have ended.
                        let _ = receiver.send(signal);
                    }
                }
            });
        }
        Ok(Self { child, _receiver: receiver })
    }

    pub(in crate::process) fn wait(mut self) -> io::Result<u8> {
        let status = self.child.wait()?;
        Ok(status.code().map_or_else(
            || BY_SIGNAL + status.signal().and_then(|signal| u8::try_from(signal).ok()).unwrap_or(0),
            |code| u8::try_from(code).unwrap_or(u8::MAX),
        ))
    }
}

/// Has the child write its own id before `exec`. The parent could be killed before it gets to that.
#[allow(unsafe_code)]
fn report_id(command: &mut Command, pipe: OwnedFd) {
    let report = move || {
        let mut line = io::Cursor::new([0; 16]);
        writeln!(line, "{}", std::process::id())?;

        // A pipe without a reader must not end the child.
        // SAFETY: ignoring a signal installs no handler.
        let previous = unsafe { libc::signal(libc::SIGPIPE, libc::SIG_IGN) };
        let _ = rustix::io::write(&pipe, &line.get_ref()[..line.position() as usize]);
        // SAFETY: it's the disposition that this process had a moment ago.
        unsafe { libc::signal(libc::SIGPIPE, previous) };
        Ok(())
    };

    // SAFETY: `getpid`, `signal` and `write` are async-signal-safe, and the closure allocates nothing.
    unsafe { command.pre_exec(report) };
}

impl Members {
    #[allow(unsafe_code)]
    pub(in crate::process) fn spawn(command: &mut Command) -> io::Result<(Child, Self)> {
        // A new session is also a new group. It has no terminal, so the child can't type into root's.
        let leave_terminal = || Ok(rustix::process::setsid().map(drop)?);
        // SAFETY: `setsid` is async-signal-safe, and the closure allocates nothing.
        let child = unsafe { command.pre_exec(leave_terminal) }.spawn()?;
        let members = Self(Pid::from_child(&child));
        Ok((child, members))
    }

    pub(in crate::process) fn kill(&self) -> io::Result<()> {
        Ok(kill_process_group(self.0, Signal::KILL)?)
    }
}

impl ChildChannel {
    pub(in crate::process) fn spawn(mut command: Command, timeout: Duration) -> io::Result<(Child, Self)> {
        let (socket, childs_socket) = UnixStream::pair()?;
        socket.set_read_timeout(Some(timeout))?;
        let child = command.process_group(0).stdin(OwnedFd::from(childs_socket)).spawn()?;
        Ok((child, Self(socket)))
    }

    pub(in crate::process) fn close_writing(&mut self) {
        // The child may have ended already.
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
