//! Serves one client's connection, from its `Hello` message until the connection closes.
//!
//! The client opens with `Hello`, and the node responds with `Welcome` or a rejection. The client then sends
//! numbered requests, and each reply carries the number of its request.
//!
//! This file has the loop that reads requests and sends replies. The submodules extend [`ConnectionHandler`]:
//! `interception` and `notification` apply faults, and `timeline` and `failures` record calls for the web
//! console.

mod failures;
mod interception;
mod long_data;
mod notification;
mod timeline;

use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::{Duration, Instant};

use strongroom_model::{Error, ReturnCode, limits, wipe};
use strongroom_node::{Connection, Node};
use strongroom_wire::{
    ClusterInfo, Envelope, Frames, Hello, InstanceId, Numbered, PROTOCOL, Readiness, Rejection, Reply,
    Response, Welcome, common_protocol, decode, decode_request, encode, encode_welcome, offered_protocol,
};

use self::long_data::LongData;
use self::timeline::{CompletedCall, RequestSummary};
use crate::budget::Reservation;
use crate::busy_wait::InFlight;
use crate::channel::{Channel, WRITE_TIMEOUT};
use crate::connections::ConnectionGuard;
use crate::faults::interceptor::{Interceptor, is_observer_request};
use crate::peer::Peer;
use crate::reader::Reader;
use crate::shared_state::SharedState;

/// How long a client may take to send its `Hello` after it has connected.
const HELLO_TIMEOUT: Duration = Duration::from_secs(10);
/// The maximum length of a `Hello`, in bytes.
const MAX_HELLO_BYTES: usize = 4 * 1024;
/// Once the buffered replies exceed this many bytes, they are sent without waiting for the rest of the batch.
const MAX_BUFFERED_REPLY_BYTES: usize = 64 * 1024;

/// The reason why a connection ended without an orderly close.
#[derive(Debug)]
pub(crate) enum ConnectionError {
    /// Reading from or writing to the client failed.
    Io(io::Error),
    /// The client took too long to send a message or to read a reply.
    TimedOut,
    /// The daemon's memory budget has no capacity for the client's message.
    OutOfMemory(io::Error),
    /// The client sent data that isn't a valid message.
    InvalidMessage(io::Error),
    /// The node rejected the client's `Hello`.
    Rejected(Error),
    /// The node panicked while it executed a request.
    Panicked,
    /// An injected fault broke the connection.
    InjectedFault,
}

/// Serves a client until the client closes the connection or the node stops.
pub(crate) fn handle_connection(
    guard: &ConnectionGuard,
    channel: &Channel<'_>,
    peer: &Arc<Peer>,
    node: &Arc<Node>,
    interceptor: &Interceptor,
    shared: &SharedState,
) -> Result<(), ConnectionError> {
    channel.stream().set_write_timeout(Some(WRITE_TIMEOUT)).map_err(ConnectionError::Io)?;

    let mut handler = ConnectionHandler {
        guard,
        channel,
        peer,
        node,
        interceptor,
        shared,
        // `accept_hello` replaces the next two values with those of the client.
        instance: InstanceId([0; 16]),
        protocol: PROTOCOL,
        reader: Reader::new(channel, shared.activity.waiter()),
        in_flight: None,
        frames: Frames::new(),
        out: Vec::new(),
        long_data: None,
        delayed_calls: Vec::new(),
        reservation: shared.budget.reservation(),
    };

    let Some(mut connection) = handler.accept_hello()? else { return Ok(()) };
    connection.set_peer(Arc::<Peer>::clone(peer));
    let _registration = interceptor.cluster.clients.register(handler.instance, handler.protocol);

    let result = handler.serve(&mut connection);
    handler.in_flight = None;
    if guard.is_closed() || matches!(result, Err(ConnectionError::InjectedFault)) {
        handler.record_lost_node();
    }

    // Dropping `connection` can destroy the client's session objects. A client whose request has timed out
    // keeps its socket open if it still needs those objects, so wait until it closes the socket.
    channel.wait_closed_if_given_up(|| guard.is_closed());
    result
}

