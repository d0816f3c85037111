//! The first message of a connection, and the node's answer to it.

use std::io::{self, Write};
use std::time::{Duration, Instant};

use strongroom_model::{Error, limits};
use strongroom_wire::{Frames, Hello, Rejection, Welcome, decode, encode};

use super::{Conn, NOBODY};
use crate::channel::Channel;
use crate::resend::SendError;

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
        channel: Channel,
        hello: &Hello,
        limit: Option<Duration>,
    ) -> Result<(Self, Welcome), SendError> {
        Self::introduce(channel, hello, limit).map_err(SendError::NotSent)?.map_err(SendError::Disconnected)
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
            Ok(Some(body)) => body,
            Ok(None) => return Err(rejection()),
            Err(error) if error.kind() == io::ErrorKind::TimedOut => return Err(no_answer()),
            Err(error) => return Err(closed_at_once(error)),
        };
        let answer: Result<Welcome, Rejection> = decode(body)?;
        let answer = answer.map_err(Error::from);
        frames.wipe();
        if answer.as_ref().is_ok_and(|welcome| welcome.memory_channel) {
            channel.share(limit).map_err(closed_at_once)?;
        }
        Ok(answer.map(|welcome| {
            let node = welcome.node;
            (
                Self {
                    channel: Box::new(channel),
                    frames,
                    out,
                    number: 0,
                    node,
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
