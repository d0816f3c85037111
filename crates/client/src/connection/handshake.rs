//! The first message of a connection, and the node's answer to it.

use std::io::{self, Write};
use std::time::{Duration, Instant};

use strongroom_model::{Error, ReturnCode, limits};
use strongroom_wire::{BASE_PROTOCOL, Frames, Hello, Request, Welcome, decode_welcome, encode};

use super::{Conn, NOBODY};
use crate::connection::channel::Channel;
use crate::send::retry::SendError;

/// How long a node may take to answer a [`Hello`].
pub(crate) const HELLO_TIMEOUT: Duration = Duration::from_secs(5);

impl Conn {
    /// Introduces the client on a new connection. `limit` is the longest time for which the node may leave a
    /// message unread.
    ///
    /// # Errors
    ///
    /// [`SendError::NotSent`]; [`SendError::Disconnected`] with the node's error if it rejects the client.
    pub(crate) fn open(
        dial: impl Fn() -> io::Result<Channel>,
        hello: &Hello,
        limit: Option<Duration>,
    ) -> Result<(Self, Welcome), SendError> {
        let offer = |hello: &Hello| {
            dial().and_then(|channel| Self::introduce(channel, hello, limit)).map_err(SendError::NotSent)
        };
        let answer = match offer(hello)? {
            // Daemons of version 0.2 reject a higher protocol instead of choosing their own.
            Err(error) if hello.protocol > BASE_PROTOCOL && error.code == ReturnCode::DEVICE_ERROR => {
                offer(&Hello { protocol: BASE_PROTOCOL, ..hello.clone() })?
            }
            answer => answer,
        };
        answer.map_err(SendError::Disconnected)
    }

    /// Checks that the node knows a request. Otherwise it would close the connection, and the client could
    /// lose its session objects.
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

    fn introduce(
        mut channel: Channel,
        hello: &Hello,
        limit: Option<Duration>,
    ) -> io::Result<Result<(Self, Welcome), Error>> {
        let end = Instant::now() + at_once(limit);
        channel.stream().set_write_timeout(limit)?;
        let (mut frames, mut out) = (Frames::new(), Vec::new());
        encode(hello, &mut out)?;
        // A node with too many connections sends an error and closes the connection without reading.
        match channel.write_all(&out) {
            Err(error) if !is_closed(&error) => return Err(closed_at_once(error)),
            _ => out.clear(),
        }
        let body = match frames.next(&mut channel.until(end), limits::MAX_FRAME) {
            Ok(None | Some([])) => return Err(rejection()),
            Ok(Some(body)) => body,
            Err(error) if error.kind() == io::ErrorKind::TimedOut => return Err(no_answer()),
            Err(error) => return Err(closed_at_once(error)),
        };
        let answer = decode_welcome(hello.protocol, body)?.map_err(Error::from);
        frames.wipe();
        if answer.as_ref().is_ok_and(|(welcome, _)| welcome.memory_channel) {
            channel.share(limit).map_err(closed_at_once)?;
        }
        Ok(answer.map(|(welcome, protocol)| {
            let node = welcome.node;
            (
                Self {
                    channel: Box::new(channel),
                    frames,
                    out,
                    number: 0,
                    node,
                    protocol,
                    attached_login: NOBODY,
                    core: 0,
                    broken: false,
                },
                welcome,
            )
        }))
    }
}

/// Returns how long a node may take for something that it does immediately.
pub(crate) fn at_once(limit: Option<Duration>) -> Duration {
    limit.map_or(HELLO_TIMEOUT, |limit| limit.min(HELLO_TIMEOUT))
}

/// Explains a closed connection. A node that rejects a client closes it before or after reading the
/// [`Hello`].
fn closed_at_once(error: io::Error) -> io::Error {
    if is_closed(&error) { rejection() } else { error }
}

fn is_closed(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::BrokenPipe | io::ErrorKind::ConnectionReset)
}

fn rejection() -> io::Error {
    io::Error::new(
        io::ErrorKind::ConnectionRefused,
        "the node closed the connection at once: it has too many connections, or module and daemon have different versions",
    )
}

fn no_answer() -> io::Error {
    io::Error::new(
        io::ErrorKind::TimedOut,
        "the node accepts connections but doesn't answer; it may be stopped",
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
    fn connect(answers: &[Vec<u8>]) -> (Option<Conn>, Vec<u16>) {
        let nodes = RefCell::new(Vec::new());
        let dial = || {
            let (client, mut node) = UnixStream::pair()?;
            node.write_all(&answers[nodes.borrow().len()])?;
            nodes.borrow_mut().push(node);
            Channel::plain(Stream::new(client))
        };
        let opened = Conn::open(dial, &Hello { protocol: 15, ..Hello::new(InstanceId([1; 16])) }, None);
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
