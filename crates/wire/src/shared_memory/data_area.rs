//! The data area: a part of the shared memory for the long data at the end of a message.
//!
//! The frame of such a message has an empty blob in place of the data, so neither end copies the data into a frame or
//! out of one. The node answers in the same area, whose cache lines its core already has. The ends can't collide: the
//! client sends such a request by itself, and the node uses the area only to answer one.
//!
//! The area takes memory once it's used, so the node tells each client how much of it the client may use.

use std::cell::Cell;
use std::io;
use std::sync::atomic::Ordering;

use strongroom_model::Blob;
use vm_memory::VolatileSlice;

use super::SharedMemoryChannel;
use super::memory::{DATA_CAPACITY, REQUESTS, Word};
use crate::Stream;

/// What one end knows about the data area.
#[derive(Debug, Default)]
pub(super) struct DataArea {
    /// How many bytes the node allows. The client reads that from the memory.
    allowed: usize,
    /// The length of the data that came with the last message, until it's taken.
    unread: usize,
    /// The length of the request's data that the node has taken. Its answer overwrites or wipes that.
    to_answer: usize,
}

/// The memory in which a caller wants the data of an answer. That saves a copy if the data comes through the data area.
#[derive(Debug)]
pub struct Destination<'a> {
    memory: VolatileSlice<'a>,
    filled: Cell<usize>,
}

impl<'a> Destination<'a> {
    /// Wraps the memory.
    pub const fn new(memory: VolatileSlice<'a>) -> Self {
        Self { memory, filled: Cell::new(0) }
    }

    /// Returns the length of the data in it. If that is 0, the answer has its data itself.
    pub fn filled(&self) -> usize {
        self.filled.get()
    }
}

impl SharedMemoryChannel {
    /// Allows the client to use so many bytes of the data area, up to [`DATA_CAPACITY`]. Only the node calls this.
    pub fn allow_data(&mut self, len: usize) {
        self.data_area.allowed = len.min(DATA_CAPACITY);
        self.memory.word(self.outbox, Word::DataRoom).store(self.data_area.allowed as u32, Ordering::Relaxed);
    }

    /// Returns how many bytes [`Self::write_with_data`] takes now.
    pub fn data_room(&self) -> usize {
        if self.inbox == REQUESTS {
            return if self.data_area.to_answer > 0 { self.data_area.allowed } else { 0 };
        }
        (self.memory.word(self.inbox, Word::DataRoom).load(Ordering::Relaxed) as usize).min(DATA_CAPACITY)
    }

    /// Sends a frame, and the data for the empty blob at its end. The data must fit into [`Self::data_room`].
    ///
    /// # Errors
    ///
    /// As [`Self::write_all`].
    pub fn write_with_data<'s>(
        &mut self,
        socket: impl Fn() -> Option<&'s Stream>,
        frame: &[u8],
        data: &[u8],
    ) -> io::Result<()> {
        self.write(socket, [frame, &[]], data)
    }

    /// Returns the data that came with the last message. The client wipes it in the memory at once, the node when it
    /// answers. Data that fits into `destination` goes there, and the blob is empty.
    ///
    /// # Errors
    ///
    /// None in practice: the length was checked when the message came.
    pub fn take_data(&mut self, destination: Option<&Destination<'_>>) -> io::Result<Option<Blob>> {
        let len = std::mem::take(&mut self.data_area.unread);
        if len == 0 {
            return Ok(None);
        }
        if let Some(destination) = destination.filter(|destination| len <= destination.memory.len()) {
            self.memory.move_data(len, destination.memory)?;
            destination.filled.set(len);
            return Ok(Some(Blob::new()));
        }
        let data = self.memory.copy_data(len)?;
        if self.inbox == REQUESTS {
            self.data_area.to_answer = len.max(self.data_area.to_answer);
        } else {
            self.memory.wipe_data(0..len)?;
        }
        Ok(Some(data))
    }

    /// Records the length of the data that comes with a message. Returns false if the other end may not send so much.
    pub(super) fn expect_data(&mut self, len: usize) -> bool {
        let most = self.max_data();
        self.data_area.unread = if len <= most { len } else { 0 };
        len <= most
    }

    /// Returns how much of the data area can be in use. The node touches no more, since that would take
    /// memory.
    pub(super) fn max_data(&self) -> usize {
        if self.inbox == REQUESTS { self.data_area.allowed } else { DATA_CAPACITY }
    }

    /// Returns how much of the data area the node may wipe. After its answer, the data there is the client's
    /// to read.
    pub(super) fn unanswered_data(&self) -> usize {
        let is_unanswered = self.has_message() || self.data_area.unread > 0 || self.data_area.to_answer > 0;
        if is_unanswered { self.max_data() } else { 0 }
    }

    /// Writes the data for the next message, which may have none.
    pub(super) fn put_data(&mut self, data: &[u8]) -> io::Result<()> {
        if !data.is_empty() {
            self.memory.put_data(data)?;
        }
        self.memory.wipe_data(data.len()..std::mem::take(&mut self.data_area.to_answer))?;
        self.memory.word(self.outbox, Word::DataLen).store(data.len() as u32, Ordering::Relaxed);
        Ok(())
    }
}
