//! A connection to a client over a socket, over TLS, or through shared memory.

use std::cell::{OnceCell, RefCell};
use std::io::{self, Write};
use std::time::Duration;

use strongroom_tls::Session;
use strongroom_wire::{GOODBYE, LONG, Request, Stream, Transport, fill_last_data};

use crate::handler::WRITE_TIMEOUT;
use crate::shared_memory::PooledChannel;

/// How often the thread checks a connection that the client only keeps open.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// How long the node waits in portable mode for a client to read that the connection ends.
const LINGER: Duration = Duration::from_millis(100);

/// A client's connection, for the thread that serves it.
#[derive(Debug)]
pub(crate) struct Channel<'a> {
    stream: &'a Stream,
    tls: Option<RefCell<Session>>,
    memory_channel: OnceCell<RefCell<PooledChannel>>,
}

impl<'a> Channel<'a> {
    /// Creates a channel over a socket.
    pub(crate) const fn plain(stream: &'a Stream) -> Self {
        Self { stream, tls: None, memory_channel: OnceCell::new() }
    }

    /// Creates a channel over TLS, after the handshake.
    pub(crate) const fn secured(stream: &'a Stream, session: Session) -> Self {
        Self { stream, tls: Some(RefCell::new(session)), memory_channel: OnceCell::new() }
    }

    pub(crate) const fn stream(&self) -> &'a Stream {
        self.stream
    }

    /// Switches to shared memory.
    pub(crate) fn share(&self, mut memory_channel: PooledChannel) {
        memory_channel.set_write_timeout(Some(WRITE_TIMEOUT));
        let _ = self.memory_channel.set(RefCell::new(memory_channel));
    }

    /// Returns whether messages go through shared memory, where reading doesn't notice a closed socket.
    pub(crate) fn is_shared(&self) -> bool {
        self.memory_channel.get().is_some()
    }

    /// Returns whether the client may be on another machine.
    pub(crate) const fn is_remote(&self) -> bool {
        self.tls.is_some()
    }

    /// Returns whether this is a Unix socket.
    pub(crate) fn is_unix(&self) -> bool {
        self.stream.transport() == Transport::Unix
    }

    /// Returns whether this is a local connection over TCP.
    pub(crate) fn is_loopback(&self) -> bool {
        self.stream.transport() == Transport::Loopback
    }

    /// Reads without waiting. Returns `None` if there is nothing to read, and 0 at the end.
    pub(crate) fn try_read(&self, buffer: &mut [u8]) -> io::Result<Option<usize>> {
        if let Some(memory_channel) = self.memory_channel.get() {
            return memory_channel.borrow_mut().try_read(|| Some(self.stream), buffer);
        }
        let Some(tls) = &self.tls else { return self.stream.try_read(buffer) };
        match tls.borrow_mut().try_read(self.stream, buffer) {
            // Messages contain their length, so truncation is noticed without TLS's own end.
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(Some(0)),
            read => read,
        }
    }

    /// Reads, and waits as long as necessary.
    pub(crate) fn read(&self, buffer: &mut [u8]) -> io::Result<usize> {
        // A plain socket has no buffer of its own, so reading it first would waste a system call.
        if self.tls.is_none() && !self.is_shared() {
            self.wait(None)?;
        }
        loop {
            if let Some(read) = self.try_read(buffer)? {
                return Ok(read);
            }
            self.wait(None)?;
        }
    }

    /// Waits until there may be something to read, or the client has closed the connection, or `limit` has
    /// passed.
    pub(crate) fn wait(&self, limit: Option<Duration>) -> io::Result<()> {
        match self.memory_channel.get() {
            Some(memory_channel) => memory_channel.borrow_mut().wait(|| Some(self.stream), limit),
            None => self.stream.wait_readable(limit),
        }
    }

    /// Returns whether the client sends nothing more: it has closed the connection, or given up its request.
    pub(crate) fn has_given_up(&self) -> bool {
        self.stream.has_ended_sending() || (self.is_loopback() && self.stream.is_next(GOODBYE))
    }

    /// Waits until a client that has given up closes the connection, or `is_over` returns true. The client
    /// keeps the connection open for its session objects. Over TLS, a client can't say that it
    /// has given up, so this doesn't wait there.
    pub(crate) fn wait_for_close(&self, is_over: impl Fn() -> bool) {
        if !self.is_remote() && self.has_given_up() {
            self.wait_closed(is_over);
        }
    }

    /// Waits until the client closes the connection, or `is_over` returns true.
    pub(crate) fn wait_closed(&self, is_over: impl Fn() -> bool) {
        while !is_over() && !self.stream.wait_closed(POLL_INTERVAL) {}
    }

    pub(crate) fn write_all(&self, bytes: &[u8]) -> io::Result<()> {
        if let Some(memory_channel) = self.memory_channel.get() {
            return memory_channel.borrow_mut().write_all(|| Some(self.stream), bytes);
        }
        match &self.tls {
            Some(tls) => tls.borrow_mut().write_all(self.stream, bytes),
            None => {
                let mut stream = self.stream;
                stream.write_all(bytes)
            }
        }
    }

    /// Sends two buffers, one after the other, without copying them into one.
    pub(crate) fn write_both(&self, first: &[u8], second: &[u8]) -> io::Result<()> {
        if let Some(memory_channel) = self.memory_channel.get() {
            return memory_channel.borrow_mut().write_both(|| Some(self.stream), first, second);
        }
        match &self.tls {
            Some(tls) => tls.borrow_mut().write_both(self.stream, first, second),
            None => self.stream.write_both(first, second),
        }
    }

    /// Puts the data from the data area into the request that came with it. Gives a user who sends long data
    /// room there.
    pub(crate) fn add_data(&self, request: &mut Request, is_authenticated: bool) -> io::Result<()> {
        let Some(memory_channel) = self.memory_channel.get() else { return Ok(()) };
        let mut memory_channel = memory_channel.borrow_mut();
        if let Some(data) = memory_channel.take_data(None)? {
            fill_last_data(request.last_data(), data)?;
        }
        if let Some(data) = request.last_data().filter(|data| is_authenticated && data.len() >= LONG) {
            memory_channel.make_data_room(data.len());
        }
        Ok(())
    }

    /// Returns whether the next reply can have so many bytes in the data area.
    pub(crate) fn has_data_room(&self, len: usize) -> bool {
        self.memory_channel.get().is_some_and(|memory_channel| len <= memory_channel.borrow().data_room())
    }

    /// Sends a frame, and data for which [`Self::has_data_room`] is true.
    pub(crate) fn write_with_data(&self, frame: &[u8], data: &[u8]) -> io::Result<()> {
        let memory_channel = self.memory_channel.get().ok_or(io::ErrorKind::Unsupported)?;
        memory_channel.borrow_mut().write_with_data(|| Some(self.stream), frame, data)
    }

    /// Says that all requests that the node has carried out are answered. On a Unix socket, closing it is enough.
    pub(crate) fn finish(&self) {
        // The client may have closed the connection.
        let _ = match &self.tls {
            Some(tls) => tls.borrow_mut().close(self.stream),
            None if self.is_unix() => return,
            None => self.write_all(&GOODBYE),
        };
        // Windows discards unread data when a connection is reset.
        if strongroom_os::is_portable() {
            self.stream.linger(LINGER);
        }
    }
}

impl Drop for Channel<'_> {
    fn drop(&mut self) {
        if let Some(memory_channel) = self.memory_channel.get() {
            memory_channel.borrow().hang_up();
        }
    }
}
