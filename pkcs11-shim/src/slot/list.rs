//! The module's list of slots. The list grows only in SoftHSM mode, which keeps a spare slot with an
//! uninitialized token at the end. After `C_InitToken` has used that slot, a new spare slot is appended.

use std::sync::{Arc, OnceLock};

use super::Slot;
use crate::state;

/// An append-only list that readers access without a lock.
///
/// Appending creates a longer copy of the list, and stores it in `successor`. The shorter list is kept, so
/// that slices of it stay valid.
pub(crate) struct SlotList {
    slots: Vec<Arc<Slot>>,
    successor: OnceLock<Box<Self>>,
}

impl SlotList {
    pub(crate) const fn new(slots: Vec<Arc<Slot>>) -> Self {
        Self { slots, successor: OnceLock::new() }
    }

    /// Returns all slots that have been added so far.
    pub(crate) fn get(&self) -> &[Arc<Slot>] {
        &self.newest().slots
    }

    /// Calls `next_slot` with the current slots, and appends the slot that it returns. If another thread
    /// appends a slot in the meantime, the slot from `next_slot` is dropped.
    pub(crate) fn push_with(&self, next_slot: impl FnOnce(&[Arc<Slot>]) -> Option<Slot>) {
        let newest = self.newest();
        let Some(slot) = next_slot(&newest.slots) else { return };
        let slots = [&newest.slots[..], &[Arc::new(slot)]].concat();

        let _fork_guard = state::block_forks();
        let _ = newest.successor.set(Box::new(Self::new(slots)));
    }

    fn newest(&self) -> &Self {
        let mut list = self;
        while let Some(successor) = list.successor.get() {
            list = successor;
        }
        list
    }
}
