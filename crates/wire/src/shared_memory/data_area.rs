//! The data area: the part of the shared memory that carries the long payload at the end of a message.
//!
//! The message's frame has an empty blob in place of the payload, so neither side copies the payload into or
//! out of a frame. The node writes the reply's payload to the same area, because those cache lines are
//! already on its core. The two sides never write at the same time: the client sends a request with a long
//! payload on its own, and the node writes to the area only in reply to such a request.
//!
//! Pages of the area consume memory once they are touched, so the node limits how much each client may use.

use std::cell::Cell;
use std::io;
use std::sync::atomic::Ordering;

use strongroom_model::Blob;
use vm_memory::VolatileSlice;

use super::SharedMemoryChannel;
use super::memory::{DATA_CAPACITY, Word};
use crate::Stream;

/// One side's private state of the data area.
#[derive(Debug, Default)]
pub(super) struct DataArea {
    /// The number of bytes that the node allows the client to use. Only the node's side sets this field. The
    /// client reads the limit from the shared memory.
    allowed_len: usize,
    /// The length of the payload that came with the last message, until the payload is taken.
    unread_len: usize,
    /// The length of the request payload that the node has taken but not yet wiped. Writing the reply
    /// overwrites or wipes those bytes, so a value above 0 also means that the reply is still pending.
    unwiped_len: usize,
}

/// A caller's output buffer for the payload of a reply. A payload in the data area is moved directly into
/// this buffer, which saves a copy.
#[derive(Debug)]
pub struct Destination<'a> {
    memory: VolatileSlice<'a>,
    filled: Cell<usize>,
}

impl<'a> Destination<'a> {
    /// Wraps an output buffer that has no content yet.
    pub const fn new(memory: VolatileSlice<'a>) -> Self {
        Self { memory, filled: Cell::new(0) }
    }

    /// Returns the number of bytes written to the buffer. If it's 0, the payload is in the reply itself.
    pub fn filled(&self) -> usize {
        self.filled.get()
    }
}

impl SharedMemoryChannel {
    /// Allows the client to use `len` bytes of the data area, up to [`DATA_CAPACITY`].
    /// Only the node calls this.
    pub fn allow_data(&mut self, len: usize) {
        self.data_area.allowed_len = len.min(DATA_CAPACITY);
        self.memory
            .word(self.outbox, Word::DataLimit)
            .store(self.data_area.allowed_len as u32, Ordering::Relaxed);
    }

    /// Returns the maximum length of the payload that [`Self::write_with_data`] currently accepts.
    pub fn max_payload_len(&self) -> usize {
        // The node may use the area only to reply to a request that used it.
        if self.is_node() {
            return if self.data_area.unwiped_len > 0 { self.data_area.allowed_len } else { 0 };
        }

        let allowed = self.memory.word(self.inbox, Word::DataLimit).load(Ordering::Relaxed);
        (allowed as usize).min(DATA_CAPACITY)
    }

    /// Sends a frame that ends with an empty blob, and passes the blob's real content through the data area.
    /// The payload must not be longer than [`Self::max_payload_len`].
    ///
    /// # Errors
    ///
    /// Fails in the same cases as [`Self::write_all`].
    pub fn write_with_data<'s>(
        &mut self,
        socket: impl Fn() -> Option<&'s Stream>,
        frame: &[u8],
        payload: &[u8],
    ) -> io::Result<()> {
        self.write(socket, [frame, &[]], payload)
    }

    /// Takes the payload that came with the last message, if there is one.
    ///
    /// A payload that fits into `destination` is moved there, and the returned blob is empty. The client
    /// wipes the data area immediately, and the node wipes it when it replies.
    ///
    /// # Errors
    ///
    /// Doesn't fail in practice, because the payload's length was checked when the message arrived.
    pub fn take_data(&mut self, destination: Option<&Destination<'_>>) -> io::Result<Option<Blob>> {
        let len = std::mem::take(&mut self.data_area.unread_len);
        if len == 0 {
            return Ok(None);
        }

        if let Some(destination) = destination
            && len <= destination.memory.len()
        {
            self.memory.move_data(len, destination.memory)?;
            destination.filled.set(len);
            return Ok(Some(Blob::new()));
        }

        let payload = self.memory.copy_data(len)?;
        if self.is_node() {
            self.data_area.unwiped_len = len.max(self.data_area.unwiped_len);
        } else {
            self.memory.wipe_data(0..len)?;
        }
        Ok(Some(payload))
    }

    /// Records the length of an incoming message's payload, and returns true. If the length exceeds the
    /// limit, records no payload and returns false.
    pub(super) fn try_accept_payload(&mut self, len: usize) -> bool {
        let is_allowed = len <= self.usable_data_len();
        self.data_area.unread_len = if is_allowed { len } else { 0 };
        is_allowed
    }

    /// Returns how many bytes of the data area can be in use. The node never touches pages beyond the limit
    /// that it has set, because touching them would allocate memory.
    pub(super) fn usable_data_len(&self) -> usize {
        if self.is_node() { self.data_area.allowed_len } else { DATA_CAPACITY }
    }

    /// Returns how many bytes of the data area the node may wipe. The result is 0 once the node has replied,
    /// because the client may still have to read the reply's payload.
    pub(super) fn wipeable_data_len(&self) -> usize {
        let has_pending_request =
            self.has_message() || self.data_area.unread_len > 0 || self.data_area.unwiped_len > 0;
        if has_pending_request { self.usable_data_len() } else { 0 }
    }

    /// Writes the payload of the next message, which may be empty. On the node's side, this also wipes the
    /// part of the request's payload that the new payload doesn't overwrite.
    pub(super) fn put_payload(&mut self, payload: &[u8]) -> io::Result<()> {
        if !payload.is_empty() {
            self.memory.put_data(payload)?;
        }

        let request_len = std::mem::take(&mut self.data_area.unwiped_len);
        self.memory.wipe_data(payload.len()..request_len)?;

        self.memory.word(self.outbox, Word::DataLen).store(payload.len() as u32, Ordering::Relaxed);
        Ok(())
    }
}
