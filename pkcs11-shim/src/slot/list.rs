//! The module's slots. Only in a token directory their number grows.

use std::sync::{Arc, OnceLock};

use crate::slot::Slot;

/// A list that calls read without a lock. It grows by getting a longer successor, so references stay valid.
pub(crate) struct SlotList {
    slots: Vec<Arc<Slot>>,
    successor: OnceLock<Box<Self>>,
}

impl SlotList {
    pub(crate) const fn new(slots: Vec<Arc<Slot>>) -> Self {
        Self { slots, successor: OnceLock::new() }
    }

    /// Returns the slots.
    pub(crate) fn get(&self) -> &[Arc<Slot>] {
        &self.newest().slots
    }

    /// Appends the slot that `next` returns for the present ones, unless another thread is faster.
    pub(crate) fn push_with(&self, next: impl FnOnce(&[Arc<Slot>]) -> Option<Slot>) {
        let newest = self.newest();
        if let Some(slot) = next(&newest.slots) {
            let slots = [&newest.slots[..], &[Arc::new(slot)]].concat();
            let _fork_guard = crate::state::block_forks();
            let _ = newest.successor.set(Box::new(Self::new(slots)));
        }
    }

    fn newest(&self) -> &Self {
        let mut list = self;
        while let Some(successor) = list.successor.get() {
            list = successor;
        }
        list
    }
}
