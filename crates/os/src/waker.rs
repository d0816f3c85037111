//! Wakes several waiting callers by one system call. They then run one after another, without the waking
//! thread in between.

use std::num::NonZeroU32;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Condvar, Mutex, PoisonError};

#[cfg(target_os = "linux")]
use rustix::thread::futex;

/// Wakes the callers in the queue of one core.
#[derive(Debug, Default)]
pub struct GroupWaker {
    /// How often callers were woken; the futex.
    count: AtomicU32,
    waiters: AtomicU32,
    /// Portable mode wakes all callers through these.
    lock: Mutex<()>,
    woken: Condvar,
}

/// Callers to wake: a set of 32 bits. Two callers that wait at the same time may share a bit; then one of
/// them wakes up needlessly.
#[derive(Debug, Clone, Copy, Default)]
pub struct WaiterSet(u32);

impl GroupWaker {
    /// Creates a waker without waiters.
    pub const fn new() -> Self {
        Self {
            count: AtomicU32::new(0),
            waiters: AtomicU32::new(0),
            lock: Mutex::new(()),
            woken: Condvar::new(),
        }
    }

    /// Returns the set with a caller that is about to wait.
    pub fn new_waiter(&self) -> WaiterSet {
        WaiterSet(1 << (self.waiters.fetch_add(1, Ordering::Relaxed) % u32::BITS))
    }

    /// Returns how often callers were woken.
    pub fn count(&self) -> u32 {
        self.count.load(Ordering::Acquire)
    }

    /// Waits until one of `waiters` is woken. Returns at once if any caller was woken since `count` was read.
    /// May return too early.
    pub fn wait(&self, count: u32, waiters: WaiterSet) {
        let Some(waiters) = waiters.bits() else { return };
        #[cfg(target_os = "linux")]
        if !crate::is_portable() {
            let _ = futex::wait_bitset(&self.count, futex::Flags::PRIVATE, count, None, waiters);
            return;
        }
        let _ = waiters;
        let guard = self.lock.lock().unwrap_or_else(PoisonError::into_inner);
        drop(self.woken.wait_while(guard, |()| self.count() == count));
    }

    /// Wakes callers.
    pub fn wake(&self, waiters: WaiterSet) {
        let Some(waiters) = waiters.bits() else { return };
        self.count.fetch_add(1, Ordering::Release);
        #[cfg(target_os = "linux")]
        if !crate::is_portable() {
            let _ = futex::wake_bitset(&self.count, futex::Flags::PRIVATE, i32::MAX.unsigned_abs(), waiters);
            return;
        }
        let _ = waiters;
        // A caller that has read the old count holds the lock until it sleeps.
        drop(self.lock.lock());
        self.woken.notify_all();
    }
}

impl WaiterSet {
    /// Returns the union of two sets.
    pub const fn and(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }

    const fn bits(self) -> Option<NonZeroU32> {
        NonZeroU32::new(self.0)
    }
}
