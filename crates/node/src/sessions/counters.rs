//! Counts a node's session keys, and the memory that its clients use.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use strongroom_model::limits::MAX_HELD;
use strongroom_model::{Error, ObjectClass, Result, ReturnCode};

/// The number of session keys of all clients of a node.
#[derive(Debug, Default)]
pub(crate) struct SessionKeys {
    total: AtomicUsize,
    asymmetric: AtomicUsize,
}

/// Keeps a session key counted in [`SessionKeys`] until the guard is dropped.
#[derive(Debug)]
pub(crate) struct SessionKeyGuard {
    keys: Arc<SessionKeys>,
    is_asymmetric: bool,
}

impl SessionKeys {
    /// Counts a new session object if it's a key. Returns `None` for other classes.
    pub(crate) fn add_if_key(self: &Arc<Self>, class: ObjectClass) -> Option<SessionKeyGuard> {
        if !class.is_key() {
            return None;
        }

        let is_asymmetric = class != ObjectClass::SecretKey;
        self.total.fetch_add(1, Ordering::Relaxed);
        self.asymmetric.fetch_add(usize::from(is_asymmetric), Ordering::Relaxed);
        Some(SessionKeyGuard { keys: Arc::clone(self), is_asymmetric })
    }

    pub(crate) fn total_count(&self) -> usize {
        self.total.load(Ordering::Relaxed)
    }

    /// Returns the number of public and private session keys.
    pub(crate) fn asymmetric_count(&self) -> usize {
        self.asymmetric.load(Ordering::Relaxed)
    }
}

impl Drop for SessionKeyGuard {
    fn drop(&mut self) {
        self.keys.total.fetch_sub(1, Ordering::Relaxed);
        self.keys.asymmetric.fetch_sub(usize::from(self.is_asymmetric), Ordering::Relaxed);
    }
}

/// The memory that a node's clients use between their calls, for session objects and for the data of
/// unfinished operations.
///
/// Any process can connect without credentials. To keep such a client from starving the users, it gets memory
/// only while less than half of [`MAX_HELD`] is in use.
#[derive(Debug, Default)]
pub(crate) struct Memory {
    used_bytes: AtomicUsize,
}

/// A share of the node's [`Memory`], which is released when the reservation is dropped.
#[derive(Debug)]
pub(crate) struct MemoryReservation {
    memory: Arc<Memory>,
    /// The reserved size in bytes.
    size: usize,
}

impl Memory {
    /// Reserves `size` bytes for a client.
    ///
    /// # Errors
    ///
    /// `CKR_DEVICE_MEMORY` if the reservation would exceed the limit.
    pub(crate) fn reserve(
        self: &Arc<Self>,
        size: usize,
        is_authenticated: bool,
    ) -> Result<MemoryReservation> {
        let mut reservation = MemoryReservation { memory: Arc::clone(self), size: 0 };
        reservation.resize(size, is_authenticated)?;
        Ok(reservation)
    }
}

impl MemoryReservation {
    /// Changes the size of the reservation.
    ///
    /// # Errors
    ///
    /// `CKR_DEVICE_MEMORY` if the new size would exceed the limit. The reservation then keeps its old size.
    pub(crate) fn resize(&mut self, size: usize, is_authenticated: bool) -> Result<()> {
        let used_bytes = &self.memory.used_bytes;

        if size > self.size {
            let growth = size - self.size;
            let limit = if is_authenticated { MAX_HELD } else { MAX_HELD / 2 };

            // The growth is added first and undone on failure, so that concurrent requests can't both pass
            // the check.
            let used_before = used_bytes.fetch_add(growth, Ordering::Relaxed);
            if used_before.saturating_add(growth) > limit {
                used_bytes.fetch_sub(growth, Ordering::Relaxed);
                return Err(out_of_memory(limit));
            }
        } else if size < self.size {
            used_bytes.fetch_sub(self.size - size, Ordering::Relaxed);
        }

        self.size = size;
        Ok(())
    }
}

impl Drop for MemoryReservation {
    fn drop(&mut self) {
        self.memory.used_bytes.fetch_sub(self.size, Ordering::Relaxed);
    }
}

fn out_of_memory(limit: usize) -> Error {
    let message = format!(
        "the session objects and unfinished operations of this node's clients have reached their limit of \
         {limit} bytes: destroy some objects, or finish some operations"
    );
    Error::new(ReturnCode::DEVICE_MEMORY, message)
}
