//! The application's memory for output: buffers, structures and lists. As for input, the constructors are `unsafe`,
//! all other functions are safe, and pointers may be misaligned.

use cryptoki_sys::{CK_BYTE, CK_ULONG};
use strongroom_model::{Blob, Result, ReturnCode};
use strongroom_wire::{DATA_CAPACITY, Destination, VolatileSlice};

use super::input::{IMPOSSIBLE_LEN, IMPOSSIBLE_LEN_MESSAGE, InBytes, bad_arguments};
use super::{narrow, to_usize};

/// An output buffer and its length. The application may first ask for the length and then pass a buffer (PKCS#11 3.2,
/// section 5.2).
pub(crate) struct OutBytes {
    start: *mut CK_BYTE,
    len: *mut CK_ULONG,
}

impl OutBytes {
    /// Wraps the pointers from the application.
    ///
    /// # Safety
    ///
    /// `len` is null or readable and writable; if `start` isn't null, `*len` bytes there are writable.
    pub(crate) const unsafe fn new(start: *mut CK_BYTE, len: *mut CK_ULONG) -> Self {
        Self { start, len }
    }

    /// Reports whether the application asks only for the length.
    ///
    /// # Errors
    ///
    /// `ARGUMENTS_BAD` if the pointer to the length is null.
    pub(crate) fn is_length_query(&self) -> Result<bool> {
        self.capacity().map(|capacity| capacity.is_none())
    }

    /// Reports whether the pointer to the length is null.
    pub(crate) fn has_null_len(&self) -> bool {
        self.len.is_null()
    }

    /// Returns the size of the buffer, or `None` if the application asks only for the length.
    ///
    /// # Errors
    ///
    /// `ARGUMENTS_BAD` if the pointer to the length is null.
    pub(crate) fn capacity(&self) -> Result<Option<CK_ULONG>> {
        if self.len.is_null() {
            return Err(bad_arguments("the pointer to the output's length is NULL"));
        }
        if self.start.is_null() {
            return Ok(None);
        }
        // SAFETY: not null, so guaranteed by the constructor's caller.
        Ok(Some(unsafe { self.len.read_unaligned() }))
    }

    /// Checks that `needed` bytes fit. Returns false if the application asks only for the length; this has then set
    /// it, and the function is done. The length is never 0, since some applications would ask again. The standard
    /// allows a length that is too large.
    ///
    /// # Errors
    ///
    /// `BUFFER_TOO_SMALL`, after setting the length; `ARGUMENTS_BAD` if the pointer to the length is null.
    pub(crate) fn negotiate_len(&self, needed: usize) -> Result<bool> {
        let (size, result) = match self.capacity()? {
            Some(capacity) if to_usize(capacity) >= needed => return Ok(true),
            Some(_) => (needed, Err(ReturnCode::BUFFER_TOO_SMALL.into())),
            // PyKCS11 passes a null pointer again after a length of 0, and would never stop.
            None => (needed.max(1), Ok(false)),
        };
        let size = narrow(size)?;
        // SAFETY: capacity() has checked that it isn't null.
        unsafe { self.len.write_unaligned(size) };
        result
    }

