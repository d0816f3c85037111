//! The application's memory for input: bytes and structures.
//!
//! Only entry points, and parsers of structures with pointers, call the `unsafe` constructors. After that the types
//! are safe to use. Pointers may be misaligned, so only bytes are borrowed, and everything else is copied.

use std::ffi::{CStr, c_void};
use std::marker::PhantomData;

use cryptoki_sys::{CK_BYTE, CK_C_INITIALIZE_ARGS, CK_FLAGS, CK_ULONG};
use strongroom_model::{Error, Result, ReturnCode};

use super::{IS_NARROW, to_usize};

/// The lowest length that no buffer has: the size of the address space. In 32 bits, it's the lowest number that a
/// negative `int` turns into.
pub(super) const IMPOSSIBLE_LEN: usize = 1 << if IS_NARROW { 31 } else { 47 };
/// The message for such a length.
pub(super) const IMPOSSIBLE_LEN_MESSAGE: &str = if IS_NARROW {
    "a length is negative, or 2 GiB or more"
} else {
    "a length is larger than the address space"
};

/// Bytes from the application.
#[derive(Clone, Copy)]
pub(crate) struct InBytes<'a> {
    start: *const CK_BYTE,
    len: usize,
    life: PhantomData<&'a [u8]>,
}

impl<'a> InBytes<'a> {
    /// Wraps a pointer and a length from the application.
    ///
    /// # Safety
    ///
    /// If `start` isn't null, `len` bytes there are readable and unchanged during `'a`.
    pub(crate) unsafe fn new(start: *const CK_BYTE, len: CK_ULONG) -> Self {
        Self { start, len: to_usize(len), life: PhantomData }
    }

    /// Wraps the module's own bytes.
    pub(crate) const fn from_slice(bytes: &'a [u8]) -> Self {
        Self { start: bytes.as_ptr(), len: bytes.len(), life: PhantomData }
    }

    /// Returns the bytes; none for a null pointer with length 0.
    ///
    /// # Errors
    ///
    /// `ARGUMENTS_BAD` for a null pointer with a length, and for an impossible length.
    pub(crate) fn bytes(&self) -> Result<&'a [u8]> {
        match (self.start.is_null(), self.len) {
            (_, 0) => Ok(&[]),
            (false, len) if len < IMPOSSIBLE_LEN => {
                // SAFETY: guaranteed by the constructor's caller; the length is below isize::MAX.
                Ok(unsafe { std::slice::from_raw_parts(self.start, len) })
            }
            (true, _) => Err(bad_arguments("a pointer is NULL, but its length isn't 0")),
            (false, _) => Err(bad_arguments(IMPOSSIBLE_LEN_MESSAGE)),
        }
    }

    /// Returns the bytes if there are at most `limit`.
    ///
    /// # Errors
    ///
    /// Those of [`Self::bytes`], and `ARGUMENTS_BAD` for more than `limit`.
    pub(crate) fn bytes_at_most(&self, limit: usize) -> Result<&'a [u8]> {
        if self.len > limit {
            return Err(bad_arguments(format!("{} bytes where at most {limit} are allowed", self.len)));
        }
        self.bytes()
    }

    /// Reports whether the pointer is null.
    pub(crate) fn is_null(&self) -> bool {
        self.start.is_null()
    }
}

/// A pointer to a structure or number from the application.
#[derive(Clone, Copy)]
pub(crate) struct InPtr<T>(*const T);

/// What the module uses of `CK_C_INITIALIZE_ARGS`.
#[derive(Default)]
pub(crate) struct InitializeArguments {
    /// Which of the four mutex functions are set.
    pub(crate) mutex_functions: [bool; 4],
    /// `CKF_OS_LOCKING_OK` and others.
    pub(crate) flags: CK_FLAGS,
    /// Whether `pReserved` is set.
    pub(crate) has_reserved: bool,
    /// What follows `config=` in it.
    pub(crate) config: Option<Vec<u8>>,
}

impl InitializeArguments {
    /// Copies the arguments.
    ///
    /// # Safety
    ///
    /// `arguments` is null or points to the structure. A pointer in `pReserved` is one to a string, since
    /// nothing else has been in use.
    pub(super) unsafe fn read(arguments: *const c_void) -> Self {
        let Some(ck) = InPtr(arguments.cast::<CK_C_INITIALIZE_ARGS>()).get() else { return Self::default() };

        Self {
            // The braces copy the fields, since the structure is packed on Windows.
            mutex_functions: [
                { ck.CreateMutex }.is_some(),
                { ck.DestroyMutex }.is_some(),
                { ck.LockMutex }.is_some(),
                { ck.UnlockMutex }.is_some(),
            ],
            flags: ck.flags,
            has_reserved: !ck.pReserved.is_null(),
            // SAFETY: guaranteed by the caller.
            config: unsafe { string_after(c"config=", ck.pReserved.cast()) },
        }
    }
}

/// The system gives applications no memory below this address (proc_sys_vm(5), `mmap_min_addr`).
const LOWEST: usize = 4096;
/// The longest string, which is the longest path.
const LONGEST: usize = 4096;

