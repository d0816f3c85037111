//! Assigns handles to token objects. Handles are reserved in blocks, so that most of them need no commit. The
//! store holds the end of the last reserved block, in the register [`keys::HANDLES`].

use strongroom_model::{Error, Handle, ReturnCode};

use super::coordinator::CommitCoordinator;
use super::draft::Draft;
use crate::records::keys;

/// The number of handles that are reserved at a time. Any that are left when the daemon exits are never used.
pub(crate) const HANDLE_BLOCK_SIZE: u64 = 1024;

/// The handles `next..end`, which this process has reserved but not yet assigned.
#[derive(Default)]
pub(crate) struct HandleAllocator {
    next: u64,
    pub(crate) end: u64,
}

impl HandleAllocator {
    /// Returns an allocator for the block that starts at `first`. Before the block is used, its `end` must be
    /// committed to the register [`keys::HANDLES`].
    pub(crate) fn with_block(first: u64) -> Result<Self, Error> {
        let end = first.saturating_add(HANDLE_BLOCK_SIZE).min(Handle::MAX_TOKEN + 1);
        if end <= first {
            let message = "the cluster has no handles left for token objects: create a new cluster";
            return Err(Error::new(ReturnCode::DEVICE_MEMORY, message));
        }
        Ok(Self { next: first, end })
    }
}

impl CommitCoordinator {
    /// Returns a handle that no token object has ever had.
    pub(crate) fn fresh_handle(&self) -> Result<Handle, Error> {
        let mut allocator = self.handle_allocator.lock();

        // Commit the next block's reservation before using its first handle. Otherwise the handle could be
        // assigned again after a crash.
        if allocator.next == allocator.end {
            *allocator = self.change_registers_returning(|registers| {
                let block = HandleAllocator::with_block(registers.next_free_handle)?;
                Ok::<_, Error>((Draft::set_register(keys::HANDLES, &block.end)?, block))
            })?;
        }

        let handle = Handle(allocator.next);
        allocator.next += 1;
        Ok(handle)
    }

    /// Returns a number that is higher than the handles of all token objects.
    pub(crate) fn next_handle(&self) -> u64 {
        // Each daemon reserves handles in blocks, and other daemons may be using higher blocks than this one.
        // `next_free_handle` is above all reserved blocks.
        if self.is_shared() {
            return self.registers.read().next_free_handle;
        }
        self.handle_allocator.lock().next
    }

    /// Drops the rest of the reserved block, so that the next handle comes from the register
    /// [`keys::HANDLES`].
    pub(crate) fn discard_reserved_handles(&self) {
        *self.handle_allocator.lock() = HandleAllocator::default();
    }

    /// Makes the last assigned handle available again, to test that the simulator detects a reused handle.
    /// Returns whether a handle of the current block had been assigned.
    #[cfg(any(test, feature = "simulator"))]
    pub(crate) fn rewind_handles(&self) -> bool {
        let mut allocator = self.handle_allocator.lock();
        let has_assigned = allocator.end - allocator.next < HANDLE_BLOCK_SIZE;
        allocator.next -= u64::from(has_assigned);
        has_assigned
    }
}