    /// Returns the buffer as the destination of an answer. Returns `None` if there is no buffer, or if it overlaps the
    /// input, which the module may need again.
    ///
    /// # Errors
    ///
    /// Those of [`Self::capacity`].
    pub(crate) fn destination(&self, input: &[u8]) -> Result<Option<Destination<'_>>> {
        let Some(capacity) = self.capacity()? else { return Ok(None) };
        // An application may state more than any buffer can have.
        let len = to_usize(capacity).min(DATA_CAPACITY);
        let (start, input) = (self.start.addr(), input.as_ptr_range());
        if start < input.end.addr() && input.start.addr() < start.saturating_add(len) {
            return Ok(None);
        }
        // SAFETY: the constructor's caller guarantees that `len` bytes are writable, and no reference points to them.
        Ok(Some(Destination::new(unsafe { VolatileSlice::new(self.start, len) })))
    }

    /// Writes the number of bytes that [`Self::destination`] has received. Returns false if there are none.
    pub(crate) fn accept(&self, destination: &Destination<'_>) -> bool {
        let is_filled = destination.filled() > 0 && !self.has_null_len();
        if is_filled {
            let filled =
                narrow(destination.filled()).expect("a destination is at most as long as its buffer");
            // SAFETY: not null, so guaranteed by the constructor's caller.
            unsafe { self.len.write_unaligned(filled) };
        }
        is_filled
    }

    /// Writes the bytes and their number, or only the number if the application asks for that.
    ///
    /// # Errors
    ///
    /// Those of [`Self::negotiate_len`].
    pub(crate) fn fill(&self, bytes: &[u8]) -> Result<()> {
        if self.negotiate_len(bytes.len())? {
            let len = narrow(bytes.len())?;
            // SAFETY: size() has checked that neither pointer is null and that the bytes fit. copy() allows
            // overlapping memory.
            unsafe {
                std::ptr::copy(bytes.as_ptr(), self.start, bytes.len());
                self.len.write_unaligned(len);
            }
        }
        Ok(())
    }
}

/// A pointer to memory for a structure, a number, or several of them.
pub(crate) struct OutPtr<T>(*mut T);

impl<T: Copy> OutPtr<T> {
    /// Wraps a pointer from the application.
    ///
    /// # Safety
    ///
    /// `pointer` is null, or a `T` can be written to it; for [`Self::put_all`], as many as that writes.
    pub(crate) const unsafe fn new(pointer: *mut T) -> Self {
        Self(pointer)
    }

    /// Checks the pointer. Call this before doing anything that can't be undone.
    ///
    /// # Errors
    ///
    /// `ARGUMENTS_BAD` for a null pointer.
    pub(crate) fn check_not_null(&self) -> Result<()> {
        if self.0.is_null() { Err(bad_arguments("the pointer to the result is NULL")) } else { Ok(()) }
    }

    /// Reports whether the pointer is null.
    pub(crate) fn is_null(&self) -> bool {
        self.0.is_null()
    }

    /// Writes a value.
    ///
    /// # Errors
    ///
    /// `ARGUMENTS_BAD` for a null pointer.
    pub(crate) fn put(&self, value: T) -> Result<()> {
        self.put_all(std::slice::from_ref(&value))
    }

    /// Writes several values.
    ///
    /// # Errors
    ///
    /// `ARGUMENTS_BAD` for a null pointer.
    pub(crate) fn put_all(&self, values: &[T]) -> Result<()> {
        self.check_not_null()?;
        // SAFETY: not null, so guaranteed by the constructor's caller. Bytes have no alignment.
        unsafe { std::ptr::copy(values.as_ptr().cast::<u8>(), self.0.cast::<u8>(), size_of_val(values)) };
        Ok(())
    }
}

/// An output buffer that the function fills completely, for example with random bytes.
#[derive(Clone, Copy)]
pub(crate) struct OutBuffer {
    start: *mut CK_BYTE,
    len: CK_ULONG,
}

impl OutBuffer {
    /// No memory.
    pub(crate) const NONE: Self = Self { start: std::ptr::null_mut(), len: 0 };

    /// Wraps a pointer and a length from the application.
    ///
    /// # Safety
    ///
    /// If `start` isn't null, `len` bytes there are writable.
    pub(crate) const unsafe fn new(start: *mut CK_BYTE, len: CK_ULONG) -> Self {
        Self { start, len }
    }

    /// Returns the buffer's length.
    ///
    /// # Errors
    ///
    /// `ARGUMENTS_BAD` for a null pointer with a length, and for an impossible length.
    pub(crate) fn len(&self) -> Result<usize> {
        if self.start.is_null() && self.len > 0 {
            return Err(bad_arguments("the pointer to a buffer is NULL, but its length isn't 0"));
        }
        Some(to_usize(self.len))
            .filter(|len| *len < IMPOSSIBLE_LEN)
            .ok_or_else(|| bad_arguments(IMPOSSIBLE_LEN_MESSAGE))
    }

