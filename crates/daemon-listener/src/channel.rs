//! Reads and writes a client's connection, whether it uses a plain socket, TLS or shared memory.
//!
//! A connection that uses shared memory keeps its socket, which carries very long messages and reveals when
//! the client has gone away. The shared memory's *data area* is a separate region for long payloads.

use std::cell::{OnceCell, RefCell};
use std::io::{self, Write};
use std::time::Duration;

use strongroom_tls::Session;
use strongroom_wire::{GOODBYE, MIN_LONG_DATA_LEN, Request, Stream, Transport, fill_last_data};

use crate::shared_memory::PooledChannel;

/// How long a write may block when the client doesn't read its replies.
pub(crate) const WRITE_TIMEOUT: Duration = Duration::from_secs(30);
/// How often a thread that waits for its client to close the connection checks whether to stop waiting.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// How long the node keeps a finished connection open in portable mode, so that the client can read the last
/// message.
const LINGER_TIMEOUT: Duration = Duration::from_millis(100);

/// The transport of one connection. Only the thread that serves the connection uses the channel.
#[derive(Debug)]
pub(crate) struct Channel<'a> {
    stream: &'a Stream,
    tls: Option<RefCell<Session>>,
    /// The shared memory that carries all messages once the client has accepted it.
    memory_channel: OnceCell<RefCell<PooledChannel>>,
}

impl<'a> Channel<'a> {
    /// Creates a channel over an unencrypted socket.
    pub(crate) const fn plain(stream: &'a Stream) -> Self {
        Self { stream, tls: None, memory_channel: OnceCell::new() }
    }

    /// Creates a channel over a TLS session whose handshake is complete.
    pub(crate) const fn with_tls(stream: &'a Stream, session: Session) -> Self {
        Self { stream, tls: Some(RefCell::new(session)), memory_channel: OnceCell::new() }
    }

