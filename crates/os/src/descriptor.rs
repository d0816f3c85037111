//! Descriptors that a library keeps open inside an application's process.
//!
//! The application may close such a descriptor, and then open something else that gets the same number. The
//! library detects that by comparing the descriptor's [`Identity`] with the one that it recorded earlier.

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

/// An open file or socket whose descriptor can be identified.
pub trait Identify {
    /// Returns the identity of the file or socket that the descriptor currently refers to. Costs one or two
    /// system calls.
    ///
    /// # Errors
    ///
    /// Fails if the descriptor is closed, or if the application has evidently reused its number.
    fn identity(&self) -> io::Result<Identity>;
}

impl Identify for File {
    fn identity(&self) -> io::Result<Identity> {
        status_of(self).map(|status| status.identity)
    }
}

/// A regular file that is kept open for appending. The process can then still write to the file after it has
/// changed its user or its root directory.
#[derive(Debug)]
pub struct HeldFile(File);

impl HeldFile {
    /// The flags of the descriptor. `O_NONBLOCK` has no effect on a regular file, and serves as a marker. If
    /// the application reuses the descriptor's number for a file with the same inode, the missing marker
    /// shows that the descriptor has been replaced.
    #[cfg(unix)]
    const FLAGS: OFlags = OFlags::WRONLY.union(OFlags::APPEND).union(OFlags::NONBLOCK);

    /// Opens a file for appending. A missing file is created with mode 0600.
    ///
    /// # Errors
    ///
    /// Returns the errors of `open(2)`. Returns `Unsupported` if keeping the file open would do harm:
    ///
    /// - on Windows, where an open file is hard to delete
    /// - for a pipe or a device, whose reader would wait until this process exits
    pub fn open(path: &Path) -> io::Result<Self> {
        #[cfg(unix)]
        if path.is_file() || !path.exists() {
            let flags = Self::FLAGS | OFlags::CREATE | OFlags::CLOEXEC;
            let file = rustix::fs::open(path, flags, Mode::RUSR | Mode::WUSR)?;
            return move_above_stdio(File::from(file)).map(Self);
        }

        let _ = path;
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Writes all of `bytes` to the end of the file.
    ///
    /// # Errors
    ///
    /// Returns the errors of `write(2)`, and `NotFound` if the file was deleted, because the bytes could
    /// never be read.
    pub fn append(&self, bytes: &[u8]) -> io::Result<()> {
        if status_of(&self.0)?.is_deleted {
            return Err(io::ErrorKind::NotFound.into());
        }
        (&self.0).write_all(bytes)
    }
}

impl Identify for HeldFile {
    fn identity(&self) -> io::Result<Identity> {
        // `open` sets `FLAGS`. If they are missing, the application has reused the descriptor's number.
        #[cfg(unix)]
        if !rustix::fs::fcntl_getfl(&self.0)?.contains(Self::FLAGS) {
            return Err(rustix::io::Errno::BADF.into());
        }
        self.0.identity()
    }
}

/// Returns the identity of a socket. For a TCP socket, `peer` is the address that it was connected to.
#[cfg(unix)]
#[allow(clippy::unnecessary_cast, reason = "macOS has a signed number for the device")]
pub(crate) fn socket_identity(socket: impl AsFd, peer: Option<SocketAddr>) -> io::Result<Identity> {
    // On macOS, all TCP sockets have the same device and inode, so their addresses identify them instead.
    if let Some(peer) = peer
        && crate::is_portable()
    {
        return identity_by_addresses(socket, peer);
    }

    let stat = rustix::fs::fstat(socket)?;
    Ok(Identity { device: stat.st_dev as u64, inode: stat.st_ino })
}

/// Identifies a TCP socket by the hashes of its local and remote addresses.
#[cfg(unix)]
fn identity_by_addresses(socket: impl AsFd, original_peer: SocketAddr) -> io::Result<Identity> {
    let local = SocketAddr::try_from(rustix::net::getsockname(&socket)?)?;

    // `getpeername` fails after a connection reset, so fall back on the original peer. Otherwise the identity
    // would change, and the library would assume that the application has reused the descriptor's number, and
    // never close the socket.
    let peer = match rustix::net::getpeername(&socket) {
        Ok(Some(peer)) => SocketAddr::try_from(peer)?,
        _ => original_peer,
    };
    Ok(Identity { device: hash_address(peer), inode: hash_address(local) })
}

#[cfg(unix)]
fn hash_address(address: SocketAddr) -> u64 {
    BuildHasherDefault::<DefaultHasher>::new().hash_one((address.ip(), address.port()))
}

/// Returns the same identity for every socket, because Windows applications don't close handles that they
/// haven't opened.
#[cfg(windows)]
pub(crate) fn socket_identity<T>(_socket: T, _peer: Option<SocketAddr>) -> io::Result<Identity> {
    Ok(Identity::default())
}

/// Moves a descriptor to a number above those of standard input, output and error.
///
/// If an application has closed its standard streams, newly opened descriptors reuse their numbers.
/// Everything that the application prints would then go to the library's socket or file.
#[cfg(unix)]
pub(crate) fn move_above_stdio<T: AsFd + From<OwnedFd>>(descriptor: T) -> io::Result<T> {
    const MIN_DESCRIPTOR: i32 = 3;

    if descriptor.as_fd().as_raw_fd() >= MIN_DESCRIPTOR {
        return Ok(descriptor);
    }
    Ok(rustix::io::fcntl_dupfd_cloexec(&descriptor, MIN_DESCRIPTOR)?.into())
}

/// Returns the handle unchanged, because the standard streams have no fixed numbers on Windows.
#[cfg(windows)]
pub(crate) const fn move_above_stdio<T>(handle: T) -> io::Result<T> {
    Ok(handle)
}
