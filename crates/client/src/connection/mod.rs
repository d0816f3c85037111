//! One connection to a node.

pub(crate) mod batching;
pub(crate) mod bulk;
pub(crate) mod channel;
pub(crate) mod dial;
mod handshake;
pub(crate) mod wait;

use std::io::{self, Write};

use serde::Serialize;
use strongroom_model::{Error, NodeId, ReturnCode, limits, wipe};
use strongroom_wire::{
    Attach, Destination, Extras, Frames, Numbered, Reply, Request, Response, decode, encode,
    encode_before_data, fill_last_data,
};

use crate::connection::batching::Batch;
use crate::connection::channel::Channel;
use crate::connection::wait::InFlight;
use crate::send::retry::SendError;
pub(crate) use handshake::{HELLO_TIMEOUT, at_once};

/// The number of a login in this process. Each connection has the number of the login that the node knows.
pub(crate) type Generation = u64;
/// No login.
pub(crate) const NOBODY: Generation = 0;
/// An unknown login: the next request must bring the ticket.
pub(crate) const UNKNOWN: Generation = u64::MAX;

/// The capacity for a batched request, enough for nearly all.
const FRAME_CAPACITY: usize = 1000;

/// A connection that a node has accepted. Dropping it closes the socket without a message to the node.
pub(crate) struct Conn {
    /// Boxed, since each request moves the connection out of the pool and back.
    channel: Box<Channel>,
    frames: Frames,
    out: Vec<u8>,
    /// The number of the last request.
    number: u32,
    /// The node at the other end.
    pub(crate) node: NodeId,
    /// The highest protocol that both ends speak.
    pub(crate) protocol: u16,
    /// The login that the node knows.
    pub(crate) attached_login: Generation,
    /// The core on which it was last used.
    pub(crate) core: usize,
    /// True if it can't be used any more.
    pub(crate) broken: bool,
}

/// Serializes like [`strongroom_wire::Envelope`] without owning the request.
#[derive(Clone, Copy, Serialize)]
pub(crate) struct Outgoing<'a> {
    pub(crate) attach: Option<&'a Attach>,
    pub(crate) session: u64,
    pub(crate) extras: Option<&'a Extras>,
    pub(crate) request: &'a Request,
    /// As [`SendOptions::long_data`](crate::SendOptions::long_data).
    #[serde(skip)]
    pub(crate) long_data: &'a [u8],
    /// As [`SendOptions::destination`](crate::SendOptions::destination).
    #[serde(skip)]
    pub(crate) destination: Option<&'a Destination<'a>>,
}

impl<'a> Outgoing<'a> {
    /// Creates a message with nothing but a request.
    pub(crate) const fn plain(session: u64, request: &'a Request) -> Self {
        Self { attach: None, session, extras: None, request, long_data: &[], destination: None }
    }
}

/// Encodes a request for a connection whose node knows the client's login.
pub(crate) fn frame(session: u64, request: &Request) -> io::Result<Vec<u8>> {
    let mut frame = Vec::with_capacity(FRAME_CAPACITY);
    let message = Outgoing::plain(session, request);
    // The batch's leader sets the number.
    encode(&Numbered::new(0, message), &mut frame)?;
    Ok(frame)
}

impl Conn {
    /// Reports whether the application has left the descriptor alone. Callers check that before each use.
    /// They needn't check whether the node is still there, since writing to a closed Unix socket fails.
    pub(crate) fn is_ours(&self) -> bool {
        self.channel.is_ours()
    }

    /// As [`Channel::give_up`].
    pub(crate) fn give_up(&self) {
        self.channel.give_up();
    }

    /// Reports whether the socket was closed.
    pub(crate) fn is_closed(&self) -> bool {
        self.channel.is_closed()
    }

    #[cfg(test)]
    pub(crate) fn simulate_replacement(&mut self) {
        self.channel.simulate_replacement();
    }

    /// Sends a request together with a batch, and reads the answers. Those to the batch are stored in it.
    /// After a failure the connection can't be used again.
    pub(crate) fn exchange(
        &mut self,
        message: Outgoing<'_>,
        in_flight: &InFlight<'_>,
        batch: &mut Batch<'_>,
    ) -> Result<Reply, SendError> {
        // An unread answer would count as the answer to the next request.
        if self.broken || !self.frames.is_empty() || self.channel.is_over() {
            return Err(SendError::NotSent(io::ErrorKind::BrokenPipe.into()));
        }
        self.channel.set_wake_policy(|| in_flight.wake_policy());
        let mut number = self.number.wrapping_add(1);
        if message.long_data.is_empty() {
            self.send(Numbered::new(number, message), batch)?;
        } else {
            self.send_long(Numbered::new(number, message))?;
        }
        let reply = self.receive(number, &message, in_flight, batch.is_empty())?;
        while !batch.is_empty() {
            number = number.wrapping_add(1);
            match self.receive(number, &message, in_flight, false) {
                Ok(reply) => batch.answer(reply),
                Err(error) => {
                    self.broken = true;
                    batch.fail(&error);
                }
            }
        }
        Ok(reply)
    }

