//! Serves one client's connection from its first message to its last.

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
use self::timeline::{Asked, Done};
use crate::SharedState;
use crate::budget::Share;
use crate::busy_wait::InFlight;
use crate::channel::Channel;
use crate::connections::ConnectionGuard;
use crate::faults::interceptor::{Interceptor, is_observers};
use crate::peer::Peer;
use crate::reader::Reader;
use crate::shared_memory::SharedMemoryPool;

/// How long a client may take to send its first message after it has connected.
pub(crate) const HELLO_TIMEOUT: Duration = Duration::from_secs(10);
/// The greatest length of the first message, in bytes.
pub(crate) const MAX_HELLO: usize = 4 * 1024;
/// How long a write may wait for a client that doesn't read its replies.
pub(crate) const WRITE_TIMEOUT: Duration = Duration::from_secs(30);
/// The greatest length of replies that are collected before they are sent, in bytes.
const MAX_DUE: usize = 64 * 1024;

/// Why a connection ended before the client closed it.
#[derive(Debug)]
pub(crate) enum Ended {
    /// The connection broke.
    Gone(io::Error),
    /// The client was too slow.
    Slow,
    /// There is no memory left for the client's message.
    Full(io::Error),
    /// The client sent something that isn't a valid message.
    Garbage(io::Error),
    /// The node rejected the client.
    Refused(Error),
    /// The node panicked during a request.
    Panicked,
    /// An injected fault broke the connection.
    Broken,
}

/// Serves a client until it closes the connection.
pub(crate) fn converse(
    guard: &ConnectionGuard,
    channel: &Channel<'_>,
    peer: &Arc<Peer>,
    node: &Arc<Node>,
    interceptor: &Interceptor,
    common: &SharedState,
) -> Result<(), Ended> {
    let SharedState { activity, budget, memory_pool, .. } = common;
    channel.stream().set_write_timeout(Some(WRITE_TIMEOUT)).map_err(Ended::Gone)?;
    let mut conversation = Conversation {
        guard,
        channel,
        peer,
        node,
        interceptor,
        common,
        instance: InstanceId([0; 16]),
        protocol: PROTOCOL,
        reader: Reader::new(channel, activity.join()),
        in_flight: None,
        frames: Frames::new(),
        out: Vec::new(),
        long_data: None,
        delayed: Vec::new(),
        share: budget.join(),
    };
    let Some(mut connection) = conversation.connect(memory_pool)? else { return Ok(()) };
    connection.set_peer(Arc::<Peer>::clone(peer));
    let _counted = interceptor.cluster.clients.count(conversation.instance, conversation.protocol);
    let outcome = conversation.serve(&mut connection);
    conversation.in_flight = None;
    if guard.is_closed() || matches!(outcome, Err(Ended::Broken)) {
        conversation.note_lost();
    }
    // The client's session objects last as long as its connection, which it may still keep open after a
    // timeout.
    channel.wait_for_close(|| guard.is_closed());
    outcome
}

struct Conversation<'a> {
    guard: &'a ConnectionGuard,
    channel: &'a Channel<'a>,
    peer: &'a Peer,
    node: &'a Arc<Node>,
    interceptor: &'a Interceptor,
    common: &'a SharedState,
    /// The client.
    instance: InstanceId,
    /// The highest protocol that both ends speak.
    protocol: u16,
    reader: Reader<'a>,
    /// Exists while the node carries out requests.
    in_flight: Option<InFlight<'a>>,
    frames: Frames,
    /// Replies that aren't sent yet.
    out: Vec<u8>,
    /// The data at the end of the last one, if it's long.
    long_data: Option<LongData>,
    /// The requests among them that are counted when they are sent.
    delayed: Vec<Done>,
    /// The buffers' share of the daemon's memory for messages.
    share: Share<'a>,
}

