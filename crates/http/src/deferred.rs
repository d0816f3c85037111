//! Requests that wait before they're answered. They have no thread meanwhile, and don't count as connections,
//! so that they hold up no other request.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};
use tokio::time::timeout;

use crate::{HttpRequest, HttpResponse};

/// The greatest number of deferred requests.
const MAX_DEFERRED: u32 = 4096;
/// A request counts once more for each so many bytes of its body, which bounds the memory of all.
const BYTES_PER_PERMIT: usize = 16 * 1024;

/// What a [`Handler`](crate::Handler) does with a request.
pub enum Reply {
    /// It has the response.
    Now(HttpResponse),
    /// It continues after a delay, also if the client has gone by then.
    Deferred(Delay, Continuation),
}

/// The rest of a handler's work. It gets the same request again, and may block.
pub type Continuation = Box<dyn FnOnce(&HttpRequest<'_>) -> HttpResponse + Send>;

/// How long a request waits. The server's stop ends each delay.
pub struct Delay {
    /// The longest time.
    pub duration: Duration,
    /// Ends the delay early.
    pub canceled: Pin<Box<dyn Future<Output = ()> + Send>>,
}

impl Delay {
    pub(crate) async fn elapse(self, mut stopped: watch::Receiver<bool>) {
        tokio::select! {
            _ = timeout(self.duration, self.canceled) => {}
            _ = stopped.wait_for(|stopped| *stopped) => {}
        }
    }
}

/// Limits the deferred requests of a server.
#[derive(Clone)]
pub(crate) struct DeferredRequests(Arc<Semaphore>);

impl DeferredRequests {
    pub(crate) fn new() -> Self {
        Self(Arc::new(Semaphore::new(MAX_DEFERRED as usize)))
    }

    /// Counts a request until the permit is dropped. Returns `None` if there are too many.
    pub(crate) fn admit(&self, body_len: usize) -> Option<OwnedSemaphorePermit> {
        let permits = u32::try_from(1 + body_len / BYTES_PER_PERMIT).ok()?;
        Arc::clone(&self.0).try_acquire_many_owned(permits).ok()
    }

    /// Waits until all are answered.
    pub(crate) async fn drain(&self) {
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
        let room_for = |len| std::iter::from_fn(|| deferred.admit(len)).collect::<Vec<_>>().len();

        assert_eq!(room_for(100), 4096);
        assert_eq!(room_for(MAX_BODY), 63);
    }
}
