//! Frames: a length of four bytes in little-endian order, then a message in postcard's encoding.

mod buffer;

use std::convert::Infallible;
use std::io::{self, Read};

use postcard::ser_flavors::Flavor;
use serde::Serialize;
use serde::de::DeserializeOwned;
use strongroom_model::{Blob, limits, wipe};

use buffer::Buffer;

const HEADER: usize = 4;
/// The first size of a buffer, enough for nearly every message.
const INITIAL_BUFFER: usize = 16 * 1024;

/// The empty frame by which either end of a local connection over TCP says that it sends nothing more.
pub const GOODBYE: [u8; HEADER] = [0; HEADER];

/// Appends the frame of a message to `out`.
///
/// # Errors
///
/// `InvalidInput` if the message is longer than [`limits::MAX_FRAME`]; `out` is as it was.
pub fn encode<T: Serialize>(message: &T, out: &mut Vec<u8>) -> io::Result<()> {
    encode_frame(message, None, out)
}

/// Appends the frame of a message that ends with a [`Blob`], up to the content of that blob. The blob in `message` must
/// be empty; the caller sends its `len` bytes directly after `out`.
///
/// # Errors
///
/// As [`encode`], and `InvalidInput` for a message that ends with something else.
pub fn encode_before_data<T: Serialize>(message: &T, len: usize, out: &mut Vec<u8>) -> io::Result<()> {
    encode_frame(message, Some(len), out)
}

fn encode_frame<T: Serialize>(message: &T, data: Option<usize>, out: &mut Vec<u8>) -> io::Result<()> {
    let start = out.len();
    append(out, &[0; HEADER]);
    let invalid = |error| io::Error::new(io::ErrorKind::InvalidInput, error);
    let mut encoded = postcard::serialize_with_flavor(message, Growing::append_to(out)).map_err(invalid);
    if let (Ok(()), Some(data)) = (&encoded, data) {
        encoded = match out.pop() {
            // An empty blob is encoded as its length.
            Some(0) if out.len() >= start + HEADER => {
                postcard::serialize_with_flavor(&data, Growing::append_to(out)).map_err(invalid)
            }
            _ => Err(io::Error::new(io::ErrorKind::InvalidInput, "the message doesn't end with its data")),
        };
    }
    let len = out.len().saturating_sub(start + HEADER).saturating_add(data.unwrap_or(0));
    let why = match encoded {
        Err(error) => error,
        Ok(()) if len > limits::MAX_FRAME => {
            io::Error::new(io::ErrorKind::InvalidInput, "message longer than a frame may be")
        }
        Ok(()) => {
            let header = u32::try_from(len).unwrap_or(u32::MAX).to_le_bytes();
            out[start..start + HEADER].copy_from_slice(&header);
            return Ok(());
        }
    };
    // `out` may have other messages already, which must stay.
    wipe(&mut out[start..]);
    out.truncate(start);
    Err(why)
}

/// Appends bytes that may be secret. If the buffer has to grow, the old one is wiped.
pub fn append(out: &mut Vec<u8>, bytes: &[u8]) {
    Growing::append_to(out).extend(bytes);
}

/// Changes the number in the frame of a [`Numbered`](crate::Numbered) message. The code that encodes a batched
/// request doesn't know the number yet.
pub fn renumber(frame: &mut [u8], number: u32) {
    if let Some(bytes) = frame.get_mut(HEADER..HEADER + 4) {
        bytes.copy_from_slice(&number.to_le_bytes());
    }
}

/// Encodes a value with key material, without a frame, in buffers that are wiped when they grow.
///
/// # Errors
///
/// `InvalidInput` for a value that has no encoding.
pub fn encode_secret<T: Serialize>(value: &T) -> io::Result<Blob> {
    let mut encoded = Vec::new();
    let done = postcard::serialize_with_flavor(value, Growing::append_to(&mut encoded));
    let encoded = Blob::from(encoded);
    done.map(|()| encoded).map_err(|error| io::Error::new(io::ErrorKind::InvalidInput, error))
}

/// Decodes a frame's complete body.
///
/// # Errors
///
/// `InvalidData` if the body is malformed or has more than one message.
pub fn decode<T: DeserializeOwned>(body: &[u8]) -> io::Result<T> {
    let (message, rest) = decode_prefix(body)?;
    if !rest.is_empty() {
        return Err(io::Error::new(io::ErrorKind::InvalidData, "there are bytes after the message"));
    }
    Ok(message)
}

