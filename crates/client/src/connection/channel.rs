//! The transport of a connection: a plain socket, TLS over a socket, or memory shared with the node.
//!
//! A plain socket is normally a Unix socket. In portable mode, which Windows and macOS always use, it's a
//! *loopback* TCP connection instead.

use std::fs::File;
use std::io::{self, Read, Write};
use std::net::{IpAddr, Shutdown};
use std::time::{Duration, Instant};

use strongroom_model::Blob;
use strongroom_tls::{ClientTls, HandshakeError, Session};
use strongroom_wire::{Destination, GOODBYE, SharedMemoryChannel, Stream, Transport, WakePolicy};

use crate::descriptor::Guarded;

/// A connected socket, with TLS or shared memory if the connection uses it. Dropping it closes the socket
/// without sending anything.
#[derive(Debug)]
pub(crate) struct Channel {
    stream: Guarded<Stream>,
    tls: Option<Box<Session>>,
    /// The file descriptor of the shared memory that the node has offered. It arrives with the node's first
    /// message, and is kept until the client maps the memory.
    received_fd: Option<File>,
    memory_channel: Option<Guarded<SharedMemoryChannel>>,
}

impl Channel {
    /// Creates a channel without TLS.
    pub(crate) fn plain(stream: Stream) -> io::Result<Self> {
        Ok(Self { stream: Guarded::new(stream)?, tls: None, received_fd: None, memory_channel: None })
    }

    /// Creates a channel with TLS. This runs the TLS handshake, which verifies the node's certificate.
    ///
    /// # Errors
    ///
    /// Returns `PermissionDenied` with the reason if either side doesn't trust the other, and the errors of
    /// the socket.
    pub(crate) fn with_tls(
        stream: Stream,
        tls: &ClientTls,
        node: IpAddr,
        timeout: Duration,
    ) -> io::Result<Self> {
        let mut session = tls.session(node).map_err(io::Error::other)?;
        let stream = Guarded::new(stream)?;

        stream.set_write_timeout(Some(timeout))?;
        session.handshake(&stream, timeout).map_err(explain_handshake_error)?;
        Ok(Self { stream, tls: Some(Box::new(session)), received_fd: None, memory_channel: None })
    }

    pub(crate) fn stream(&self) -> &Stream {
        &self.stream
    }

    /// Returns whether the descriptor still refers to this channel's socket.
    ///
    /// With shared memory, this skips the system call and returns true. Such a channel seldom uses the
    /// socket, and checks the descriptor each time that it does.
    pub(crate) fn is_ours(&self) -> bool {
        self.is_shared() || self.stream.is_ours()
    }

    /// Cancels the pending requests after a timeout, without closing the connection.
    ///
    /// This shuts down the sending half of a Unix socket. The node then drops the requests that it hasn't
    /// started, but keeps the client's session objects until the connection is closed. A TCP socket isn't
    /// shut down, because that would make the node delete the session objects. A late reply in the shared
    /// memory is wiped.
    pub(crate) fn cancel_requests(&self) {
        if let Some(memory_channel) = &self.memory_channel {
            memory_channel.abandon();
        }
        if !self.is_tcp() && self.stream.is_ours() {
            self.stream.shutdown(Shutdown::Write);
        }
    }

    /// Cancels the pending requests on a loopback TCP connection, as [`Self::cancel_requests`] does on a Unix
    /// socket. Does nothing on other transports. Call this only between two frames.
    pub(crate) fn send_goodbye_if_loopback(&mut self) {
        if self.stream.transport() == Transport::Loopback && self.stream.is_ours() {
            // The request has already failed with a timeout, so a write error changes nothing.
            let _ = self.stream.write_all(&GOODBYE);
        }
    }

    /// Returns whether the channel uses shared memory.
    pub(crate) const fn is_shared(&self) -> bool {
        self.memory_channel.is_some()
    }