    pub(crate) const fn stream(&self) -> &'a Stream {
        self.stream
    }

    /// Sends and receives all further messages through shared memory.
    pub(crate) fn switch_to_shared_memory(&self, mut memory_channel: PooledChannel) {
        memory_channel.set_write_timeout(Some(WRITE_TIMEOUT));
        // `set` can't fail, because a client is offered shared memory only once.
        let _ = self.memory_channel.set(RefCell::new(memory_channel));
    }

    /// Returns whether messages go through shared memory. If so, the client's messages keep arriving after
    /// the node has shut down the socket for reading.
    pub(crate) fn uses_shared_memory(&self) -> bool {
        self.memory_channel.get().is_some()
    }

    /// Returns whether the client uses TLS, and may therefore be on another machine.
    pub(crate) const fn is_remote(&self) -> bool {
        self.tls.is_some()
    }

    pub(crate) fn is_unix(&self) -> bool {
        self.stream.transport() == Transport::Unix
    }

    /// Returns whether the client uses a loopback TCP port, which replaces the Unix socket in portable mode
    /// (on Windows and macOS).
    pub(crate) fn is_loopback(&self) -> bool {
        self.stream.transport() == Transport::Loopback
    }

    /// Reads without blocking. Returns `None` if no data is available, and `Some(0)` at the end of the
    /// stream.
    pub(crate) fn try_read(&self, buffer: &mut [u8]) -> io::Result<Option<usize>> {
        if let Some(memory_channel) = self.memory_channel.get() {
            return memory_channel.borrow_mut().try_read(|| Some(self.stream), buffer);
        }

        let Some(tls) = &self.tls else { return self.stream.try_read(buffer) };
        match tls.borrow_mut().try_read(self.stream, buffer) {
            // A client may close its socket without TLS's `close_notify`, which counts as a normal end of the
            // stream here. Truncation is still detected, because each message carries its length.
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(Some(0)),
            read => read,
        }
    }

    /// Reads from the client, and blocks without a timeout until data arrives or the stream ends.
    pub(crate) fn read(&self, buffer: &mut [u8]) -> io::Result<usize> {
        // With a plain socket, wait before reading, because an immediate read would usually find nothing and
        // waste a system call. TLS and shared memory are read first, because they may hold data in user
        // space.
        if self.tls.is_none() && !self.uses_shared_memory() {
            self.wait(None)?;
        }

        loop {
            if let Some(read) = self.try_read(buffer)? {
                return Ok(read);
            }
            self.wait(None)?;
        }
    }

    /// Blocks until data may be available, the client has closed the connection, or `timeout` has passed.
    pub(crate) fn wait(&self, timeout: Option<Duration>) -> io::Result<()> {
        match self.memory_channel.get() {
            Some(memory_channel) => memory_channel.borrow_mut().wait(|| Some(self.stream), timeout),
            None => self.stream.wait_readable(timeout),
        }
    }

    /// Returns whether the client has stopped sending, because it has closed the connection or has given up
    /// waiting for a reply. A client gives up by shutting down its sending side, or by sending [`GOODBYE`] on
    /// a loopback connection.
    pub(crate) fn has_given_up(&self) -> bool {
        self.stream.has_closed_write_half() || (self.is_loopback() && self.stream.is_next(GOODBYE))
    }

    /// Calls [`Self::wait_closed`] if the client has given up on a request.
    ///
    /// Such a client keeps the connection open to preserve its session objects. A TLS client has no way to
    /// signal that it has given up, so the function never blocks for TLS.
    pub(crate) fn wait_closed_if_given_up(&self, should_stop: impl Fn() -> bool) {
        if !self.is_remote() && self.has_given_up() {
            self.wait_closed(should_stop);
        }
    }

    /// Blocks until the client closes the connection or `should_stop` returns true.
    pub(crate) fn wait_closed(&self, should_stop: impl Fn() -> bool) {
        while !should_stop() && !self.stream.wait_closed(POLL_INTERVAL) {}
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

    /// Sends `first` and then `second`, without copying them into one buffer.
    pub(crate) fn write_both(&self, first: &[u8], second: &[u8]) -> io::Result<()> {
        if let Some(memory_channel) = self.memory_channel.get() {
            return memory_channel.borrow_mut().write_both(|| Some(self.stream), first, second);
        }

        match &self.tls {
            Some(tls) => tls.borrow_mut().write_both(self.stream, first, second),
            None => self.stream.write_both(first, second),
        }
    }

    /// Completes a request with the payload that the client has put into the shared memory's data area.
    ///
    /// If a logged-in user has sent a long payload, the data area also grows to fit the next such payload.
    /// Clients without a login can't make it grow, because all connections share one limit on data areas.
    pub(crate) fn attach_payload(&self, request: &mut Request, is_authenticated: bool) -> io::Result<()> {
        let Some(memory_channel) = self.memory_channel.get() else { return Ok(()) };

        let mut memory_channel = memory_channel.borrow_mut();
        if let Some(data) = memory_channel.take_data(None)? {
            fill_last_data(request.last_data(), data)?;
        }

        if let Some(data) = request.last_data()
            && is_authenticated
            && data.len() >= MIN_LONG_DATA_LEN
        {
            memory_channel.grow_data_area(data.len());
        }
        Ok(())
    }

    /// Returns whether the next reply can pass a payload of `len` bytes through the data area.
    pub(crate) fn fits_data_area(&self, len: usize) -> bool {
        self.memory_channel
            .get()
            .is_some_and(|memory_channel| len <= memory_channel.borrow().max_payload_len())
    }

    /// Sends a frame, and passes `data` through the data area. The caller must have checked the length of
    /// `data` with [`Self::fits_data_area`].
    pub(crate) fn write_with_data(&self, frame: &[u8], data: &[u8]) -> io::Result<()> {
        let memory_channel = self.memory_channel.get().ok_or(io::ErrorKind::Unsupported)?;
        memory_channel.borrow_mut().write_with_data(|| Some(self.stream), frame, data)
    }

    /// Signals an orderly close, which tells the client that the node has replied to every request that it
    /// has executed. A Unix socket needs no signal, because closing the socket has that meaning.
    pub(crate) fn finish(&self) {
        // Errors are ignored, because the client may already have closed the connection.
        let _ = match &self.tls {
            Some(tls) => tls.borrow_mut().close(self.stream),
            None if self.is_unix() => return,
            None => self.write_all(&GOODBYE),
        };

        // Closing the socket can reset the connection, and Windows then discards the data that the client
        // hasn't read yet. So give the client time to read the signal.
        if strongroom_os::is_portable() {
            self.stream.linger(LINGER_TIMEOUT);
        }
    }
}

impl Drop for Channel<'_> {
    fn drop(&mut self) {
        // Wake a client that sleeps on the shared memory, so that it notices the closed socket without delay.
        if let Some(memory_channel) = self.memory_channel.get() {
            memory_channel.borrow().wake_peer_after_close();
        }
    }
}
