//! Safe wrappers for output to the application's memory: buffers, structures and lists.
//!
//! The constructors are `unsafe`, and a wrapper is safe to write through once it's constructed. The
//! application's pointers may be misaligned.

use cryptoki_sys::{CK_BYTE, CK_ULONG};
use strongroom_model::{Blob, Result, ReturnCode};
use strongroom_wire::{DATA_CAPACITY, Destination, VolatileSlice};

use super::input::{IMPOSSIBLE_LEN, IMPOSSIBLE_LEN_MESSAGE, InBytes, bad_arguments};
use super::{narrow, to_usize};

/// An output buffer with a pointer to its length.
///
/// PKCS#11 3.2, section 5.2, lets the application call a function twice: first with a NULL buffer to query
/// the output's length, then with a buffer of that length.
pub(crate) struct OutBytes {
    start: *mut CK_BYTE,
    len: *mut CK_ULONG,
}

/// The outcome of [`OutBytes::negotiate_len`].
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Negotiation {
    /// The buffer is large enough, so the caller can produce the output.
    BufferFits,
    /// The application has only queried the length. The caller must return without producing output.
    LengthQuery,
}

impl Negotiation {
    pub(crate) fn is_length_query(self) -> bool {
        self == Self::LengthQuery
    }
}

impl OutBytes {
    /// Wraps the pointers from the application.
    ///
    /// # Safety
    ///
    /// `len` must be null, or be readable and writable. Unless `start` is null, it must point to `*len`
    /// writable bytes.
    pub(crate) const unsafe fn new(start: *mut CK_BYTE, len: *mut CK_ULONG) -> Self {
        Self { start, len }
    }

    /// Returns whether the application only queries the output's length.
    ///
    /// # Errors
    ///
    /// `CKR_ARGUMENTS_BAD` if the pointer to the length is null.
    pub(crate) fn is_length_query(&self) -> Result<bool> {
        Ok(self.capacity()?.is_none())
    }

    pub(crate) fn has_null_len(&self) -> bool {
        self.len.is_null()
    }

    /// Fails with `CKR_ARGUMENTS_BAD` if the pointer to the length is null.
    pub(crate) fn check_len_not_null(&self) -> Result<()> {
        if self.has_null_len() {
            return Err(bad_arguments("the pointer to the output's length is NULL"));
        }
        Ok(())
    }

    /// Returns the size of the buffer in bytes, or `None` if the application only queries the length.
    ///
    /// # Errors
    ///
    /// `CKR_ARGUMENTS_BAD` if the pointer to the length is null.
    pub(crate) fn capacity(&self) -> Result<Option<CK_ULONG>> {
        self.check_len_not_null()?;
        if self.start.is_null() {
            return Ok(None);
        }

        // SAFETY: `len` isn't null, so `OutBytes::new` requires it to be readable.
        Ok(Some(unsafe { self.len.read_unaligned() }))
    }

    /// Checks that the buffer can hold `needed` bytes. For a length query, writes that length instead.
    ///
    /// # Errors
    ///
    /// `CKR_BUFFER_TOO_SMALL`, after writing the needed length. `CKR_ARGUMENTS_BAD` if the pointer to the
    /// length is null.
    pub(crate) fn negotiate_len(&self, needed: usize) -> Result<Negotiation> {
        let (reported_len, result) = match self.capacity()? {
            Some(capacity) if to_usize(capacity) >= needed => return Ok(Negotiation::BufferFits),
            Some(_) => (needed, Err(ReturnCode::BUFFER_TOO_SMALL.into())),
            // Report at least 1 byte. Given a length of 0, some bindings would pass NULL again and loop
            // forever. The standard allows reporting a length that is larger than the output.
            None => (needed.max(1), Ok(Negotiation::LengthQuery)),
        };

        let reported_len = narrow(reported_len)?;
        // SAFETY: `capacity` has checked that `len` isn't null, so `OutBytes::new` requires it to be
        // writable.
        unsafe { self.len.write_unaligned(reported_len) };
        result
    }

