//! Encodes and reads frames. A frame consists of a header and a body. The header is the body's length as a
//! 32-bit little-endian integer, and the body is a message in postcard's encoding.
//!
//! Messages can contain secrets, so a buffer is wiped whenever it is replaced by a larger one.

mod buffer;

use std::convert::Infallible;
use std::io::{self, Read};

use postcard::ser_flavors::Flavor;
use serde::Serialize;
use serde::de::DeserializeOwned;
use strongroom_model::{Blob, limits, wipe};

use buffer::Buffer;

/// The length of a frame's header, which contains the length of the body.
const HEADER_LEN: usize = 4;
/// The length of the sequence number with which the body of a [`Numbered`](crate::Numbered) message starts.
const NUMBER_LEN: usize = 4;
/// The maximum factor by which the read buffer grows in one step.
const MAX_GROWTH_FACTOR: usize = 4;
/// The initial size of a buffer, which is enough for nearly every message.
const INITIAL_BUFFER_SIZE: usize = 16 * 1024;

/// The empty frame, with which either side of a loopback TCP connection signals that it will send nothing
/// more.
pub const GOODBYE: [u8; HEADER_LEN] = [0; HEADER_LEN];

/// Appends the frame of a message to `out`.
///
/// # Errors
///
/// Returns `InvalidInput` and leaves `out` unchanged if the message is longer than [`limits::MAX_FRAME`].
pub fn encode<T: Serialize>(message: &T, out: &mut Vec<u8>) -> io::Result<()> {
    encode_frame(message, None, out)
}

/// Appends the frame of a message that ends with a [`Blob`], but leaves out the blob's content (the
/// *payload*).
///
/// The blob in `message` must be empty. The caller sends the payload, `len` bytes, directly after `out`.
///
/// # Errors
///
/// Returns `InvalidInput` and leaves `out` unchanged if the frame is too long, or if the message doesn't end
/// with an empty blob.
pub fn encode_before_data<T: Serialize>(message: &T, len: usize, out: &mut Vec<u8>) -> io::Result<()> {
    encode_frame(message, Some(len), out)
}

fn encode_frame<T: Serialize>(message: &T, payload_len: Option<usize>, out: &mut Vec<u8>) -> io::Result<()> {
    let start = out.len();
    append(out, &[0; HEADER_LEN]);

    let result = serialize(message, out).and_then(|()| finish_frame(out, start, payload_len));
    if result.is_err() {
        // Remove only the failed frame, because `out` may contain earlier messages.
        wipe(&mut out[start..]);
        out.truncate(start);
    }
    result
}

/// Fills in the header of the frame at `out[start..]`. If the caller sends a payload separately, this also
/// writes the payload's length into the message.
fn finish_frame(out: &mut Vec<u8>, start: usize, payload_len: Option<usize>) -> io::Result<()> {
    let body_start = start + HEADER_LEN;

    // An empty blob is encoded as just its length, a single zero byte. Replace that with the payload's
    // length.
    if let Some(payload_len) = payload_len {
        if out.pop() != Some(0) || out.len() < body_start {
            return Err(io::Error::new(io::ErrorKind::InvalidInput, "the message doesn't end with its data"));
        }
        serialize(&payload_len, out)?;
    }

    let body_len = (out.len() - body_start).saturating_add(payload_len.unwrap_or(0));
    if body_len > limits::MAX_FRAME {
        return Err(io::Error::new(io::ErrorKind::InvalidInput, "message longer than a frame may be"));
    }

    let header = u32::try_from(body_len).unwrap_or(u32::MAX).to_le_bytes();
    out[start..body_start].copy_from_slice(&header);
    Ok(())
}

/// Appends the postcard encoding of a value to `out`.
fn serialize<T: Serialize>(value: &T, out: &mut Vec<u8>) -> io::Result<()> {
    postcard::serialize_with_flavor(value, WipingWriter::new(out))
        .map_err(|error| io::Error::new(io::ErrorKind::InvalidInput, error))
}

/// Appends bytes that may be secret. If `out` has to grow, its old allocation is wiped.
pub fn append(out: &mut Vec<u8>, bytes: &[u8]) {
    WipingWriter::new(out).extend(bytes);
}

/// Overwrites the sequence number in the frame of a [`Numbered`](crate::Numbered) message. This is for
/// batched requests, which are encoded before their numbers are known. A frame that is too short stays
/// unchanged.
pub fn renumber(frame: &mut [u8], number: u32) {
    if let Some(bytes) = frame.get_mut(HEADER_LEN..HEADER_LEN + NUMBER_LEN) {
        bytes.copy_from_slice(&number.to_le_bytes());
    }
}

