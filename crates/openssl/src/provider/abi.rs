//! The C structures that OpenSSL and a provider exchange. See `openssl/core.h` and the manual page
//! `provider-base(7)`.

use std::ffi::{CStr, c_char, c_int, c_uint, c_void};
use std::marker::PhantomData;
use std::ptr;

use crate::libcrypto::{Opaque, slice_or_empty};

// The flags that select the parts of a key (`OSSL_KEYMGMT_SELECT_*`).
pub(super) const PRIVATE_KEY: c_int = 0x01;
pub(super) const PUBLIC_KEY: c_int = 0x02;
const DOMAIN_PARAMETERS: c_int = 0x04;
const OTHER_PARAMETERS: c_int = 0x80;
pub(super) const KEY_PAIR: c_int = PRIVATE_KEY | PUBLIC_KEY;
pub(super) const ALL_PARAMETERS: c_int = DOMAIN_PARAMETERS | OTHER_PARAMETERS;

/// `OSSL_PARAM_UNMODIFIED`: the `return_size` of a parameter that hasn't been filled in.
const UNMODIFIED: usize = usize::MAX;
/// The description of each of this provider's algorithms, which `openssl list` can print.
const ALGORITHM_DESCRIPTION: &CStr = c"keys in a cluster";

/// `OSSL_DISPATCH`: a function, and the ID of the entry point that it implements.
#[repr(C)]
pub(super) struct Dispatch {
    pub(super) id: c_int,
    pub(super) function: *const c_void,
}

/// `OSSL_ALGORITHM`: an implementation of an algorithm.
#[repr(C)]
pub(crate) struct OsslAlgorithm {
    name: *const c_char,
    properties: *const c_char,
    functions: *const Dispatch,
    description: *const c_char,
}

impl OsslAlgorithm {
    /// The entry that terminates a list of algorithms.
    pub(super) const END: Self =
        Self { name: ptr::null(), properties: ptr::null(), functions: ptr::null(), description: ptr::null() };

    pub(super) const fn new(
        name: &'static CStr,
        properties: &'static CStr,
        functions: &'static [Dispatch],
    ) -> Self {
        Self {
            name: name.as_ptr(),
            properties: properties.as_ptr(),
            functions: functions.as_ptr(),
            description: ALGORITHM_DESCRIPTION.as_ptr(),
        }
    }
}

/// `OSSL_CALLBACK`: a function to which a provider passes a list of parameters and the caller's argument.
pub(crate) type Callback = unsafe extern "C" fn(*const Param<'_>, Opaque) -> c_int;

/// `OSSL_PARAM`: a named value, or a buffer that receives a value.
#[repr(C)]
pub(crate) struct Param<'a> {
    name: *const c_char,
    data_type: c_uint,
    data: Opaque,
    data_size: usize,
    /// The size of the value that has been written to `data`.
    pub(super) return_size: usize,
    borrowed: PhantomData<&'a mut [u8]>,
}

/// The data types of parameters (`OSSL_PARAM_*`).
#[derive(Clone, Copy)]
pub(super) enum ParamType {
    Integer = 1,
    Utf8String = 4,
    OctetString = 5,
    Utf8Pointer = 6,
    OctetPointer = 7,
}

impl<'a> Param<'a> {
    /// The entry that terminates a list of parameters.
    pub(super) const END: Self =
        Self { name: ptr::null(), data_type: 0, ..Self::descriptor(c"", ParamType::Integer) };

    /// Creates a parameter that has only a name and a type, for a list of supported parameters.
    pub(super) const fn descriptor(name: &'static CStr, data_type: ParamType) -> Self {
        Self {
            name: name.as_ptr(),
            data_type: data_type as c_uint,
            data: ptr::null_mut(),
            data_size: 0,
            return_size: UNMODIFIED,
            borrowed: PhantomData,
        }
    }

    /// Creates a parameter through which OpenSSL can read or write `value`.
    pub(super) const fn new<T>(name: &'static CStr, data_type: ParamType, value: &'a mut T) -> Self {
        Self {
            data: ptr::from_mut(value).cast(),
            data_size: size_of::<T>(),
            ..Self::descriptor(name, data_type)
        }
    }

