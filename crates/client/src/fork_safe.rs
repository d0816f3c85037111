//! A read-write lock whose value remains readable in a forked child.
//!
//! If another thread holds a lock during a fork, the lock stays held in the child forever. The forking thread
//! therefore blocks new writers first, and waits for the active writers to finish. That wait is short,
//! because writers do no I/O. Readers can be ignored, because a leftover read lock doesn't stop the child
//! from reading.
//!
//! This lock implements steps 2 and 3 of the fork protocol that `pkcs11-shim/src/state.rs` describes.

use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{PoisonError, RwLock, RwLockReadGuard};
use std::time::Duration;

/// The amount that a pending fork adds to `in_progress`. The upper 16 bits of that counter count forks, and
/// the lower 16 bits count writers.
const ONE_FORK: u32 = 1 << 16;
const POLL_INTERVAL: Duration = Duration::from_micros(20);
/// The maximum number of polls in one wait. The bound prevents a hang if the application's own fork handlers
/// are faulty.
const MAX_POLLS: u32 = 5000;

/// A lock for a value that threads read often and write seldom.
#[derive(Debug)]
pub(crate) struct ForkSafeLock<T> {
    value: RwLock<T>,
    /// The numbers of pending forks and of active writers. [`ONE_FORK`] describes the encoding.
    in_progress: AtomicU32,
}

impl<T> ForkSafeLock<T> {
    pub(crate) const fn new(value: T) -> Self {
        Self { value: RwLock::new(value), in_progress: AtomicU32::new(0) }
    }

    pub(crate) fn read(&self) -> RwLockReadGuard<'_, T> {
        self.value.read().unwrap_or_else(PoisonError::into_inner)
    }

    /// Changes the value under the write lock. `change` must be quick and do no I/O,
    /// because a fork waits for it.
    pub(crate) fn write<R>(&self, change: impl FnOnce(&mut T) -> R) -> R {
        let _writer = WriterGuard::enter(&self.in_progress);
        change(&mut self.value.write().unwrap_or_else(PoisonError::into_inner))
    }

    /// Blocks new writers, and waits for the active writers to finish. Call this before a fork. If the wait
    /// times out, the fork proceeds anyway, and [`Self::read_in_child`] may return `None`.
    pub(crate) fn stop_writers(&self) {
        self.in_progress.fetch_add(ONE_FORK, Ordering::SeqCst);
        wait_until(|| writer_count(self.in_progress.load(Ordering::SeqCst)) == 0);
    }

    /// Unblocks writers. Call this in the parent after the fork.
    pub(crate) fn resume_writers(&self) {
        self.in_progress.fetch_sub(ONE_FORK, Ordering::SeqCst);
    }

    /// Reads the value in a forked child without blocking, since no thread is left there to release the lock.
    /// Returns `None` if the process forked in the middle of a write, for example because it didn't call
    /// [`Self::stop_writers`].
    pub(crate) fn read_in_child(&self) -> Option<RwLockReadGuard<'_, T>> {
        match self.value.try_read() {
            Ok(value) => Some(value),
            Err(std::sync::TryLockError::Poisoned(poisoned)) => Some(poisoned.into_inner()),
            Err(std::sync::TryLockError::WouldBlock) => None,
        }
    }
}

/// A guard that counts a writer as active until it's dropped.
struct WriterGuard<'a>(&'a AtomicU32);

impl<'a> WriterGuard<'a> {
    /// Waits until no fork is pending, and counts the writer. If the wait times out,
    /// the writer proceeds anyway.
    fn enter(in_progress: &'a AtomicU32) -> Self {
        if !wait_until(|| try_add_writer(in_progress)) {
            in_progress.fetch_add(1, Ordering::SeqCst);
        }
        Self(in_progress)
    }
}

impl Drop for WriterGuard<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::SeqCst);
    }
}

/// Extracts the number of active writers from a value of `in_progress`.
const fn writer_count(in_progress: u32) -> u32 {
    in_progress % ONE_FORK
}

/// Counts a new writer and returns true, unless a fork is pending.
fn try_add_writer(in_progress: &AtomicU32) -> bool {
    let update = in_progress.try_update(Ordering::SeqCst, Ordering::SeqCst, |count| {
        let is_fork_pending = count >= ONE_FORK;
        if is_fork_pending { None } else { Some(count + 1) }
    });
    update.is_ok()
}

/// Polls until `done` returns true. Returns false if that hasn't happened after [`MAX_POLLS`] polls.
fn wait_until(mut done: impl FnMut() -> bool) -> bool {
    for _ in 0..MAX_POLLS {
        if done() {
            return true;
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    false
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::AtomicBool;

    use super::*;

    #[test]
    fn writers_wait_until_the_fork_is_over() {
        let shared = ForkSafeLock::new(0);
        let written = AtomicBool::new(false);
        std::thread::scope(|scope| {
            shared.stop_writers();
            scope.spawn(|| {
                shared.write(|value| *value += 1);
                written.store(true, Ordering::SeqCst);
            });
            std::thread::sleep(Duration::from_millis(10));
            assert!(!written.load(Ordering::SeqCst));
            assert_eq!(shared.read_in_child().map(|value| *value), Some(0));
            shared.resume_writers();
        });
        assert_eq!(*shared.read(), 1);
    }

    #[test]
    fn a_fork_waits_for_the_writer_that_has_begun() {
        let shared = ForkSafeLock::new(0);
        std::thread::scope(|scope| {
            let (inside, entered) = std::sync::mpsc::channel();
            let shared = &shared;
            scope.spawn(move || {
                shared.write(|value| {
                    inside.send(()).unwrap();
                    std::thread::sleep(Duration::from_millis(20));
                    *value = 7;
                });
            });
            entered.recv().unwrap();
            assert!(shared.read_in_child().is_none());
            shared.stop_writers();
            assert_eq!(shared.read_in_child().map(|value| *value), Some(7));
            shared.resume_writers();
        });
    }
}
