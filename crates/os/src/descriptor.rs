//! Open files and sockets in a process that belongs to an application, which may close or replace them.

use std::fs::File;
use std::io;
#[cfg(unix)]
use std::os::fd::{AsFd, AsRawFd, OwnedFd};

use crate::files::{Identity, status_of};

/// Something with a descriptor.
pub trait Identify {
    /// Returns what the descriptor refers to now. Takes one system call.
    ///
    /// # Errors
    ///
    /// The descriptor is closed.
    fn identity(&self) -> io::Result<Identity>;
}

impl Identify for File {
    fn identity(&self) -> io::Result<Identity> {
        status_of(self).map(|status| status.identity)
    }
}

/// Identifies a socket.
#[cfg(unix)]
#[allow(clippy::unnecessary_cast, reason = "macOS has a signed number for the device")]
pub(crate) fn identity_of(socket: impl AsFd) -> io::Result<Identity> {
    let found = rustix::fs::fstat(socket)?;
    Ok(Identity { device: found.st_dev as u64, inode: found.st_ino })
}

/// Returns a constant, because applications for Windows don't close handles that they haven't opened.
#[cfg(windows)]
pub(crate) fn identity_of<T>(_socket: T) -> io::Result<Identity> {
    Ok(Identity::default())
}

/// Moves a descriptor away from the numbers of standard input, output and error. A process that has closed
/// those gets their numbers for its next descriptors. Everything that it prints would then go to a node.
#[cfg(unix)]
pub(crate) fn apart_from_standard<T: AsFd + From<OwnedFd>>(open: T) -> io::Result<T> {
    const FIRST: i32 = 3;
    if open.as_fd().as_raw_fd() >= FIRST {
        return Ok(open);
    }
    Ok(rustix::io::fcntl_dupfd_cloexec(&open, FIRST)?.into())
}

/// Does nothing, since the standard streams of Windows have no fixed numbers.
#[cfg(windows)]
pub(crate) const fn apart_from_standard<T>(open: T) -> io::Result<T> {
    Ok(open)
}