/// The state of the thread that serves one connection.
struct ConnectionHandler<'a> {
    guard: &'a ConnectionGuard,
    channel: &'a Channel<'a>,
    peer: &'a Peer,
    node: &'a Arc<Node>,
    interceptor: &'a Interceptor,
    shared: &'a SharedState,
    /// The ID of the client's process, from its `Hello`.
    instance: InstanceId,
    /// The highest protocol version that both the client and the node support.
    protocol: u16,
    reader: Reader<'a>,
    /// Set while the node executes a batch of requests, which keeps other connections from busy-waiting.
    in_flight: Option<InFlight<'a>>,
    /// The receive buffer, which splits the client's bytes into length-prefixed messages.
    frames: Frames,
    /// The encoded replies that haven't been sent yet.
    out: Vec<u8>,
    /// The payload of the last reply in `out`, if the payload was too long to be copied there.
    long_data: Option<LongData>,
    /// The calls whose replies are held back by a `delay` fault. They are recorded after the delay, so that
    /// their measured duration includes it.
    delayed_calls: Vec<CompletedCall>,
    /// The part of the daemon's memory budget that `frames` and `out` occupy.
    reservation: Reservation<'a>,
}

impl ConnectionHandler<'_> {
    /// Reads the client's `Hello`, registers the client with the node, and responds with a `Welcome`. Returns
    /// `None` if the client closes the connection without sending anything.
    fn accept_hello(&mut self) -> Result<Option<Connection>, ConnectionError> {
        self.reader.expect_message(HELLO_TIMEOUT);
        let Some(body) = self.frames.next(&mut self.reader, MAX_HELLO_BYTES)? else { return Ok(None) };
        let offered = offered_protocol(body);
        let hello = decode::<Hello>(body);
        self.frames.wipe();

        // The protocol version is checked before the result of decoding, so that a client with an unsupported
        // version gets a rejection that explains the problem.
        if let Some(offered) = offered {
            self.protocol = common_protocol(offered).map_err(|error| self.reject(error))?;
        }
        let hello = Hello { protocol: self.protocol, ..hello? };
        self.instance = hello.instance;

        let (connection, welcome) = self.node.connect(&hello).map_err(|error| self.reject(error))?;
        self.send_welcome(welcome, hello.memory_channel)?;
        Ok(Some(connection))
    }

    /// Sends the `Welcome`, together with an offer of shared memory if the client wants that and the daemon's
    /// pool isn't exhausted.
    fn send_welcome(&mut self, mut welcome: Welcome, wants_shared_memory: bool) -> io::Result<()> {
        if self.channel.is_remote() {
            hide_sockets(&mut welcome.cluster);
        }

        let can_share_memory = wants_shared_memory && self.channel.is_unix();
        let memory_channel = if can_share_memory { self.shared.memory_pool.create_channel() } else { None };
        welcome.memory_channel = memory_channel.is_some();
        encode_welcome(&welcome, self.protocol, &mut self.out)?;

        // A hanging node doesn't welcome new clients either. The check avoids the lock in `hang`.
        if self.interceptor.faults.current().is_some() {
            self.interceptor.faults.hang(|| self.guard.is_closed());
        }
        let Some(memory_channel) = memory_channel else { return self.flush() };

        // `offer` sends the welcome message without `flush`, which normally applies the node's injected
        // delay. So apply the delay here.
        self.wait_for_injected_delay();
        self.reader.expect_message(HELLO_TIMEOUT);
        memory_channel.offer(self.channel, &self.out, &mut self.reader)?;
        self.out.clear();
        Ok(())
    }

    /// Records the rejection of the client, and sends the reason to the client.
    fn reject(&self, error: Error) -> ConnectionError {
        // Recording looks up the client's program name. It comes first, because the client's process may exit
        // as soon as it has read the rejection.
        self.interceptor.cluster.clients.record_rejection(self.peer, &error.message);
        send_rejection(self.channel, &error);
        ConnectionError::Rejected(error)
    }

    /// Handles requests until the connection closes. Requests that arrive together form a batch, whose
    /// replies are sent together.
    fn serve(&mut self, connection: &mut Connection) -> Result<(), ConnectionError> {
        loop {
            let is_batch_complete = !self.frames.has_next();
            if is_batch_complete {
                self.in_flight = None;
                self.flush()?;
                // Shutting down the socket doesn't stop messages in shared memory, so a stopping node ends
                // the loop here. The client can see which messages were left unread, and so knows that they
                // weren't executed.
                if self.channel.uses_shared_memory() && self.guard.is_closed() {
                    return Ok(());
                }
            }

            let Some(request) = self.next_request(connection.is_authenticated())? else { return Ok(()) };
            let is_observer = is_observer_request(&request.message);
            // Send the earlier replies before a request that may be slow, so that they don't wait for it.
            // Long data must also go out first, because it has to follow its own reply directly.
            let is_buffer_full = self.out.len() > MAX_BUFFERED_REPLY_BYTES || self.long_data.is_some();
            if is_buffer_full || is_observer || !request.message.request.may_be_batched() {
                self.flush()?;
            }

            if is_observer {
                if self.handle_observer_request(connection, request)?.is_break() {
                    return Ok(());
                }
                continue;
            }

            self.guard.count_request();
            if let Some(faults) = self.interceptor.faults.current() {
                if self.handle_intercepted_request(connection, request, faults)?.is_break() {
                    return Ok(());
                }
                continue;
            }

            let started = if self.shared.is_measured() { Some(Instant::now()) } else { None };
            let summary = RequestSummary::new(connection, &request.message, started);
            if let Some(call) = self.execute(connection, request, Some(summary))? {
                self.record_call(call);
            }
        }
    }

    /// Waits for the next request. Returns `None` if the client has closed the connection.
    fn next_request(
        &mut self,
        is_authenticated: bool,
    ) -> Result<Option<Numbered<Envelope>>, ConnectionError> {
        self.free_buffers_under_pressure();

        self.reader.reset_for_next_message();
        let out_capacity = self.out.capacity();
        let frame = self.frames.next_reserving(&mut self.reader, limits::MAX_FRAME, |size| {
            self.reservation.reserve(size + out_capacity, is_authenticated, || self.guard.is_closed())
        })?;
        let Some(body) = frame else { return Ok(None) };

        // On a loopback connection, an empty frame means that the client has given up waiting for a reply.
        // The replies are discarded, but the client's session objects must last until it closes the socket.
        if body.is_empty() && self.channel.is_loopback() {
            self.in_flight = None;
            self.discard_replies();
            self.channel.wait_closed(|| self.guard.is_closed());
            return Ok(None);
        }

        match &self.in_flight {
            Some(_) => self.reader.record_batched_request(),
            None => self.in_flight = Some(self.reader.start_request()),
        }
        let request = decode_request(self.protocol, body);
        self.frames.wipe();

        // Don't execute a request after a simulated crash. A client that has seen its socket close assumes
        // that the node starts no further request.
        if self.guard.is_severed() {
            return Err(ConnectionError::InjectedFault);
        }

        let mut request = request?;
        self.channel.attach_payload(&mut request.message.request, is_authenticated)?;
        Ok(Some(request))
    }

    /// Reports the size of the connection's buffers to the memory budget. If memory is scarce and all replies
    /// have been sent, frees the buffers.
    fn free_buffers_under_pressure(&mut self) {
        let is_under_pressure = self.reservation.record_usage(self.frames.size() + self.out.capacity());
        if is_under_pressure && self.out.is_empty() {
            self.frames.shrink();
            self.out = Vec::new();
            self.reservation.record_usage(self.frames.size());
        }
    }

    /// Passes a request to the node, and appends the reply to the unsent replies.
    ///
    /// Returns the call to record. There is none if `summary` is `None`, or if neither the statistics nor the
    /// timeline need the call.
    fn execute(
        &mut self,
        connection: &mut Connection,
        request: Numbered<Envelope>,
        summary: Option<RequestSummary>,
    ) -> Result<Option<CompletedCall>, ConnectionError> {
        let Numbered { number, message: envelope } = request;

        // A panic must close only this client's connection, which discards any state that the request left
        // unfinished. After a panic during a commit, the cluster rejects changes until the daemon restarts.
        let Ok(reply) = catch_unwind(AssertUnwindSafe(|| connection.handle(envelope))) else {
            self.flush()?;
            return Err(ConnectionError::Panicked);
        };
        let call = summary.and_then(|summary| self.observe_reply(connection, summary, &reply));

        let mut reply = Numbered { number, message: reply };
        if self.channel.is_remote() {
            self.adapt_for_remote_client(&mut reply.message);
        }
        if let Ok(response) = &mut reply.message.result {
            response.adapt_to(self.protocol);
        }

        // Encoding fails if the reply is too long for a frame. The client then gets an error reply instead.
        match long_data::encode(&mut reply, self.channel, &mut self.out) {
            Ok(long_data) => self.long_data = long_data,
            Err(_) => encode(&Numbered { number, message: too_long_reply(&reply.message) }, &mut self.out)?,
        }
        Ok(call)
    }

    /// Adapts a reply for a TLS client, which may be on another machine.
    fn adapt_for_remote_client(&self, reply: &mut Reply) {
        if let Ok(Response::Cluster(info)) = &mut reply.result {
            hide_sockets(info);
        }

        // Local clients learn of fault plans and recordings from a shared memory page, which a remote client
        // can't map. `Watched` tells such a client to notify and report its calls.
        if reply.readiness == Readiness::Ready
            && self.interceptor.faults.current().is_some()
            && (self.interceptor.cluster.plan.read().is_some() || self.shared.recorder.is_on())
        {
            reply.readiness = Readiness::Watched;
        }
    }

    /// Builds a reply that the handler sends in place of a reply from the node.
    fn reply(&self, result: Result<Response, Error>) -> Reply {
        let revision = self.node.revision();
        // A client fetches the list of nodes again if a reply's `epoch` is newer than its list. 0 never is.
        Reply { revision, epoch: 0, detached: false, readiness: Readiness::Ready, result }
    }

    /// Builds the reply of a node that is too busy to execute a request. The client may retry the request.
    fn busy_reply(&self) -> Reply {
        Reply { readiness: Readiness::Busy, ..self.reply(Err(self.busy_error())) }
    }

    /// Returns the error of an overloaded node. CloudHSM reports this condition with the response code 187.
    fn busy_error(&self) -> Error {
        let node = self.node.id().0;
        let message =
            format!("node {node} is overloaded and couldn't queue the request (response code: 187)");
        Error::new(ReturnCode::FUNCTION_FAILED, message)
    }

    /// Sends the buffered replies, after the delay that an injected fault may impose.
    fn flush(&mut self) -> io::Result<()> {
        if self.out.is_empty() {
            return Ok(());
        }

        self.wait_for_injected_delay();
        for call in std::mem::take(&mut self.delayed_calls) {
            self.record_call(call);
        }
        self.send_replies()
    }

    fn wait_for_injected_delay(&self) {
        // `delay` takes a lock, which a node without faults shouldn't pay for.
        if self.interceptor.faults.current().is_some() {
            self.interceptor.faults.delay(|| self.guard.is_closed());
        }
    }

    /// Sends the buffered replies immediately, regardless of injected delays.
    fn send_replies(&mut self) -> io::Result<()> {
        // After a simulated crash, no reply may reach the client, not even through shared memory. The error
        // is the one that a write to the closed socket would return.
        if self.guard.is_severed() {
            self.discard_replies();
            return Err(io::ErrorKind::BrokenPipe.into());
        }

        send_and_wipe(self.channel, &mut self.out, self.long_data.take())
    }

    /// Wipes the buffered replies without sending them.
    fn discard_replies(&mut self) {
        wipe(&mut self.out);
        self.out.clear();
        self.long_data = None;
    }
}

