//! The layout of the memory that a client and a node share:
//!
//! ```text
//! | request buffer          | reply buffer            | data area                  |
//! | control words | message | control words | message | one message's long payload |
//! ```

use std::fs::File;
use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use strongroom_model::Blob;
use strongroom_model::algorithm_sizes::AES_BLOCK;
use strongroom_os::shared_memory;
use vm_memory::{FileOffset, MmapRegion, VolatileMemory, VolatileSlice, WriteVolatile};

/// The size of one direction's buffer, including its control words.
const BUFFER_SIZE: usize = 64 * 1024;
/// The offset of the message within its buffer. The control words come before the message, with the writer's
/// and the reader's words on separate cache lines.
const MESSAGE_OFFSET: usize = 256;
/// The offset of the data area, which follows the two buffers.
const DATA_OFFSET: usize = 2 * BUFFER_SIZE;
/// The total size of the mapping. Only pages that have been touched consume memory.
const TOTAL_SIZE: usize = DATA_OFFSET + DATA_CAPACITY;
/// The source of zeros for wiping. Copying and wiping alternate in chunks of this size, so that the CPU can
/// overlap their cache misses.
static ZEROS: [u8; 1024] = [0; 1024];

/// The maximum length of a message in the shared memory, in bytes.
pub const CAPACITY: usize = BUFFER_SIZE - MESSAGE_OFFSET;
/// The size of the data area, in bytes. It holds the longest payload that the module sends in one request,
/// plus the bytes that a cipher adds.
pub const DATA_CAPACITY: usize = 4 * 1024 * 1024 + BUFFER_SIZE;

/// The 32-bit control words of a buffer. Each discriminant is the word's byte offset in the buffer.
#[derive(Clone, Copy)]
pub(super) enum Word {
    /// The number of messages that the writer has sent.
    Posted = 0,
    /// The length of the last message, with a flag if its content goes through the socket. Set by the writer.
    Len = 4,
    /// Set to 1 by the writer while it waits for the reader to free the buffer.
    WriterWaiting = 8,
    /// The writer's [`WakePolicy`](super::WakePolicy).
    WakePolicy = 12,
    /// The length of the last message's payload in the data area. Set by the writer.
    DataLen = 16,
    /// The number of bytes of the data area that the client may use. Set by the node, in the reply buffer.
    DataLimit = 20,
    /// Whether the reader is awake, sleeps on the futex, or sleeps on the socket. Set by the reader, and
    /// reset by a writer that wakes the reader through the socket.
    Reader = 128,
    /// The number of messages that the reader has started to read.
    Taken = 132,
    /// The number of messages that the reader has finished reading from the buffer.
    Freed = 136,
    /// Set to 1 by the reader when it will never read again.
    Abandoned = 140,
}

/// Identifies one of the two buffers by its offset in the shared memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct BufferOffset(usize);

/// The buffer that the client writes and the node reads.
pub(super) const REQUESTS: BufferOffset = BufferOffset(0);
/// The buffer that the node writes and the client reads.
pub(super) const REPLIES: BufferOffset = BufferOffset(BUFFER_SIZE);

/// A mapping of the shared memory, with bounds-checked access to its parts.
#[derive(Debug)]
pub(super) struct Memory {
    region: MmapRegion<()>,
    file: Arc<File>,
}

impl Memory {
    /// Creates and maps shared memory that is sealed against resizing.
    pub(super) fn create() -> io::Result<Self> {
        Self::open(shared_memory::create(TOTAL_SIZE)?)
    }

    /// Maps an existing shared memory file.
    pub(super) fn open(file: File) -> io::Result<Self> {
        let file = Arc::new(file);
        let region = MmapRegion::from_file(FileOffset::from_arc(Arc::clone(&file), 0), TOTAL_SIZE);
        Ok(Self { region: region.map_err(io::Error::other)?, file })
    }

    pub(super) fn file(&self) -> &File {
        &self.file
    }

    /// Returns a control word of a buffer.
    pub(super) fn word(&self, buffer: BufferOffset, word: Word) -> &AtomicU32 {
        self.region
            .get_atomic_ref(buffer.0 + word as usize)
            .expect("control words are aligned, and within the memory")
    }

