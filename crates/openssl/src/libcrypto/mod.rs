//! Calls the OpenSSL that has loaded this library.
//!
//! The library doesn't link OpenSSL. It looks up each function in the program's copy. So one file works with
//! all versions, also if the program has loaded OpenSSL with `RTLD_LOCAL` or under another name.

mod errors;
mod numbers;
pub(crate) mod padding;

use std::ffi::{CStr, c_void};
use std::mem::MaybeUninit;

pub(crate) use self::errors::Errors;
pub(crate) use self::numbers::Numbers;
use crate::error::{Reason, Result};

/// A pointer to a structure that only OpenSSL looks into.
pub(crate) type Opaque = *mut c_void;

/// Declares a table of functions of OpenSSL, with a method `load` that looks them up.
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
                    // SAFETY: the table declares the function as OpenSSL's headers do.
                    unsafe {
                        std::mem::transmute::<$crate::libcrypto::Opaque, unsafe extern "C" fn($($argument),*) $(-> $result)?>(address)
                    }
                },)*})
            }
        }
    };
}
pub(crate) use functions;

/// The file of a copy of OpenSSL. It stays loaded.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Library {
    handle: usize,
    /// The address at which the file is loaded.
    base: usize,
}

impl Library {
    /// Returns the copy of OpenSSL that contains an address.
    pub(crate) fn containing(address: *const c_void) -> Result<Self> {
        let file = file_at(address)
            .ok_or_else(|| Reason::Unsupported.because("the program's OpenSSL is in no file"))?;
        let flags = libc::RTLD_LAZY | libc::RTLD_NOLOAD;
        // SAFETY: the name is a string of the loader, and neither call loads a file.
        let handle = unsafe {
            match libc::dlopen(file.dli_fname, flags) {
                // The program itself has no name for the loader.
                handle if handle.is_null() => libc::dlopen(std::ptr::null(), flags),
                handle => handle,
            }
        };
        Ok(Self { handle: handle.expose_provenance(), base: file.dli_fbase.addr() })
    }

    /// Returns the address of a function. `name` ends with a zero byte.
    pub(crate) fn symbol(self, name: &str) -> Result<Opaque> {
        let name = CStr::from_bytes_with_nul(name.as_bytes()).expect("`functions!` appends the zero");
        // SAFETY: the handle is open, and the name is a C string.
        let address =
            unsafe { libc::dlsym(std::ptr::with_exposed_provenance_mut(self.handle), name.as_ptr()) };
        // The search also covers the libraries that the file needs, and one of them may be another OpenSSL.
        let is_own = file_at(address).is_some_and(|file| file.dli_fbase.addr() == self.base);
        is_own.then_some(address).ok_or_else(|| {
            Reason::Unsupported.because(format!(
                "the program has an OpenSSL that doesn't export {}, so that copy can't use keys in a cluster: use a build of the \
                 program that loads libcrypto.so",
                name.to_string_lossy()
            ))
        })
    }
}

fn file_at(address: *const c_void) -> Option<libc::Dl_info> {
    let mut file = MaybeUninit::uninit();
    // SAFETY: `dladdr` doesn't read the address, and fills the structure if it returns another value than 0.
    unsafe { (libc::dladdr(address, file.as_mut_ptr()) != 0).then(|| file.assume_init()) }
}

/// Returns the bytes of an argument.
///
/// # Safety
///
/// `data` is null or points to `len` bytes that nobody changes during the call.
pub(crate) unsafe fn bytes<'a>(data: *const u8, len: usize) -> &'a [u8] {
    // SAFETY: the caller guarantees what this function's section on safety requires.
    if data.is_null() { &[] } else { unsafe { std::slice::from_raw_parts(data, len) } }
}

/// Checks the length of the input of a signature, as OpenSSL does for a software key. `what` names the input.
pub(crate) fn check_len(input: &[u8], expected: usize, what: &str) -> Result<()> {
    if input.len() != expected {
        let message = format!("can't sign {} bytes: {what} must have {expected}", input.len());
        return Err(Reason::WrongData.because(message));
    }
    Ok(())
}

/// Copies a result into the program's buffer, and returns its length.
///
/// # Safety
///
/// `to` has room for `room` bytes.
pub(crate) unsafe fn put(result: &[u8], to: *mut u8, room: usize) -> Result<usize> {
    if result.len() > room {
        return Err(
            Reason::WrongData.because(format!("the result has {} bytes, the buffer {room}", result.len()))
        );
    }
    // SAFETY: the result fits, and is a buffer of this library.
    unsafe { to.copy_from_nonoverlapping(result.as_ptr(), result.len()) };
    Ok(result.len())
}
