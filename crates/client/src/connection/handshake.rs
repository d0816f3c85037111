//! The handshake of a new connection, in which the client sends a [`Hello`] and the node accepts or rejects
//! it.

use std::io::{self, Write};
use std::time::{Duration, Instant};

use strongroom_model::{Error, ReturnCode, limits};
use strongroom_wire::{BASE_PROTOCOL, Frames, Hello, Request, Welcome, decode_welcome, encode};

use super::channel::Channel;
use super::{Connection, NO_LOGIN, SendError};

/// The maximum time that a node may take to respond to a [`Hello`].
pub(crate) const HELLO_TIMEOUT: Duration = Duration::from_secs(5);

impl Connection {
    /// Opens a channel with `dial`, and performs the handshake on it. `call_timeout` becomes the connection's
    /// write timeout.
    ///
    /// # Errors
    ///
    /// Returns [`SendError::Disconnected`] with the node's error if the node rejects the client, and
    /// [`SendError::NotSent`] for any other failure.
    pub(crate) fn open(
        dial: impl Fn() -> io::Result<Channel>,
        hello: &Hello,
        call_timeout: Option<Duration>,
    ) -> Result<(Self, Welcome), SendError> {
        let channel = dial().map_err(SendError::NotSent)?;
        match Self::handshake(channel, hello, call_timeout) {
            // Daemons of version 0.2 reject a higher protocol instead of negotiating. Connect again, and
            // offer the base protocol, which every version supports.
            Err(SendError::Disconnected(error))
                if hello.protocol > BASE_PROTOCOL && error.code == ReturnCode::DEVICE_ERROR =>
            {
                let channel = dial().map_err(SendError::NotSent)?;
                Self::handshake(channel, &Hello { protocol: BASE_PROTOCOL, ..hello.clone() }, call_timeout)
            }
            result => result,
        }
    }

    /// Checks that the node's protocol supports a request. An unsupported request must not be sent, because
    /// the node would close the connection, which could cost the client its session objects.
    pub(crate) fn check_protocol(&self, request: &Request) -> Result<(), Error> {
        if request.protocol() <= self.protocol {
            return Ok(());
        }

        let message = format!(
            "{} needs protocol {}, but node {} speaks protocol {}: upgrade the daemon",
            request.subject().function,
            request.protocol(),
            self.node.0,
            self.protocol
        );
        Err(Error::new(ReturnCode::FUNCTION_NOT_SUPPORTED, message))
    }

    /// Sends the [`Hello`] and reads the response. Switches to shared memory if the node offers it.
    fn handshake(
        mut channel: Channel,
        hello: &Hello,
        call_timeout: Option<Duration>,
    ) -> Result<(Self, Welcome), SendError> {
        let deadline = Instant::now() + handshake_timeout(call_timeout);
        let mut frames = Frames::new();
        let mut write_buffer = Vec::new();

        channel.stream().set_write_timeout(call_timeout).map_err(SendError::NotSent)?;
        send_hello(&mut channel, hello, &mut write_buffer).map_err(SendError::NotSent)?;

        let body = read_response(&mut channel, &mut frames, deadline).map_err(SendError::NotSent)?;
        let response = decode_welcome(hello.protocol, body).map_err(SendError::NotSent)?;
        frames.wipe();
        let (welcome, protocol) = response.map_err(|rejection| SendError::Disconnected(rejection.into()))?;

        if welcome.memory_channel {
            channel
                .accept_shared_memory(call_timeout)
                .map_err(|error| SendError::NotSent(explain_if_closed(error)))?;
        }

        let connection = Self {
            channel: Box::new(channel),
            frames,
            write_buffer,
            last_number: 0,
            node: welcome.node,
            protocol,
            attached_login: NO_LOGIN,
            last_core: 0,
            is_broken: false,
        };
        Ok((connection, welcome))
    }
}

/// Returns the timeout for each step of opening a connection. A healthy node completes these steps
/// immediately, so the timeout is at most [`HELLO_TIMEOUT`].
pub(crate) fn handshake_timeout(call_timeout: Option<Duration>) -> Duration {
    call_timeout.map_or(HELLO_TIMEOUT, |timeout| timeout.min(HELLO_TIMEOUT))
}

fn send_hello(channel: &mut Channel, hello: &Hello, buffer: &mut Vec<u8>) -> io::Result<()> {
    encode(hello, buffer)?;
    let result = channel.write_all(buffer);
    buffer.clear();

    match result {
        // A node with too many connections sends a rejection and closes the connection without reading.
        // Ignore the failed write, so that the rejection is still read.
        Err(error) if is_closed(&error) => Ok(()),
        result => result,
    }
}

