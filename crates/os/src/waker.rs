//! Wakes several waiting threads with one system call. The woken threads then run one after another, without
//! a switch back to the waking thread in between.

use std::num::NonZeroU32;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Condvar, Mutex, PoisonError};

#[cfg(target_os = "linux")]
use rustix::thread::futex;

/// Wakes a chosen subset of the threads that wait on it. The client has one waker for each core's request
/// queue.
#[derive(Debug, Default)]
pub struct GroupWaker {
    /// The number of wake-ups so far. On Linux, this is the futex word.
    count: AtomicU32,
    /// The number of waiters so far, which selects the bit for the next waiter.
    waiter_count: AtomicU32,
    /// The mutex for `woken`.
    lock: Mutex<()>,
    /// The replacement for the futex in portable mode, where every wake-up reaches all waiters.
    woken: Condvar,
}

/// A set of waiting threads, as a 32-bit mask. Two threads that wait at the same time may share a bit, in
/// which case one of them wakes up spuriously.
#[derive(Debug, Clone, Copy, Default)]
pub struct WaiterSet(u32);

impl GroupWaker {
    /// Creates a waker without waiters.
    pub const fn new() -> Self {
        Self {
            count: AtomicU32::new(0),
            waiter_count: AtomicU32::new(0),
            lock: Mutex::new(()),
            woken: Condvar::new(),
        }
    }

    /// Assigns a bit to a thread that is about to wait, and returns the set that contains only that thread.
    pub fn new_waiter(&self) -> WaiterSet {
        WaiterSet(1 << (self.waiter_count.fetch_add(1, Ordering::Relaxed) % u32::BITS))
    }

    /// Returns the number of wake-ups so far, which the caller passes to [`Self::wait`].
    pub fn count(&self) -> u32 {
        self.count.load(Ordering::Acquire)
    }

    /// Waits until [`Self::wake`] is called for one of `waiters`. Returns at once if there was any wake-up
    /// since the caller read `count`. May wake up spuriously.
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

    /// Wakes the threads in `waiters`. Does nothing if the set is empty.
    pub fn wake(&self, waiters: WaiterSet) {
        let Some(waiters) = waiters.bits() else { return };
        self.count.fetch_add(1, Ordering::Release);

        #[cfg(target_os = "linux")]
        if !crate::is_portable() {
            let max_woken = i32::MAX.unsigned_abs();
            let _ = futex::wake_bitset(&self.count, futex::Flags::PRIVATE, max_woken, waiters);
            return;
        }

        let _ = waiters;
        // A waiter that has read the old count holds the lock until it sleeps. Taking the lock here ensures
        // that the waiter doesn't miss the notification.
        drop(self.lock.lock());
        self.woken.notify_all();
    }
}

impl WaiterSet {
    /// Returns the union of two sets.
    pub const fn union(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }

    const fn bits(self) -> Option<NonZeroU32> {
        NonZeroU32::new(self.0)
    }
}
