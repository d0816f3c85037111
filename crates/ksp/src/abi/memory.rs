//! Reads arguments from the caller's memory, and writes results to it.

use std::mem::MaybeUninit;

use windows_sys::core::PCWSTR;

use crate::error::{KspError, Result};

/// The maximum length of a string argument in UTF-16 code units. No valid argument is this long.
const MAX_STRING_LEN: usize = 1024;

/// Reads a null-terminated UTF-16 string, or returns `None` for a null pointer.
///
/// # Safety
///
/// `string` must be null, or readable up to and including its terminator.
pub(super) unsafe fn read_optional_string(string: PCWSTR) -> Result<Option<String>> {
    if string.is_null() {
        return Ok(None);
    }

    // SAFETY: the caller guarantees that the string is readable up to its terminator, and `take_while` reads
    // nothing after the terminator.
    let units = (0..=MAX_STRING_LEN).map(|index| unsafe { string.add(index).read_unaligned() });
    let units: Vec<u16> = units.take_while(|unit| *unit != 0).collect();
    if units.len() > MAX_STRING_LEN {
        return Err(KspError::InvalidParameter);
    }

    String::from_utf16(&units).map(Some).map_err(|_| KspError::InvalidParameter)
}

/// Reads a null-terminated UTF-16 string. A null pointer is an error.
///
/// # Safety
///
/// `string` must be null, or readable up to and including its terminator.
pub(super) unsafe fn read_string(string: PCWSTR) -> Result<String> {
    // SAFETY: the caller guarantees that `string` is null or terminated.
    unsafe { read_optional_string(string) }?.ok_or(KspError::InvalidParameter)
}

/// Borrows the caller's bytes. A null pointer is an error unless `len` is 0.
///
/// # Safety
///
/// `start` must be null, or point to `len` bytes that stay valid and unmodified for the lifetime `'a`.
pub(super) unsafe fn read_bytes<'a>(start: *const u8, len: u32) -> Result<&'a [u8]> {
    if len == 0 {
        return Ok(&[]);
    }
    if start.is_null() {
        return Err(KspError::InvalidParameter);
    }

    // SAFETY: `start` isn't null, so the caller guarantees that it points to `len` unmodified bytes.
    Ok(unsafe { std::slice::from_raw_parts(start, len as usize) })
}

/// Borrows the variable in which the caller expects a result. A null pointer is an error.
///
/// # Safety
///
/// `pointer` must be null, or aligned and valid for writes during the lifetime `'a`.
pub(super) unsafe fn out_param<'a, T>(pointer: *mut T) -> Result<&'a mut MaybeUninit<T>> {
    // SAFETY: the caller guarantees that `pointer` is null or writable, and `MaybeUninit` allows the variable
    // to be uninitialized.
    unsafe { pointer.cast::<MaybeUninit<T>>().as_mut() }.ok_or(KspError::InvalidParameter)
}

/// Encodes a string as null-terminated UTF-16.
pub(super) fn wide(string: &str) -> Vec<u16> {
    string.encode_utf16().chain([0]).collect()
}

/// The caller's buffer for a result of variable length. A caller that passes a null buffer only queries the
/// result's length.
pub(super) struct Output<'a> {
    start: *mut u8,
    capacity: u32,
    len: &'a mut MaybeUninit<u32>,
}

impl Output<'_> {
    /// Wraps a buffer, and the variable that receives the result's length. Fails if `len` is null.
    ///
    /// # Safety
    ///
    /// As long as the returned value exists, `start` must be null or valid for writes of `capacity` bytes,
    /// and `len` must be null or valid for writes.
    pub(super) unsafe fn new(start: *mut u8, capacity: u32, len: *mut u32) -> Result<Self> {
        // SAFETY: the caller guarantees that `len` is null or writable.
        Ok(Self { start, capacity, len: unsafe { out_param(len) }? })
    }

    /// Returns whether the caller only wants the result's length.
    pub(super) fn is_length_query(&self) -> bool {
        self.start.is_null()
    }

    /// Reports the result's length to the caller. Fails if the caller has passed a buffer that is too small.
    pub(super) fn report_len(&mut self, len: u32) -> Result<()> {
        self.len.write(len);

        if !self.is_length_query() && len > self.capacity {
            return Err(KspError::BufferTooSmall);
        }
        Ok(())
    }

    /// Reports the result's length, and copies the result if the caller has passed a buffer.
    pub(super) fn write(mut self, result: &[u8]) -> Result<()> {
        let len = u32::try_from(result.len()).map_err(|_| KspError::InternalError)?;

        self.report_len(len)?;
        if !self.is_length_query() {
            // SAFETY: `start` isn't null, so `Output::new` requires that it's writable for `capacity` bytes.
            // `report_len` has checked that the result fits. `result` is the provider's own memory, so the
            // two don't overlap.
            unsafe { self.start.copy_from_nonoverlapping(result.as_ptr(), result.len()) };
        }
        Ok(())
    }
}
