//! Tracks the open connections of a node, so that the node can limit, count and close them.

use std::collections::HashMap;
use std::net::Shutdown;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Instant;

use parking_lot::{Condvar, Mutex};
use strongroom_wire::Stream;

/// The open connections of one node.
#[derive(Debug, Default)]
pub struct Connections {
    registry: Mutex<Registry>,
    /// Notified whenever a connection is removed from the registry.
    removed: Condvar,
    /// Whether the node has stopped reading requests, through [`Self::close`] or [`Self::sever`].
    closed: AtomicBool,
    /// Whether the node has also stopped sending replies, through [`Self::sever`].
    severed: AtomicBool,
}

#[derive(Debug, Default)]
struct Registry {
    entries: HashMap<u64, Arc<ConnectionEntry>>,
    next_id: u64,
    /// The total number of requests on connections that have since closed.
    past_requests: u64,
}

/// One open connection. The alignment gives each entry its own cache lines, because the connection's thread
/// updates the entry for every request.
#[derive(Debug)]
#[repr(align(128))]
struct ConnectionEntry {
    stream: Stream,
    /// The number of requests on this connection. Each connection has its own counter, so that threads don't
    /// contend for a shared one.
    requests: AtomicU64,
}

/// The handle through which a thread uses its connection. Dropping the guard unregisters the connection.
#[derive(Debug)]
pub(crate) struct ConnectionGuard {
    connections: Arc<Connections>,
    id: u64,
    entry: Arc<ConnectionEntry>,
}

impl Connections {
    /// Registers a new connection.
    ///
    /// # Errors
    ///
    /// Returns the stream if the node already has `limit` connections, or is stopping.
    pub(crate) fn try_add(self: &Arc<Self>, stream: Stream, limit: usize) -> Result<ConnectionGuard, Stream> {
        let mut registry = self.registry.lock();
        if self.is_closed() || registry.entries.len() >= limit {
            return Err(stream);
        }

        let entry = Arc::new(ConnectionEntry { stream, requests: AtomicU64::new(0) });
        let id = registry.next_id;
        registry.next_id += 1;
        registry.entries.insert(id, Arc::clone(&entry));
        Ok(ConnectionGuard { connections: Arc::clone(self), id, entry })
    }

    pub(crate) fn count(&self) -> usize {
        self.registry.lock().entries.len()
    }

    /// Returns the total number of requests on all open and closed connections.
    pub(crate) fn request_count(&self) -> u64 {
        let registry = self.registry.lock();
        let open: u64 = registry.entries.values().map(|entry| entry.requests.load(Ordering::Relaxed)).sum();
        registry.past_requests + open
    }

    /// Stops reading from all clients.
    ///
    /// The node still responds to requests that clients have already sent. Over shared memory, the node
    /// responds only to requests that it has started to read. Any later request fails with an error from
    /// which the client can tell that the request wasn't executed.
    pub(crate) fn close(&self) {
        self.shut_down(Shutdown::Read);
    }

    /// Closes all connections immediately. Requests that are in progress get no reply.
    pub fn sever(&self) {
        self.severed.store(true, Ordering::Release);
        self.shut_down(Shutdown::Both);
    }

    fn shut_down(&self, how: Shutdown) {
        // The flag is set under the lock, so that `try_add` can't register a connection that the loop misses.
        let registry = self.registry.lock();
        self.closed.store(true, Ordering::Release);
        for entry in registry.entries.values() {
            entry.stream.shutdown(how);
        }
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.closed.load(Ordering::Acquire)
    }

    /// Blocks until all connections have closed or the deadline has passed. Returns the number of connections
    /// that are still open.
    pub fn wait(&self, deadline: Instant) -> usize {
        let mut registry = self.registry.lock();
        while !registry.entries.is_empty() {
            if self.removed.wait_until(&mut registry, deadline).timed_out() {
                break;
            }
        }
        registry.entries.len()
    }
}

impl ConnectionGuard {
    pub(crate) fn stream(&self) -> &Stream {
        &self.entry.stream
    }

    pub(crate) fn count_request(&self) {
        // A plain load and store are cheaper than `fetch_add`. They can't lose an update, because only this
        // connection's thread writes the counter.
        let requests = &self.entry.requests;
        requests.store(requests.load(Ordering::Relaxed) + 1, Ordering::Relaxed);
    }

    /// Returns whether the node has stopped reading requests from its connections.
    pub(crate) fn is_closed(&self) -> bool {
        self.connections.is_closed()
    }

    /// Returns whether the node has closed its connections in both directions, with [`Connections::sever`].
    pub(crate) fn is_severed(&self) -> bool {
        self.connections.severed.load(Ordering::Acquire)
    }
}

impl Drop for ConnectionGuard {
    fn drop(&mut self) {
        let mut registry = self.connections.registry.lock();
        registry.entries.remove(&self.id);
        registry.past_requests += self.entry.requests.load(Ordering::Relaxed);
        drop(registry);

        self.connections.removed.notify_all();
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::net::UnixStream;
    use std::time::Duration;

    use super::*;

    #[test]
    fn connections_are_limited() {
        let connections = Arc::new(Connections::default());
        let stream = || Stream::new(UnixStream::pair().unwrap().0);
        let first = connections.try_add(stream(), 2);
        let second = connections.try_add(stream(), 2);
        assert!(first.is_ok() && second.is_ok());
        assert!(connections.try_add(stream(), 2).is_err());
        let first = first.unwrap();
        for _ in 0..3 {
            first.count_request();
        }
        second.as_ref().unwrap().count_request();
        assert_eq!(connections.request_count(), 4);
        drop(first);
        assert_eq!((connections.count(), connections.request_count()), (1, 4));
        let third = connections.try_add(stream(), 2);
        assert!(third.as_ref().is_ok_and(|third| !third.is_closed()));

        connections.close();
        assert!(third.as_ref().is_ok_and(ConnectionGuard::is_closed));
        assert!(connections.try_add(stream(), 3).is_err());
        assert_eq!(connections.wait(Instant::now() + Duration::from_millis(10)), 2);
        drop((second, third));
        assert_eq!(connections.wait(Instant::now()), 0);
    }
}
