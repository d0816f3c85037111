//! A [`Connection`] to a node, which exchanges numbered requests and replies, and the layers below it.
//!
//! A request may have a long *payload*, such as data to encrypt. The payload is sent straight from the
//! caller's buffer, either after the request's frame or through the *data area* of the shared memory.
//!
//! - `dial.rs` opens the socket, and `handshake.rs` turns the socket into a connection.
//! - `channel.rs` hides the differences between plain sockets, TLS and shared memory.
//! - `wait.rs`, `batching.rs` and `bulk.rs` are optimizations for different levels of concurrency.

pub(crate) mod batching;
pub(crate) mod bulk;
pub(crate) mod channel;
pub(crate) mod dial;
mod error;
mod handshake;
pub(crate) mod wait;

use std::io::{self, Write};

use serde::Serialize;
use strongroom_model::{Error, NodeId, ReturnCode, limits, wipe};
use strongroom_wire::{
    Attach, Destination, Extras, Frames, Numbered, Reply, Request, Response, decode, encode,
    encode_before_data, fill_last_data,
};

use self::batching::Batch;
use self::channel::Channel;
pub(crate) use self::error::SendError;
pub(crate) use self::handshake::{HELLO_TIMEOUT, handshake_timeout};
use self::wait::InFlight;

/// A counter that grows whenever this process logs in or renews its login.
///
/// Each connection remembers the generation that its node has seen. The client therefore attaches the login's
/// proof (its [`Ticket`](strongroom_wire::Ticket)) to a request only after the login has changed.
pub(crate) type LoginGeneration = u64;
/// The generation that stands for no login.
pub(crate) const NO_LOGIN: LoginGeneration = 0;
/// A generation that no login has. A connection with this value attaches the login to its next request.
pub(crate) const UNKNOWN_LOGIN: LoginGeneration = u64::MAX;

/// The initial capacity for the frame of a batched request, in bytes. Nearly all such requests fit.
const BATCHED_FRAME_CAPACITY: usize = 1000;
/// The sequence number in the frame of a batched request, until the batch's leader overwrites it.
const PLACEHOLDER_NUMBER: u32 = 0;

/// A connection that a node has accepted. Dropping it closes the socket without sending anything.
pub(crate) struct Connection {
    /// Boxed, because each request moves the connection out of the pool and back.
    channel: Box<Channel>,
    /// The read buffer, which splits the received bytes into frames.
    frames: Frames,
    write_buffer: Vec<u8>,
    /// The sequence number of the last request that was sent.
    last_number: u32,
    /// The node at the other end.
    pub(crate) node: NodeId,
    /// The negotiated protocol version.
    pub(crate) protocol: u16,
    /// The generation of the login that the node associates with this connection.
    pub(crate) attached_login: LoginGeneration,
    /// The CPU core on which the connection was last used.
    pub(crate) last_core: usize,
    /// Whether a failure has made the connection unusable.
    pub(crate) is_broken: bool,
}

/// A borrowed [`strongroom_wire::Envelope`], which serializes to the same bytes.
#[derive(Clone, Copy, Serialize)]
pub(crate) struct Outgoing<'a> {
    pub(crate) attach: Option<&'a Attach>,
    pub(crate) session: u64,
    pub(crate) extras: Option<&'a Extras>,
    pub(crate) request: &'a Request,
    /// The request's payload if it's long, and empty otherwise
    /// ([`SendOptions::long_data`](crate::SendOptions::long_data)).
    #[serde(skip)]
    pub(crate) long_payload: &'a [u8],
    /// The output buffer for the reply's payload
    /// ([`SendOptions::destination`](crate::SendOptions::destination)).
    #[serde(skip)]
    pub(crate) destination: Option<&'a Destination<'a>>,
}

/// Whether a request was written to the connection on its own, or together with other requests.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Sent {
    Alone,
    InBatch,
}

impl<'a> Outgoing<'a> {
    /// Creates a message without a login change, extras or a long payload.
    pub(crate) const fn plain(session: u64, request: &'a Request) -> Self {
        Self { attach: None, session, extras: None, request, long_payload: &[], destination: None }
    }
}

/// Encodes a request that another thread, the leader of a batch, will send. The leader attaches the login to
/// its own request, and fills in this request's sequence number.
pub(crate) fn encode_for_batch(session: u64, request: &Request) -> io::Result<Vec<u8>> {
    let mut frame = Vec::with_capacity(BATCHED_FRAME_CAPACITY);
    encode(&Numbered::new(PLACEHOLDER_NUMBER, Outgoing::plain(session, request)), &mut frame)?;
    Ok(frame)
}

impl Connection {
    /// Returns whether the descriptor still refers to this connection's socket. Callers must check this
    /// before each use, because the application may have closed or replaced the descriptor.
    ///
    /// This doesn't check whether the node is still running. [`Self::exchange`] fails if it isn't.
    pub(crate) fn is_ours(&self) -> bool {
        self.channel.is_ours()
    }

    /// Cancels the pending requests after a timeout. See [`Channel::cancel_requests`].
    pub(crate) fn cancel_requests(&self) {
        self.channel.cancel_requests();
    }

