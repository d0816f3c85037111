//! The transport of a connection: a socket, TLS over a socket, or memory that client and node share.

use std::fs::File;
use std::io::{self, Read, Write};
use std::net::{IpAddr, Shutdown};
use std::time::{Duration, Instant};

use strongroom_model::Blob;
use strongroom_tls::{ClientTls, HandshakeError, Session};
use strongroom_wire::{Destination, GOODBYE, SharedMemoryChannel, Stream, Transport, WakePolicy};

use crate::descriptor::Guarded;

/// A connected socket, with TLS or shared memory if the connection uses it. Dropping it closes the socket
/// without a message to the node.
#[derive(Debug)]
pub(crate) struct Channel {
    stream: Guarded<Stream>,
    tls: Option<Box<Session>>,
    /// The descriptor that came with the first message.
    received_fd: Option<File>,
    memory_channel: Option<Guarded<SharedMemoryChannel>>,
}

impl Channel {
    /// Creates a channel without TLS.
    pub(crate) fn plain(stream: Stream) -> io::Result<Self> {
        Ok(Self { stream: Guarded::new(stream)?, tls: None, received_fd: None, memory_channel: None })
    }

    /// Creates a channel with TLS, after checking the node's certificate.
    ///
    /// # Errors
    ///
    /// `PermissionDenied` if the node isn't trusted or doesn't trust the client, with the reason; and those
    /// of the socket.
    pub(crate) fn secured(
        stream: Stream,
        tls: &ClientTls,
        node: IpAddr,
        within: Duration,
    ) -> io::Result<Self> {
        let mut session = tls.session(node).map_err(io::Error::other)?;
        let stream = Guarded::new(stream)?;
        stream.set_write_timeout(Some(within))?;
        session.handshake(&stream, within).map_err(|error| match error {
            HandshakeError::Io(error) => error,
            HandshakeError::Refused(why) => io::Error::new(
                io::ErrorKind::PermissionDenied,
                format!("the node isn't trusted: it {why}; ca_file must name the CA that signed the cluster's certificate"),
            ),
            HandshakeError::RefusedByPeer(why) => io::Error::new(io::ErrorKind::PermissionDenied, format!("the node {why}")),
        })?;
        Ok(Self { stream, tls: Some(Box::new(session)), received_fd: None, memory_channel: None })
    }

    pub(crate) fn stream(&self) -> &Stream {
        &self.stream
    }

    /// Reports whether the application has left the socket's descriptor alone. Shared memory seldom uses the
    /// socket, and checks the descriptor itself when it does.
    pub(crate) fn is_ours(&self) -> bool {
        self.is_shared() || self.stream.is_ours()
    }

    /// Closes the sending half of a Unix socket. The node then drops the requests that it hasn't begun on,
    /// but keeps the client's session objects until the connection is closed. Over TCP it would delete those,
    /// so there the socket stays as it is. A late answer doesn't stay in the shared memory.
    pub(crate) fn give_up(&self) {
        if let Some(memory_channel) = &self.memory_channel {
            memory_channel.abandon();
        }
        if !self.is_tcp() && self.stream.is_ours() {
            self.stream.shutdown(Shutdown::Write);
        }
    }

    /// Does for a local connection over TCP what [`Self::give_up`] does for a Unix socket. Call it only between
    /// two frames.
    pub(crate) fn say_goodbye(&mut self) {
        if self.stream.transport() == Transport::Loopback && self.stream.is_ours() {
            let _ = self.stream.write_all(&GOODBYE);
        }
    }

    pub(crate) const fn is_shared(&self) -> bool {
        self.memory_channel.is_some()
    }

    /// Maps the memory that the node offered, and tells the node whether that worked. `limit` is the longest
    /// time for which the node may leave a message unread.
    pub(crate) fn share(&mut self, limit: Option<Duration>) -> io::Result<()> {
        let memory_channel = self
            .received_fd
            .take()
            .and_then(|memory| Guarded::new(SharedMemoryChannel::open(memory).ok()?).ok());
        self.stream.write_all(&[memory_channel.is_some().into()])?;
        self.memory_channel = memory_channel;
        if let Some(memory_channel) = &mut self.memory_channel {
            memory_channel.set_write_timeout(limit);
        }
        Ok(())
    }

    /// Sets how this end and the node's are woken from now on. Without shared memory it does nothing.
    pub(crate) fn set_wake_policy(&mut self, wake_policy: impl FnOnce() -> WakePolicy) {
        if let Some(memory_channel) = &mut self.memory_channel {
            memory_channel.set_wake_policy(wake_policy());
        }
    }

    /// Reports whether the node is known to have begun reading the last message. Only shared memory shows
    /// that.
    pub(crate) fn was_begun(&self) -> bool {
        self.memory_channel.as_ref().is_some_and(|memory_channel| memory_channel.was_taken())
    }

    pub(crate) const fn is_tls(&self) -> bool {
        self.tls.is_some()
    }

    /// Reports whether the connection uses TCP, with TLS or as a local one in portable mode.
    pub(crate) fn is_tcp(&self) -> bool {
        self.stream.transport() != Transport::Unix
    }

