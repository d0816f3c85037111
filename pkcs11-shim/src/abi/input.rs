//! Safe wrappers for input in the application's memory: bytes and structures.
//!
//! Only the entry points, and the parsers of structures that contain pointers, call the `unsafe`
//! constructors. Once constructed, a wrapper is safe to use. The application's pointers may be misaligned, so
//! only bytes are borrowed, and everything else is copied.

use std::ffi::{CStr, c_void};
use std::marker::PhantomData;

use cryptoki_sys::{CK_BYTE, CK_C_INITIALIZE_ARGS, CK_FLAGS, CK_ULONG};
use strongroom_model::{Error, Result, ReturnCode};

use super::{IS_NARROW, to_usize};

/// The smallest length that is rejected as impossible. With a 64-bit `CK_ULONG`, this is the size of the
/// address space. With 32 bits, it's the smallest number that a negative `int` converts to.
pub(super) const IMPOSSIBLE_LEN: usize = 1 << if IS_NARROW { 31 } else { 47 };
/// The error message for a length of [`IMPOSSIBLE_LEN`] or more.
pub(super) const IMPOSSIBLE_LEN_MESSAGE: &str = if IS_NARROW {
    "a length is negative, or 2 GiB or more"
} else {
    "a length is larger than the address space"
};

/// The lowest address at which an application can have memory (proc_sys_vm(5), `mmap_min_addr`).
const MIN_ADDRESS: usize = 4096;
/// The maximum length of a path in `pReserved`, in bytes with the terminating zero.
const MAX_PATH_LEN: usize = 4096;

/// An input buffer of the application. The pointer and the length are validated when the bytes are read.
#[derive(Clone, Copy)]
pub(crate) struct InBytes<'a> {
    start: *const CK_BYTE,
    len: usize,
    lifetime: PhantomData<&'a [u8]>,
}

impl<'a> InBytes<'a> {
    /// Wraps a pointer and a length from the application.
    ///
    /// # Safety
    ///
    /// Unless `start` is null, it must point to `len` readable bytes that don't change during `'a`.
    pub(crate) unsafe fn new(start: *const CK_BYTE, len: CK_ULONG) -> Self {
        Self { start, len: to_usize(len), lifetime: PhantomData }
    }

    /// Wraps bytes that the module owns, for a function that expects the application's input.
    pub(crate) const fn from_slice(bytes: &'a [u8]) -> Self {
        Self { start: bytes.as_ptr(), len: bytes.len(), lifetime: PhantomData }
    }

    /// Borrows the bytes. A null pointer with length 0 is an empty slice.
    ///
    /// # Errors
    ///
    /// `CKR_ARGUMENTS_BAD` for a null pointer with a nonzero length, and for an impossible length.
    pub(crate) fn bytes(&self) -> Result<&'a [u8]> {
        if self.len == 0 {
            return Ok(&[]);
        }
        if self.start.is_null() {
            return Err(bad_arguments("a pointer is NULL, but its length isn't 0"));
        }
        if self.len >= IMPOSSIBLE_LEN {
            return Err(bad_arguments(IMPOSSIBLE_LEN_MESSAGE));
        }

        // SAFETY: `start` isn't null, so `InBytes::new` requires `len` bytes there to be readable and
        // unchanged during `'a`. `len` is below `IMPOSSIBLE_LEN`, and therefore below `isize::MAX`.
        Ok(unsafe { std::slice::from_raw_parts(self.start, self.len) })
    }

    /// Borrows the bytes, if there are at most `limit`.
    ///
    /// # Errors
    ///
    /// `CKR_ARGUMENTS_BAD` for more than `limit` bytes, and in the same cases as [`Self::bytes`].
    pub(crate) fn bytes_at_most(&self, limit: usize) -> Result<&'a [u8]> {
        if self.len > limit {
            return Err(bad_arguments(format!(
                "{} bytes were passed, but at most {limit} are allowed",
                self.len
            )));
        }
        self.bytes()
    }

    pub(crate) fn is_null(&self) -> bool {
        self.start.is_null()
    }
}

/// A pointer to an input structure or number of the application. It may be null or misaligned.
#[derive(Clone, Copy)]
pub(crate) struct InPtr<T>(*const T);

impl<T: Copy> InPtr<T> {
    /// Wraps a pointer from the application.
    ///
    /// # Safety
    ///
    /// `pointer` must be null, or point to a readable `T` for as long as the wrapper is used.
    pub(crate) const unsafe fn new(pointer: *const T) -> Self {
        Self(pointer)
    }

    /// Copies the value. Returns `None` for a null pointer.
    pub(crate) fn get(&self) -> Option<T> {
        if self.0.is_null() {
            return None;
        }
        // SAFETY: The pointer isn't null, so `InPtr::new` requires it to point to a readable `T`.
        Some(unsafe { self.0.read_unaligned() })
    }

    /// Copies a value that the application must provide.
    ///
    /// # Errors
    ///
    /// `CKR_ARGUMENTS_BAD` for a null pointer.
    pub(crate) fn get_required(&self) -> Result<T> {
        self.get().ok_or_else(|| bad_arguments("a pointer to a structure is NULL"))
    }
}

