//! Reads a client's messages with timeouts. A client may be idle between messages for any length of time, but
//! must finish a message promptly once it has started to send it.

use std::io::{self, Read};
use std::time::{Duration, Instant};

use crate::busy_wait::{InFlight, Waiter};
use crate::channel::Channel;

/// The maximum time between the first and the last byte of a message.
const MESSAGE_TIMEOUT: Duration = Duration::from_secs(30);

/// A byte stream that enforces the timeouts for messages. [`strongroom_wire::Frames`] splits the stream into
/// messages, so the caller has to tell the reader where each message starts.
pub(crate) struct Reader<'a> {
    channel: &'a Channel<'a>,
    /// Decides whether to busy-wait for the next message before blocking.
    waiter: Waiter<'a>,
    state: State,
}

#[derive(Clone, Copy)]
enum State {
    /// No byte of the next message has arrived, and there is no deadline.
    Idle,
    /// The first bytes of a message have arrived, but the deadline hasn't been computed yet.
    Started,
    /// The rest of the message must arrive by this deadline.
    Deadline(Instant),
}

impl<'a> Reader<'a> {
    pub(crate) fn new(channel: &'a Channel<'a>, waiter: Waiter<'a>) -> Self {
        Self { channel, waiter, state: State::Idle }
    }

    /// Counts the connection as executing requests until the returned guard is dropped.
    pub(crate) fn start_request(&mut self) -> InFlight<'a> {
        self.waiter.start_request()
    }

    /// Records that a request arrived in the same batch as the previous request.
    pub(crate) fn record_batched_request(&mut self) {
        self.waiter.record_batched_request();
    }

    /// Prepares for the next message, whose first byte may take any time to arrive.
    pub(crate) fn reset_for_next_message(&mut self) {
        self.state = State::Idle;
    }

    /// Prepares for the next message, which must arrive completely within `timeout`.
    pub(crate) fn expect_message(&mut self, timeout: Duration) {
        self.state = State::Deadline(Instant::now() + timeout);
    }

    /// Reads at least one byte, or the end of the stream. Fails with `TimedOut` if `deadline` passes first.
    fn read_before(&self, deadline: Instant, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            if let Some(len) = self.channel.try_read(buffer)? {
                return Ok(len);
            }

            let remaining = deadline.saturating_duration_since(Instant::now());
            if remaining.is_zero() {
                return Err(io::ErrorKind::TimedOut.into());
            }
            self.channel.wait(Some(remaining))?;
        }
    }
}

impl Read for Reader<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match self.state {
            State::Idle => {
                let channel = self.channel;
                let len = match self.waiter.poll(|| channel.try_read(buffer)) {
                    Some(result) => result?,
                    None => channel.read(buffer)?,
                };
                self.state = State::Started;
                Ok(len)
            }
            // Most messages arrive in a single read. Computing the deadline only for a second read saves
            // those messages a call to the clock.
            State::Started => {
                let deadline = Instant::now() + MESSAGE_TIMEOUT;
                self.state = State::Deadline(deadline);
                self.read_before(deadline, buffer)
            }
            State::Deadline(deadline) => self.read_before(deadline, buffer),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;
    use std::os::unix::net::UnixStream;

    use strongroom_wire::Stream;

    use super::*;
    use crate::busy_wait::Activity;

    #[test]
    fn incomplete_message_times_out() {
        let (mut near, far) = UnixStream::pair().unwrap();
        let (activity, far) = (Activity::default(), Stream::new(far));
        let channel = Channel::plain(&far);
        let mut reader = Reader::new(&channel, activity.waiter());
        reader.expect_message(Duration::from_millis(50));
        near.write_all(b"ab").unwrap();
        let mut buffer = [0; 8];
        assert_eq!(reader.read(&mut buffer).unwrap(), 2);
        let start = Instant::now();
        assert_eq!(reader.read(&mut buffer).unwrap_err().kind(), io::ErrorKind::TimedOut);
        assert!(start.elapsed() < Duration::from_secs(5));

        reader.reset_for_next_message();
        drop(near);
        assert_eq!(reader.read(&mut buffer).unwrap(), 0);
    }
}
