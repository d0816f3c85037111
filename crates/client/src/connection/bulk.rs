//! Limits how many requests with very long data are in flight to nodes on this machine.
//!
//! Such a request needs several buffers as long as its data, in the client and in the node. With more
//! requests than cores, the threads take turns, and each finds that the others have pushed its buffers out of
//! the caches. One request for each core uses the cores fully, and fewer connections keep large buffers.

use std::sync::{Condvar, Mutex, PoisonError};
use std::time::Duration;

use crate::sync::lock;

/// The least length of such data, in bytes. The buffers for shorter data fit into the caches.
pub(crate) const BULK: usize = 128 * 1024;
/// The longest wait for other requests. They may be at a node that hangs, or a fault plan may delay them.
const MAX_QUEUE_WAIT: Duration = Duration::from_millis(20);

/// The requests in flight.
#[derive(Debug)]
pub(crate) struct BulkRequests {
    in_flight: Mutex<usize>,
    fewer: Condvar,
    /// [`MAX_QUEUE_WAIT`].
    patience: Duration,
}

/// A request in flight, until it's dropped.
pub(crate) struct BulkRequest<'a>(&'a BulkRequests);

impl Default for BulkRequests {
    fn default() -> Self {
        Self { in_flight: Mutex::new(0), fewer: Condvar::new(), patience: MAX_QUEUE_WAIT }
    }
}

impl BulkRequests {
    /// Waits until fewer requests than `cores` are in flight, but at most for [`MAX_QUEUE_WAIT`].
    pub(crate) fn begin(&self, cores: usize) -> BulkRequest<'_> {
        let in_flight = lock(&self.in_flight);
        let waited = self.fewer.wait_timeout_while(in_flight, self.patience, |in_flight| *in_flight >= cores);
        *waited.unwrap_or_else(PoisonError::into_inner).0 += 1;
        BulkRequest(self)
    }
}

impl Drop for BulkRequest<'_> {
    fn drop(&mut self) {
        *lock(&self.0.in_flight) -= 1;
        self.0.fewer.notify_one();
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;
    use std::time::Instant;

    use super::*;

    #[test]
    fn a_request_waits_until_a_core_is_free() {
        let requests = BulkRequests { patience: Duration::from_secs(60), ..BulkRequests::default() };
        let (first, _second) = (requests.begin(2), requests.begin(2));
        let (begun, has_begun) = mpsc::channel();
        std::thread::scope(|scope| {
            scope.spawn(|| {
                let _third = requests.begin(2);
                begun.send(()).unwrap();
            });
            assert!(has_begun.recv_timeout(Duration::from_millis(30)).is_err());
            drop(first);
            has_begun.recv_timeout(Duration::from_secs(10)).unwrap();
        });
    }

    #[test]
    fn requests_that_hang_delay_another_only_shortly() {
        let requests = BulkRequests::default();
        let _hanging = requests.begin(1);
        let start = Instant::now();
        drop(requests.begin(1));
        assert!((MAX_QUEUE_WAIT..Duration::from_secs(5)).contains(&start.elapsed()));
        assert_eq!(*requests.in_flight.lock().unwrap(), 1);
    }
}