    /// Writes the concatenation of two slices as the buffer's message. The total length must not exceed
    /// [`CAPACITY`].
    pub(super) fn put(&self, buffer: BufferOffset, [first, second]: [&[u8]; 2]) -> io::Result<()> {
        let start = buffer.0 + MESSAGE_OFFSET;
        self.slice(start, first.len())?.copy_from(first);
        if !second.is_empty() {
            self.slice(start + first.len(), second.len())?.copy_from(second);
        }
        Ok(())
    }

    /// Copies a range of the buffer's message to `out`, which must have the same length, and wipes the range.
    pub(super) fn take(&self, buffer: BufferOffset, range: Range<usize>, out: &mut [u8]) -> io::Result<()> {
        for (offset, chunk) in range.step_by(ZEROS.len()).zip(out.chunks_mut(ZEROS.len())) {
            let source = self.slice(buffer.0 + MESSAGE_OFFSET + offset, chunk.len())?;
            source.copy_to(chunk);
            // `copy_from` stops at the end of the shorter slice, so a short last chunk is safe.
            source.copy_from(&ZEROS);
        }
        Ok(())
    }

    /// Writes at most [`DATA_CAPACITY`] bytes to the data area.
    pub(super) fn put_data(&self, data: &[u8]) -> io::Result<()> {
        self.slice(DATA_OFFSET, data.len())?.copy_from(data);
        Ok(())
    }

    /// Copies the first `len` bytes of the data area. The copy has spare capacity for a cipher to append its
    /// tag.
    pub(super) fn copy_data(&self, len: usize) -> io::Result<Blob> {
        let mut data = Vec::with_capacity(len + AES_BLOCK);
        data.write_all_volatile(&self.slice(DATA_OFFSET, len)?).map_err(io::Error::other)?;
        Ok(Blob::from(data))
    }

    /// Copies the first `len` bytes of the data area to `out`, and wipes them in the data area.
    pub(super) fn move_data(&self, len: usize, out: VolatileSlice<'_>) -> io::Result<()> {
        for offset in (0..len).step_by(ZEROS.len()) {
            let source = self.slice(DATA_OFFSET + offset, ZEROS.len().min(len - offset))?;
            source.copy_to_volatile_slice(out.offset(offset).map_err(io::Error::other)?);
            source.copy_from(&ZEROS);
        }
        Ok(())
    }

    /// Wipes a range of the data area.
    pub(super) fn wipe_data(&self, range: Range<usize>) -> io::Result<()> {
        self.wipe(DATA_OFFSET + range.start..DATA_OFFSET + range.end)
    }

    /// Wipes the buffer's last message, and up to `max_data_len` bytes of the message's payload.
    pub(super) fn wipe_message(&self, buffer: BufferOffset, max_data_len: usize) {
        let len = self.word(buffer, Word::Len).load(Ordering::Acquire) as usize;
        let data_len = self.word(buffer, Word::DataLen).load(Ordering::Acquire) as usize;

        // The lengths may come from a hostile writer, so both are bounded. A message longer than `CAPACITY`
        // went through the socket, and left nothing in the buffer.
        let len = if len <= CAPACITY { len } else { 0 };
        let data_len = data_len.min(max_data_len);

        // Wiping can't fail, because both ranges are within the mapping.
        let start = buffer.0 + MESSAGE_OFFSET;
        let _ = self.wipe(start..start + len);
        let _ = self.wipe_data(0..data_len);
    }

    fn wipe(&self, range: Range<usize>) -> io::Result<()> {
        for offset in range.clone().step_by(ZEROS.len()) {
            self.slice(offset, ZEROS.len().min(range.end - offset))?.copy_from(&ZEROS);
        }
        Ok(())
    }

    fn slice(&self, offset: usize, len: usize) -> io::Result<VolatileSlice<'_>> {
        self.region.get_slice(offset, len).map_err(io::Error::other)
    }
}

#[cfg(test)]
mod tests {
    use super::Word::*;
    use super::*;

    #[test]
    fn layout_is_that_of_released_libraries() {
        assert_eq!(
            (REPLIES.0, MESSAGE_OFFSET, DATA_OFFSET, TOTAL_SIZE),
            (0x1_0000, 0x100, 0x2_0000, 0x43_0000)
        );
        let words = [Posted, Len, WriterWaiting, WakePolicy, DataLen, DataLimit, Reader, Taken, Freed];
        assert_eq!(words.map(|word| word as usize), [0, 4, 8, 12, 16, 20, 128, 132, 136]);
    }
}