    /// Copies the content.
    ///
    /// # Safety
    ///
    /// As for the constructor, and the bytes are readable.
    ///
    /// # Errors
    ///
    /// Those of [`Self::len`].
    pub(crate) unsafe fn content(&self) -> Result<Blob> {
        // SAFETY: guaranteed by the caller; copied at once.
        unsafe { InBytes::new(self.start, self.len) }.bytes().map(Blob::from)
    }

    /// Writes a part.
    ///
    /// # Errors
    ///
    /// Those of [`Self::len`], and `ARGUMENTS_BAD` for a part that doesn't fit.
    pub(crate) fn put(&self, offset: usize, part: &[u8]) -> Result<()> {
        let len = self.len()?;
        if offset > len || part.len() > len - offset {
            return Err(bad_arguments("the result is longer than the buffer"));
        }
        // SAFETY: it fits, and the constructor's caller guarantees the memory.
        unsafe { std::ptr::copy(part.as_ptr(), self.start.wrapping_add(offset), part.len()) };
        Ok(())
    }
}

/// An output list and its length. As for [`OutBytes`], the application may first ask for the length.
pub(crate) struct OutList<T> {
    items: OutPtr<T>,
    count: *mut CK_ULONG,
}

impl<T: Copy> OutList<T> {
    /// Wraps the pointers from the application.
    ///
    /// # Safety
    ///
    /// `count` is null or readable and writable; if `items` isn't null, `*count` items can be written there.
    pub(crate) const unsafe fn new(items: *mut T, count: *mut CK_ULONG) -> Self {
        // SAFETY: guaranteed by the caller.
        Self { items: unsafe { OutPtr::new(items) }, count }
    }

    /// Checks the pointer to the number of items. Call this before doing any work.
    ///
    /// # Errors
    ///
    /// `ARGUMENTS_BAD` if the pointer is null.
    pub(crate) fn check_not_null(&self) -> Result<()> {
        if self.count.is_null() {
            Err(bad_arguments("the pointer to the number of items is NULL"))
        } else {
            Ok(())
        }
    }

    /// Reports whether the application only asks for the number of items.
    pub(crate) fn is_count_query(&self) -> bool {
        self.items.is_null()
    }

    /// Writes the items and their number, or only the number.
    ///
    /// # Errors
    ///
    /// `BUFFER_TOO_SMALL`, after setting the number; `ARGUMENTS_BAD` if the pointer to the number is null.
    pub(crate) fn fill(&self, items: &[T]) -> Result<()> {
        self.check_not_null()?;
        // SAFETY: not null, so guaranteed by the constructor's caller.
        let room = unsafe { self.count.read_unaligned() };
        let count = narrow(items.len())?;
        // SAFETY: as above.
        unsafe { self.count.write_unaligned(count) };
        if self.items.is_null() {
            Ok(())
        } else if room < count {
            Err(ReturnCode::BUFFER_TOO_SMALL.into())
        } else {
            self.items.put_all(items)
        }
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
            // SAFETY: both ranges are within `memory`, and nothing is written to them.
            let (out, input) = unsafe {
                (OutBytes::new(start.add(at), &raw mut len), std::slice::from_raw_parts(start.add(10), 10))
            };
            let destination = out.destination(input).unwrap();
            assert_eq!(destination.is_some(), is_apart, "at {at}");
            assert!(!destination.is_some_and(|unfilled| out.accept(&unfilled)));
        }
    }

    #[test]
    fn output_takes_two_calls() {
        let mut room = [0u8; 64];
        let len = misaligned::<CK_ULONG>(&mut room);
        let mut buffer = [0xaa; 4];
        // SAFETY: `len` points into `room`, the buffer has 4 bytes.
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
        // SAFETY: two items behind `items` are inside `room`.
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
        // SAFETY: the buffer has 4 bytes; null and absurd lengths are never touched.
        unsafe {
            let room = OutBuffer::new(buffer.as_mut_ptr(), 4);
            room.put(1, b"abc").unwrap();
            assert!(room.put(2, b"abc").is_err());
            assert!(OutBuffer::new(std::ptr::null_mut(), 1).len().is_err());
            assert!(OutBuffer::new(buffer.as_mut_ptr(), CK_ULONG::MAX).len().is_err());
        }
        assert_eq!(&buffer, b"\0abc");
    }
}
