//! Keeps the workers of a server from locking their user.
//!
//! After a change of the password, each worker loses its login and would try the old PIN. A few wrong passwords lock the user, also for
//! all other applications. So a process and its forked children log in one at a time, and none tries a PIN that the cluster has refused.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use rustix::mm::{MapFlags, ProtFlags, mmap_anonymous};
use rustix::time::{ClockId, clock_gettime};

const FREE: u64 = 0;
const REFUSED: u64 = u64::MAX;
/// The seconds after which an attempt no longer delays others. Its process may have been killed.
const MAX_ATTEMPT: u64 = 5;
const PAUSE: Duration = Duration::from_millis(2);

/// [`FREE`], [`REFUSED`], or the second in which the running attempt stops delaying others. Forked children share its memory.
#[derive(Clone, Copy)]
pub(super) struct LoginGate(&'static AtomicU64);

impl LoginGate {
    /// Creates a gate that is never freed.
    pub(super) fn new() -> Self {
        // SAFETY: asks for new memory.
        let page = unsafe {
            mmap_anonymous(
                std::ptr::null_mut(),
                size_of::<AtomicU64>(),
                ProtFlags::READ | ProtFlags::WRITE,
                MapFlags::SHARED,
            )
        };
        Self(match page {
            // SAFETY: the page is zeroed, aligned, and never unmapped.
            Ok(page) => unsafe { AtomicU64::from_ptr(page.cast()) },
            Err(_) => Box::leak(Box::default()),
        })
    }

    /// Waits for the attempts of others, and runs this one. Returns `None` if the cluster has refused the PIN before.
    pub(super) fn attempt<T>(
        self,
        log_in: impl FnOnce() -> T,
        is_refused: impl FnOnce(&T) -> bool,
    ) -> Option<T> {
        let own = loop {
            let now = clock_gettime(ClockId::Monotonic).tv_sec.unsigned_abs();
            let take = |until| (until <= now).then_some(now + MAX_ATTEMPT);
            match self.0.fetch_update(Ordering::AcqRel, Ordering::Acquire, take) {
                Ok(_) => break now + MAX_ATTEMPT,
                Err(REFUSED) => return None,
                Err(_) => std::thread::sleep(PAUSE),
            }
        };
        let result = log_in();
        if is_refused(&result) {
            self.0.store(REFUSED, Ordering::Release);
        } else {
            let _ = self.0.compare_exchange(own, FREE, Ordering::AcqRel, Ordering::Relaxed);
        }
        Some(result)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn of_many_attempts_at_once_only_one_tries_a_wrong_pin() {
        let gate = LoginGate::new();
        assert_eq!(gate.attempt(|| "the cluster is away", |_| false), Some("the cluster is away"));
        let attempt = move || gate.attempt(|| std::thread::sleep(PAUSE * 5), |()| true);
        let threads: Vec<_> = (0..8).map(|_| std::thread::spawn(attempt)).collect();
        assert_eq!(threads.into_iter().filter_map(|thread| thread.join().unwrap()).count(), 1);
    }
}