    /// Returns the buffer as a [`Destination`]. The cluster's client can write a response's data directly to
    /// a destination, which saves a copy.
    ///
    /// Returns `None` if there is no buffer, or if the buffer overlaps `input`, which the module may need
    /// again.
    ///
    /// # Errors
    ///
    /// `CKR_ARGUMENTS_BAD` if the pointer to the length is null.
    pub(crate) fn destination(&self, input: &[u8]) -> Result<Option<Destination<'_>>> {
        let Some(capacity) = self.capacity()? else { return Ok(None) };
        // An application may claim a capacity that is larger than any real buffer, so the length is capped at
        // the size of a connection's data area.
        let len = to_usize(capacity).min(DATA_CAPACITY);

        let start = self.start.addr();
        let input = input.as_ptr_range();
        let overlaps_input = start < input.end.addr() && input.start.addr() < start.saturating_add(len);
        if overlaps_input {
            return Ok(None);
        }

        // SAFETY: `OutBytes::new` requires `capacity` writable bytes at `start`, and `len` is at most that.
        // No reference aliases those bytes, because they don't overlap `input`.
        Ok(Some(Destination::new(unsafe { VolatileSlice::new(self.start, len) })))
    }

    /// If the client has filled the [`Self::destination`], writes the output's length and returns true.
    /// Returns false if the client has left the destination unused, and has put the output in the response.
    pub(crate) fn put_len_if_filled(&self, destination: &Destination<'_>) -> bool {
        if destination.filled() == 0 || self.has_null_len() {
            return false;
        }

        let filled = narrow(destination.filled()).expect("a destination is at most as long as its buffer");
        // SAFETY: `len` isn't null, so `OutBytes::new` requires it to be writable.
        unsafe { self.len.write_unaligned(filled) };
        true
    }

    /// Writes the output and its length. For a length query, writes only the length.
    ///
    /// # Errors
    ///
    /// `CKR_BUFFER_TOO_SMALL` or `CKR_ARGUMENTS_BAD`; see [`Self::negotiate_len`].
    pub(crate) fn fill(&self, bytes: &[u8]) -> Result<()> {
        if self.negotiate_len(bytes.len())?.is_length_query() {
            return Ok(());
        }

        let len = narrow(bytes.len())?;
        // SAFETY: `negotiate_len` has checked that neither pointer is null and that the bytes fit, so
        // `OutBytes::new` requires both to be writable. `copy` allows the buffer to overlap `bytes`.
        unsafe {
            std::ptr::copy(bytes.as_ptr(), self.start, bytes.len());
            self.len.write_unaligned(len);
        }
        Ok(())
    }
}

/// A pointer to the application's memory for one or more output values. It may be null or misaligned.
pub(crate) struct OutPtr<T>(*mut T);

impl<T: Copy> OutPtr<T> {
    /// Wraps a pointer from the application.
    ///
    /// # Safety
    ///
    /// `pointer` must be null, or be writable for one `T`. If [`Self::put_all`] is used, it must be writable
    /// for as many values as are passed to that method.
    pub(crate) const unsafe fn new(pointer: *mut T) -> Self {
        Self(pointer)
    }

    /// Rejects a null pointer. Call this before doing anything that can't be undone, such as creating an
    /// object.
    ///
    /// # Errors
    ///
    /// `CKR_ARGUMENTS_BAD` for a null pointer.
    pub(crate) fn check_not_null(&self) -> Result<()> {
        if self.0.is_null() {
            return Err(bad_arguments("the pointer to the result is NULL"));
        }
        Ok(())
    }

    pub(crate) fn is_null(&self) -> bool {
        self.0.is_null()
    }

    /// Writes one value to the application's memory.
    ///
    /// # Errors
    ///
    /// `CKR_ARGUMENTS_BAD` for a null pointer.
    pub(crate) fn put(&self, value: T) -> Result<()> {
        self.put_all(std::slice::from_ref(&value))
    }

    /// Writes consecutive values to the application's memory.
    ///
    /// # Errors
    ///
    /// `CKR_ARGUMENTS_BAD` for a null pointer.
    pub(crate) fn put_all(&self, values: &[T]) -> Result<()> {
        self.check_not_null()?;
        // SAFETY: The pointer isn't null, so `OutPtr::new` requires it to be writable for `values.len()`
        // values. They're copied as bytes, so the pointer needn't be aligned.
        unsafe { std::ptr::copy(values.as_ptr().cast::<u8>(), self.0.cast::<u8>(), size_of_val(values)) };
        Ok(())
    }
}

/// An output buffer of a fixed length that the function fills completely, for example with random bytes.
#[derive(Clone, Copy)]
pub(crate) struct OutBuffer {
    start: *mut CK_BYTE,
    len: CK_ULONG,
}

