//! Wakes several waiting callers by one system call. They then run one after another, without the waking
//! thread in between.

use std::num::NonZeroU32;
use std::sync::atomic::{AtomicU32, Ordering};

use rustix::thread::futex;

/// Wakes the callers in the queue of one core.
#[derive(Debug)]
pub(super) struct GroupWaker {
    /// How often callers were woken; the futex.
    count: AtomicU32,
    waiters: AtomicU32,
}

/// Callers to wake: a set of 32 bits. Two callers that wait at the same time may share a bit; then one of
/// them wakes up needlessly.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct WaiterSet(u32);

impl GroupWaker {
    pub(super) const fn new() -> Self {
        Self { count: AtomicU32::new(0), waiters: AtomicU32::new(0) }
    }

    /// Returns the set with a caller that is about to wait.
    pub(super) fn new_waiter(&self) -> WaiterSet {
        WaiterSet(1 << (self.waiters.fetch_add(1, Ordering::Relaxed) % u32::BITS))
    }

    /// Returns how often callers were woken.
    pub(super) fn count(&self) -> u32 {
        self.count.load(Ordering::Acquire)
    }

    /// Waits until one of `waiters` is woken. Returns at once if any caller was woken since `count` was read.
    /// May return too early.
    pub(super) fn wait(&self, count: u32, waiters: WaiterSet) {
        if let Some(waiters) = waiters.bits() {
            let _ = futex::wait_bitset(&self.count, futex::Flags::PRIVATE, count, None, waiters);
        }
    }

    /// Wakes callers.
    pub(super) fn wake(&self, waiters: WaiterSet) {
        if let Some(waiters) = waiters.bits() {
            self.count.fetch_add(1, Ordering::Release);
            let _ = futex::wake_bitset(&self.count, futex::Flags::PRIVATE, i32::MAX.unsigned_abs(), waiters);
        }
    }
}

impl WaiterSet {
    /// Returns the union of two sets.
    pub(super) const fn and(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }

    const fn bits(self) -> Option<NonZeroU32> {
        NonZeroU32::new(self.0)
    }
}