    /// Returns whether the node or the application has closed the socket.
    pub(crate) fn is_closed(&self) -> bool {
        self.channel.is_closed()
    }

    #[cfg(test)]
    pub(crate) fn simulate_replacement(&mut self) {
        self.channel.simulate_replacement();
    }

    /// Sends a request together with a batch, and reads all replies. Returns the reply to `message`, and
    /// stores the other replies in `batch`. After an error, the connection must not be used again.
    pub(crate) fn exchange(
        &mut self,
        message: Outgoing<'_>,
        in_flight: &InFlight<'_>,
        batch: &mut Batch<'_>,
    ) -> Result<Reply, SendError> {
        // Don't send on a broken or closed connection. Leftover bytes in the read buffer rule it out too,
        // because they would be mistaken for the reply to this request.
        if self.is_broken || !self.frames.is_empty() || self.channel.is_tcp_closed() {
            return Err(SendError::NotSent(io::ErrorKind::BrokenPipe.into()));
        }

        self.channel.set_wake_policy(|| in_flight.wake_policy());
        let mut number = self.last_number.wrapping_add(1);
        if message.long_payload.is_empty() {
            self.send(Numbered::new(number, message), batch)?;
        } else {
            self.send_long(Numbered::new(number, message))?;
        }

        let sent = if batch.is_empty() { Sent::Alone } else { Sent::InBatch };
        let reply = self.receive(number, &message, in_flight, sent)?;

        // The replies to the batched requests follow in order. This thread has those requests only in encoded
        // form, so its own `message` determines the timeout for them too.
        while !batch.is_empty() {
            number = number.wrapping_add(1);
            match self.receive(number, &message, in_flight, Sent::InBatch) {
                Ok(reply) => batch.record_reply(reply),
                // This thread's own reply is still valid, so only the remaining requests fail.
                Err(error) => {
                    self.is_broken = true;
                    batch.fail(&error);
                }
            }
        }
        Ok(reply)
    }

    /// Reads the reply to the request with this sequence number. `message` determines how to wait for the
    /// reply, and where to store a long payload.
    fn receive(
        &mut self,
        number: u32,
        message: &Outgoing<'_>,
        in_flight: &InFlight<'_>,
        sent: Sent,
    ) -> Result<Reply, SendError> {
        let is_tcp = self.channel.is_tcp();
        let mut reader = in_flight.reply_reader(&mut self.channel, message.request);

        // A node sends `GOODBYE` (an empty frame) or TLS's `close_notify` only after it has replied to every
        // request that it executed. Either one therefore proves that this request wasn't executed.
        let body = match self.frames.next(&mut reader, limits::MAX_FRAME) {
            Ok(Some([])) if is_tcp => return Err(SendError::NotSent(closed_by_node_error())),
            Ok(Some(body)) => body,
            Ok(None) if self.channel.is_tls() => return Err(SendError::NotSent(closed_by_node_error())),
            Ok(None) => return Err(SendError::OutcomeUnknown(io::ErrorKind::UnexpectedEof.into())),
            Err(error) => return Err(self.handle_read_error(error, sent)),
        };
        let reply = decode::<Numbered<Reply>>(body);
        self.frames.wipe();

        match reply.and_then(|reply| self.add_payload(reply, message.destination)) {
            Ok(reply) if reply.number() == number => Ok(reply.message),
            Ok(reply) => Err(wrong_number_error(number, reply.number())),
            Err(error) => Err(malformed_reply_error(self.node, &error)),
        }
    }

    /// Determines from a failed read whether the node may have executed the request. After a timeout, also
    /// cancels the request if the connection is a loopback connection.
    fn handle_read_error(&mut self, error: io::Error, sent: Sent) -> SendError {
        // On a Unix socket, a reset means that the node closed the socket before reading all our bytes. That
        // rules out the execution of a single request, but not of the first requests in a batch. Over shared
        // memory, a reset means that the node read nothing at all.
        let reset_means_unread = !self.channel.is_tcp() && (sent == Sent::Alone || self.channel.is_shared());

        match error.kind() {
            io::ErrorKind::ConnectionReset if reset_means_unread => SendError::NotSent(error),
            io::ErrorKind::InvalidData => malformed_reply_error(self.node, &error),
            io::ErrorKind::TimedOut => {
                self.channel.send_goodbye_if_loopback();
                SendError::OutcomeUnknown(error)
            }
            _ => SendError::OutcomeUnknown(error),
        }
    }

    /// Adds the reply's payload to the reply, if the payload came through the data area of the shared memory.
    fn add_payload(
        &mut self,
        mut reply: Numbered<Reply>,
        destination: Option<&Destination<'_>>,
    ) -> io::Result<Numbered<Reply>> {
        if let Some(payload) = self.channel.take_payload(destination)? {
            let placeholder = reply.message.result.as_mut().ok().and_then(Response::last_data);
            fill_last_data(placeholder, payload)?;
        }
        Ok(reply)
    }