/// Reads the frame with the node's response to a [`Hello`].
fn read_response<'a>(
    channel: &mut Channel,
    frames: &'a mut Frames,
    deadline: Instant,
) -> io::Result<&'a [u8]> {
    match frames.next(&mut channel.handshake_reader(deadline), limits::MAX_FRAME) {
        // The node has closed the connection, or has announced that with an empty frame.
        Ok(None | Some([])) => Err(closed_early_error()),
        Ok(Some(body)) => Ok(body),
        Err(error) if error.kind() == io::ErrorKind::TimedOut => Err(io::Error::new(
            io::ErrorKind::TimedOut,
            "the node accepts connections but doesn't respond; it may be stopped",
        )),
        Err(error) => Err(explain_if_closed(error)),
    }
}

/// Replaces the error for a closed connection with one that names the likely causes. A node that rejects a
/// client may close the connection at any point in the handshake.
fn explain_if_closed(error: io::Error) -> io::Error {
    if is_closed(&error) { closed_early_error() } else { error }
}

fn is_closed(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::BrokenPipe | io::ErrorKind::ConnectionReset)
}

fn closed_early_error() -> io::Error {
    io::Error::new(
        io::ErrorKind::ConnectionRefused,
        "the node closed the connection immediately: it has too many connections, or the module and the \
         daemon have different versions",
    )
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;
    use std::os::unix::net::UnixStream;

    use strongroom_model::{NodeId, Profile};
    use strongroom_wire::{ClusterInfo, InstanceId, Rejection, Stream, decode, encode_welcome};

    use super::*;

    fn welcome(protocol: u16) -> Vec<u8> {
        let cluster = ClusterInfo {
            name: String::new(),
            label: String::new(),
            serial: String::new(),
            profile: Profile::Standard,
            cloudhsm_options: Default::default(),
            initialized: true,
            default_user: None,
            default_user_failing: false,
            default_user_final_try: false,
            default_user_locked: false,
            min_password: 0,
            max_password: 0,
            members: Vec::new(),
            epoch: 0,
            is_limited: false,
        };
        let mut frame = Vec::new();
        encode_welcome(&Welcome { node: NodeId(0), cluster, memory_channel: false }, protocol, &mut frame)
            .unwrap();
        frame
    }

    fn rejected(code: ReturnCode) -> Vec<u8> {
        let mut frame = Vec::new();
        encode(&Err::<Welcome, _>(Rejection { code, message: String::new() }), &mut frame).unwrap();
        frame
    }

    /// Connects as a client of protocol 15 to a node with these answers. Also returns the client's offers.
    fn connect(answers: &[Vec<u8>]) -> (Option<Connection>, Vec<u16>) {
        let nodes = RefCell::new(Vec::new());
        let dial = || {
            let (client, mut node) = UnixStream::pair()?;
            node.write_all(&answers[nodes.borrow().len()])?;
            nodes.borrow_mut().push(node);
            Channel::plain(Stream::new(client))
        };
        let opened = Connection::open(dial, &Hello { protocol: 15, ..Hello::new(InstanceId([1; 16])) }, None);
        let offers = nodes.take().into_iter().map(|mut node| {
            decode::<Hello>(Frames::new().next(&mut node, 100).unwrap().unwrap()).unwrap().protocol
        });
        (opened.ok().map(|(conn, _)| conn), offers.collect())
    }

    #[test]
    fn newer_client_falls_back_to_the_protocol_of_the_node() {
        let agreed = |answers: &[Vec<u8>]| {
            let (conn, offers) = connect(answers);
            (conn.map(|conn| conn.protocol), offers)
        };
        for protocol in 13..=15 {
            assert_eq!(agreed(&[welcome(protocol)]), (Some(protocol), vec![15]));
        }
        assert_eq!(agreed(&[rejected(ReturnCode::DEVICE_ERROR), welcome(13)]), (Some(13), vec![15, 13]));
        assert_eq!(agreed(&[rejected(ReturnCode::DEVICE_MEMORY)]), (None, vec![15]));
        assert_eq!(agreed(&[welcome(16)]), (None, vec![15]));
    }

    #[test]
    fn request_of_a_later_protocol_is_not_supported() {
        let mut conn = connect(&[welcome(BASE_PROTOCOL)]).0.unwrap();
        assert!(conn.check_protocol(&Request::Info).is_ok());
        conn.protocol -= 1;
        assert_eq!(conn.check_protocol(&Request::Info).unwrap_err().code, ReturnCode::FUNCTION_NOT_SUPPORTED);
    }
}