/// An untyped `pParameter` with its length. The mechanism determines which structure it points to.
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
    /// Unless `start` is null, it must point to `len` readable bytes. If those bytes are the structure that
    /// the function takes, each pointer in the structure must be null, or be readable and writable as PKCS#11
    /// specifies.
    pub(crate) const unsafe fn new(start: *const c_void, len: CK_ULONG) -> Self {
        Self { start: start.cast(), len }
    }

    /// Returns the length in bytes that the application has passed.
    pub(crate) const fn len(self) -> CK_ULONG {
        self.len
    }

    /// Copies the block as a `T`. Returns `None` for a null pointer, or if the length isn't the size of `T`.
    ///
    /// # Safety
    ///
    /// Any bit pattern must be a valid `T`, as it is for structures of integers and raw pointers.
    pub(crate) unsafe fn structure<T: Copy>(self) -> Option<T> {
        if self.start.is_null() || to_usize(self.len) != size_of::<T>() {
            return None;
        }
        // SAFETY: `ParamBlock::new` requires `len` readable bytes, and `len` is the size of `T`. The caller
        // guarantees that any bytes are a valid `T`.
        Some(unsafe { self.start.cast::<T>().read_unaligned() })
    }
}

/// A copy of the fields of `CK_C_INITIALIZE_ARGS` that the module uses.
#[derive(Default)]
pub(crate) struct InitializeArguments {
    /// Whether each of the four mutex callbacks is set.
    pub(crate) has_mutex_function: [bool; 4],
    /// Flags such as `CKF_OS_LOCKING_OK`.
    pub(crate) flags: CK_FLAGS,
    /// Whether `pReserved` is non-null.
    pub(crate) has_reserved: bool,
    /// The path after `config=`, if `pReserved` is a string with that prefix.
    pub(crate) config_path: Option<Vec<u8>>,
}

impl InitializeArguments {
    /// Copies the argument of `C_Initialize`. A null pointer yields the defaults.
    ///
    /// # Safety
    ///
    /// `arguments` must be null or point to a `CK_C_INITIALIZE_ARGS`. Its `pReserved` must be below
    /// [`MIN_ADDRESS`], or point to a C string. Applications aren't known to pass any other data there.
    pub(super) unsafe fn read(arguments: *const c_void) -> Self {
        let Some(ck) = InPtr(arguments.cast::<CK_C_INITIALIZE_ARGS>()).get() else { return Self::default() };

        Self {
            // The structure is packed on Windows, so its fields can't be borrowed. The braces copy them.
            has_mutex_function: [
                { ck.CreateMutex }.is_some(),
                { ck.DestroyMutex }.is_some(),
                { ck.LockMutex }.is_some(),
                { ck.UnlockMutex }.is_some(),
            ],
            flags: ck.flags,
            has_reserved: !ck.pReserved.is_null(),
            // SAFETY: The caller guarantees that `pReserved` is below `MIN_ADDRESS` or is a C string.
            config_path: unsafe { string_after(c"config=", ck.pReserved.cast()) },
        }
    }
}

/// Copies the text that follows `prefix` in a C string from the application.
///
/// Returns `None` if `text` isn't a real address, or if the string has a different prefix or is too long.
/// Reads nothing beyond the first byte that differs from `prefix`.
///
/// # Safety
///
/// `text` must be an address below [`MIN_ADDRESS`], or point to a zero-terminated string.
unsafe fn string_after(prefix: &CStr, text: *const u8) -> Option<Vec<u8>> {
    if text.addr() < MIN_ADDRESS {
        return None;
    }

    let prefix = prefix.to_bytes();
    for (at, expected) in prefix.iter().enumerate() {
        // SAFETY: The caller guarantees a zero-terminated string. All bytes before `at` match the prefix,
        // which has no zero byte, so `at` is still within the string.
        if unsafe { text.add(at).read() } != *expected {
            return None;
        }
    }

    let mut rest = Vec::new();
    while rest.len() < MAX_PATH_LEN {
        // SAFETY: The caller guarantees a zero-terminated string, and no byte before this offset was zero.
        match unsafe { text.add(prefix.len() + rest.len()).read() } {
            0 => return Some(rest),
            byte => rest.push(byte),
        }
    }
    None
}

/// Returns `CKR_ARGUMENTS_BAD` with a message.
pub(crate) fn bad_arguments(message: impl Into<String>) -> Error {
    Error::new(ReturnCode::ARGUMENTS_BAD, message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn impossible_lengths_are_refused() {
        let code = |input: InBytes<'_>| input.bytes().unwrap_err().code;
        // SAFETY: `InBytes` rejects a null pointer or an impossible length before it reads, and the other
        // lengths are true.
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
        // SAFETY: `room` has 8 readable bytes after its first byte, which is enough for a `CK_ULONG`.
        unsafe {
            assert_eq!(
                InPtr::new(room.as_ptr().wrapping_add(1).cast::<CK_ULONG>()).get_required().unwrap(),
                7
            );
            assert!(InPtr::<CK_ULONG>::new(std::ptr::null()).get().is_none());
        }
    }
}
