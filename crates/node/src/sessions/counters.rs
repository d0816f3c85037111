//! Counts a node's session keys, and the memory that its clients use.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use strongroom_model::limits::MAX_HELD;
use strongroom_model::{Error, ObjectClass, Result, ReturnCode};

/// The session keys of all clients of a node.
#[derive(Debug, Default)]
pub(crate) struct SessionKeys {
    all: AtomicUsize,
    asymmetric: AtomicUsize,
}

/// A session key that counts until this is dropped.
#[derive(Debug)]
pub(crate) struct SessionKeyGuard {
    keys: Arc<SessionKeys>,
    asymmetric: usize,
}

impl SessionKeys {
    /// Counts one more.
    pub(crate) fn add(self: &Arc<Self>, class: ObjectClass) -> SessionKeyGuard {
        let asymmetric = usize::from(class != ObjectClass::SecretKey);
        self.all.fetch_add(1, Ordering::Relaxed);
        self.asymmetric.fetch_add(asymmetric, Ordering::Relaxed);
        SessionKeyGuard { keys: Arc::clone(self), asymmetric }
    }

    /// Returns how many keys there are, and how many of them are public or private keys.
    pub(crate) fn count(&self) -> (usize, usize) {
        (self.all.load(Ordering::Relaxed), self.asymmetric.load(Ordering::Relaxed))
    }
}

impl Drop for SessionKeyGuard {
    fn drop(&mut self) {
        self.keys.all.fetch_sub(1, Ordering::Relaxed);
        self.keys.asymmetric.fetch_sub(self.asymmetric, Ordering::Relaxed);
    }
}

/// The memory that clients use between their calls: for session objects and for the data of unfinished operations. Anybody can
/// connect, so unauthenticated clients get memory only while less than half of it is used.
#[derive(Debug, Default)]
pub(crate) struct Memory {
    /// In bytes.
    used: AtomicUsize,
}

/// Memory that a client uses until this is dropped.
#[derive(Debug)]
pub(crate) struct MemoryReservation {
    memory: Arc<Memory>,
    bytes: usize,
}

impl Memory {
    /// Reserves memory, for a user or for an unauthenticated client.
    ///
    /// # Errors
    ///
    /// `CKR_DEVICE_MEMORY`.
    pub(crate) fn reserve(self: &Arc<Self>, bytes: usize, for_user: bool) -> Result<MemoryReservation> {
        let mut held = MemoryReservation { memory: Arc::clone(self), bytes: 0 };
        held.resize(bytes, for_user)?;
        Ok(held)
    }
}

impl MemoryReservation {
    /// Changes the size of the reserved memory. Changes nothing if there's too little.
    ///
    /// # Errors
    ///
    /// As [`Memory::reserve`].
    pub(crate) fn resize(&mut self, bytes: usize, for_user: bool) -> Result<()> {
        if bytes > self.bytes {
            let (more, most) = (bytes - self.bytes, if for_user { MAX_HELD } else { MAX_HELD / 2 });
            let before = self.memory.used.fetch_add(more, Ordering::Relaxed);
            if before.saturating_add(more) > most {
                self.memory.used.fetch_sub(more, Ordering::Relaxed);
                return Err(full(most));
            }
        } else if bytes < self.bytes {
            self.memory.used.fetch_sub(self.bytes - bytes, Ordering::Relaxed);
        }
        self.bytes = bytes;
        Ok(())
    }
}

impl Drop for MemoryReservation {
    fn drop(&mut self) {
        self.memory.used.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

fn full(most: usize) -> Error {
    Error::new(
        ReturnCode::DEVICE_MEMORY,
        format!(
            "the session objects and unfinished operations of this node's clients have reached their limit of {most} bytes: \
             destroy or end some"
        ),
    )
}
