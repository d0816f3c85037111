//! A lock whose value a forked child can read.
//!
//! If another thread holds a lock during a fork, the lock stays locked in the child. So the thread that forks
//! first keeps writers out and waits for those that have begun. Readers don't keep the child from reading.
//! Writers do no I/O, so the wait is short. These are steps 2 and 3 of the protocol at the top of
//! `pkcs11-shim/src/state.rs`.

use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{PoisonError, RwLock, RwLockReadGuard};
use std::time::Duration;

/// One fork in progress. The upper half of the count has the forks, the lower half the writers.
const FORK: u32 = 1 << 16;
const PAUSE: Duration = Duration::from_micros(20);
/// The most pauses, so that an application with an error in its own fork handlers can't hang here.
const MAX_PAUSES: u32 = 5000;

/// A value that threads read often and write seldom.
#[derive(Debug)]
pub(crate) struct ForkSafeLock<T> {
    value: RwLock<T>,
    /// Forks and writers in progress.
    in_progress: AtomicU32,
}

impl<T> ForkSafeLock<T> {
    pub(crate) const fn new(value: T) -> Self {
        Self { value: RwLock::new(value), in_progress: AtomicU32::new(0) }
    }

    pub(crate) fn read(&self) -> RwLockReadGuard<'_, T> {
        self.value.read().unwrap_or_else(PoisonError::into_inner)
    }

    /// Changes the value. `change` must be quick and do no I/O.
    pub(crate) fn write<R>(&self, change: impl FnOnce(&mut T) -> R) -> R {
        let _writer = Writer::begin(&self.in_progress);
        change(&mut self.value.write().unwrap_or_else(PoisonError::into_inner))
    }

    /// Keeps new writers out and waits for those that have begun. Call this before a fork.
    pub(crate) fn stop_writers(&self) {
        self.in_progress.fetch_add(FORK, Ordering::SeqCst);
        wait_until(|| self.in_progress.load(Ordering::SeqCst).is_multiple_of(FORK));
    }

    /// Lets writers in again. Call this in the parent after the fork.
    pub(crate) fn resume_writers(&self) {
        self.in_progress.fetch_sub(FORK, Ordering::SeqCst);
    }

    /// Reads the value in the child of a fork, where no thread is left that could unlock it. Returns `None`
    /// if the process forked without [`Self::stop_writers`] during a change.
    pub(crate) fn read_in_child(&self) -> Option<RwLockReadGuard<'_, T>> {
        match self.value.try_read() {
            Ok(value) => Some(value),
            Err(std::sync::TryLockError::Poisoned(poisoned)) => Some(poisoned.into_inner()),
            Err(std::sync::TryLockError::WouldBlock) => None,
        }
    }
}

/// A writer that has begun.
struct Writer<'a>(&'a AtomicU32);

impl<'a> Writer<'a> {
    fn begin(in_progress: &'a AtomicU32) -> Self {
        let without_fork = |count: u32| (count < FORK).then_some(count + 1);
        let begun = || in_progress.try_update(Ordering::SeqCst, Ordering::SeqCst, without_fork).is_ok();
        if !begun() && !wait_until(begun) {
            in_progress.fetch_add(1, Ordering::SeqCst);
        }
        Self(in_progress)
    }
}

impl Drop for Writer<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::SeqCst);
    }
}

fn wait_until(mut done: impl FnMut() -> bool) -> bool {
    for _ in 0..MAX_PAUSES {
        if done() {
            return true;
        }
        std::thread::sleep(PAUSE);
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
