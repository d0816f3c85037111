//! Descriptors that the application may close or replace without telling the module.

use std::ops::{Deref, DerefMut};
use std::os::fd::AsFd;

use rustix::fs::fstat;

/// A descriptor, with the device and inode that it belongs to. Some daemons close all descriptors
/// (`closefrom`) and open their own under the same numbers. The module must neither write to those nor close
/// them.
#[derive(Debug)]
pub(crate) struct Guarded<T: AsFd> {
    inner: Option<T>,
    identity: (u64, u64),
}

impl<T: AsFd> Guarded<T> {
    /// Remembers what a new descriptor belongs to.
    pub(crate) fn new(inner: T) -> std::io::Result<Self> {
        let identity = identity(&inner)?;
        Ok(Self { inner: Some(inner), identity })
    }

    /// Reports whether the descriptor is still the one that the module opened. Takes one system call.
    pub(crate) fn is_ours(&self) -> bool {
        self.inner.as_ref().is_some_and(|inner| identity(inner).is_ok_and(|now| now == self.identity))
    }
}

#[cfg(test)]
impl<T: AsFd> Guarded<T> {
    /// Acts as if the application had replaced the descriptor.
    pub(crate) fn simulate_replacement(&mut self) {
        self.identity.1 = !self.identity.1;
    }
}

impl<T: AsFd> Deref for Guarded<T> {
    type Target = T;

    fn deref(&self) -> &T {
        self.inner.as_ref().expect("taken out only when dropped")
    }
}

impl<T: AsFd> DerefMut for Guarded<T> {
    fn deref_mut(&mut self) -> &mut T {
        self.inner.as_mut().expect("taken out only when dropped")
    }
}

impl<T: AsFd> Drop for Guarded<T> {
    fn drop(&mut self) {
        if !self.is_ours() {
            std::mem::forget(self.inner.take());
        }
    }
}

fn identity(fd: impl AsFd) -> std::io::Result<(u64, u64)> {
    let stat = fstat(fd)?;
    Ok((stat.st_dev, stat.st_ino))
}

#[cfg(test)]
mod tests {
    use std::io::Read;
    use std::os::unix::net::UnixStream;

    use super::*;

    #[test]
    fn a_descriptor_that_was_replaced_is_left_alone() {
        let (ours, _peer) = UnixStream::pair().unwrap();
        let (other, mut others_peer) = UnixStream::pair().unwrap();
        let mut guarded = Guarded::new(std::os::fd::OwnedFd::from(ours)).unwrap();
        assert!(guarded.is_ours());
        rustix::io::dup2(&other, &mut guarded).unwrap();
        assert!(!guarded.is_ours());
        drop(other);
        drop(guarded);
        // The application's socket is still open under the module's old number.
        others_peer.set_nonblocking(true).unwrap();
        let error = others_peer.read(&mut [0; 1]).unwrap_err();
        assert_eq!(error.kind(), std::io::ErrorKind::WouldBlock);
    }

    #[test]
    fn a_descriptor_of_ours_is_closed() {
        let (ours, mut peer) = UnixStream::pair().unwrap();
        drop(Guarded::new(ours).unwrap());
        assert_eq!(peer.read(&mut [0; 1]).unwrap(), 0);
    }
}
