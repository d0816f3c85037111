//! The ways to start a child process.

use std::ffi::OsStr;
use std::io::{self, Read, Write};
use std::process::{Child, ChildStdin, ChildStdout, Command};
use std::time::Duration;

use super::system;

/// A shell adds this to the number of the signal that ended a command.
pub const BY_SIGNAL: u8 = 128;

/// A command that runs in place of this process: it gets the signals, and decides whether they end it. On
/// Windows, it and its children end if this process is killed.
#[derive(Debug)]
pub struct Foreground(system::Foreground);

/// A child that can be killed together with its own children.
#[derive(Debug)]
pub struct Group {
    /// The first process.
    pub child: Child,
    members: system::Members,
}

/// The parent's end of a connection to a child, which works beside the child's standard output and error.
#[derive(Debug)]
pub struct ChildChannel(system::ChildChannel);

/// The child's end of that connection. One thread can read while others write.
#[derive(Debug)]
pub struct ParentChannel(system::ParentChannel);

impl Foreground {
    /// Starts a program as a shell would, which includes scripts without `#!` and Windows' batch files.
    /// `prepare` adds the arguments and variables.
    ///
    /// `watcher` gets a line with the program's process id, so that it can end the program if this process is
    /// killed. The program also runs if the watcher has ended.
    pub fn spawn(
        program: &OsStr,
        watcher: Option<&ChildStdin>,
        prepare: impl Fn(&mut Command) -> &mut Command,
    ) -> io::Result<Self> {
        system::Foreground::spawn(program, watcher, prepare).map(Self)
    }

    /// Waits for the end, and returns the exit code as a shell reports it. Codes above 255 become 255.
    pub fn wait(self) -> io::Result<u8> {
        self.0.wait()
    }
}

impl Group {
    /// Starts a command as the first process of a new group.
    pub fn spawn(command: &mut Command) -> io::Result<Self> {
        system::Members::spawn(command).map(|(child, members)| Self { child, members })
    }

    /// Kills all processes of the group.
    pub fn kill(&self) -> io::Result<()> {
        self.members.kill()
    }
}

impl ChildChannel {
    /// Starts a child that Ctrl-C doesn't reach, and uses its standard input to connect to it. A read fails
    /// with [`io::ErrorKind::WouldBlock`] after `timeout`.
    pub fn spawn(command: Command, timeout: Duration) -> io::Result<(Child, Self)> {
        system::ChildChannel::spawn(command, timeout).map(|(child, channel)| (child, Self(channel)))
    }

    /// Ends the child's input. The child can still write.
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
    /// Connects to the parent that has started this process with [`ChildChannel::spawn`]. Call it only once.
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

/// Starts a daemon, which must call [`leave_terminal`](super::leave_terminal). Name all three of its standard
/// streams: whoever reads this process's output would otherwise wait for the daemon's end.
pub fn spawn_daemon(command: &mut Command) -> io::Result<Child> {
    system::spawn_daemon(command)
}

/// Returns a reader for what a child has written so far. After that it fails with
/// [`io::ErrorKind::WouldBlock`], if some process still has the pipe open.
pub fn read_without_waiting(output: ChildStdout) -> io::Result<impl Read> {
    system::read_without_waiting(output)
}