/// Decodes the message at the start of a body, and returns the bytes after it.
pub(crate) fn decode_prefix<T: DeserializeOwned>(body: &[u8]) -> io::Result<(T, &[u8])> {
    postcard::take_from_bytes(body).map_err(|error| {
        // The error's `Display` is only the name of its variant, without the cause.
        io::Error::new(io::ErrorKind::InvalidData, format!("the message is malformed: {error:?}"))
    })
}

/// A `Vec` that wipes its old buffer when it grows, since messages contain secrets. It's borrowed from `home`, and
/// returned there when this value is dropped.
struct Growing<'a> {
    buffer: Vec<u8>,
    home: &'a mut Vec<u8>,
}

impl<'a> Growing<'a> {
    fn append_to(home: &'a mut Vec<u8>) -> Self {
        Self { buffer: std::mem::take(home), home }
    }
}

impl Growing<'_> {
    #[inline]
    fn extend(&mut self, bytes: &[u8]) {
        if bytes.len() > self.buffer.capacity() - self.buffer.len() {
            self.grow(bytes.len());
        }
        self.buffer.extend_from_slice(bytes);
    }

    #[cold]
    fn grow(&mut self, more: usize) {
        let Self { buffer, .. } = self;
        let needed = buffer.len() + more;
        let mut grown = Vec::with_capacity(needed.max(buffer.capacity() * 2).max(INITIAL_BUFFER));
        grown.extend_from_slice(buffer);
        wipe(buffer);
        *buffer = grown;
    }
}

impl Flavor for Growing<'_> {
    type Output = ();
    type PushError = Infallible;
    type FinalizeError = Infallible;

    #[inline]
    fn try_push(&mut self, byte: u8) -> Result<(), Infallible> {
        if self.buffer.len() == self.buffer.capacity() {
            self.grow(1);
        }
        self.buffer.push(byte);
        Ok(())
    }

    #[inline]
    fn try_extend(&mut self, bytes: &[u8]) -> Result<(), Infallible> {
        self.extend(bytes);
        Ok(())
    }

    fn finalize(self) -> Result<(), Infallible> {
        Ok(())
    }
}

impl Drop for Growing<'_> {
    fn drop(&mut self) {
        *self.home = std::mem::take(&mut self.buffer);
    }
}

/// Reads frames from a stream. The buffer is wiped after use.
///
/// Four positions divide the buffer:
///
/// ```text
/// 0         wiped                 start                   end              touched
/// |  zeros  |  frames that were   |  received bytes that  |  used earlier  |  never    |
/// |         |  returned, and are  |  weren't returned     |                |  written  |
/// |         |  still to be wiped  |  yet                  |                |           |
/// ```
#[derive(Default)]
pub struct Frames {
    buffer: Buffer,
    wiped: usize,
    start: usize,
    end: usize,
    touched: usize,
}

impl Frames {
    /// Creates an empty buffer.
    pub fn new() -> Self {
        Self::default()
    }

    /// Returns the body of the next frame, or `None` if the stream ended between two frames. Call [`Self::wipe`]
    /// after decoding it.
    ///
    /// # Errors
    ///
    /// `InvalidData` for a frame with more than `limit` bytes, `UnexpectedEof` for a stream that ends within a frame,
    /// and those of the stream.
    pub fn next(&mut self, stream: &mut impl Read, limit: usize) -> io::Result<Option<&[u8]>> {
        self.next_asking(stream, limit, |_| Ok(()))
    }

    /// Returns the next frame as [`Self::next`] does. Calls `ask` with the new size before the buffer grows.
    ///
    /// # Errors
    ///
    /// Those of [`Self::next`] and of `ask`.
    pub fn next_asking(
        &mut self,
        stream: &mut impl Read,
        limit: usize,
        mut ask: impl FnMut(usize) -> io::Result<()>,
    ) -> io::Result<Option<&[u8]>> {
        if self.buffer.is_empty() {
            self.buffer = Buffer::short(INITIAL_BUFFER);
        }
        loop {
            let have = self.end - self.start;
            let mut wanted = HEADER;
            if have >= HEADER {
                let mut header = [0; HEADER];
                header.copy_from_slice(&self.buffer[self.start..self.start + HEADER]);
                let len = u32::from_le_bytes(header) as usize;
                if len > limit {
                    return Err(io::Error::new(io::ErrorKind::InvalidData, "frame longer than allowed"));
                }
                wanted += len;
                if have >= wanted {
                    let body = self.start + HEADER..self.start + wanted;
                    self.start += wanted;
                    return Ok(Some(&self.buffer[body]));
                }
            }
            self.make_room(wanted, &mut ask)?;
            match stream.read(&mut self.buffer[self.end..])? {
                0 if have == 0 => return Ok(None),
                0 => return Err(io::ErrorKind::UnexpectedEof.into()),
                read => {
                    self.end += read;
                    self.touched = self.touched.max(self.end);
                }
            }
        }
    }

