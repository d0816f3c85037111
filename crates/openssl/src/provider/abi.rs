//! The structures that OpenSSL and a provider exchange (`openssl/core.h`; the manual page
//! `provider-base(7)`).

use std::ffi::{CStr, c_char, c_int, c_uint, c_void};
use std::marker::PhantomData;
use std::ptr;

use crate::libcrypto::{Opaque, bytes};

/// The parts of a key that a function concerns (`OSSL_KEYMGMT_SELECT_*`).
pub(super) const PRIVATE_KEY: c_int = 0x01;
pub(super) const PUBLIC_KEY: c_int = 0x02;

/// `OSSL_DISPATCH`: a function with its number.
#[repr(C)]
pub(super) struct Dispatch {
    pub(super) id: c_int,
    pub(super) function: *const c_void,
}

/// `OSSL_ALGORITHM`: an implementation of an algorithm.
#[repr(C)]
pub(crate) struct Implementation {
    name: *const c_char,
    properties: *const c_char,
    functions: *const Dispatch,
    description: *const c_char,
}

impl Implementation {
    /// The end of a list.
    pub(super) const END: Self =
        Self { name: ptr::null(), properties: ptr::null(), functions: ptr::null(), description: ptr::null() };

    pub(super) const fn new(
        name: &'static CStr,
        properties: &'static CStr,
        functions: &'static [Dispatch],
    ) -> Self {
        let description = c"keys in a cluster".as_ptr();
        Self {
            name: name.as_ptr(),
            properties: properties.as_ptr(),
            functions: functions.as_ptr(),
            description,
        }
    }
}

/// `OSSL_CALLBACK`.
pub(crate) type Callback = unsafe extern "C" fn(*const Param<'_>, Opaque) -> c_int;

/// `OSSL_PARAM`: a named value, or the place for one.
#[repr(C)]
pub(crate) struct Param<'a> {
    name: *const c_char,
    kind: c_uint,
    data: Opaque,
    len: usize,
    pub(super) returned_len: usize,
    borrowed: PhantomData<&'a mut [u8]>,
}

/// The types of values (`OSSL_PARAM_*`).
#[derive(Clone, Copy)]
pub(super) enum Kind {
    Integer = 1,
    Text = 4,
    Bytes = 5,
    TextPointer = 6,
    BytesPointer = 7,
}

impl<'a> Param<'a> {
    /// The end of a list.
    pub(super) const END: Self = Self { name: ptr::null(), kind: 0, ..Self::described(c"", Kind::Integer) };

    /// Describes a parameter, without a value.
    pub(super) const fn described(name: &'static CStr, kind: Kind) -> Self {
        Self {
            name: name.as_ptr(),
            kind: kind as c_uint,
            data: ptr::null_mut(),
            len: 0,
            returned_len: usize::MAX,
            borrowed: PhantomData,
        }
    }

    /// Creates a parameter that OpenSSL may read or fill.
    pub(super) const fn at<T>(name: &'static CStr, kind: Kind, place: &'a mut T) -> Self {
        Self { data: ptr::from_mut(place).cast(), len: size_of::<T>(), ..Self::described(name, kind) }
    }

    /// Creates a parameter that OpenSSL only reads.
    pub(super) const fn text(name: &'static CStr, text: &'a CStr) -> Self {
        Self {
            data: text.as_ptr().cast_mut().cast(),
            len: text.count_bytes(),
            ..Self::described(name, Kind::Text)
        }
    }

    pub(super) fn name(&self) -> &CStr {
        // SAFETY: a parameter before the end of its list has a name.
        if self.name.is_null() { c"" } else { unsafe { CStr::from_ptr(self.name) } }
    }

    /// Returns the bytes of the value, as OpenSSL reads them. Those of a number are in the machine's order,
    /// and a text ends before its first zero.
    pub(super) fn value(&self) -> &[u8] {
        let is = |kinds: [Kind; 2]| kinds.iter().any(|kind| *kind as c_uint == self.kind);
        // SAFETY: a parameter has the length of its value. With these two types, its data is the value's
        // address.
        let value = unsafe {
            let is_pointer = is([Kind::TextPointer, Kind::BytesPointer]) && !self.data.is_null();
            bytes(
                if is_pointer { self.data.cast::<*const u8>().read_unaligned() } else { self.data.cast() },
                self.len,
            )
        };
        let end = is([Kind::Text, Kind::TextPointer]).then(|| value.iter().position(|byte| *byte == 0));
        &value[..end.flatten().unwrap_or(value.len())]
    }
}

/// A list of parameters, or null. Only OpenSSL creates values of this type, as arguments and results of
/// functions.
#[repr(transparent)]
#[derive(Clone, Copy)]
pub(crate) struct Params<'a>(*mut Param<'a>);

impl<'a> Params<'a> {
    pub(super) const fn as_ptr(self) -> *mut Param<'a> {
        self.0
    }

    pub(super) fn iter(self) -> impl Iterator<Item = &'a Param<'a>> {
        // SAFETY: the list goes on until a parameter without a name.
        let all = (0..).map_while(move |at| unsafe { self.0.as_ref().map(|_| &*self.0.add(at)) });
        all.take_while(|param| !param.name.is_null())
    }
}

/// An empty list of parameters.
pub(super) const NO_PARAMS: &[Param<'static>] = &[Param::END];

/// Returns a string that may be null or empty.
///
/// # Safety
///
/// `text` is null or a C string.
pub(super) unsafe fn optional<'a>(text: *const c_char) -> Option<&'a CStr> {
    // SAFETY: the caller guarantees what this function's section on safety requires.
    (!text.is_null()).then(|| unsafe { CStr::from_ptr(text) }).filter(|text| !text.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_value_ends_at_its_first_zero() {
        let mut name = *b"Ed25519ph\0";
        assert_eq!(Param::at(c"instance", Kind::Text, &mut name).value(), b"Ed25519ph");
        assert_eq!(Param::at(c"context-string", Kind::Bytes, &mut name).value(), b"Ed25519ph\0");
    }

    #[test]
    fn pointer_value_is_read_through_the_pointer() {
        let context = [7u8; 100];
        let mut address = context.as_ptr();
        let param =
            Param { len: context.len(), ..Param::at(c"context-string", Kind::BytesPointer, &mut address) };
        assert_eq!(param.value(), context);
    }
}
