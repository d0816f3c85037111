//! The buffers that `EnumAlgorithms` and `EnumKeys` return, and that the caller releases with `FreeBuffer`.

use std::collections::{BTreeMap, VecDeque};
use std::ffi::c_void;
use std::sync::{Mutex, MutexGuard, PoisonError};

use windows_sys::core::{HRESULT, PWSTR};

use super::guard;
use super::memory::wide;
use crate::algorithm::Algorithm;
use crate::error::{KspError, Result};

/// The buffers that callers haven't freed yet, by the address that the caller received.
static BUFFERS: Mutex<BTreeMap<usize, Buffer>> = Mutex::new(BTreeMap::new());

/// The allocations behind one address that a caller has received.
#[derive(Default)]
struct Buffer {
    /// The memory that the caller sees. Its elements are `u64` so that it's aligned for any of the
    /// structures.
    words: Vec<u64>,
    /// The strings that the structures point to.
    strings: StringPool,
    /// The keys that remain to be returned, if the buffer is the enumeration state of `EnumKeys`.
    keys: Option<VecDeque<(String, Algorithm)>>,
}

/// UTF-16 strings that stay at their addresses until their buffer is freed.
#[derive(Default)]
pub(super) struct StringPool(Vec<Vec<u16>>);

impl StringPool {
    /// Adds a null-terminated copy of a string, and returns the copy's address.
    pub(super) fn add(&mut self, string: &str) -> PWSTR {
        let mut encoded = wide(string);
        let start = encoded.as_mut_ptr();
        self.0.push(encoded);
        start
    }
}

/// Allocates a buffer with the structures that `build` returns, and returns the address of the first
/// structure.
pub(super) fn allocate_array<T: Copy>(build: impl FnOnce(&mut StringPool) -> Vec<T>) -> *mut T {
    const { assert!(align_of::<T>() <= align_of::<u64>()) };

    let mut buffer = Buffer::default();
    let structures = build(&mut buffer.strings);

    // Even an empty buffer needs a unique address, because the address is its key in `BUFFERS`.
    let word_count = size_of_val(&structures[..]).div_ceil(size_of::<u64>()).max(1);
    buffer.words = vec![0; word_count];
    let start = buffer.words.as_mut_ptr().cast::<T>();
    // SAFETY: `buffer.words` is a new allocation that is large enough for `structures`, and the assertion
    // above ensures that it's aligned for `T`.
    unsafe { start.copy_from_nonoverlapping(structures.as_ptr(), structures.len()) };

    buffers().insert(start.addr(), buffer);
    start
}

/// Starts an enumeration of `keys`, and returns the opaque state that the caller passes back to `EnumKeys`.
pub(super) fn start_enumeration(keys: Vec<(String, Algorithm)>) -> *mut c_void {
    // The word is never read. It only gives the state a unique address, which is its key in `BUFFERS`.
    let mut buffer = Buffer { words: vec![0], keys: Some(keys.into()), ..Buffer::default() };
    let start = buffer.words.as_mut_ptr();
    buffers().insert(start.addr(), buffer);
    start.cast()
}

/// Removes and returns the next key of an enumeration.
pub(super) fn next_key(state: *mut c_void) -> Result<(String, Algorithm)> {
    let mut buffers = buffers();
    let keys = buffers.get_mut(&state.addr()).and_then(|buffer| buffer.keys.as_mut());
    keys.ok_or(KspError::InvalidParameter)?.pop_front().ok_or(KspError::NoMoreItems)
}

/// Implements `NCryptFreeBuffer`. Freeing a null pointer succeeds.
pub(super) extern "system" fn free(buffer: *mut c_void) -> HRESULT {
    guard("FreeBuffer", || match buffers().remove(&buffer.addr()) {
        None if !buffer.is_null() => Err(KspError::InvalidParameter),
        _ => Ok(()),
    })
}

fn buffers() -> MutexGuard<'static, BTreeMap<usize, Buffer>> {
    BUFFERS.lock().unwrap_or_else(PoisonError::into_inner)
}