    /// Reads the answer to a request. `single`: no other request is on the connection.
    fn receive(
        &mut self,
        number: u32,
        message: &Outgoing<'_>,
        in_flight: &InFlight<'_>,
        single: bool,
    ) -> Result<Reply, SendError> {
        let is_tcp = self.channel.is_tcp();
        let mut answer = in_flight.answer(&mut self.channel, message.request);
        match self.frames.next(&mut answer, limits::MAX_FRAME) {
            // A node says goodbye only after it has answered all requests that it carried out.
            Ok(Some([])) if is_tcp => Err(closed_by_node()),
            Ok(Some(body)) => {
                let reply = decode::<Numbered<Reply>>(body);
                self.frames.wipe();
                match reply.and_then(|reply| self.add_data(reply, message.destination)) {
                    Ok(reply) if reply.number() == number => Ok(reply.message),
                    Ok(reply) => Err(SendError::OutcomeUnknown(wrong_number(number, reply.number()))),
                    Err(error) => Err(SendError::Fatal(malformed(self.node, &error))),
                }
            }
            Ok(None) if self.channel.is_tls() => Err(closed_by_node()),
            Ok(None) => Err(SendError::OutcomeUnknown(io::ErrorKind::UnexpectedEof.into())),
            // A Unix socket returns this error if the node closed it before it read all our bytes. So the
            // node never read the complete request, if there was only one. Over shared memory, it read none.
            Err(error)
                if (single || self.channel.is_shared())
                    && !is_tcp
                    && error.kind() == io::ErrorKind::ConnectionReset =>
            {
                Err(SendError::NotSent(error))
            }
            Err(error) if error.kind() == io::ErrorKind::InvalidData => {
                Err(SendError::Fatal(malformed(self.node, &error)))
            }
            Err(error) => {
                if error.kind() == io::ErrorKind::TimedOut {
                    self.channel.say_goodbye();
                }
                Err(SendError::OutcomeUnknown(error))
            }
        }
    }

    /// Puts the data from the data area into its reply.
    fn add_data(
        &mut self,
        mut reply: Numbered<Reply>,
        destination: Option<&Destination<'_>>,
    ) -> io::Result<Numbered<Reply>> {
        if let Some(data) = self.channel.take_data(destination)? {
            fill_last_data(reply.message.result.as_mut().ok().and_then(Response::last_data), data)?;
        }
        Ok(reply)
    }

    /// Sends a request with long data, which never is in a batch. The node can't carry it out before it has
    /// all data.
    fn send_long(&mut self, message: Numbered<Outgoing<'_>>) -> Result<(), SendError> {
        let data = message.message.long_data;
        let sent = if self.channel.has_data_room(data.len()) {
            encode(&message, &mut self.out).map_err(too_large)?;
            self.channel.write_with_data(&self.out, data)
        } else {
            encode_before_data(&message, data.len(), &mut self.out).map_err(too_large)?;
            self.channel.write_both(&self.out, data)
        };
        self.number = message.number();
        self.wipe();
        sent.map_err(|error| SendError::NotSent(write_error(error)))
    }

    fn send(&mut self, message: Numbered<Outgoing<'_>>, batch: &mut Batch<'_>) -> Result<(), SendError> {
        encode(&message, &mut self.out).map_err(too_large)?;
        self.number = batch.write(self.node, message.number(), &mut self.out);
        let sent = match self.channel.write(&self.out) {
            Ok(written) => match self.channel.write_all(&self.out[written..]) {
                // The node can't have carried out a request that wasn't written completely, but it may have
                // carried out those before it.
                Err(error) if !batch.is_empty() => Err(SendError::OutcomeUnknown(write_error(error))),
                sent => sent.map_err(|error| SendError::NotSent(write_error(error))),
            },
            Err(error) if !batch.is_empty() && self.channel.was_begun() => {
                Err(SendError::OutcomeUnknown(write_error(error)))
            }
            Err(error) => Err(SendError::NotSent(write_error(error))),
        };
        self.wipe();
        sent
    }

    fn wipe(&mut self) {
        wipe(&mut self.out);
        self.out.clear();
        if self.out.capacity() > limits::MAX_KEPT_BUFFER {
            self.out = Vec::new();
        }
    }
}

/// Omits the messages, which may have secrets.
impl std::fmt::Debug for Conn {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { node, attached_login, broken, .. } = self;
        let mut shown = f.debug_struct("Conn");
        shown.field("node", node).field("attached_login", attached_login).field("broken", broken);
        shown.finish_non_exhaustive()
    }
}

impl Drop for Conn {
    fn drop(&mut self) {
        wipe(&mut self.out);
    }
}

fn closed_by_node() -> SendError {
    SendError::NotSent(io::Error::new(io::ErrorKind::ConnectionAborted, "the node closed the connection"))
}

fn too_large(error: io::Error) -> SendError {
    let message = format!("the request is too large for a node: {error}");
    SendError::Fatal(Error::new(ReturnCode::DATA_LEN_RANGE, message))
}

fn malformed(node: NodeId, error: &io::Error) -> Error {
    let message =
        format!("node {} sent a malformed response ({error}); the client closed the connection", node.0);
    Error::new(ReturnCode::DEVICE_ERROR, message)
}

fn wrong_number(asked: u32, answered: u32) -> io::Error {
    let message = format!("the node answered request {answered} of the connection instead of {asked}");
    io::Error::new(io::ErrorKind::InvalidData, message)
}

/// Names a timeout as such: a socket whose write timeout has expired returns `WouldBlock`.
fn write_error(error: io::Error) -> io::Error {
    match error.kind() {
        io::ErrorKind::WouldBlock => {
            io::Error::new(io::ErrorKind::TimedOut, "the node doesn't read requests")
        }
        _ => error,
    }
}

#[cfg(test)]
mod tests {
    use strongroom_model::{Blob, KeyTerms};
    use strongroom_wire::{Envelope, Ticket};

    use super::*;

    #[test]
    fn an_outgoing_message_is_an_envelope() {
        let ticket = Ticket { expires: 5, sealed: Blob::from(*b"sealed") };
        let terms = KeyTerms { manage_quorum: 2, ..KeyTerms::default() };
        for attach in [None, Some(Attach::Nobody), Some(Attach::Ticket(ticket))] {
            for extras in [None, Some(Extras { terms: terms.clone(), ..Extras::default() })] {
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
