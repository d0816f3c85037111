//! Starts child processes: in the foreground, as a process group, with a private channel, or as a daemon.

use std::ffi::OsStr;
use std::io::{self, Read, Write};
use std::process::{Child, ChildStdin, ChildStdout, Command};
use std::time::Duration;

use super::system;

/// When a signal kills a command, a shell reports the signal's number plus this offset as the exit code.
pub const SIGNAL_EXIT_OFFSET: u8 = 128;

/// A child process that runs in the foreground on behalf of this process.
///
/// Signals go to the child, which decides whether to exit. On Windows, the child and its descendants are
/// killed if this process is killed.
#[derive(Debug)]
pub struct Foreground(system::Foreground);

/// A child process that can be killed together with its descendants.
#[derive(Debug)]
pub struct Group {
    /// The group's leader, which [`Group::spawn`] started.
    pub child: Child,
    members: system::ProcessGroup,
}

/// The parent's end of a bidirectional channel to a child. The channel leaves the child's standard output and
/// standard error free for other uses.
#[derive(Debug)]
pub struct ChildChannel(system::ChildChannel);

/// The child's end of a [`ChildChannel`]. One thread can read while other threads write.
#[derive(Debug)]
pub struct ParentChannel(system::ParentChannel);

impl Foreground {
    /// Starts a program as a shell would, so scripts without `#!` and Windows batch files work too. `prepare`
    /// adds the arguments and environment variables.
    ///
    /// `watchdog` is the standard input of a process that stops the program if this process is killed. The
    /// watchdog receives a line with the program's process ID. The program runs even if the watchdog has
    /// exited.
    pub fn spawn(
        program: &OsStr,
        watchdog: Option<&ChildStdin>,
        prepare: impl Fn(&mut Command) -> &mut Command,
    ) -> io::Result<Self> {
        system::Foreground::spawn(program, watchdog, prepare).map(Self)
    }

    /// Waits for the program to exit, and returns the exit code as a shell reports it. Codes above 255 become
    /// 255.
    pub fn wait(self) -> io::Result<u8> {
        self.0.wait()
    }
}

impl Group {
    /// Starts a command as the leader of a new process group, or on Windows in a new job object.
    pub fn spawn(command: &mut Command) -> io::Result<Self> {
        system::ProcessGroup::spawn(command).map(|(child, members)| Self { child, members })
    }

    /// Kills all processes of the group.
    pub fn kill(&self) -> io::Result<()> {
        self.members.kill()
    }
}

impl ChildChannel {
    /// Starts a child that Ctrl-C doesn't reach, and sets up the channel through the child's standard input.
    /// Reading from the channel fails with [`io::ErrorKind::WouldBlock`] after `timeout`.
    pub fn spawn(command: Command, timeout: Duration) -> io::Result<(Child, Self)> {
        system::ChildChannel::spawn(command, timeout).map(|(child, channel)| (child, Self(channel)))
    }

    /// Closes the channel for writing, so that the child reads the end of its input. The child can still
    /// write.
    pub fn close_writing(&mut self) {
        self.0.close_writing();
    }
}

impl Read for ChildChannel {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read(buffer)
    }
}

impl Write for ChildChannel {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl ParentChannel {
    /// Connects to the parent that started this process with [`ChildChannel::spawn`]. Call this only once.
    pub fn open() -> io::Result<Self> {
        system::ParentChannel::open().map(Self)
    }
}

impl Read for &ParentChannel {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read(buffer)
    }
}

impl Write for &ParentChannel {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Starts a daemon, which must call [`leave_terminal`](super::leave_terminal).
///
/// Redirect all three standard streams in `command`. If the daemon inherited a stream, a program that reads
/// this process's output would wait until the daemon exits.
pub fn spawn_daemon(command: &mut Command) -> io::Result<Child> {
    system::spawn_daemon(command)
}

/// Returns a non-blocking reader for a child's output. Once the available output is consumed, reading fails
/// with [`io::ErrorKind::WouldBlock`] as long as any process has the pipe open for writing.
pub fn read_without_waiting(output: ChildStdout) -> io::Result<impl Read> {
    system::read_without_waiting(output)
}