    /// Reports whether the buffer has a complete frame, so that [`Self::next`] doesn't read the stream.
    pub fn has_next(&self) -> bool {
        match self.buffer[self.start..self.end].split_first_chunk() {
            Some((header, rest)) => rest.len() >= u32::from_le_bytes(*header) as usize,
            None => false,
        }
    }

    /// Reports whether all received bytes were returned.
    pub fn is_empty(&self) -> bool {
        self.start == self.end
    }

    /// Returns the buffer's size in bytes.
    pub fn size(&self) -> usize {
        self.buffer.len()
    }

    /// Frees a buffer that has grown, unless it has data.
    pub fn shrink(&mut self) {
        if self.end == 0 && self.buffer.len() > INITIAL_BUFFER {
            // Dropping the old buffer wipes it.
            *self = Self::default();
        }
    }

    /// Wipes the frames that were returned.
    pub fn wipe(&mut self) {
        wipe(&mut self.buffer[self.wiped..self.start]);
        self.wiped = self.start;
        if self.start == self.end {
            self.wiped = 0;
            self.start = 0;
            self.end = 0;
            if self.buffer.len() > limits::MAX_KEPT_BUFFER {
                self.exchange(Buffer::short(INITIAL_BUFFER));
            }
        }
    }

    /// Makes room for `wanted` bytes from `start` on. The buffer grows with the data that has come, so a false length
    /// in a header costs no memory.
    fn make_room(&mut self, wanted: usize, ask: &mut impl FnMut(usize) -> io::Result<()>) -> io::Result<()> {
        if self.start > 0 {
            self.buffer.copy_within(self.start..self.end, 0);
            let have = self.end - self.start;
            wipe(&mut self.buffer[have..self.end]);
            self.wiped = 0;
            self.start = 0;
            self.end = have;
        }
        if self.end == self.buffer.len() {
            let len = (self.buffer.len() * 4).min(wanted.max(INITIAL_BUFFER));
            ask(len)?;
            let mut grown = Buffer::zeroed(len)?;
            grown[..self.end].copy_from_slice(&self.buffer[..self.end]);
            self.exchange(grown);
        }
        Ok(())
    }

    /// Replaces the buffer with one that has the same data, and wipes the old one.
    fn exchange(&mut self, other: Buffer) {
        self.buffer.wipe(self.touched);
        self.buffer = other;
        self.touched = self.end;
    }
}

/// Omits the content.
impl std::fmt::Debug for Frames {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Frames").field("size", &self.buffer.len()).finish_non_exhaustive()
    }
}

impl Drop for Frames {
    fn drop(&mut self) {
        self.buffer.wipe(self.touched);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Numbered;

    /// Returns one byte at a time.
    struct Trickle<'a>(&'a [u8]);

