//! A guard for file descriptors that the application may close or replace without the library's knowledge.

use std::ops::{Deref, DerefMut};

use strongroom_os::descriptor::Identify;
use strongroom_os::files::Identity;

/// A file descriptor, together with the device and inode that it referred to when it was opened.
///
/// Some servers close all descriptors (`closefrom`), and then open their own files under the same numbers.
/// The library must neither write to those files nor close them. Callers therefore check [`Self::is_ours`]
/// before each use, and dropping the guard leaks a descriptor that has been replaced.
#[derive(Debug)]
pub(crate) struct Guarded<T: Identify> {
    /// Always `Some`, until `drop` takes the value out.
    inner: Option<T>,
    identity: Identity,
}

impl<T: Identify> Guarded<T> {
    /// Wraps a newly opened descriptor, and records the identity of its file.
    pub(crate) fn new(inner: T) -> std::io::Result<Self> {
        let identity = inner.identity()?;
        Ok(Self { inner: Some(inner), identity })
    }

    /// Returns whether the descriptor still refers to the file that the library opened.
    /// This costs one system call.
    pub(crate) fn is_ours(&self) -> bool {
        self.if_ours().is_some()
    }

    /// Returns the wrapped value, unless the application has closed or replaced the descriptor.
    pub(crate) fn if_ours(&self) -> Option<&T> {
        self.inner.as_ref().filter(|inner| inner.identity().is_ok_and(|current| current == self.identity))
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
        // If the descriptor's number now belongs to the application, closing it would close the wrong file.
        // Leak the value instead.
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
