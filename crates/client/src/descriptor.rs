//! Descriptors that the application may close or replace without telling the module.

use std::ops::{Deref, DerefMut};

use strongroom_os::descriptor::Identify;
use strongroom_os::files::Identity;

/// A descriptor, with the device and inode that it belongs to. Some daemons close all descriptors
/// (`closefrom`) and open their own under the same numbers. The module must neither write to those nor close
/// them.
#[derive(Debug)]
pub(crate) struct Guarded<T: Identify> {
    inner: Option<T>,
    identity: Identity,
}

impl<T: Identify> Guarded<T> {
    /// Remembers what a new descriptor belongs to.
    pub(crate) fn new(inner: T) -> std::io::Result<Self> {
        let identity = inner.identity()?;
        Ok(Self { inner: Some(inner), identity })
    }

    /// Reports whether the descriptor is still the one that the module opened. Takes one system call.
    pub(crate) fn is_ours(&self) -> bool {
        self.inner.as_ref().is_some_and(|inner| inner.identity().is_ok_and(|now| now == self.identity))
    }
}

#[cfg(test)]
impl<T: Identify> Guarded<T> {
    /// Acts as if the application had replaced the descriptor.
    pub(crate) fn simulate_replacement(&mut self) {
        self.identity = Identity::default();
    }
}

impl<T: Identify> Deref for Guarded<T> {
    type Target = T;

    fn deref(&self) -> &T {
        self.inner.as_ref().expect("taken out only when dropped")
    }
}

impl<T: Identify> DerefMut for Guarded<T> {
    fn deref_mut(&mut self) -> &mut T {
        self.inner.as_mut().expect("taken out only when dropped")
    }
}

impl<T: Identify> Drop for Guarded<T> {
    fn drop(&mut self) {
        if !self.is_ours() {
            std::mem::forget(self.inner.take());
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read;
    use std::os::fd::OwnedFd;
    use std::os::unix::net::UnixStream;

    use super::*;

    /// A descriptor that a test can replace.
    struct Descriptor(OwnedFd);

    impl Identify for Descriptor {
        fn identity(&self) -> std::io::Result<Identity> {
            std::fs::File::from(self.0.try_clone()?).identity()
        }
    }

    #[test]
    fn a_descriptor_that_was_replaced_is_left_alone() {
        let (ours, _peer) = UnixStream::pair().unwrap();
        let (other, mut others_peer) = UnixStream::pair().unwrap();
        let mut guarded = Guarded::new(Descriptor(ours.into())).unwrap();
        assert!(guarded.is_ours());
        rustix::io::dup2(&other, &mut guarded.0).unwrap();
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
        drop(Guarded::new(Descriptor(ours.into())).unwrap());
        assert_eq!(peer.read(&mut [0; 1]).unwrap(), 0);
    }
}