impl OutBuffer {
    /// A buffer of length 0.
    pub(crate) const EMPTY: Self = Self { start: std::ptr::null_mut(), len: 0 };

    /// Wraps a pointer and a length from the application.
    ///
    /// # Safety
    ///
    /// Unless `start` is null, it must point to `len` writable bytes.
    pub(crate) const unsafe fn new(start: *mut CK_BYTE, len: CK_ULONG) -> Self {
        Self { start, len }
    }

    /// Validates the buffer, and returns its length in bytes.
    ///
    /// # Errors
    ///
    /// `CKR_ARGUMENTS_BAD` for a null pointer with a nonzero length, and for an impossible length.
    pub(crate) fn checked_len(&self) -> Result<usize> {
        let len = to_usize(self.len);
        if self.start.is_null() && len > 0 {
            return Err(bad_arguments("the pointer to a buffer is NULL, but its length isn't 0"));
        }
        if len >= IMPOSSIBLE_LEN {
            return Err(bad_arguments(IMPOSSIBLE_LEN_MESSAGE));
        }
        Ok(len)
    }

    /// Copies the buffer's current content, for a buffer that is also an input.
    ///
    /// # Safety
    ///
    /// Unless its pointer is null, the buffer must be readable for its whole length.
    ///
    /// # Errors
    ///
    /// `CKR_ARGUMENTS_BAD` for a null pointer with a nonzero length, and for an impossible length.
    pub(crate) unsafe fn content(&self) -> Result<Blob> {
        // SAFETY: The caller guarantees that the buffer is readable, and the bytes are copied before anything
        // can change them.
        unsafe { InBytes::new(self.start, self.len) }.bytes().map(Blob::from)
    }

    /// Writes `part` into the buffer, starting at `offset`.
    ///
    /// # Errors
    ///
    /// `CKR_ARGUMENTS_BAD` if the part doesn't fit, or if [`Self::checked_len`] rejects the buffer.
    pub(crate) fn put_at(&self, offset: usize, part: &[u8]) -> Result<()> {
        let len = self.checked_len()?;
        if offset > len || part.len() > len - offset {
            return Err(bad_arguments("the result is longer than the buffer"));
        }

        // SAFETY: `OutBuffer::new` requires `len` writable bytes, and `offset + part.len() <= len` was
        // checked above. A null buffer has length 0, so nothing is written to it.
        unsafe { std::ptr::copy(part.as_ptr(), self.start.wrapping_add(offset), part.len()) };
        Ok(())
    }
}

/// An output array with a pointer to its number of items. The application may first pass a NULL array to
/// query that number.
pub(crate) struct OutList<T> {
    items: OutPtr<T>,
    count: *mut CK_ULONG,
}

impl<T: Copy> OutList<T> {
    /// Wraps the pointers from the application.
    ///
    /// # Safety
    ///
    /// `count` must be null, or be readable and writable. Unless `items` is null, it must be writable for
    /// `*count` items.
    pub(crate) const unsafe fn new(items: *mut T, count: *mut CK_ULONG) -> Self {
        // SAFETY: The caller guarantees that `items` is null or writable for `*count` items, and `fill` never
        // writes more.
        Self { items: unsafe { OutPtr::new(items) }, count }
    }

    /// Rejects a null pointer to the number of items. Call this before doing any work.
    ///
    /// # Errors
    ///
    /// `CKR_ARGUMENTS_BAD` if that pointer is null.
    pub(crate) fn check_not_null(&self) -> Result<()> {
        if self.count.is_null() {
            return Err(bad_arguments("the pointer to the number of items is NULL"));
        }
        Ok(())
    }

    /// Returns whether the application only queries the number of items.
    pub(crate) fn is_count_query(&self) -> bool {
        self.items.is_null()
    }