    /// Reports whether the socket was closed, by the node or by the application.
    pub(crate) fn is_closed(&self) -> bool {
        !self.stream.is_ours() || self.stream.is_over()
    }

    /// Reports whether the node has closed a TCP connection. What the client writes then is lost. Writing to
    /// a closed Unix socket fails, so there this returns false.
    pub(crate) fn is_over(&self) -> bool {
        self.is_tcp() && self.stream.is_over()
    }

    #[cfg(test)]
    pub(crate) fn simulate_replacement(&mut self) {
        self.stream.simulate_replacement();
    }

    /// Reads without waiting. Returns `None` if no bytes have come, and 0 at the end of the connection. With
    /// TLS, the node has announced that end.
    pub(crate) fn try_read(&mut self, buffer: &mut [u8]) -> io::Result<Option<usize>> {
        if let Some(memory_channel) = &mut self.memory_channel {
            return memory_channel.try_read(ours(&self.stream), buffer);
        }
        match &mut self.tls {
            None => self.stream.try_read(buffer),
            Some(tls) => tls.try_read(&self.stream, buffer).map_err(rejected_by_node),
        }
    }

    /// Reads, and waits for at most `limit`.
    pub(crate) fn read_within(&mut self, limit: Option<Duration>, buffer: &mut [u8]) -> io::Result<usize> {
        if let Some(memory_channel) = &mut self.memory_channel {
            loop {
                if let Some(read) = memory_channel.try_read(ours(&self.stream), buffer)? {
                    return Ok(read);
                }
                memory_channel.wait(ours(&self.stream), limit)?;
            }
        }
        if let Some(tls) = &mut self.tls {
            loop {
                if let Some(read) = tls.try_read(&self.stream, buffer).map_err(rejected_by_node)? {
                    return Ok(read);
                }
                self.stream.wait_readable(limit)?;
            }
        }
        self.stream.wait_readable(limit)?;
        self.stream.read(buffer)
    }

    /// Writes two buffers, one after the other, without copying them into one.
    pub(crate) fn write_both(&mut self, first: &[u8], second: &[u8]) -> io::Result<()> {
        if let Some(memory_channel) = &mut self.memory_channel {
            return memory_channel.write_both(ours(&self.stream), first, second);
        }
        match &mut self.tls {
            None => self.stream.write_both(first, second),
            Some(tls) => tls.write_both(&self.stream, first, second),
        }
    }

    /// Reports whether so many bytes fit into the data area of the shared memory.
    pub(crate) fn has_data_room(&self, len: usize) -> bool {
        self.memory_channel.as_ref().is_some_and(|memory_channel| len <= memory_channel.data_room())
    }

    /// Writes a frame, and data for which [`Self::has_data_room`] is true.
    pub(crate) fn write_with_data(&mut self, frame: &[u8], data: &[u8]) -> io::Result<()> {
        let memory_channel = self.memory_channel.as_mut().ok_or(io::ErrorKind::Unsupported)?;
        memory_channel.write_with_data(ours(&self.stream), frame, data)
    }

    /// Returns the data that came with the last frame in the data area, as
    /// [`SharedMemoryChannel::take_data`].
    pub(crate) fn take_data(&mut self, destination: Option<&Destination<'_>>) -> io::Result<Option<Blob>> {
        self.memory_channel.as_mut().map_or(Ok(None), |memory_channel| memory_channel.take_data(destination))
    }

    /// Returns a reader that waits until `end` at most.
    pub(crate) const fn until(&mut self, end: Instant) -> Until<'_> {
        Until(self, end)
    }
}

/// With TLS, either all bytes count as sent or none: a node can't read a record before it's complete.
impl Write for Channel {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if let Some(memory_channel) = &mut self.memory_channel {
            return memory_channel.write_all(ours(&self.stream), bytes).map(|()| bytes.len());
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

/// Returns the socket, unless the application has closed or replaced its descriptor.
fn ours<'a>(stream: &'a Guarded<Stream>) -> impl Fn() -> Option<&'a Stream> {
    || stream.is_ours().then_some(&**stream)
}

/// Explains an error of TLS. In TLS 1.3, a node rejects a client's certificate only after the client has
/// finished the handshake.
fn rejected_by_node(error: io::Error) -> io::Error {
    match error.kind() {
        io::ErrorKind::ConnectionAborted => {
            io::Error::new(io::ErrorKind::PermissionDenied, format!("the node {error}"))
        }
        _ => error,
    }
}

/// Reads the node's first message, which may bring a descriptor, until a point in time.
pub(crate) struct Until<'a>(&'a mut Channel, Instant);

impl Read for Until<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let left = self.1.saturating_duration_since(Instant::now());
        if self.0.tls.is_some() {
            return self.0.read_within(Some(left), buffer);
        }
        self.0.stream.wait_readable(Some(left))?;
        let (read, received_fd) = self.0.stream.receive_with(buffer)?;
        self.0.received_fd = received_fd.or(self.0.received_fd.take());
        Ok(read)
    }
}
