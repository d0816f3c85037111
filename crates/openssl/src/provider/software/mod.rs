//! Keys, operations and digests of OpenSSL's other providers. Each type owns an object of OpenSSL.

mod digest;
mod key;
mod operation;

use std::ffi::{CStr, c_char, c_int, c_long, c_uint};
use std::ptr;

pub(super) use self::digest::Digest;
pub(super) use self::key::SoftwareKey;
pub(super) use self::operation::{Purpose, SoftwareOperation};
use super::Provider;
use super::abi::{Callback, Param};
use super::catalog::OTHER_PROVIDERS;
use crate::error::{Error, Result};
use crate::libcrypto::{Opaque, functions};

type Text = *const c_char;
/// `EVP_DigestSignInit_ex` and `EVP_DigestVerifyInit_ex`.
type BeginMessage =
    unsafe extern "C" fn(Opaque, *mut Opaque, Text, Opaque, Text, Opaque, *const Param<'_>) -> c_int;

functions! {
    /// The functions of OpenSSL 3 that the provider calls.
    pub(super) struct Evp {
        fn EVP_DigestFinal_ex(Opaque, *mut u8, *mut c_uint) -> c_int;
        fn EVP_DigestInit_ex(Opaque, Opaque, Opaque) -> c_int;
        fn EVP_DigestSignInit_ex(Opaque, *mut Opaque, Text, Opaque, Text, Opaque, *const Param<'_>) -> c_int;
        fn EVP_DigestUpdate(Opaque, *const u8, usize) -> c_int;
        fn EVP_DigestVerify(Opaque, *const u8, usize, *const u8, usize) -> c_int;
        fn EVP_DigestVerifyInit_ex(Opaque, *mut Opaque, Text, Opaque, Text, Opaque, *const Param<'_>) -> c_int;
        fn EVP_KEYMGMT_fetch(Opaque, Text, Text) -> Opaque;
        fn EVP_KEYMGMT_free(Opaque);
        fn EVP_KEYMGMT_gettable_params(Opaque) -> *const Param<'static>;
        fn EVP_MD_CTX_copy_ex(Opaque, Opaque) -> c_int;
        fn EVP_MD_CTX_free(Opaque);
        fn EVP_MD_CTX_get_pkey_ctx(Opaque) -> Opaque;
        fn EVP_MD_CTX_new() -> Opaque;
        fn EVP_MD_fetch(Opaque, Text, Text) -> Opaque;
        fn EVP_MD_free(Opaque);
        fn EVP_MD_get_type(Opaque) -> c_int;
        fn EVP_PKEY_CTX_dup(Opaque) -> Opaque;
        fn EVP_PKEY_CTX_free(Opaque);
        fn EVP_PKEY_CTX_get_params(Opaque, *mut Param<'_>) -> c_int;
        fn EVP_PKEY_CTX_gettable_params(Opaque) -> *const Param<'static>;
        fn EVP_PKEY_CTX_new_from_name(Opaque, Text, Text) -> Opaque;
        fn EVP_PKEY_CTX_new_from_pkey(Opaque, Opaque, Text) -> Opaque;
        fn EVP_PKEY_CTX_set_params(Opaque, *const Param<'_>) -> c_int;
        fn EVP_PKEY_CTX_settable_params(Opaque) -> *const Param<'static>;
        fn EVP_PKEY_decrypt_init(Opaque) -> c_int;
        fn EVP_PKEY_encrypt(Opaque, *mut u8, *mut usize, *const u8, usize) -> c_int;
        fn EVP_PKEY_encrypt_init(Opaque) -> c_int;
        fn EVP_PKEY_eq(Opaque, Opaque) -> c_int;
        fn EVP_PKEY_export(Opaque, c_int, Callback, Opaque) -> c_int;
        fn EVP_PKEY_free(Opaque);
        fn EVP_PKEY_fromdata(Opaque, *mut Opaque, c_int, *mut Param<'_>) -> c_int;
        fn EVP_PKEY_fromdata_init(Opaque) -> c_int;
        fn EVP_PKEY_get_bits(Opaque) -> c_int;
        fn EVP_PKEY_get_bn_param(Opaque, Text, *mut Opaque) -> c_int;
        fn EVP_PKEY_get_params(Opaque, *mut Param<'_>) -> c_int;
        fn EVP_PKEY_get_size(Opaque) -> c_int;
        fn EVP_PKEY_is_a(Opaque, Text) -> c_int;
        fn EVP_PKEY_parameters_eq(Opaque, Opaque) -> c_int;
        fn EVP_PKEY_set_utf8_string_param(Opaque, Text, Text) -> c_int;
        fn EVP_PKEY_sign_init(Opaque) -> c_int;
        fn EVP_PKEY_up_ref(Opaque) -> c_int;
        fn EVP_PKEY_verify(Opaque, *const u8, usize, *const u8, usize) -> c_int;
        fn EVP_PKEY_verify_init(Opaque) -> c_int;
        fn EVP_PKEY_verify_recover(Opaque, *mut u8, *mut usize, *const u8, usize) -> c_int;
        fn EVP_PKEY_verify_recover_init(Opaque) -> c_int;
        fn OSSL_DECODER_fetch(Opaque, Text, Text) -> Opaque;
        fn OSSL_DECODER_free(Opaque);
        fn OSSL_PARAM_locate(*mut Param<'_>, Text) -> Opaque;
        fn OSSL_PARAM_set_int(Opaque, c_int) -> c_int;
        fn OSSL_PARAM_set_utf8_ptr(Opaque, Text) -> c_int;
        fn d2i_AutoPrivateKey_ex(*mut Opaque, *mut *const u8, c_long, Opaque, Text) -> Opaque;
        fn d2i_PUBKEY_ex(*mut Opaque, *mut *const u8, c_long, Opaque, Text) -> Opaque;
        fn i2d_PUBKEY(Opaque, *mut *mut u8) -> c_int;
    }
}

impl Provider {
    /// Returns the parameters that keys of an algorithm have in another provider, or `None` if none has the
    /// algorithm.
    pub(super) fn gettable_key_params(&self, algorithm: &CStr) -> Option<*const Param<'static>> {
        // SAFETY: it's a key management. The list is a constant of its provider.
        self.with_key_management(algorithm, OTHER_PROVIDERS, |found| unsafe {
            (self.evp.EVP_KEYMGMT_gettable_params)(found)
        })
    }

    /// Fetches a key management as a program does, so that OpenSSL caches the result.
    pub(super) fn cache_key_management(&self, algorithm: &CStr) {
        self.with_key_management(algorithm, c"", drop);
    }

    fn with_key_management<T>(
        &self,
        algorithm: &CStr,
        query: &CStr,
        body: impl FnOnce(Opaque) -> T,
    ) -> Option<T> {
        // SAFETY: both are C strings, and this function owns one reference to what it has found.
        self.errors.quietly(|| unsafe {
            let found = (self.evp.EVP_KEYMGMT_fetch)(self.context, algorithm.as_ptr(), query.as_ptr());
            let result = (!found.is_null()).then(|| body(found));
            (self.evp.EVP_KEYMGMT_free)(found);
            result
        })
    }

    /// Reports whether OpenSSL has a decoder for an algorithm.
    pub(super) fn has_decoder(&self, algorithm: &CStr) -> bool {
        // SAFETY: the name is a C string.
        self.errors.quietly(|| unsafe {
            let found = (self.evp.OSSL_DECODER_fetch)(self.context, algorithm.as_ptr(), ptr::null());
            (self.evp.OSSL_DECODER_free)(found);
            !found.is_null()
        })
    }
}

/// Checks the result of a function that returns an object.
fn created(object: Opaque, function: &str) -> Result<Opaque> {
    if object.is_null() { Err(Error::of_openssl(function)) } else { Ok(object) }
}

/// Checks the result of a function that returns 1 for success.
fn succeeded(status: c_int, function: &str) -> Result<()> {
    if status > 0 { Ok(()) } else { Err(Error::of_openssl(function)) }
}
