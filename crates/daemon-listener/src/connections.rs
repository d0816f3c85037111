//! The open connections of a node.

use std::collections::HashMap;
use std::net::Shutdown;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Instant;

use parking_lot::{Condvar, Mutex};
use strongroom_wire::Stream;

/// A node's open connections.
#[derive(Debug, Default)]
pub struct Connections {
    open: Mutex<Open>,
    fewer: Condvar,
    closed: AtomicBool,
    severed: AtomicBool,
}

#[derive(Debug, Default)]
struct Open {
    entries: HashMap<u64, Arc<ConnectionEntry>>,
    next: u64,
    /// The number of requests of closed connections.
    past: u64,
}

/// A connection. It has its own cache lines, because its thread writes to it at each request.
#[derive(Debug)]
#[repr(align(128))]
struct ConnectionEntry {
    stream: Stream,
    /// The number of its requests. Connections count separately, so that their threads don't share a counter.
    requests: AtomicU64,
}

/// An open connection. Dropping this removes it.
#[derive(Debug)]
pub(crate) struct ConnectionGuard {
    connections: Arc<Connections>,
    number: u64,
    entry: Arc<ConnectionEntry>,
}

impl Connections {
    /// Adds a connection.
    ///
    /// # Errors
    ///
    /// Returns the stream if there are `limit` connections already, or the node is stopping.
    pub(crate) fn admit(self: &Arc<Self>, stream: Stream, limit: usize) -> Result<ConnectionGuard, Stream> {
        let mut open = self.open.lock();
        if self.is_closed() || open.entries.len() >= limit {
            return Err(stream);
        }
        let entry = Arc::new(ConnectionEntry { stream, requests: AtomicU64::new(0) });
        let number = open.next;
        open.next += 1;
        open.entries.insert(number, Arc::clone(&entry));
        Ok(ConnectionGuard { connections: Arc::clone(self), number, entry })
    }

    pub(crate) fn count(&self) -> usize {
        self.open.lock().entries.len()
    }

    /// Returns the number of requests.
    pub(crate) fn requests(&self) -> u64 {
        let open = self.open.lock();
        open.past + open.entries.values().map(|entry| entry.requests.load(Ordering::Relaxed)).sum::<u64>()
    }

    /// Stops reading from clients. The node still answers what they have sent; with shared memory, only what
    /// it has begun to read. Clients get an error when they send more, so they know that it wasn't carried
    /// out.
    pub(crate) fn close(&self) {
        self.shut(Shutdown::Read);
    }

    /// Closes all connections at once. Nothing more is answered.
    pub fn sever(&self) {
        self.severed.store(true, Ordering::Release);
        self.shut(Shutdown::Both);
    }

    fn shut(&self, how: Shutdown) {
        let open = self.open.lock();
        self.closed.store(true, Ordering::Release);
        for entry in open.entries.values() {
            entry.stream.shutdown(how);
        }
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.closed.load(Ordering::Acquire)
    }

    /// Waits until all connections are closed, or for the deadline. Returns how many are left.
    pub fn wait(&self, deadline: Instant) -> usize {
        let mut open = self.open.lock();
        while !open.entries.is_empty() && !self.fewer.wait_until(&mut open, deadline).timed_out() {}
        open.entries.len()
    }
}

impl ConnectionGuard {
    pub(crate) fn stream(&self) -> &Stream {
        &self.entry.stream
    }

    /// Counts a request.
    pub(crate) fn count_request(&self) {
        // Only this connection's thread writes this, so the update needn't be atomic.
        self.entry.requests.store(self.entry.requests.load(Ordering::Relaxed) + 1, Ordering::Relaxed);
    }

    /// Returns whether the node has stopped reading from it.
    pub(crate) fn is_closed(&self) -> bool {
        self.connections.is_closed()
    }

    /// Returns whether the node has closed it.
    pub(crate) fn is_severed(&self) -> bool {
        self.connections.severed.load(Ordering::Acquire)
    }
}

impl Drop for ConnectionGuard {
    fn drop(&mut self) {
        let mut open = self.connections.open.lock();
        open.entries.remove(&self.number);
        open.past += self.entry.requests.load(Ordering::Relaxed);
        drop(open);
        self.connections.fewer.notify_all();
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
        let first = connections.admit(stream(), 2);
        let second = connections.admit(stream(), 2);
        assert!(first.is_ok() && second.is_ok());
        assert!(connections.admit(stream(), 2).is_err());
        let first = first.unwrap();
        (0..3).for_each(|_| first.count_request());
        second.as_ref().unwrap().count_request();
        assert_eq!(connections.requests(), 4);
        drop(first);
        assert_eq!((connections.count(), connections.requests()), (1, 4));
        let third = connections.admit(stream(), 2);
        assert!(third.as_ref().is_ok_and(|third| !third.is_closed()));

        connections.close();
        assert!(third.as_ref().is_ok_and(ConnectionGuard::is_closed));
        assert!(connections.admit(stream(), 3).is_err());
        assert_eq!(connections.wait(Instant::now() + Duration::from_millis(10)), 2);
        drop((second, third));
        assert_eq!(connections.wait(Instant::now()), 0);
    }
}