/// Sends a client the reason why the node rejects its connection.
pub(crate) fn send_rejection(channel: &Channel<'_>, reason: &Error) {
    let rejection: Result<Welcome, _> = Err(Rejection::from(reason.clone()));
    let mut out = Vec::new();
    if encode(&rejection, &mut out).is_ok() {
        // A failed write is ignored, because the client may already have closed the connection.
        let _ = send_and_wipe(channel, &mut out, None);
    }
}

/// Sends `out` followed by `long_data`. Wipes `out` even if sending fails, because replies contain secrets.
fn send_and_wipe(channel: &Channel<'_>, out: &mut Vec<u8>, long_data: Option<LongData>) -> io::Result<()> {
    let result = match long_data {
        None => channel.write_all(out),
        Some(long_data) => long_data.send_after(out, channel),
    };

    wipe(out);
    out.clear();
    if out.capacity() > limits::MAX_KEPT_BUFFER {
        *out = Vec::new();
    }
    result
}

/// Builds the error reply that replaces a reply that doesn't fit into a frame.
fn too_long_reply(reply: &Reply) -> Reply {
    let message = "the response is too long for one message: request less data at a time";
    Reply { result: Err(Error::new(ReturnCode::DEVICE_MEMORY, message)), ..*reply }
}

/// Removes the paths of the nodes' Unix sockets, which are of no use on another machine.
fn hide_sockets(info: &mut ClusterInfo) {
    for member in &mut info.members {
        member.socket.clear();
    }
}

impl From<io::Error> for ConnectionError {
    fn from(error: io::Error) -> Self {
        match error.kind() {
            io::ErrorKind::InvalidData | io::ErrorKind::InvalidInput => Self::InvalidMessage(error),
            io::ErrorKind::OutOfMemory => Self::OutOfMemory(error),
            io::ErrorKind::TimedOut | io::ErrorKind::WouldBlock => Self::TimedOut,
            _ => Self::Io(error),
        }
    }
}