impl Conversation<'_> {
    /// Reads the client's first message and registers it with the node. Returns `None` if the client sends
    /// nothing.
    fn connect(&mut self, memory_pool: &SharedMemoryPool) -> Result<Option<Connection>, Ended> {
        self.reader.expect_message(HELLO_TIMEOUT);
        let Some(body) = self.frames.next(&mut self.reader, MAX_HELLO)? else { return Ok(None) };
        let (offered, hello) = (offered_protocol(body), decode::<Hello>(body));
        self.frames.wipe();
        if let Some(offered) = offered {
            self.protocol = common_protocol(offered).map_err(|error| self.refuse(error))?;
        }
        let hello = Hello { protocol: self.protocol, ..hello? };
        self.instance = hello.instance;
        let (connection, mut welcome) = self.node.connect(&hello).map_err(|error| self.refuse(error))?;
        if self.channel.is_remote() {
            hide_sockets(&mut welcome.cluster);
        }
        let memory_channel =
            if hello.memory_channel && self.channel.is_unix() { memory_pool.make() } else { None };
        welcome.memory_channel = memory_channel.is_some();
        encode_welcome(&welcome, self.protocol, &mut self.out)?;
        if self.interceptor.faults.now().is_some() {
            self.interceptor.faults.hang(|| self.guard.is_closed());
        }
        match memory_channel {
            Some(memory_channel) => {
                if self.interceptor.faults.now().is_some() {
                    self.interceptor.faults.delay(|| self.guard.is_closed());
                }
                self.reader.expect_message(HELLO_TIMEOUT);
                memory_channel.offer(self.channel, &self.out, &mut self.reader)?;
                self.out.clear();
            }
            None => self.flush()?,
        }
        Ok(Some(connection))
    }

    /// Tells the client why it's refused. Notes that first, while its process still exists.
    fn refuse(&self, error: Error) -> Ended {
        self.interceptor.cluster.clients.note_refusal(self.peer, &error.message);
        reject(self.channel, &error);
        Ended::Refused(error)
    }

    /// Answers requests. The replies to requests that came together are sent together.
    fn serve(&mut self, connection: &mut Connection) -> Result<(), Ended> {
        loop {
            if !self.frames.has_next() {
                self.in_flight = None;
                self.flush()?;
                // The client knows that messages which nobody has begun to read weren't carried out.
                if self.channel.is_shared() && self.guard.is_closed() {
                    return Ok(());
                }
            }
            let Some(request) = self.next_request(connection.is_authenticated())? else { return Ok(()) };
            let is_observers = is_observers(&request.message);
            let is_full = self.out.len() > MAX_DUE || self.long_data.is_some();
            if is_full || is_observers || !request.message.request.may_be_batched() {
                self.flush()?;
            }
            if is_observers {
                if !self.answer_observer(connection, request)? {
                    return Ok(());
                }
                continue;
            }
            self.guard.count_request();
            match self.interceptor.faults.now() {
                None => {
                    let begun = self.common.is_measured().then(Instant::now);
                    let asked = Asked::new(connection, &request.message, begun);
                    if let Some(done) = self.answer(connection, request, Some(asked))? {
                        self.count(done);
                    }
                }
                Some(injected) if self.answer_intercepted(connection, request, injected)? => {}
                Some(_) => return Ok(()),
            }
        }
    }

    /// Waits for a request. Returns `None` if the client has closed the connection.
    fn next_request(&mut self, is_authenticated: bool) -> Result<Option<Numbered<Envelope>>, Ended> {
        // When memory for messages is short, large buffers are freed, except those with unsent replies.
        if self.share.note(self.frames.size() + self.out.capacity()) && self.out.is_empty() {
            self.frames.shrink();
            self.out = Vec::new();
            self.share.note(self.frames.size());
        }
        self.reader.await_message();
        let kept = self.out.capacity();
        let ask = |size| self.share.ask(size + kept, is_authenticated, || self.guard.is_closed());
        let Some(body) = self.frames.next_asking(&mut self.reader, limits::MAX_FRAME, ask)? else {
            return Ok(None);
        };
        if body.is_empty() && self.channel.is_loopback() {
            // The client has given up too late. Its session objects last until it closes the connection.
            self.in_flight = None;
            self.discard();
            self.channel.wait_closed(|| self.guard.is_closed());
            return Ok(None);
        }
        match &self.in_flight {
            Some(_) => self.reader.goes_on(),
            None => self.in_flight = Some(self.reader.begin()),
        }
        let request = decode_request(self.protocol, body);
        self.frames.wipe();
        // After its socket is closed, a client assumes that the node begins no further request.
        if self.guard.is_severed() {
            return Err(Ended::Broken);
        }
        let mut request = request?;
        self.channel.add_data(&mut request.message.request, is_authenticated)?;
        Ok(Some(request))
    }

    /// Lets the node carry out a request, and adds its reply to the unsent ones. Returns what to count, if
    /// anything.
    fn answer(
        &mut self,
        connection: &mut Connection,
        request: Numbered<Envelope>,
        asked: Option<Asked>,
    ) -> Result<Option<Done>, Ended> {
        let Numbered { number, message: envelope } = request;
        // A panic must end only this client's connection, together with what the request left unfinished.
        // After a panic during a commit, the cluster accepts no more changes until the daemon is restarted.
        let Ok(reply) = catch_unwind(AssertUnwindSafe(|| connection.handle(envelope))) else {
            self.flush()?;
            return Err(Ended::Panicked);
        };
        let done = asked.and_then(|asked| self.answered(connection, asked, &reply));
        let mut answer = Numbered { number, message: reply };
        if self.channel.is_remote() {
            self.prepare_for_remote(&mut answer.message);
        }
        if let Ok(response) = &mut answer.message.result {
            response.adapt_to(self.protocol);
        }
        match long_data::encode(&mut answer, self.channel, &mut self.out) {
            Ok(long_data) => self.long_data = long_data,
            Err(_) => encode(&Numbered { number, message: too_long(&answer.message) }, &mut self.out)?,
        }
        Ok(done)
    }

    /// Adapts a reply for a client that may be on another machine.
    fn prepare_for_remote(&self, reply: &mut Reply) {
        if let Ok(Response::Cluster(info)) = &mut reply.result {
            hide_sockets(info);
        }
        let wants_calls = || self.interceptor.cluster.plan.read().is_some() || self.common.recorder.is_on();
        if reply.readiness == Readiness::Ready && self.interceptor.faults.now().is_some() && wants_calls() {
            reply.readiness = Readiness::Watched;
        }
    }

    /// Sends the unsent replies, after the delay that a fault may require.
    fn flush(&mut self) -> io::Result<()> {
        if self.out.is_empty() {
            return Ok(());
        }
        if self.interceptor.faults.now().is_some() {
            self.interceptor.faults.delay(|| self.guard.is_closed());
        }
        self.count_delayed();
        self.send()
    }

    /// Sends the unsent replies at once.
    fn send(&mut self) -> io::Result<()> {
        // A closed socket would return the same error.
        if self.guard.is_severed() {
            self.discard();
            return Err(io::ErrorKind::BrokenPipe.into());
        }
        send_all(self.channel, &mut self.out, self.long_data.take())
    }

    /// Forgets the unsent replies.
    fn discard(&mut self) {
        wipe(&mut self.out);
        self.out.clear();
        self.long_data = None;
    }
}

