//! The memory that callers get from enumerations, and return by `FreeBuffer`.

use std::collections::{BTreeMap, VecDeque};
use std::ffi::c_void;
use std::sync::{Mutex, MutexGuard, PoisonError};

use windows_sys::core::{HRESULT, PWSTR};

use super::guard;
use super::memory::wide;
use crate::algorithm::Algorithm;
use crate::error::{KspError, Result};

/// The buffers by their addresses.
static BUFFERS: Mutex<BTreeMap<usize, Buffer>> = Mutex::new(BTreeMap::new());

#[derive(Default)]
struct Buffer {
    /// The structures, in words for their alignment.
    words: Vec<u64>,
    /// The texts that the structures point to.
    texts: Texts,
    /// The remaining keys, if the buffer is the state of `EnumKeys`.
    keys: Option<VecDeque<(String, Algorithm)>>,
}

/// Texts that live as long as their buffer.
#[derive(Default)]
pub(super) struct Texts(Vec<Vec<u16>>);

impl Texts {
    pub(super) fn add(&mut self, text: &str) -> PWSTR {
        let mut text = wide(text);
        let start = text.as_mut_ptr();
        self.0.push(text);
        start
    }
}

/// Returns a buffer with an array of structures.
pub(super) fn of_structures<T: Copy>(make: impl FnOnce(&mut Texts) -> Vec<T>) -> *mut T {
    const { assert!(align_of::<T>() <= align_of::<u64>()) };
    let mut buffer = Buffer::default();
    let structures = make(&mut buffer.texts);
    // Even an empty buffer needs an address of its own.
    buffer.words = vec![0; size_of_val(&structures[..]).div_ceil(size_of::<u64>()).max(1)];
    let start = buffer.words.as_mut_ptr().cast::<T>();
    // SAFETY: the words are new, aligned for `T`, and at least as long as the structures.
    unsafe { start.copy_from_nonoverlapping(structures.as_ptr(), structures.len()) };
    buffers().insert(start.addr(), buffer);
    start
}

/// Returns the state of a new enumeration of keys.
pub(super) fn of_keys(keys: Vec<(String, Algorithm)>) -> *mut c_void {
    let mut buffer = Buffer { words: vec![0], keys: Some(keys.into()), ..Buffer::default() };
    let start = buffer.words.as_mut_ptr();
    buffers().insert(start.addr(), buffer);
    start.cast()
}

/// Takes the next key of an enumeration.
pub(super) fn next_key(state: *mut c_void) -> Result<(String, Algorithm)> {
    let mut buffers = buffers();
    let keys = buffers.get_mut(&state.addr()).and_then(|buffer| buffer.keys.as_mut());
    keys.ok_or(KspError::InvalidParameter)?.pop_front().ok_or(KspError::NoMoreItems)
}

pub(super) extern "system" fn free(buffer: *mut c_void) -> HRESULT {
    guard("FreeBuffer", || match buffers().remove(&buffer.addr()) {
        None if !buffer.is_null() => Err(KspError::InvalidParameter),
        _ => Ok(()),
    })
}

fn buffers() -> MutexGuard<'static, BTreeMap<usize, Buffer>> {
    BUFFERS.lock().unwrap_or_else(PoisonError::into_inner)
}
