//! The layout of the shared memory: two buffers, each with its control words, then the data area.

use std::fs::File;
use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use strongroom_model::Blob;
use strongroom_model::algorithm_sizes::AES_BLOCK;
use strongroom_os::shared_memory;
use vm_memory::{FileOffset, MmapRegion, VolatileMemory, VolatileSlice, WriteVolatile};

/// The size of a buffer with its control words.
const BUFFER: usize = 64 * 1024;
/// The offset of the message in its buffer. The control words are before it; those of each end have their own cache lines.
const MESSAGE: usize = 256;
/// The offset of the data area.
const DATA: usize = 2 * BUFFER;
/// The size of the memory. Only the pages that were used take memory.
const SIZE: usize = DATA + DATA_CAPACITY;
/// Overwrites what was read. Reading and wiping take turns in pieces of this size, so that their cache misses overlap.
static ZEROS: [u8; 1024] = [0; 1024];

/// The longest message that fits into the shared memory, in bytes.
pub const CAPACITY: usize = BUFFER - MESSAGE;
/// The size of the data area, in bytes: the longest part that the module sends, and what a cipher adds to it.
pub const DATA_CAPACITY: usize = 4 * 1024 * 1024 + BUFFER;

/// The control words of a buffer; the values are their offsets.
#[derive(Clone, Copy)]
pub(super) enum Word {
    /// The number of messages so far. The writer sets it.
    Posted = 0,
    /// The length of the last message, and whether its content comes through the socket. The writer sets it.
    Len = 4,
    /// 1 if the writer waits until the buffer is free. The writer sets it.
    WantsRoom = 8,
    /// The [`WakePolicy`](super::WakePolicy). The writer sets it.
    WakePolicy = 12,
    /// The length of the last message's data in the data area. The writer sets it.
    DataLen = 16,
    /// How much of the data area the client may use. The node sets it in its own buffer.
    DataRoom = 20,
    /// The reader's state: awake, or where it sleeps. The reader sets it. A writer that wakes it resets it.
    Reader = 128,
    /// The number of messages that the reader has begun to read. The reader sets it.
    Taken = 132,
    /// The number of messages that it has read completely. The reader sets it.
    Freed = 136,
    /// 1 if the reader will never read again. The reader sets it.
    Abandoned = 140,
}

/// One of the two buffers; the value is its offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct BufferOffset(usize);

/// The client writes to this one.
pub(super) const REQUESTS: BufferOffset = BufferOffset(0);
/// The node writes to this one.
pub(super) const ANSWERS: BufferOffset = BufferOffset(BUFFER);

/// The mapped memory.
#[derive(Debug)]
pub(super) struct Memory {
    region: MmapRegion<()>,
    file: Arc<File>,
}

impl Memory {
    /// Creates memory whose size can't change.
    pub(super) fn create() -> io::Result<Self> {
        Self::open(shared_memory::create(SIZE)?)
    }

    /// Maps memory that the other end has created.
    pub(super) fn open(file: File) -> io::Result<Self> {
        let file = Arc::new(file);
        let region = MmapRegion::from_file(FileOffset::from_arc(Arc::clone(&file), 0), SIZE);
        Ok(Self { region: region.map_err(io::Error::other)?, file })
    }

    pub(super) fn file(&self) -> &File {
        &self.file
    }

    pub(super) fn word(&self, of: BufferOffset, word: Word) -> &AtomicU32 {
        self.region
            .get_atomic_ref(of.0 + word as usize)
            .expect("control words are aligned, and within the memory")
    }

    /// Writes a message of at most [`CAPACITY`] bytes, which consists of two parts.
    pub(super) fn put(&self, to: BufferOffset, [first, second]: [&[u8]; 2]) -> io::Result<()> {
        self.slice(to.0 + MESSAGE, first.len())?.copy_from(first);
        if !second.is_empty() {
            self.slice(to.0 + MESSAGE + first.len(), second.len())?.copy_from(second);
        }
        Ok(())
    }

    /// Reads a part of a message, as long as the buffer, and wipes it.
    pub(super) fn take(&self, from: BufferOffset, part: Range<usize>, buffer: &mut [u8]) -> io::Result<()> {
        for (at, piece) in part.step_by(ZEROS.len()).zip(buffer.chunks_mut(ZEROS.len())) {
            let slice = self.slice(from.0 + MESSAGE + at, piece.len())?;
            slice.copy_to(piece);
            // Copies as many bytes as the shorter of both has.
            slice.copy_from(&ZEROS);
        }
        Ok(())
    }

    /// Writes at most [`DATA_CAPACITY`] bytes to the data area.
    pub(super) fn put_data(&self, data: &[u8]) -> io::Result<()> {
        self.slice(DATA, data.len())?.copy_from(data);
        Ok(())
    }

    /// Returns a copy of the beginning of the data area, with room for a cipher to append its tag.
    pub(super) fn copy_data(&self, len: usize) -> io::Result<Blob> {
        let mut data = Vec::with_capacity(len + AES_BLOCK);
        data.write_all_volatile(&self.slice(DATA, len)?).map_err(io::Error::other)?;
        Ok(Blob::from(data))
    }

    /// Moves the beginning of the data area to other memory, and wipes it.
    pub(super) fn move_data(&self, len: usize, to: VolatileSlice<'_>) -> io::Result<()> {
        for at in (0..len).step_by(ZEROS.len()) {
            let piece = self.slice(DATA + at, ZEROS.len().min(len - at))?;
            piece.copy_to_volatile_slice(to.offset(at).map_err(io::Error::other)?);
            piece.copy_from(&ZEROS);
        }
        Ok(())
    }

    /// Wipes a part of the data area.
    pub(super) fn wipe_data(&self, part: Range<usize>) -> io::Result<()> {
        self.wipe(DATA + part.start..DATA + part.end)
    }

    /// Wipes the last message of a buffer, and its data. The lengths may come from a hostile writer.
    pub(super) fn wipe_message(&self, of: BufferOffset, max_data: usize) {
        let [len, data_len] =
            [Word::Len, Word::DataLen].map(|word| self.word(of, word).load(Ordering::Acquire) as usize);
        // A longer message isn't in the buffer.
        let len = if len <= CAPACITY { len } else { 0 };
        // Both parts are within the memory.
        let _ = self.wipe(of.0 + MESSAGE..of.0 + MESSAGE + len);
        let _ = self.wipe_data(0..data_len.min(max_data));
    }

    fn wipe(&self, part: Range<usize>) -> io::Result<()> {
        for at in part.clone().step_by(ZEROS.len()) {
            self.slice(at, ZEROS.len().min(part.end - at))?.copy_from(&ZEROS);
        }
        Ok(())
    }

    fn slice(&self, at: usize, len: usize) -> io::Result<VolatileSlice<'_>> {
        self.region.get_slice(at, len).map_err(io::Error::other)
    }
}

#[cfg(test)]
mod tests {
    use super::Word::*;
    use super::*;

    #[test]
    fn layout_is_that_of_released_libraries() {
        assert_eq!((ANSWERS.0, MESSAGE, DATA, SIZE), (0x1_0000, 0x100, 0x2_0000, 0x43_0000));
        let words = [Posted, Len, WantsRoom, WakePolicy, DataLen, DataRoom, Reader, Taken, Freed];
        assert_eq!(words.map(|word| word as usize), [0, 4, 8, 12, 16, 20, 128, 132, 136]);
    }
}
