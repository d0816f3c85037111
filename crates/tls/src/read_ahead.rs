//! A read buffer between a socket and rustls. rustls reads 4 KiB at a time, so without this buffer each
//! full-size TLS record would take five system calls.

use std::io::{self, Read};
use std::ops::Range;

/// The size of the buffer, which holds two full-size TLS records and the start of a third.
const CAPACITY: usize = 36 * 1024;

/// Encrypted bytes that the socket has delivered, and that rustls hasn't read yet.
pub(crate) struct ReadAhead {
    /// Stays empty until the connection carries a long message, because most connections never do.
    buffer: Vec<u8>,
    /// The range of `buffer` that rustls hasn't read yet.
    unread: Range<usize>,
}

impl ReadAhead {
    pub(crate) const fn new() -> Self {
        Self { buffer: Vec::new(), unread: 0..0 }
    }

    /// Returns a reader that yields the buffered bytes first, and refills the buffer from `source`.
    pub(crate) fn reader(&mut self, source: impl Read) -> impl Read {
        Reader { ahead: self, source }
    }
}

struct Reader<'a, R> {
    ahead: &'a mut ReadAhead,
    source: R,
}

impl<R: Read> Read for Reader<'_, R> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        let ReadAhead { buffer, unread } = self.ahead;

        // Bypass the buffer until a read fills `out` completely. That indicates a long message, so allocate
        // the buffer for the following reads.
        if buffer.is_empty() {
            let read = self.source.read(out)?;
            if read == out.len() {
                buffer.resize(CAPACITY, 0);
            }
            return Ok(read);
        }

        // Refill the buffer once all of it has been read.
        if unread.start == unread.end {
            *unread = 0..self.source.read(buffer)?;
        }

        let copied = (&buffer[unread.clone()]).read(out)?;
        unread.start += copied;
        Ok(copied)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_arrive_in_order_with_few_reads_of_the_source() {
        let sent: Vec<u8> = (0..100_000_u32).map(|index| (index % 251) as u8).collect();
        let mut source = sent.as_slice();
        let mut ahead = ReadAhead::new();
        let mut received: Vec<u8> = Vec::new();
        let mut reads = 0;

        while received.len() < sent.len() {
            let before = source.len();
            let mut part = [0; 4096];
            let read = ahead.reader(&mut source).read(&mut part).unwrap();
            received.extend(&part[..read]);
            reads += usize::from(source.len() < before);
        }

        assert_eq!(received, sent);
        assert_eq!(reads, 4);
        assert_eq!(ahead.reader(&mut source).read(&mut [0]).unwrap(), 0);
    }
}
