//! Requests that wait before they get a response, such as AWS calls that a fault plan delays.
//!
//! A waiting request occupies no thread and doesn't count against the connection limit, so it holds up no
//! other request. Deferred requests have a separate limit instead.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};
use tokio::time::timeout;

/// The number of permits, and thus the maximum number of requests that can be deferred at the same time.
const MAX_DEFERRED: u32 = 4096;
/// A deferred request takes one permit, plus one for each chunk of this size in its body. The permits
/// therefore also bound the total memory of all deferred requests.
const BYTES_PER_PERMIT: usize = 16 * 1024;

/// The wait before a deferred request continues. Stopping the server cuts every wait short.
pub struct Delay {
    /// The maximum duration of the wait.
    pub duration: Duration,
    /// A future that ends the wait early when it completes.
    pub canceled: Pin<Box<dyn Future<Output = ()> + Send>>,
}

impl Delay {
    /// Completes when the duration has passed, the delay is canceled, or the server stops.
    pub(crate) async fn elapse(self, mut stopped: watch::Receiver<bool>) {
        tokio::select! {
            _ = timeout(self.duration, self.canceled) => {}
            _ = stopped.wait_for(|stopped| *stopped) => {}
        }
    }
}

/// The limit on the number and the total size of a server's deferred requests.
#[derive(Clone)]
pub(crate) struct DeferredRequests(Arc<Semaphore>);

impl DeferredRequests {
    pub(crate) fn new() -> Self {
        Self(Arc::new(Semaphore::new(MAX_DEFERRED as usize)))
    }

    /// Counts a request against the limit until the returned permit is dropped. Returns `None` if the request
    /// would exceed the limit.
    pub(crate) fn try_acquire(&self, body_len: usize) -> Option<OwnedSemaphorePermit> {
        let permits = u32::try_from(1 + body_len / BYTES_PER_PERMIT).ok()?;
        Arc::clone(&self.0).try_acquire_many_owned(permits).ok()
    }

    /// Waits until all deferred requests have finished.
    pub(crate) async fn drain(&self) {
        // Acquiring fails only for a closed semaphore, and this one is never closed.
        let _ = self.0.acquire_many(MAX_DEFERRED).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::MAX_BODY;

    #[test]
    fn deferred_requests_are_limited_by_count_and_size() {
        let deferred = DeferredRequests::new();
        let room_for = |len| std::iter::from_fn(|| deferred.try_acquire(len)).collect::<Vec<_>>().len();

        assert_eq!(room_for(100), 4096);
        assert_eq!(room_for(MAX_BODY), 63);
    }
}