    /// Tries to map the shared memory that the node has offered, and reports the outcome to the node. If
    /// mapping fails, the channel keeps using the socket.
    pub(crate) fn accept_shared_memory(&mut self, write_timeout: Option<Duration>) -> io::Result<()> {
        let memory_channel = self
            .received_fd
            .take()
            .and_then(|file| SharedMemoryChannel::open(file).and_then(Guarded::new).ok());
        let is_mapped = memory_channel.is_some();
        self.stream.write_all(&[u8::from(is_mapped)])?;

        self.memory_channel = memory_channel;
        if let Some(memory_channel) = &mut self.memory_channel {
            memory_channel.set_write_timeout(write_timeout);
        }
        Ok(())
    }

    /// Sets how the client and the node sleep while they wait for each other. Without shared memory, this
    /// does nothing and doesn't call `wake_policy`.
    pub(crate) fn set_wake_policy(&mut self, wake_policy: impl FnOnce() -> WakePolicy) {
        if let Some(memory_channel) = &mut self.memory_channel {
            memory_channel.set_wake_policy(wake_policy());
        }
    }

    /// Returns whether the node is known to have started reading the last message. Only shared memory reveals
    /// this, so the result is false for other transports.
    pub(crate) fn has_node_started_reading(&self) -> bool {
        self.memory_channel.as_ref().is_some_and(|memory_channel| memory_channel.was_taken())
    }

    pub(crate) const fn is_tls(&self) -> bool {
        self.tls.is_some()
    }

    /// Returns whether the channel uses TCP, either with TLS or as a loopback connection.
    pub(crate) fn is_tcp(&self) -> bool {
        self.stream.transport() != Transport::Unix
    }

    /// Returns whether the node or the application has closed the socket. Call this only while no reply is
    /// expected, because a readable socket counts as closed.
    pub(crate) fn is_closed(&self) -> bool {
        !self.stream.is_ours() || self.stream.is_closed_or_readable()
    }

    /// Returns whether this is a TCP connection that the node has closed. A write to such a connection
    /// appears to succeed, but the data is lost. Unix sockets need no such check, because there the write
    /// fails.
    pub(crate) fn is_tcp_closed(&self) -> bool {
        self.is_tcp() && self.stream.is_closed_or_readable()
    }

    #[cfg(test)]
    pub(crate) fn simulate_replacement(&mut self) {
        self.stream.simulate_replacement();
    }

    /// Reads without blocking. Returns `None` if no data is available, and `Some(0)` at the end of the
    /// connection. With TLS, `Some(0)` means that the node has sent `close_notify`.
    pub(crate) fn try_read(&mut self, buffer: &mut [u8]) -> io::Result<Option<usize>> {
        if let Some(memory_channel) = &mut self.memory_channel {
            return memory_channel.try_read(|| self.stream.if_ours(), buffer);
        }

        match &mut self.tls {
            None => self.stream.try_read(buffer),
            Some(tls) => tls.try_read(&self.stream, buffer).map_err(explain_tls_alert),
        }
    }

    /// Reads at least one byte, or 0 at the end of the connection. Each wait for data lasts at most
    /// `timeout`.
    pub(crate) fn read_with_timeout(
        &mut self,
        timeout: Option<Duration>,
        buffer: &mut [u8],
    ) -> io::Result<usize> {
        if !self.is_shared() && !self.is_tls() {
            self.stream.wait_readable(timeout)?;
            return self.stream.read(buffer);
        }

        // A wake-up doesn't guarantee data here. For example, only part of a TLS record may have arrived.
        loop {
            if let Some(read) = self.try_read(buffer)? {
                return Ok(read);
            }
            match &mut self.memory_channel {
                Some(memory_channel) => memory_channel.wait(|| self.stream.if_ours(), timeout)?,
                None => self.stream.wait_readable(timeout)?,
            }
        }
    }