    impl Read for Trickle<'_> {
        fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
            let [first, rest @ ..] = self.0 else { return Ok(0) };
            out[0] = *first;
            self.0 = rest;
            Ok(1)
        }
    }

    #[test]
    fn frames_survive_any_chopping() {
        let messages = [vec![1u8; 3], vec![], vec![2; 70_000], vec![4; 600_000], vec![3; 10]];
        let mut bytes = Vec::new();
        for message in &messages {
            encode(message, &mut bytes).unwrap();
        }
        for chop in [true, false] {
            let mut frames = Frames::new();
            let (mut slow, mut fast) = (Trickle(&bytes), bytes.as_slice());
            for message in &messages {
                let body = if chop {
                    frames.next(&mut slow, 1 << 20).unwrap().unwrap()
                } else {
                    frames.next(&mut fast, 1 << 20).unwrap().unwrap()
                };
                assert_eq!(&decode::<Vec<u8>>(body).unwrap(), message);
                frames.wipe();
            }
            let end = if chop { frames.next(&mut slow, 9) } else { frames.next(&mut fast, 9) };
            assert!(end.unwrap().is_none());
        }
    }

    #[test]
    fn buffered_frames_need_no_read() {
        let mut bytes = Vec::new();
        for message in [vec![1u8; 30], vec![2; 40]] {
            encode(&message, &mut bytes).unwrap();
        }
        bytes.pop();
        let mut frames = Frames::new();
        assert!(!frames.has_next());
        let mut first = &bytes[..];
        frames.next(&mut first, 100).unwrap();
        frames.wipe();
        assert!(first.is_empty() && !frames.has_next(), "the second lacks a byte");
        assert!(frames.buffer[..frames.start].iter().all(|byte| *byte == 0));
        assert!(!format!("{frames:?}").contains("2, 2"), "what has come isn't shown");
        assert!(frames.buffer[frames.start..].contains(&2));
        frames.next(&mut [2u8].as_slice(), 100).unwrap();
        frames.wipe();
        assert!(!frames.has_next() && frames.buffer.iter().all(|byte| *byte == 0));

        encode(&vec![3u8; 30], &mut bytes).unwrap();
        let mut frames = Frames::new();
        frames.next(&mut [bytes.as_slice(), &[2]].concat().as_slice(), 100).unwrap();
        assert!(frames.has_next());
    }

    #[test]
    fn a_buffer_grows_only_when_it_may_and_shrinks_again() {
        let mut bytes = Vec::new();
        encode(&vec![7u8; 300_000], &mut bytes).unwrap();
        let mut frames = Frames::new();
        let mut asked = Vec::new();
        let mut ask = |size| {
            asked.push(size);
            Ok(())
        };
        assert!(frames.next_asking(&mut bytes.as_slice(), 1 << 20, &mut ask).unwrap().is_some());
        frames.shrink();
        frames.wipe();
        assert_eq!(asked, [64 << 10, 256 << 10, bytes.len()]);
        assert_eq!(frames.size(), bytes.len());
        assert!(frames.buffer.iter().all(|byte| *byte == 0), "it was wiped");
        frames.shrink();
        assert!(frames.size() <= INITIAL_BUFFER);

        let refuse =
            |size: usize| if size > 100_000 { Err(io::ErrorKind::OutOfMemory.into()) } else { Ok(()) };
        let refused = frames.next_asking(&mut bytes.as_slice(), 1 << 20, refuse).unwrap_err();
        assert_eq!(refused.kind(), io::ErrorKind::OutOfMemory);
        assert!(frames.size() <= 100_000);
    }

    #[test]
    fn failed_encoding_leaves_buffer_unchanged() {
        struct Fails;

        impl Serialize for Fails {
            fn serialize<S: serde::Serializer>(&self, _: S) -> Result<S::Ok, S::Error> {
                Err(serde::ser::Error::custom("never"))
            }
        }

        let mut out = Vec::new();
        encode(&vec![1u8; 20], &mut out).unwrap();
        let before = out.clone();
        for len in [1, 100_000] {
            encode(&(vec![2u8; len], Fails), &mut out).unwrap_err();
            assert_eq!(out, before);
        }
        encode(&vec![2u8; limits::MAX_FRAME], &mut out).unwrap_err();
        assert_eq!(out, before);
        assert!(encode_secret(&Fails).is_err());
    }

    #[test]
    fn a_frame_can_be_given_another_number() {
        let mut frame = Vec::new();
        encode(&Numbered::new(7, vec![1u8; 3]), &mut frame).unwrap();
        for number in [0, 7, 0x0102_0304, u32::MAX] {
            renumber(&mut frame, number);
            let read: Numbered<Vec<u8>> = decode(&frame[HEADER..]).unwrap();
            assert_eq!((read.number(), read.message), (number, vec![1; 3]));
        }
        renumber(&mut frame[..HEADER + 1], 5);
        renumber(&mut [], 5);
        assert!(decode::<Numbered<Vec<u8>>>(&frame[HEADER..HEADER + 3]).is_err());
    }

    #[test]
    fn a_promised_length_costs_no_memory() {
        let mut frames = Frames::new();
        let header = (16u32 << 20).to_le_bytes();
        assert!(frames.next(&mut header.as_slice(), 32 << 20).is_err());
        assert!(frames.buffer.len() <= INITIAL_BUFFER);
        assert!(Frames::new().next(&mut header.as_slice(), 1 << 20).is_err());
    }
}