    /// Creates a string parameter, which OpenSSL must only read.
    pub(super) const fn string(name: &'static CStr, value: &'a CStr) -> Self {
        Self {
            data: value.as_ptr().cast_mut().cast(),
            data_size: value.count_bytes(),
            ..Self::descriptor(name, ParamType::Utf8String)
        }
    }

    pub(super) fn name(&self) -> &CStr {
        if self.name.is_null() {
            return c"";
        }
        // SAFETY: a name that isn't null is a C string, whether it comes from a constructor above or from
        // OpenSSL.
        unsafe { CStr::from_ptr(self.name) }
    }

    /// Returns the bytes of the value as OpenSSL would read them. A number is in native byte order, and a
    /// string ends before its first zero byte.
    pub(super) fn value(&self) -> &[u8] {
        let is_pointer = self.has_type(ParamType::Utf8Pointer) || self.has_type(ParamType::OctetPointer);
        let address = if is_pointer && !self.data.is_null() {
            // SAFETY: in a parameter of a pointer type, `data` points to the address of the value.
            unsafe { self.data.cast::<*const u8>().read_unaligned() }
        } else {
            self.data.cast()
        };
        // SAFETY: the creator of a parameter guarantees that its value is null or has `data_size` bytes.
        let value = unsafe { slice_or_empty(address, self.data_size) };

        let is_string = self.has_type(ParamType::Utf8String) || self.has_type(ParamType::Utf8Pointer);
        if is_string && let Some(end) = value.iter().position(|byte| *byte == 0) {
            return &value[..end];
        }
        value
    }

    const fn has_type(&self, data_type: ParamType) -> bool {
        self.data_type == data_type as c_uint
    }
}

/// A pointer to a terminated list of parameters, or null. The type has no constructor: its values come only
/// from OpenSSL, as the arguments of entry points.
#[repr(transparent)]
#[derive(Clone, Copy)]
pub(crate) struct Params<'a>(*mut Param<'a>);

impl<'a> Params<'a> {
    pub(super) const fn as_ptr(self) -> *mut Param<'a> {
        self.0
    }

    pub(super) fn iter(self) -> impl Iterator<Item = &'a Param<'a>> {
        let entries = (0..).map_while(move |index| {
            if self.0.is_null() {
                return None;
            }
            // SAFETY: OpenSSL terminates the list with an entry whose name is null, and `take_while` below
            // reads no entry after the terminator.
            Some(unsafe { &*self.0.add(index) })
        });
        entries.take_while(|param| !param.name.is_null())
    }
}

/// An empty list of parameters.
pub(super) const NO_PARAMS: &[Param<'static>] = &[Param::END];

/// Converts an optional string argument. Both a null pointer and an empty string yield `None`.
///
/// # Safety
///
/// `text` must be null, or a C string that stays valid for the lifetime `'a`.
pub(super) unsafe fn optional_str<'a>(text: *const c_char) -> Option<&'a CStr> {
    if text.is_null() {
        return None;
    }
    // SAFETY: `text` isn't null, so the caller guarantees that it's a valid C string.
    let text = unsafe { CStr::from_ptr(text) };
    if text.is_empty() { None } else { Some(text) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_value_ends_at_its_first_zero() {
        let mut name = *b"Ed25519ph\0";
        assert_eq!(Param::new(c"instance", ParamType::Utf8String, &mut name).value(), b"Ed25519ph");
        assert_eq!(Param::new(c"context-string", ParamType::OctetString, &mut name).value(), b"Ed25519ph\0");
    }

    #[test]
    fn pointer_value_is_read_through_the_pointer() {
        let context = [7u8; 100];
        let mut address = context.as_ptr();
        let param = Param {
            data_size: context.len(),
            ..Param::new(c"context-string", ParamType::OctetPointer, &mut address)
        };
        assert_eq!(param.value(), context);
    }
}