    /// Writes the items and their number. For a count query, writes only the number.
    ///
    /// # Errors
    ///
    /// `CKR_BUFFER_TOO_SMALL`, after writing the number. `CKR_ARGUMENTS_BAD` if the pointer to the number is
    /// null.
    pub(crate) fn fill(&self, items: &[T]) -> Result<()> {
        self.check_not_null()?;

        // SAFETY: `self.count` isn't null, so `OutList::new` requires it to be readable.
        let capacity = unsafe { self.count.read_unaligned() };
        let count = narrow(items.len())?;
        // SAFETY: `self.count` isn't null, so `OutList::new` requires it to be writable.
        unsafe { self.count.write_unaligned(count) };

        if self.is_count_query() {
            return Ok(());
        }
        if capacity < count {
            return Err(ReturnCode::BUFFER_TOO_SMALL.into());
        }
        self.items.put_all(items)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns an odd address for a `T`.
    fn misaligned<T>(room: &mut [u8]) -> *mut T {
        let start = room.as_mut_ptr();
        start.wrapping_add(start.align_offset(16) + 1).cast()
    }

    #[test]
    fn a_buffer_is_a_destination_only_apart_from_the_input() {
        let mut memory = [0u8; 30];
        let start = memory.as_mut_ptr();
        for (at, is_apart) in [(0, true), (1, false), (10, false), (19, false), (20, true)] {
            let mut len = 10;
            // SAFETY: Both ranges are within `memory`, and nothing is written to them.
            let (out, input) = unsafe {
                (OutBytes::new(start.add(at), &raw mut len), std::slice::from_raw_parts(start.add(10), 10))
            };
            let destination = out.destination(input).unwrap();
            assert_eq!(destination.is_some(), is_apart, "at {at}");
            assert!(!destination.is_some_and(|unfilled| out.put_len_if_filled(&unfilled)));
        }
    }

    #[test]
    fn output_takes_two_calls() {
        let mut room = [0u8; 64];
        let len = misaligned::<CK_ULONG>(&mut room);
        let mut buffer = [0xaa; 4];
        // SAFETY: `len` points into `room`, and never claims more than the 4 bytes of `buffer`.
        unsafe {
            let query = OutBytes::new(std::ptr::null_mut(), len);
            query.fill(b"abc").unwrap();
            assert_eq!(len.read_unaligned(), 3);

            len.write_unaligned(2);
            let out = OutBytes::new(buffer.as_mut_ptr(), len);
            assert_eq!(out.fill(b"abc").unwrap_err().code, ReturnCode::BUFFER_TOO_SMALL);
            assert_eq!((len.read_unaligned(), buffer), (3, [0xaa; 4]));

            len.write_unaligned(4);
            out.fill(b"abc").unwrap();
            assert_eq!((len.read_unaligned(), &buffer), (3, b"abc\xaa"));

            let lost = OutBytes::new(buffer.as_mut_ptr(), std::ptr::null_mut());
            assert_eq!(lost.fill(b"abc").unwrap_err().code, ReturnCode::ARGUMENTS_BAD);
        }
    }

    #[test]
    fn lists_take_two_calls() {
        let mut room = [0u8; 64];
        let items = misaligned::<CK_ULONG>(&mut room);
        let mut count = 9;
        // SAFETY: `items` points into `room`, which has space for two items, and `count` is a live local.
        unsafe {
            OutList::<CK_ULONG>::new(std::ptr::null_mut(), &mut count).fill(&[5, 6]).unwrap();
            assert_eq!(count, 2);
            count = 1;
            let list = OutList::new(items, &mut count);
            assert_eq!(list.fill(&[5, 6]).unwrap_err().code, ReturnCode::BUFFER_TOO_SMALL);
            assert_eq!(count, 2);
            OutList::new(items, &mut count).fill(&[5, 6]).unwrap();
            assert_eq!((items.read_unaligned(), items.wrapping_add(1).read_unaligned()), (5, 6));
            assert!(OutList::new(items, std::ptr::null_mut()).fill(&[]).is_err());
            assert!(OutPtr::<CK_ULONG>::new(std::ptr::null_mut()).put(1).is_err());
        }
    }

    #[test]
    fn room_is_not_overrun() {
        let mut buffer = [0u8; 4];
        // SAFETY: `buffer` has 4 writable bytes. `OutBuffer` rejects a null pointer or an impossible length
        // before any access.
        unsafe {
            let room = OutBuffer::new(buffer.as_mut_ptr(), 4);
            room.put_at(1, b"abc").unwrap();
            assert!(room.put_at(2, b"abc").is_err());
            assert!(OutBuffer::new(std::ptr::null_mut(), 1).checked_len().is_err());
            assert!(OutBuffer::new(buffer.as_mut_ptr(), CK_ULONG::MAX).checked_len().is_err());
        }
        assert_eq!(&buffer, b"\0abc");
    }
}
