//! Reads a client's messages. A client may wait between messages, but not within one.

use std::io::{self, Read};
use std::time::{Duration, Instant};

use crate::busy_wait::{InFlight, Waiter};
use crate::channel::Channel;

/// Reads bytes with the timeouts of messages. [`strongroom_wire::Frames`] separates the messages.
pub(crate) struct Reader<'a> {
    channel: &'a Channel<'a>,
    waiter: Waiter<'a>,
    state: State,
}

#[derive(Clone, Copy)]
enum State {
    /// No byte of the message has come, and there is no deadline.
    Between,
    /// The message has begun.
    Within,
    /// The rest of the message must come until this time.
    Until(Instant),
}

impl<'a> Reader<'a> {
    /// The time limit from the first byte of a message to its last.
    const WITHIN: Duration = Duration::from_secs(30);

    pub(crate) fn new(channel: &'a Channel<'a>, waiter: Waiter<'a>) -> Self {
        Self { channel, waiter, state: State::Between }
    }

    /// Records that the node carries out requests, until the result is dropped.
    pub(crate) fn begin(&mut self) -> InFlight<'a> {
        self.waiter.begin()
    }

    /// Records that another request came with the one before.
    pub(crate) fn goes_on(&mut self) {
        self.waiter.goes_on();
    }

    /// Expects a message without a time limit for its beginning.
    pub(crate) fn await_message(&mut self) {
        self.state = State::Between;
    }

    /// Expects a whole message within a time.
    pub(crate) fn expect_message(&mut self, within: Duration) {
        self.state = State::Until(Instant::now() + within);
    }

    fn read_by(&self, deadline: Instant, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            if let Some(read) = self.channel.try_read(buffer)? {
                return Ok(read);
            }
            let left = deadline.saturating_duration_since(Instant::now());
            if left.is_zero() {
                return Err(io::ErrorKind::TimedOut.into());
            }
            self.channel.wait(Some(left))?;
        }
    }
}

impl Read for Reader<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match self.state {
            State::Between => {
                let channel = self.channel;
                let read = match self.waiter.poll(|| channel.try_read(buffer)) {
                    Some(read) => read?,
                    None => channel.read(buffer)?,
                };
                self.state = State::Within;
                Ok(read)
            }
            // Most messages come in one piece, so the clock is read only for the others.
            State::Within => {
                let deadline = Instant::now() + Self::WITHIN;
                self.state = State::Until(deadline);
                self.read_by(deadline, buffer)
            }
            State::Until(deadline) => self.read_by(deadline, buffer),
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
        let mut reader = Reader::new(&channel, activity.join());
        reader.expect_message(Duration::from_millis(50));
        near.write_all(b"ab").unwrap();
        let mut buffer = [0; 8];
        assert_eq!(reader.read(&mut buffer).unwrap(), 2);
        let start = Instant::now();
        assert_eq!(reader.read(&mut buffer).unwrap_err().kind(), io::ErrorKind::TimedOut);
        assert!(start.elapsed() < Duration::from_secs(5));

        reader.await_message();
        drop(near);
        assert_eq!(reader.read(&mut buffer).unwrap(), 0);
    }
}
