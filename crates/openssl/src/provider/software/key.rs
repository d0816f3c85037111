//! A key of another provider.

use std::ffi::{CStr, c_int, c_long};
use std::ptr;

use strongroom_model::Blob;

use super::{Text, created, succeeded};
use crate::error::Result;
use crate::libcrypto::Opaque;
use crate::provider::Provider;
use crate::provider::abi::{Callback, PRIVATE_KEY, PUBLIC_KEY, Params};
use crate::provider::catalog::OTHER_PROVIDERS;

/// An `EVP_PKEY`.
pub(crate) struct SoftwareKey {
    pub(super) provider: &'static Provider,
    pub(super) key: Opaque,
}

type Decode = unsafe extern "C" fn(*mut Opaque, *mut *const u8, c_long, Opaque, Text) -> Opaque;

impl SoftwareKey {
    /// Reads a `SubjectPublicKeyInfo`.
    pub(crate) fn public(provider: &'static Provider, info: &[u8]) -> Result<Self> {
        Self::decode(provider, provider.evp.d2i_PUBKEY_ex, info)
    }

    /// Reads a private key in any form of DER.
    pub(crate) fn private(provider: &'static Provider, file: &[u8]) -> Result<Self> {
        Self::decode(provider, provider.evp.d2i_AutoPrivateKey_ex, file)
    }

    fn decode(provider: &'static Provider, decode: Decode, der: &[u8]) -> Result<Self> {
        let len = c_long::try_from(der.len()).unwrap_or(0);
        // SAFETY: the pointer and the length are those of a slice that outlives the call.
        let key = unsafe { decode(ptr::null_mut(), &mut der.as_ptr(), len, provider.context, ptr::null()) };
        Ok(Self { provider, key: created(key, "decoder of keys")? })
    }

    /// Creates a key from the public parts of `params` that `selection` names.
    pub(crate) fn import(
        provider: &'static Provider,
        algorithm: &CStr,
        selection: c_int,
        params: Params<'_>,
    ) -> Option<Self> {
        let (evp, mut key) = (&provider.evp, ptr::null_mut());
        // SAFETY: the name is a C string, and the functions accept a context that is null.
        unsafe {
            let context = (evp.EVP_PKEY_CTX_new_from_name)(
                provider.context,
                algorithm.as_ptr(),
                OTHER_PROVIDERS.as_ptr(),
            );
            let is_done = (evp.EVP_PKEY_fromdata_init)(context) > 0
                && (evp.EVP_PKEY_fromdata)(context, &mut key, selection & !PRIVATE_KEY, params.as_ptr()) > 0;
            (evp.EVP_PKEY_CTX_free)(context);
            is_done.then(|| Self { provider, key })
        }
    }

    /// Passes the public parts that `selection` names to a callback.
    ///
    /// # Safety
    ///
    /// `argument` is the callback's.
    pub(crate) unsafe fn export(&self, selection: c_int, callback: Callback, argument: Opaque) -> c_int {
        let selection =
            if selection & PRIVATE_KEY == 0 { selection } else { selection & !PRIVATE_KEY | PUBLIC_KEY };
        // SAFETY: the caller guarantees what this function's section on safety requires.
        unsafe { (self.provider.evp.EVP_PKEY_export)(self.key, selection, callback, argument) }
    }

    pub(crate) fn is_a(&self, algorithm: &CStr) -> bool {
        // SAFETY: the name is a C string.
        unsafe { (self.provider.evp.EVP_PKEY_is_a)(self.key, algorithm.as_ptr()) == 1 }
    }

    /// Compares the keys, or only their parameters.
    pub(crate) fn equals(&self, other: &Self, only_parameters: bool) -> bool {
        let evp = &self.provider.evp;
        let compare = if only_parameters { evp.EVP_PKEY_parameters_eq } else { evp.EVP_PKEY_eq };
        // SAFETY: both values hold a reference to a valid `EVP_PKEY`.
        unsafe { compare(self.key, other.key) == 1 }
    }

    pub(crate) fn get_params(&self, params: Params<'_>) -> c_int {
        // SAFETY: the list of parameters comes from OpenSSL, and is valid during this call.
        unsafe { (self.provider.evp.EVP_PKEY_get_params)(self.key, params.as_ptr()) }
    }

    pub(crate) fn bits(&self) -> usize {
        // SAFETY: `self.key` is a valid `EVP_PKEY`, of which this value holds a reference.
        usize::try_from(unsafe { (self.provider.evp.EVP_PKEY_get_bits)(self.key) }).unwrap_or(0)
    }

    /// Returns the most bytes of a signature or a plaintext.
    pub(crate) fn max_result(&self) -> usize {
        // SAFETY: `self.key` is a valid `EVP_PKEY`, of which this value holds a reference.
        usize::try_from(unsafe { (self.provider.evp.EVP_PKEY_get_size)(self.key) }).unwrap_or(0)
    }

    /// Returns a number of the key; no bytes if the key lacks it.
    pub(crate) fn number(&self, name: &CStr) -> Blob {
        let (Provider { evp, numbers, .. }, mut number) = (self.provider, ptr::null_mut());
        // SAFETY: the number stays null or becomes this function's own.
        unsafe {
            (evp.EVP_PKEY_get_bn_param)(self.key, name.as_ptr(), &mut number);
            let bytes = numbers.bytes(number);
            (numbers.BN_clear_free)(number);
            bytes
        }
    }

    /// Returns the `SubjectPublicKeyInfo` as nodes have it: with the name of a curve, and an uncompressed
    /// point.
    pub(crate) fn into_public_key_info(self) -> Result<Vec<u8>> {
        let evp = &self.provider.evp;
        // SAFETY: the names are C strings, and the buffer has the length that OpenSSL has asked for.
        unsafe {
            if self.is_a(c"EC") {
                (evp.EVP_PKEY_set_utf8_string_param)(
                    self.key,
                    c"point-format".as_ptr(),
                    c"uncompressed".as_ptr(),
                );
                (evp.EVP_PKEY_set_utf8_string_param)(self.key, c"encoding".as_ptr(), c"named_curve".as_ptr());
            }
            let len = (evp.i2d_PUBKEY)(self.key, ptr::null_mut());
            succeeded(len, "i2d_PUBKEY")?;
            let mut info = vec![0; len.unsigned_abs() as usize];
            succeeded((evp.i2d_PUBKEY)(self.key, &mut info.as_mut_ptr()), "i2d_PUBKEY")?;
            Ok(info)
        }
    }
}

impl Clone for SoftwareKey {
    fn clone(&self) -> Self {
        // SAFETY: `self.key` is a valid `EVP_PKEY`, of which this value holds a reference.
        unsafe { (self.provider.evp.EVP_PKEY_up_ref)(self.key) };
        Self { provider: self.provider, key: self.key }
    }
}

impl Drop for SoftwareKey {
    fn drop(&mut self) {
        // SAFETY: this value owns one reference.
        unsafe { (self.provider.evp.EVP_PKEY_free)(self.key) }
    }
}
