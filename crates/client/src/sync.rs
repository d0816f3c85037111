//! Small helpers for state that threads share.

use std::sync::{Mutex, MutexGuard, PoisonError};

/// A value on cache lines of its own, for counters that every request writes. The padding keeps those writes
/// from slowing down the readers of neighboring fields.
#[derive(Debug)]
#[repr(align(128))]
pub(crate) struct CachePadded<T>(pub(crate) T);

/// Locks a mutex, and ignores poisoning. The libraries catch panics at their entry points, and the
/// application's later calls must still work.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
