//! Wrappers for the keys, operations and digests of OpenSSL's other providers. Those providers do all the
//! work that needs no private key. Each wrapper owns an OpenSSL object, and frees it when dropped.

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

/// A C string, or null.
type Str = *const c_char;
/// The signature of `EVP_DigestSignInit_ex` and `EVP_DigestVerifyInit_ex`.
type MessageInit =
    unsafe extern "C" fn(Opaque, *mut Opaque, Str, Opaque, Str, Opaque, *const Param<'_>) -> c_int;

functions! {
    /// The OpenSSL 3 functions that the provider calls.
    pub(super) struct Evp {
        fn EVP_DigestFinal_ex(Opaque, *mut u8, *mut c_uint) -> c_int;
        fn EVP_DigestInit_ex(Opaque, Opaque, Opaque) -> c_int;
        fn EVP_DigestSignInit_ex(Opaque, *mut Opaque, Str, Opaque, Str, Opaque, *const Param<'_>) -> c_int;
        fn EVP_DigestUpdate(Opaque, *const u8, usize) -> c_int;
        fn EVP_DigestVerify(Opaque, *const u8, usize, *const u8, usize) -> c_int;
        fn EVP_DigestVerifyInit_ex(Opaque, *mut Opaque, Str, Opaque, Str, Opaque, *const Param<'_>) -> c_int;
        fn EVP_KEYMGMT_fetch(Opaque, Str, Str) -> Opaque;
        fn EVP_KEYMGMT_free(Opaque);
        fn EVP_KEYMGMT_gettable_params(Opaque) -> *const Param<'static>;
        fn EVP_MD_CTX_copy_ex(Opaque, Opaque) -> c_int;
        fn EVP_MD_CTX_free(Opaque);
        fn EVP_MD_CTX_get_pkey_ctx(Opaque) -> Opaque;
        fn EVP_MD_CTX_new() -> Opaque;
        fn EVP_MD_fetch(Opaque, Str, Str) -> Opaque;
        fn EVP_MD_free(Opaque);
        fn EVP_MD_get_type(Opaque) -> c_int;
        fn EVP_PKEY_CTX_dup(Opaque) -> Opaque;
        fn EVP_PKEY_CTX_free(Opaque);
        fn EVP_PKEY_CTX_get_params(Opaque, *mut Param<'_>) -> c_int;
        fn EVP_PKEY_CTX_gettable_params(Opaque) -> *const Param<'static>;
        fn EVP_PKEY_CTX_new_from_name(Opaque, Str, Str) -> Opaque;
        fn EVP_PKEY_CTX_new_from_pkey(Opaque, Opaque, Str) -> Opaque;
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
        fn EVP_PKEY_get_bn_param(Opaque, Str, *mut Opaque) -> c_int;
        fn EVP_PKEY_get_params(Opaque, *mut Param<'_>) -> c_int;
        fn EVP_PKEY_get_size(Opaque) -> c_int;
        fn EVP_PKEY_is_a(Opaque, Str) -> c_int;
        fn EVP_PKEY_parameters_eq(Opaque, Opaque) -> c_int;
        fn EVP_PKEY_set_utf8_string_param(Opaque, Str, Str) -> c_int;
        fn EVP_PKEY_sign_init(Opaque) -> c_int;
        fn EVP_PKEY_up_ref(Opaque) -> c_int;
        fn EVP_PKEY_verify(Opaque, *const u8, usize, *const u8, usize) -> c_int;
        fn EVP_PKEY_verify_init(Opaque) -> c_int;
        fn EVP_PKEY_verify_recover(Opaque, *mut u8, *mut usize, *const u8, usize) -> c_int;
        fn EVP_PKEY_verify_recover_init(Opaque) -> c_int;
        fn OSSL_DECODER_fetch(Opaque, Str, Str) -> Opaque;
        fn OSSL_DECODER_free(Opaque);
        fn OSSL_PARAM_locate(*mut Param<'_>, Str) -> Opaque;
        fn OSSL_PARAM_set_int(Opaque, c_int) -> c_int;
        fn OSSL_PARAM_set_utf8_ptr(Opaque, Str) -> c_int;
        fn d2i_AutoPrivateKey_ex(*mut Opaque, *mut *const u8, c_long, Opaque, Str) -> Opaque;
        fn d2i_PUBKEY_ex(*mut Opaque, *mut *const u8, c_long, Opaque, Str) -> Opaque;
        fn i2d_PUBKEY(Opaque, *mut *mut u8) -> c_int;
    }
}

impl Provider {
    /// Returns the parameters that another provider can report for a key of `algorithm`, or `None` if no
    /// other provider supports the algorithm.
    pub(super) fn gettable_key_params(&self, algorithm: &CStr) -> Option<*const Param<'static>> {
        // SAFETY: `with_key_management` passes a valid `EVP_KEYMGMT`. The returned list is a constant in the
        // other provider, so it outlives the reference to the key management.
        self.with_key_management(algorithm, OTHER_PROVIDERS, |key_management| unsafe {
            (self.evp.EVP_KEYMGMT_gettable_params)(key_management)
        })
    }

    /// Makes OpenSSL cache the key management that a program gets if it names no provider. To do so, this
    /// fetches the key management with an empty property query, and discards the result.
    pub(super) fn cache_key_management(&self, algorithm: &CStr) {
        let any_provider = c"";
        self.with_key_management(algorithm, any_provider, drop);
    }

    /// Fetches an `EVP_KEYMGMT`, and calls `body` with it. Returns `None` if no provider matches.
    fn with_key_management<T>(
        &self,
        algorithm: &CStr,
        query: &CStr,
        body: impl FnOnce(Opaque) -> T,
    ) -> Option<T> {
        self.errors.suppress(|| {
            // SAFETY: the library context outlives the provider, and `algorithm` and `query` are C strings.
            let key_management =
                unsafe { (self.evp.EVP_KEYMGMT_fetch)(self.context, algorithm.as_ptr(), query.as_ptr()) };
            if key_management.is_null() {
                return None;
            }

            let result = body(key_management);
            // SAFETY: this function owns the reference that `EVP_KEYMGMT_fetch` returned, and releases it
            // once.
            unsafe { (self.evp.EVP_KEYMGMT_free)(key_management) };
            Some(result)
        })
    }

    /// Returns whether OpenSSL has a decoder for an algorithm.
    pub(super) fn has_decoder(&self, algorithm: &CStr) -> bool {
        // SAFETY: the library context outlives the provider, and `algorithm` is a C string.
        // `OSSL_DECODER_free` accepts null, and the freed pointer is only compared, not dereferenced.
        self.errors.suppress(|| unsafe {
            let decoder = (self.evp.OSSL_DECODER_fetch)(self.context, algorithm.as_ptr(), ptr::null());
            (self.evp.OSSL_DECODER_free)(decoder);
            !decoder.is_null()
        })
    }
}

/// Checks the result of an OpenSSL function that returns null on failure.
fn check_pointer(object: Opaque, function: &str) -> Result<Opaque> {
    if object.is_null() { Err(Error::from_openssl(function)) } else { Ok(object) }
}

/// Checks the result of an OpenSSL function that returns a positive number on success.
fn check_status(status: c_int, function: &str) -> Result<()> {
    if status > 0 { Ok(()) } else { Err(Error::from_openssl(function)) }
}