    /// Sends a request with a long payload. Such a request is never batched.
    fn send_long(&mut self, numbered: Numbered<Outgoing<'_>>) -> Result<(), SendError> {
        let payload = numbered.message.long_payload;
        let result = if self.channel.fits_data_area(payload.len()) {
            encode(&numbered, &mut self.write_buffer).map_err(too_large_error)?;
            self.channel.write_with_payload(&self.write_buffer, payload)
        } else {
            encode_before_data(&numbered, payload.len(), &mut self.write_buffer).map_err(too_large_error)?;
            self.channel.write_concatenated(&self.write_buffer, payload)
        };
        self.last_number = numbered.number();
        self.clear_write_buffer();

        // The node can't execute the request without the whole payload, so any failure means "not sent".
        result.map_err(|error| SendError::NotSent(normalize_write_error(error)))
    }

    /// Sends a request, followed by the requests of its batch.
    fn send(&mut self, numbered: Numbered<Outgoing<'_>>, batch: &mut Batch<'_>) -> Result<(), SendError> {
        encode(&numbered, &mut self.write_buffer).map_err(too_large_error)?;
        self.last_number = batch.append_frames(self.node, numbered.number(), &mut self.write_buffer);

        // The first write is separate, because on a plain socket its failure shows that nothing was sent.
        let first_write = self.channel.write(&self.write_buffer);
        let is_partly_sent = first_write.is_ok();
        let result = first_write.and_then(|written| self.channel.write_all(&self.write_buffer[written..]));
        self.clear_write_buffer();

        let Err(error) = result else { return Ok(()) };
        let error = normalize_write_error(error);

        // The node can't have executed an incomplete request. In a partly sent batch, however, it may have
        // executed the requests that come before the incomplete one.
        if !batch.is_empty() && (is_partly_sent || self.channel.has_node_started_reading()) {
            return Err(SendError::OutcomeUnknown(error));
        }
        Err(SendError::NotSent(error))
    }

    /// Wipes the write buffer, and frees it if it has grown large.
    fn clear_write_buffer(&mut self) {
        wipe(&mut self.write_buffer);
        self.write_buffer.clear();
        if self.write_buffer.capacity() > limits::MAX_KEPT_BUFFER {
            self.write_buffer = Vec::new();
        }
    }
}

/// Omits the buffers, which may contain secrets.
impl std::fmt::Debug for Connection {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Connection")
            .field("node", &self.node)
            .field("attached_login", &self.attached_login)
            .field("is_broken", &self.is_broken)
            .finish_non_exhaustive()
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        wipe(&mut self.write_buffer);
    }
}

fn closed_by_node_error() -> io::Error {
    io::Error::new(io::ErrorKind::ConnectionAborted, "the node closed the connection")
}

fn too_large_error(error: io::Error) -> SendError {
    let message = format!("the request is too large for a node: {error}");
    SendError::Fatal(Error::new(ReturnCode::DATA_LEN_RANGE, message))
}

fn malformed_reply_error(node: NodeId, error: &io::Error) -> SendError {
    let message =
        format!("node {} sent a malformed response ({error}); the client closed the connection", node.0);
    SendError::Fatal(Error::new(ReturnCode::DEVICE_ERROR, message))
}

fn wrong_number_error(expected: u32, actual: u32) -> SendError {
    let message =
        format!("the node responded to request {actual} on this connection instead of request {expected}");
    SendError::OutcomeUnknown(io::Error::new(io::ErrorKind::InvalidData, message))
}

/// Converts `WouldBlock`, which is how a socket reports an expired write timeout, to `TimedOut`.
fn normalize_write_error(error: io::Error) -> io::Error {
    match error.kind() {
        io::ErrorKind::WouldBlock => {
            io::Error::new(io::ErrorKind::TimedOut, "the node isn't reading requests")
        }
        _ => error,
    }
}

#[cfg(test)]
mod tests {
    use strongroom_model::{Blob, KeyAcl};
    use strongroom_wire::{Envelope, Ticket};

    use super::*;

    #[test]
    fn an_outgoing_message_is_an_envelope() {
        let ticket = Ticket { expires: 5, sealed: Blob::from(*b"sealed") };
        let acl = KeyAcl { manage_quorum: 2, ..KeyAcl::default() };
        for attach in [None, Some(Attach::Nobody), Some(Attach::Ticket(ticket))] {
            for extras in [None, Some(Extras { acl: acl.clone(), ..Extras::default() })] {
                let request = Request::Random { len: 20 };
                let (mut ours, mut theirs) = (Vec::new(), Vec::new());
                let outgoing = Outgoing {
                    attach: attach.as_ref(),
                    extras: extras.as_ref(),
                    ..Outgoing::plain(9, &request)
                };
                encode(&Numbered::new(7, outgoing), &mut ours).unwrap();
                let (attach, extras) = (attach.clone(), extras.map(Box::new));
                let envelope = Envelope { attach, session: 9, extras, request };
                encode(&Numbered::new(7, envelope), &mut theirs).unwrap();
                assert_eq!(ours, theirs);
            }
        }
    }
}
