//! Reads and writes the caller's memory. Each pointer must be null, or valid for its length during the call.

use std::mem::MaybeUninit;

use windows_sys::core::PCWSTR;

use crate::error::{KspError, Result};

/// The most units of UTF-16 in a text. No valid argument is that long.
const MAX_TEXT: usize = 1024;

/// Reads a text that ends with NUL, or returns `None` for null.
pub(super) unsafe fn optional_text(text: PCWSTR) -> Result<Option<String>> {
    if text.is_null() {
        return Ok(None);
    }
    // SAFETY: the text is readable up to its NUL, where the iterator stops.
    let units = (0..=MAX_TEXT).map(|at| unsafe { text.add(at).read_unaligned() });
    let units: Vec<u16> = units.take_while(|unit| *unit != 0).collect();
    String::from_utf16(&units)
        .ok()
        .filter(|_| units.len() <= MAX_TEXT)
        .map(Some)
        .ok_or(KspError::InvalidParameter)
}

/// Reads a text that ends with NUL.
pub(super) unsafe fn text(text: PCWSTR) -> Result<String> {
    // SAFETY: the caller has the same condition.
    unsafe { optional_text(text) }?.ok_or(KspError::InvalidParameter)
}

/// Returns the caller's bytes.
pub(super) unsafe fn bytes<'a>(start: *const u8, len: u32) -> Result<&'a [u8]> {
    match len {
        0 => Ok(&[]),
        _ if start.is_null() => Err(KspError::InvalidParameter),
        // SAFETY: the pointer isn't null, so it has this many bytes.
        _ => Ok(unsafe { std::slice::from_raw_parts(start, len as usize) }),
    }
}

/// Returns the caller's variable for a result.
pub(super) unsafe fn variable<'a, T>(pointer: *mut T) -> Result<&'a mut MaybeUninit<T>> {
    // SAFETY: the pointer is null or valid, and its target needn't be initialized.
    unsafe { pointer.cast::<MaybeUninit<T>>().as_mut() }.ok_or(KspError::InvalidParameter)
}

/// Encodes a text for Windows.
pub(super) fn wide(text: &str) -> Vec<u16> {
    text.encode_utf16().chain([0]).collect()
}

/// The caller's buffer for a result. Without a buffer, the caller only asks for the length.
pub(super) struct Output<'a> {
    start: *mut u8,
    capacity: u32,
    len: &'a mut MaybeUninit<u32>,
}

impl Output<'_> {
    pub(super) unsafe fn new(start: *mut u8, capacity: u32, len: *mut u32) -> Result<Self> {
        // SAFETY: the caller has the same condition.
        Ok(Self { start, capacity, len: unsafe { variable(len) }? })
    }

    /// Tells the caller the length of the result, and returns whether the caller wants the result, too.
    pub(super) fn reserve(&mut self, len: u32) -> Result<bool> {
        self.len.write(len);
        match self.start.is_null() {
            true => Ok(false),
            false if len <= self.capacity => Ok(true),
            false => Err(KspError::BufferTooSmall),
        }
    }

    pub(super) fn write(mut self, result: &[u8]) -> Result<()> {
        if self.reserve(u32::try_from(result.len()).map_err(|_| KspError::InternalError)?)? {
            // SAFETY: `reserve` has checked that the buffer exists and is long enough. The result is our own
            // memory.
            unsafe { self.start.copy_from_nonoverlapping(result.as_ptr(), result.len()) };
        }
        Ok(())
    }
}
