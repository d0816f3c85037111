//! Limits the number of concurrent requests with very long payloads to nodes on this machine.
//!
//! Such a bulk request needs several buffers of its payload's size, in the client and in the node. With more
//! bulk requests than cores, the threads preempt each other and evict each other's buffers from the CPU
//! caches. One request per core is enough to keep the cores busy, and leaves fewer connections with large
//! buffers.

use std::sync::{Condvar, Mutex, PoisonError};
use std::time::Duration;

use crate::sync::lock;

/// The payload length in bytes from which a request counts as bulk. Shorter payloads fit into the CPU caches.
pub(crate) const MIN_BULK_LEN: usize = 128 * 1024;
/// The maximum wait for a permit. After this time, a request exceeds the limit, because the requests in
/// flight may be stuck at an unresponsive node or delayed by an injected fault.
const MAX_QUEUE_WAIT: Duration = Duration::from_millis(20);

/// A semaphore with a soft limit, which counts the bulk requests in flight.
#[derive(Debug)]
pub(crate) struct BulkLimiter {
    in_flight: Mutex<usize>,
    released: Condvar,
    /// Always [`MAX_QUEUE_WAIT`], except in tests.
    max_wait: Duration,
}

/// A guard that counts one bulk request as in flight until it's dropped.
pub(crate) struct BulkPermit<'a>(&'a BulkLimiter);

impl Default for BulkLimiter {
    fn default() -> Self {
        Self { in_flight: Mutex::new(0), released: Condvar::new(), max_wait: MAX_QUEUE_WAIT }
    }
}

impl BulkLimiter {
    /// Waits until fewer than `cores` bulk requests are in flight, or until [`MAX_QUEUE_WAIT`] has passed.
    /// Returns a permit in both cases.
    pub(crate) fn acquire(&self, cores: usize) -> BulkPermit<'_> {
        let (mut in_flight, _) = self
            .released
            .wait_timeout_while(lock(&self.in_flight), self.max_wait, |in_flight| *in_flight >= cores)
            .unwrap_or_else(PoisonError::into_inner);

        *in_flight += 1;
        BulkPermit(self)
    }
}

impl Drop for BulkPermit<'_> {
    fn drop(&mut self) {
        *lock(&self.0.in_flight) -= 1;
        self.0.released.notify_one();
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;
    use std::time::Instant;

    use super::*;

    #[test]
    fn a_request_waits_until_a_core_is_free() {
        let requests = BulkLimiter { max_wait: Duration::from_secs(60), ..BulkLimiter::default() };
        let (first, _second) = (requests.acquire(2), requests.acquire(2));
        let (begun, has_begun) = mpsc::channel();
        std::thread::scope(|scope| {
            scope.spawn(|| {
                let _third = requests.acquire(2);
                begun.send(()).unwrap();
            });
            assert!(has_begun.recv_timeout(Duration::from_millis(30)).is_err());
            drop(first);
            has_begun.recv_timeout(Duration::from_secs(10)).unwrap();
        });
    }

    #[test]
    fn requests_that_hang_delay_another_only_shortly() {
        let requests = BulkLimiter::default();
        let _hanging = requests.acquire(1);
        let start = Instant::now();
        drop(requests.acquire(1));
        assert!((MAX_QUEUE_WAIT..Duration::from_secs(5)).contains(&start.elapsed()));
        assert_eq!(*requests.in_flight.lock().unwrap(), 1);
    }
}
