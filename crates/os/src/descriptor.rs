//! Open files and sockets in a process that belongs to an application, which may close or replace them.

use std::fs::File;
use std::io;
#[cfg(unix)]
use std::os::fd::{AsFd, AsRawFd, OwnedFd};

/// What an open file or socket refers to, whatever its path or number.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Identity(u64, u64);

/// Something with a descriptor.
pub trait Identify {
    /// Returns what the descriptor refers to now. Takes one system call.
    ///
    /// # Errors
    ///
    /// The descriptor is closed.
    fn identity(&self) -> io::Result<Identity>;
}

#[cfg(unix)]
impl Identity {
    #[allow(clippy::unnecessary_cast, reason = "macOS has a signed number for the device")]
    pub(crate) fn of(descriptor: impl AsFd) -> io::Result<Self> {
        let found = rustix::fs::fstat(descriptor)?;
        Ok(Self(found.st_dev as u64, found.st_ino))
    }
}

impl Identify for File {
    #[cfg(unix)]
    fn identity(&self) -> io::Result<Identity> {
        Identity::of(self)
    }

    #[cfg(windows)]
    #[allow(unsafe_code)]
    fn identity(&self) -> io::Result<Identity> {
        use std::os::windows::io::AsRawHandle;

        use windows_sys::Win32::Storage::FileSystem::{
            BY_HANDLE_FILE_INFORMATION, GetFileInformationByHandle,
        };

        let mut found = BY_HANDLE_FILE_INFORMATION::default();
        // SAFETY: the handle is open, and the structure can be written.
        if unsafe { GetFileInformationByHandle(self.as_raw_handle(), &raw mut found) } == 0 {
            return Err(io::Error::last_os_error());
        }
        let index = u64::from(found.nFileIndexHigh) << 32 | u64::from(found.nFileIndexLow);
        Ok(Identity(found.dwVolumeSerialNumber.into(), index))
    }
}

/// Moves a descriptor away from the numbers of standard input, output and error. A process that has closed those gets
/// their numbers for its next descriptors. Everything that it prints would then go to a node.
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