/// Copies what follows the prefix in a string from the application. Returns `None` for a string that begins otherwise or is too long.
/// Reads nothing after the first difference.
///
/// # Safety
///
/// `text` is an address below [`LOWEST`], or that of a string that ends with a zero.
unsafe fn string_after(prefix: &CStr, text: *const u8) -> Option<Vec<u8>> {
    if text.addr() < LOWEST {
        return None;
    }
    // SAFETY: all bytes before this one are in the string and aren't its end.
    let byte = |at| unsafe { text.add(at).read() };
    let prefix = prefix.to_bytes();
    if !prefix.iter().enumerate().all(|(at, expected)| byte(at) == *expected) {
        return None;
    }
    let mut rest = Vec::new();
    while rest.len() < LONGEST {
        match byte(prefix.len() + rest.len()) {
            0 => return Some(rest),
            next => rest.push(next),
        }
    }
    None
}

impl<T: Copy> InPtr<T> {
    /// Wraps a pointer from the application.
    ///
    /// # Safety
    ///
    /// `source` is null, or a `T` can be read from it.
    pub(crate) const unsafe fn new(source: *const T) -> Self {
        Self(source)
    }

    /// Copies the value. Returns `None` for a null pointer.
    pub(crate) fn get(&self) -> Option<T> {
        // SAFETY: not null, so guaranteed by the constructor's caller.
        (!self.0.is_null()).then(|| unsafe { self.0.read_unaligned() })
    }

    /// Copies the value.
    ///
    /// # Errors
    ///
    /// `ARGUMENTS_BAD` for a null pointer.
    pub(crate) fn get_required(&self) -> Result<T> {
        self.get().ok_or_else(|| bad_arguments("a pointer to a structure is NULL"))
    }
}

/// A structure with parameters. Its type depends on the mechanism.
#[derive(Clone, Copy)]
pub(crate) struct ParamBlock {
    start: *const u8,
    len: CK_ULONG,
}

impl ParamBlock {
    /// Wraps a pointer and a length from the application.
    ///
    /// # Safety
    ///
    /// If `start` isn't null, `len` bytes there are readable; if they are the structure that the function takes,
    /// pointers therein are null or lead to memory as the standard says, readable and writable.
    pub(crate) const unsafe fn new(start: *const c_void, len: CK_ULONG) -> Self {
        Self { start: start.cast(), len }
    }

    /// Returns the length that the application passed.
    pub(crate) const fn len(self) -> CK_ULONG {
        self.len
    }

    /// Copies the structure. Returns `None` for a null pointer or another length.
    ///
    /// # Safety
    ///
    /// Any bytes must be a valid `T`, as for structures of integers and pointers.
    pub(crate) unsafe fn structure<T: Copy>(self) -> Option<T> {
        let fits = !self.start.is_null() && to_usize(self.len) == size_of::<T>();
        // SAFETY: the constructor's caller guarantees that many bytes.
        fits.then(|| unsafe { self.start.cast::<T>().read_unaligned() })
    }
}

/// Returns the error for arguments that violate the standard.
pub(crate) fn bad_arguments(message: impl Into<String>) -> Error {
    Error::new(ReturnCode::ARGUMENTS_BAD, message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn impossible_lengths_are_refused() {
        let code = |input: InBytes<'_>| input.bytes().unwrap_err().code;
        // SAFETY: null pointers and absurd lengths are never read.
        unsafe {
            assert_eq!(InBytes::new(std::ptr::null(), 0).bytes().unwrap(), b"");
            assert_eq!(code(InBytes::new(std::ptr::null(), 1)), ReturnCode::ARGUMENTS_BAD);
            assert_eq!(code(InBytes::new(b"x".as_ptr(), CK_ULONG::MAX)), ReturnCode::ARGUMENTS_BAD);
            assert_eq!(
                code(InBytes::new(b"x".as_ptr(), 1 << (CK_ULONG::BITS - 1))),
                ReturnCode::ARGUMENTS_BAD
            );
            assert_eq!(
                code(InBytes::new(b"x".as_ptr(), crate::abi::narrow_limit(1 << 62))),
                ReturnCode::ARGUMENTS_BAD
            );
            assert_eq!(InBytes::new(b"xy".as_ptr(), 2).bytes_at_most(2).unwrap(), b"xy");
            assert!(InBytes::new(b"xy".as_ptr(), 2).bytes_at_most(1).is_err());
        }
    }

    #[test]
    fn structures_may_be_misaligned() {
        let room = [0u8, 7, 0, 0, 0, 0, 0, 0, 0];
        // SAFETY: the 8 bytes after the first are inside `room`.
        unsafe {
            assert_eq!(
                InPtr::new(room.as_ptr().wrapping_add(1).cast::<CK_ULONG>()).get_required().unwrap(),
                7
            );
            assert!(InPtr::<CK_ULONG>::new(std::ptr::null()).get().is_none());
        }
    }
}