    /// Writes two slices one after the other, without copying them into one buffer.
    pub(crate) fn write_concatenated(&mut self, first: &[u8], second: &[u8]) -> io::Result<()> {
        if let Some(memory_channel) = &mut self.memory_channel {
            return memory_channel.write_both(|| self.stream.if_ours(), first, second);
        }

        match &mut self.tls {
            None => self.stream.write_both(first, second),
            Some(tls) => tls.write_both(&self.stream, first, second),
        }
    }

    /// Returns whether the channel has shared memory, and a payload of `len` bytes fits into that memory's
    /// *data area*, the region for long payloads.
    pub(crate) fn fits_data_area(&self, len: usize) -> bool {
        self.memory_channel.as_ref().is_some_and(|memory_channel| len <= memory_channel.max_payload_len())
    }

    /// Writes a frame, and passes its payload through the data area. [`Self::fits_data_area`] must be true.
    pub(crate) fn write_with_payload(&mut self, frame: &[u8], payload: &[u8]) -> io::Result<()> {
        let memory_channel = self.memory_channel.as_mut().ok_or(io::ErrorKind::Unsupported)?;
        memory_channel.write_with_data(|| self.stream.if_ours(), frame, payload)
    }

    /// Takes the payload that came with the last frame through the data area, if there is one. See
    /// [`SharedMemoryChannel::take_data`].
    pub(crate) fn take_payload(&mut self, destination: Option<&Destination<'_>>) -> io::Result<Option<Blob>> {
        match &mut self.memory_channel {
            Some(memory_channel) => memory_channel.take_data(destination),
            None => Ok(None),
        }
    }

    /// Returns a reader for the node's first message, which times out at `deadline`.
    pub(crate) const fn handshake_reader(&mut self, deadline: Instant) -> HandshakeReader<'_> {
        HandshakeReader { channel: self, deadline }
    }
}

/// With TLS or shared memory, `write` never reports a partial write: it returns the full length or an error.
/// Part of a TLS record would be of no use, because a node can't read a record until it's complete.
impl Write for Channel {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if let Some(memory_channel) = &mut self.memory_channel {
            return memory_channel.write_all(|| self.stream.if_ours(), bytes).map(|()| bytes.len());
        }

        match &mut self.tls {
            None => self.stream.write(bytes),
            Some(tls) => tls.write_all(&self.stream, bytes).map(|()| bytes.len()),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Reads the node's first message before a deadline, and keeps any file descriptor that comes with the
/// message.
pub(crate) struct HandshakeReader<'a> {
    channel: &'a mut Channel,
    deadline: Instant,
}

impl Read for HandshakeReader<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let remaining = self.deadline.saturating_duration_since(Instant::now());
        if self.channel.is_tls() {
            return self.channel.read_with_timeout(Some(remaining), buffer);
        }

        self.channel.stream.wait_readable(Some(remaining))?;
        let (read, received_fd) = self.channel.stream.receive_with(buffer)?;
        if received_fd.is_some() {
            self.channel.received_fd = received_fd;
        }
        Ok(read)
    }
}

/// Converts a failed TLS handshake to an error that explains to the user what to correct.
fn explain_handshake_error(error: HandshakeError) -> io::Error {
    let message = match error {
        HandshakeError::Io(error) => return error,
        HandshakeError::Rejected(reason) => format!(
            "the node isn't trusted: it {reason}; ca_file must contain the certificate of the CA that \
             signed the cluster's certificate"
        ),
        HandshakeError::RejectedByPeer(reason) => format!("the node {reason}"),
    };
    io::Error::new(io::ErrorKind::PermissionDenied, message)
}

/// Reports a TLS alert during a read as a rejection by the node. In TLS 1.3, the client finishes its
/// handshake before the node checks the client's certificate, so that rejection arrives with the first read.
fn explain_tls_alert(error: io::Error) -> io::Error {
    match error.kind() {
        io::ErrorKind::ConnectionAborted => {
            io::Error::new(io::ErrorKind::PermissionDenied, format!("the node {error}"))
        }
        _ => error,
    }
}
