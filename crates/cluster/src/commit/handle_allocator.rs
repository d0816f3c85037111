//! Assigns handles to token objects.

use strongroom_model::{Error, Handle, ReturnCode};

use crate::commit::coordinator::CommitCoordinator;
use crate::commit::draft::Draft;
use crate::records::keys;

/// The number of handles that are reserved at a time. Those that are left when the daemon ends are never used.
pub(crate) const HANDLE_BLOCK: u64 = 1024;

/// The handles that are reserved for this process: `next` is free, and `end` is the first that isn't reserved.
#[derive(Default)]
pub(crate) struct HandleAllocator {
    pub(crate) next: u64,
    pub(crate) end: u64,
}

impl CommitCoordinator {
    /// Returns a handle that no token object has had.
    pub(crate) fn fresh_handle(&self) -> Result<Handle, Error> {
        let mut handle_allocator = self.handle_allocator.lock();
        if handle_allocator.next == handle_allocator.end {
            // Durable before the first of them is used, or else a number could come back after a crash.
            *handle_allocator = self.change_registers(|registers| {
                let (next, end) = (registers.handles, next_end(registers.handles)?);
                Ok::<_, Error>((Draft::note(keys::HANDLES, &end)?, HandleAllocator { next, end }))
            })?;
        }
        let handle = Handle(handle_allocator.next);
        handle_allocator.next += 1;
        Ok(handle)
    }

    /// Returns a number that is higher than the handles of all token objects.
    pub(crate) fn next_handle(&self) -> u64 {
        if self.is_shared() {
            // Other daemons have reserved some below.
            return self.registers.read().handles;
        }
        self.handle_allocator.lock().next
    }

    /// Makes the last assigned handle free again, which is a planted fault. Returns whether there was one.
    #[cfg(any(test, feature = "simulator"))]
    pub(crate) fn rewind_handles(&self) -> bool {
        let mut handle_allocator = self.handle_allocator.lock();
        let given = handle_allocator.end - handle_allocator.next < HANDLE_BLOCK;
        handle_allocator.next -= u64::from(given);
        given
    }
}

/// Returns the end of the next block of handles.
pub(crate) fn next_end(end: u64) -> Result<u64, Error> {
    let next = end.saturating_add(HANDLE_BLOCK).min(Handle::MAX_TOKEN + 1);
    if next <= end {
        let message = "the cluster has no handles left for token objects: create a new cluster";
        return Err(Error::new(ReturnCode::DEVICE_MEMORY, message));
    }
    Ok(next)
}