/// Encodes a value that contains key material, without a frame header. No copy is left in freed memory.
///
/// # Errors
///
/// Returns `InvalidInput` if the value can't be serialized.
pub fn encode_secret<T: Serialize>(value: &T) -> io::Result<Blob> {
    let mut encoded = Vec::new();
    let result = serialize(value, &mut encoded);

    // Convert to a `Blob` before checking the result, so that partial output is wiped too.
    let encoded = Blob::from(encoded);
    result.map(|()| encoded)
}

/// Decodes a frame's complete body.
///
/// # Errors
///
/// Returns `InvalidData` if the body is malformed, or has bytes after the message.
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
        // Use `Debug`, because this error's `Display` prints only the name of the variant and omits the
        // cause.
        io::Error::new(io::ErrorKind::InvalidData, format!("the message is malformed: {error:?}"))
    })
}

/// Appends to a `Vec`, and wipes the old allocation whenever the `Vec` grows.
///
/// The writer moves the `Vec` out of `owner`, and moves it back when the writer is dropped.
struct WipingWriter<'a> {
    buffer: Vec<u8>,
    owner: &'a mut Vec<u8>,
}

impl<'a> WipingWriter<'a> {
    fn new(owner: &'a mut Vec<u8>) -> Self {
        Self { buffer: std::mem::take(owner), owner }
    }

    #[inline]
    fn extend(&mut self, bytes: &[u8]) {
        if bytes.len() > self.buffer.capacity() - self.buffer.len() {
            self.grow(bytes.len());
        }
        self.buffer.extend_from_slice(bytes);
    }

    #[cold]
    fn grow(&mut self, additional: usize) {
        let Self { buffer, .. } = self;
        let needed = buffer.len() + additional;
        let mut grown = Vec::with_capacity(needed.max(buffer.capacity() * 2).max(INITIAL_BUFFER_SIZE));

        grown.extend_from_slice(buffer);
        wipe(buffer);
        *buffer = grown;
    }
}

impl Flavor for WipingWriter<'_> {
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

