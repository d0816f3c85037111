//! The storage behind the frame reader's buffer.

use std::io;
use std::ops::{Deref, DerefMut};

use memmap2::MmapMut;
use strongroom_model::wipe;

/// The minimum size in bytes for which a buffer gets its own memory mapping.
const MIN_MAPPED_LEN: usize = 256 * 1024;

/// A zero-initialized byte buffer.
///
/// A large buffer is an anonymous mapping. It consumes memory only for pages that have been written, and
/// dropping it returns those pages to the operating system immediately. With a heap buffer, the allocator
/// would retain much of that memory in a process with many threads.
pub(super) enum Buffer {
    Heap(Vec<u8>),
    Mapped(MmapMut),
}

impl Buffer {
    /// Creates a buffer on the heap or in its own mapping, depending on `len`.
    ///
    /// # Errors
    ///
    /// Returns the errors of `mmap(2)`, such as `OutOfMemory`.
    pub(super) fn zeroed(len: usize) -> io::Result<Self> {
        if len < MIN_MAPPED_LEN { Ok(Self::on_heap(len)) } else { MmapMut::map_anon(len).map(Self::Mapped) }
    }

    pub(super) fn on_heap(len: usize) -> Self {
        Self::Heap(vec![0; len])
    }

    /// Wipes the buffer, of which only the first `touched_len` bytes have ever been written. The rest of a
    /// mapped buffer is skipped, because wiping it would allocate its pages.
    pub(super) fn wipe(&mut self, touched_len: usize) {
        match self {
            Self::Heap(bytes) => wipe(bytes),
            Self::Mapped(bytes) => wipe(&mut bytes[..touched_len]),
        }
    }
}

impl Deref for Buffer {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        match self {
            Self::Heap(bytes) => bytes,
            Self::Mapped(bytes) => bytes,
        }
    }
}

impl DerefMut for Buffer {
    fn deref_mut(&mut self) -> &mut [u8] {
        match self {
            Self::Heap(bytes) => bytes,
            Self::Mapped(bytes) => bytes,
        }
    }
}

impl Default for Buffer {
    fn default() -> Self {
        Self::on_heap(0)
    }
}