/// Sends a client the reason for its rejection.
pub(crate) fn reject(channel: &Channel<'_>, why: &Error) {
    let mut out = Vec::new();
    // The client may have closed the connection itself.
    let _ = encode(&Err::<Welcome, _>(Rejection::from(why.clone())), &mut out)
        .and_then(|()| send_all(channel, &mut out, None));
}

/// Sends what is in the buffer, and then `long_data`. Wipes the buffer.
fn send_all(channel: &Channel<'_>, out: &mut Vec<u8>, long_data: Option<LongData>) -> io::Result<()> {
    let sent = match long_data {
        None => channel.write_all(out),
        Some(long_data) => long_data.send_after(out, channel),
    };
    wipe(out);
    out.clear();
    if out.capacity() > limits::MAX_KEPT_BUFFER {
        *out = Vec::new();
    }
    sent
}

fn too_long(reply: &Reply) -> Reply {
    let message = "the reply is too long for a message: request less data at a time";
    Reply { result: Err(Error::new(ReturnCode::DEVICE_MEMORY, message)), ..*reply }
}

/// Returns the reply of a node that is too busy to carry out a request. CloudHSM reports this by the response
/// code 187.
fn busy(node: &Node) -> Reply {
    let message =
        format!("node {} is overloaded and couldn't queue the request (response code: 187)", node.id().0);
    let result = Err(Error::new(ReturnCode::FUNCTION_FAILED, message));
    Reply { revision: node.revision(), epoch: 0, detached: false, readiness: Readiness::Busy, result }
}

/// Removes the paths of sockets, which are useful on this machine only.
fn hide_sockets(info: &mut ClusterInfo) {
    info.members.iter_mut().for_each(|member| member.socket.clear());
}

impl From<io::Error> for Ended {
    fn from(error: io::Error) -> Self {
        match error.kind() {
            io::ErrorKind::InvalidData | io::ErrorKind::InvalidInput => Self::Garbage(error),
            io::ErrorKind::OutOfMemory => Self::Full(error),
            io::ErrorKind::TimedOut | io::ErrorKind::WouldBlock => Self::Slow,
            _ => Self::Gone(error),
        }
    }
}