impl Drop for WipingWriter<'_> {
    fn drop(&mut self) {
        *self.owner = std::mem::take(&mut self.buffer);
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
    /// Creates a reader. Its buffer is allocated by the first read.
    pub fn new() -> Self {
        Self::default()
    }

    /// Returns the body of the next frame, or `None` if the stream ended between two frames. Call
    /// [`Self::wipe`] after decoding the body.
    ///
    /// # Errors
    ///
    /// Returns `InvalidData` for a frame with more than `limit` bytes, `UnexpectedEof` if the stream ends in
    /// the middle of a frame, and the errors of the stream.
    pub fn next(&mut self, stream: &mut impl Read, limit: usize) -> io::Result<Option<&[u8]>> {
        self.next_reserving(stream, limit, |_| Ok(()))
    }

    /// Like [`Self::next`], but calls `reserve` with the buffer's new size before the buffer grows. The
    /// caller can thereby enforce a memory budget.
    ///
    /// # Errors
    ///
    /// Returns the errors of [`Self::next`] and of `reserve`.
    pub fn next_reserving(
        &mut self,
        stream: &mut impl Read,
        limit: usize,
        mut reserve: impl FnMut(usize) -> io::Result<()>,
    ) -> io::Result<Option<&[u8]>> {
        if self.buffer.is_empty() {
            self.buffer = Buffer::on_heap(INITIAL_BUFFER_SIZE);
        }

        loop {
            let buffered = self.end - self.start;
            let needed = match self.next_body_len() {
                None => HEADER_LEN,
                Some(len) if len <= limit => HEADER_LEN + len,
                Some(_) => {
                    return Err(io::Error::new(io::ErrorKind::InvalidData, "frame longer than allowed"));
                }
            };

            if buffered >= needed {
                let body = self.start + HEADER_LEN..self.start + needed;
                self.start += needed;
                return Ok(Some(&self.buffer[body]));
            }

            self.prepare_to_read(needed, &mut reserve)?;
            match stream.read(&mut self.buffer[self.end..])? {
                0 if buffered == 0 => return Ok(None),
                0 => return Err(io::ErrorKind::UnexpectedEof.into()),
                read => {
                    self.end += read;
                    self.touched = self.touched.max(self.end);
                }
            }
        }
    }

    /// Returns whether a complete frame is buffered, so that [`Self::next`] won't read from the stream.
    pub fn has_next(&self) -> bool {
        self.next_body_len().is_some_and(|len| self.end - self.start - HEADER_LEN >= len)
    }

    /// Returns the length in the next frame's header, if the whole header is buffered.
    #[inline]
    fn next_body_len(&self) -> Option<usize> {
        let header = self.buffer[self.start..self.end].first_chunk::<HEADER_LEN>()?;
        Some(u32::from_le_bytes(*header) as usize)
    }

    /// Returns whether all received bytes have been returned as frames.
    pub fn is_empty(&self) -> bool {
        self.start == self.end
    }

    /// Returns the buffer's size in bytes.
    pub fn size(&self) -> usize {
        self.buffer.len()
    }

    /// Frees a buffer that has grown beyond its initial size, unless it has bytes that are unread or not yet
    /// wiped.
    pub fn shrink(&mut self) {
        if self.end == 0 && self.buffer.len() > INITIAL_BUFFER_SIZE {
            // Dropping the old buffer wipes it.
            *self = Self::default();
        }
    }

    /// Wipes the frames that have been returned. If that empties an oversized buffer, replaces the buffer
    /// with a small one.
    pub fn wipe(&mut self) {
        wipe(&mut self.buffer[self.wiped..self.start]);
        self.wiped = self.start;

        if self.start == self.end {
            self.wiped = 0;
            self.start = 0;
            self.end = 0;
            if self.buffer.len() > limits::MAX_KEPT_BUFFER {
                self.replace_buffer(Buffer::on_heap(INITIAL_BUFFER_SIZE));
            }
        }
    }

    /// Moves the unread bytes to the start of the buffer, and grows a full buffer toward `needed` bytes.
    ///
    /// The buffer grows only in proportion to the bytes that have actually arrived, so a false length in a
    /// header can't cause a large allocation.
    fn prepare_to_read(
        &mut self,
        needed: usize,
        reserve: &mut impl FnMut(usize) -> io::Result<()>,
    ) -> io::Result<()> {
        if self.start > 0 {
            self.buffer.copy_within(self.start..self.end, 0);
            let buffered = self.end - self.start;
            wipe(&mut self.buffer[buffered..self.end]);
            self.wiped = 0;
            self.start = 0;
            self.end = buffered;
        }

        if self.end == self.buffer.len() {
            let len = (self.buffer.len() * MAX_GROWTH_FACTOR).min(needed.max(INITIAL_BUFFER_SIZE));
            reserve(len)?;
            let mut grown = Buffer::zeroed(len)?;
            grown[..self.end].copy_from_slice(&self.buffer[..self.end]);
            self.replace_buffer(grown);
        }
        Ok(())
    }

    /// Wipes the current buffer, and switches to a buffer that already contains the unread bytes.
    fn replace_buffer(&mut self, replacement: Buffer) {
        self.buffer.wipe(self.touched);
        self.buffer = replacement;
        self.touched = self.end;
    }
}

/// Omits the buffer's content, which may be secret.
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
        assert!(frames.next_reserving(&mut bytes.as_slice(), 1 << 20, &mut ask).unwrap().is_some());
        frames.shrink();
        frames.wipe();
        assert_eq!(asked, [64 << 10, 256 << 10, bytes.len()]);
        assert_eq!(frames.size(), bytes.len());
        assert!(frames.buffer.iter().all(|byte| *byte == 0), "it was wiped");
        frames.shrink();
        assert!(frames.size() <= INITIAL_BUFFER_SIZE);

        let refuse =
            |size: usize| if size > 100_000 { Err(io::ErrorKind::OutOfMemory.into()) } else { Ok(()) };
        let refused = frames.next_reserving(&mut bytes.as_slice(), 1 << 20, refuse).unwrap_err();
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
            let read: Numbered<Vec<u8>> = decode(&frame[HEADER_LEN..]).unwrap();
            assert_eq!((read.number(), read.message), (number, vec![1; 3]));
        }
        renumber(&mut frame[..HEADER_LEN + 1], 5);
        renumber(&mut [], 5);
        assert!(decode::<Numbered<Vec<u8>>>(&frame[HEADER_LEN..HEADER_LEN + 3]).is_err());
    }

    #[test]
    fn a_promised_length_costs_no_memory() {
        let mut frames = Frames::new();
        let header = (16u32 << 20).to_le_bytes();
        assert!(frames.next(&mut header.as_slice(), 32 << 20).is_err());
        assert!(frames.buffer.len() <= INITIAL_BUFFER_SIZE);
        assert!(Frames::new().next(&mut header.as_slice(), 1 << 20).is_err());
    }
}
