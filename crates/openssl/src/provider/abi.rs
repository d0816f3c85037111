//! The structures that OpenSSL and a provider exchange (`openssl/core.h`; the manual page `provider-base(7)`).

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

/// Lists functions with their numbers in `openssl/core_dispatch.h`.
macro_rules! dispatch {
    ($($id:literal => $function:expr),* $(,)?) => {
        &[
            $($crate::provider::abi::Dispatch { id: $id, function: $function as *const std::ffi::c_void },)*
            $crate::provider::abi::Dispatch { id: 0, function: std::ptr::null() },
        ]
    };
}
pub(super) use dispatch;

/// `OSSL_ALGORITHM`: an implementation of an algorithm.
#[repr(C)]
pub(super) struct Implementation {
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
pub(super) type Callback = unsafe extern "C" fn(*const Param<'_>, Opaque) -> c_int;

/// `OSSL_PARAM`: a named value, or the place for one.
#[repr(C)]
pub(super) struct Param<'a> {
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

    /// Returns the bytes of the value. Those of a number are in the machine's order.
    pub(super) fn value(&self) -> &[u8] {
        // SAFETY: a parameter has the length of its data.
        unsafe { bytes(self.data.cast(), self.len) }
    }
}

/// A list of parameters, or null. Only OpenSSL creates values of this type, as arguments and results of functions.
#[repr(transparent)]
#[derive(Clone, Copy)]
pub(super) struct Params<'a>(*mut Param<'a>);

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
    // SAFETY: the caller promises it.
    (!text.is_null()).then(|| unsafe { CStr::from_ptr(text) }).filter(|text| !text.is_empty())
}
