//! Calls the copy of OpenSSL that has loaded this library.
//!
//! The library isn't linked against OpenSSL, and looks up each function in the program's copy at run time.
//! A single build of the library therefore works with all versions of OpenSSL, even if the program has loaded
//! OpenSSL with `RTLD_LOCAL` or under another name.

mod bignum;
mod error_queue;
pub(crate) mod padding;

use std::ffi::{CStr, c_void};
use std::mem::MaybeUninit;

pub(crate) use self::bignum::Bignums;
pub(crate) use self::error_queue::ErrorQueue;
use crate::error::{Reason, Result};

/// A pointer to one of OpenSSL's opaque structures, such as a `BIGNUM` or an `EVP_PKEY`.
pub(crate) type Opaque = *mut c_void;

/// Declares a struct of pointers to OpenSSL functions, with a constructor `load` that looks them up by name.
/// Each declaration must match the function's prototype in OpenSSL's headers.
macro_rules! functions {
    ($(#[$meta:meta])* $visibility:vis struct $table:ident { $(fn $name:ident($($argument:ty),*) $(-> $result:ty)?;)* }) => {
        $(#[$meta])*
        #[expect(non_snake_case, reason = "these are OpenSSL's names")]
        $visibility struct $table {
            $($visibility $name: unsafe extern "C" fn($($argument),*) $(-> $result)?,)*
        }

        impl $table {
            $visibility fn load(library: $crate::libcrypto::Library) -> $crate::error::Result<Self> {
                Ok(Self {$($name: {
                    let address = library.symbol(concat!(stringify!($name), "\0"))?;
                    // SAFETY: `address` is that of the OpenSSL function with this name, and the macro's user
                    // declares the signature as in OpenSSL's headers.
                    unsafe {
                        std::mem::transmute::<$crate::libcrypto::Opaque, unsafe extern "C" fn($($argument),*) $(-> $result)?>(address)
                    }
                },)*})
            }
        }
    };
}
pub(crate) use functions;

/// One copy of OpenSSL in the process. The copy stays loaded, because its handle is never closed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Library {
    /// The handle from `dlopen`, stored as an integer so that the type is `Send` and `Sync`.
    handle: usize,
    /// The address at which the file with this copy is loaded.
    base: usize,
}

impl Library {
    /// Returns the copy of OpenSSL whose code or data contains `address`.
    pub(crate) fn containing(address: *const c_void) -> Result<Self> {
        let file = file_containing(address).ok_or_else(|| {
            Reason::Unsupported.because("the file that contains the program's OpenSSL can't be found")
        })?;

        let flags = libc::RTLD_LAZY | libc::RTLD_NOLOAD;
        // SAFETY: `dli_fname` is a C string that the dynamic loader owns. With `RTLD_NOLOAD`, `dlopen` loads
        // no file, so it runs no initializers.
        let mut handle = unsafe { libc::dlopen(file.dli_fname, flags) };
        if handle.is_null() {
            // OpenSSL is linked into the executable. `dlopen` can't open that by name, so pass null instead.
            // SAFETY: a null name selects the executable, which is already loaded.
            handle = unsafe { libc::dlopen(std::ptr::null(), flags) };
        }
        Ok(Self { handle: handle.expose_provenance(), base: file.dli_fbase.addr() })
    }

    /// Returns the address of a function in this copy of OpenSSL. `name` must end with a zero byte.
    pub(crate) fn symbol(self, name: &str) -> Result<Opaque> {
        let name = CStr::from_bytes_with_nul(name.as_bytes()).expect("`functions!` appends the zero");
        // SAFETY: `self.handle` came from `dlopen` and is never closed, and `name` is a C string.
        let address =
            unsafe { libc::dlsym(std::ptr::with_exposed_provenance_mut(self.handle), name.as_ptr()) };

        // `dlsym` also searches the file's dependencies, so it may have found the function of another copy of
        // OpenSSL. Such an address is rejected.
        let is_in_this_copy = file_containing(address).is_some_and(|file| file.dli_fbase.addr() == self.base);
        if !is_in_this_copy {
            return Err(Reason::Unsupported.because(format!(
                "the program has an OpenSSL that doesn't export {}, so that copy can't use keys in a \
                 cluster: use a build of the program that loads libcrypto.so",
                name.to_string_lossy()
            )));
        }
        Ok(address)
    }
}

/// Returns the name and base address of the executable or shared library that contains `address`.
fn file_containing(address: *const c_void) -> Option<libc::Dl_info> {
    let mut file = MaybeUninit::uninit();
    // SAFETY: `dladdr` doesn't dereference `address`, and `file` is valid for the write of a `Dl_info`.
    if unsafe { libc::dladdr(address, file.as_mut_ptr()) } == 0 {
        return None;
    }
    // SAFETY: `dladdr` has succeeded, so it has initialized `file`.
    Some(unsafe { file.assume_init() })
}

/// Converts a pointer and a length from OpenSSL to a slice. A null pointer yields an empty slice.
///
/// # Safety
///
/// `data` must be null, or point to `len` bytes that stay valid and unmodified for the lifetime `'a`.
pub(crate) unsafe fn slice_or_empty<'a>(data: *const u8, len: usize) -> &'a [u8] {
    if data.is_null() {
        return &[];
    }
    // SAFETY: `data` isn't null, so the caller guarantees that it points to `len` unmodified bytes.
    unsafe { std::slice::from_raw_parts(data, len) }
}

/// Checks the length of the input to be signed, as OpenSSL does for a software key. `description` names the
/// input in the error message.
pub(crate) fn check_len(input: &[u8], expected: usize, description: &str) -> Result<()> {
    if input.len() != expected {
        let message = format!("can't sign {} bytes: {description} must have {expected}", input.len());
        return Err(Reason::InvalidData.because(message));
    }
    Ok(())
}

/// Copies a result into the program's buffer, and returns the result's length. Fails if the buffer is too
/// small.
///
/// # Safety
///
/// `output` must be valid for writes of `capacity` bytes, and must not overlap `result`.
pub(crate) unsafe fn copy_result(result: &[u8], output: *mut u8, capacity: usize) -> Result<usize> {
    if result.len() > capacity {
        let message = format!("the result has {} bytes, but the buffer holds only {capacity}", result.len());
        return Err(Reason::InvalidData.because(message));
    }

    // SAFETY: the caller guarantees that `output` holds `capacity` bytes and doesn't overlap `result`, and
    // `result.len() <= capacity` was checked above.
    unsafe { output.copy_from_nonoverlapping(result.as_ptr(), result.len()) };
    Ok(result.len())
}
