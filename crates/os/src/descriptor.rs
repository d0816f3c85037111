//! Open files and sockets in a process that belongs to an application, which may close or replace them.

use std::fs::File;
#[cfg(unix)]
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::io::{self, Write};
use std::net::SocketAddr;
#[cfg(unix)]
use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::path::Path;

#[cfg(unix)]
use rustix::fs::{Mode, OFlags};

use crate::files::{Identity, status_of};

/// Something with a descriptor.
pub trait Identify {
    /// Returns what the descriptor refers to now. Takes one or two system calls.
    ///
    /// # Errors
    ///
    /// The descriptor is closed, or is known to be the application's.
    fn identity(&self) -> io::Result<Identity>;
}

impl Identify for File {
    fn identity(&self) -> io::Result<Identity> {
        status_of(self).map(|status| status.identity)
    }
}

/// A regular file that stays open for appending, so that a process can still write to it after it has changed
/// its user or its root directory.
#[derive(Debug)]
pub struct HeldFile(File);

impl HeldFile {
    /// `O_NONBLOCK` has no effect on a regular file. It distinguishes this descriptor from one that the
    /// application has opened under the same number, for the same file or for one that reuses its inode.
    #[cfg(unix)]
    const FLAGS: OFlags = OFlags::WRONLY.union(OFlags::APPEND).union(OFlags::NONBLOCK);

    /// Opens a file, or creates a private one.
    ///
    /// # Errors
    ///
    /// Those of `open(2)`. `Unsupported` on Windows, where an open file would hinder its deletion, and for a
    /// pipe or a device, whose reader would wait for the end of the process.
    pub fn open(path: &Path) -> io::Result<Self> {
        #[cfg(unix)]
        if path.is_file() || !path.exists() {
            let flags = Self::FLAGS | OFlags::CREATE | OFlags::CLOEXEC;
            let file = rustix::fs::open(path, flags, Mode::RUSR | Mode::WUSR)?;
            return apart_from_standard(File::from(file)).map(Self);
        }

        let _ = path;
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Appends bytes.
    ///
    /// # Errors
    ///
    /// Those of `write(2)`, and `NotFound` if the file was deleted, since no one could read the bytes.
    pub fn append(&self, bytes: &[u8]) -> io::Result<()> {
        if status_of(&self.0)?.is_deleted {
            return Err(io::ErrorKind::NotFound.into());
        }
        (&self.0).write_all(bytes)
    }
}

impl Identify for HeldFile {
    fn identity(&self) -> io::Result<Identity> {
        #[cfg(unix)]
        if !rustix::fs::fcntl_getfl(&self.0)?.contains(Self::FLAGS) {
            return Err(rustix::io::Errno::BADF.into());
        }
        self.0.identity()
    }
}

/// Identifies a socket. `peer` is the address that it was connected to, if it was opened for TCP.
#[cfg(unix)]
#[allow(clippy::unnecessary_cast, reason = "macOS has a signed number for the device")]
pub(crate) fn identity_of(socket: impl AsFd, peer: Option<SocketAddr>) -> io::Result<Identity> {
    // On macOS, all TCP sockets have the same device and inode.
    if let Some(peer) = peer.filter(|_| crate::is_portable()) {
        return identity_by_addresses(socket, peer);
    }
    let found = rustix::fs::fstat(socket)?;
    Ok(Identity { device: found.st_dev as u64, inode: found.st_ino })
}

/// Identifies a TCP socket by the hashes of both its addresses.
#[cfg(unix)]
fn identity_by_addresses(socket: impl AsFd, first_peer: SocketAddr) -> io::Result<Identity> {
    let local = SocketAddr::try_from(rustix::net::getsockname(&socket)?)?;
    // A socket has no peer after a reset. It must keep its identity, or its owner would never close it.
    let peer = match rustix::net::getpeername(&socket) {
        Ok(Some(peer)) => SocketAddr::try_from(peer)?,
        _ => first_peer,
    };
    let hash = |address: SocketAddr| {
        BuildHasherDefault::<DefaultHasher>::new().hash_one((address.ip(), address.port()))
    };
    Ok(Identity { device: hash(peer), inode: hash(local) })
}

/// Returns a constant, because applications for Windows don't close handles that they haven't opened.
#[cfg(windows)]
pub(crate) fn identity_of<T>(_socket: T, _peer: Option<SocketAddr>) -> io::Result<Identity> {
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
