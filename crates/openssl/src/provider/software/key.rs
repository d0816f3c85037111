//! Keys that another OpenSSL provider holds in software.

use std::ffi::{CStr, c_int, c_long};
use std::ptr;

use strongroom_model::Blob;

use super::{Str, check_pointer, check_status};
use crate::error::Result;
use crate::libcrypto::Opaque;
use crate::provider::Provider;
use crate::provider::abi::{Callback, PRIVATE_KEY, PUBLIC_KEY, Params};
use crate::provider::catalog::OTHER_PROVIDERS;

/// An owned reference to an `EVP_PKEY`.
pub(crate) struct SoftwareKey {
    pub(super) provider: &'static Provider,
    pub(super) key: Opaque,
}

/// The signature of `d2i_PUBKEY_ex` and `d2i_AutoPrivateKey_ex`.
type Decode = unsafe extern "C" fn(*mut Opaque, *mut *const u8, c_long, Opaque, Str) -> Opaque;

impl SoftwareKey {
    /// Parses a `SubjectPublicKeyInfo`.
    pub(crate) fn decode_public(provider: &'static Provider, info: &[u8]) -> Result<Self> {
        Self::decode(provider, provider.evp.d2i_PUBKEY_ex, info)
    }

    /// Parses a private key in any DER format that OpenSSL knows.
    pub(crate) fn decode_private(provider: &'static Provider, file: &[u8]) -> Result<Self> {
        Self::decode(provider, provider.evp.d2i_AutoPrivateKey_ex, file)
    }

    fn decode(provider: &'static Provider, decode: Decode, der: &[u8]) -> Result<Self> {
        let len = c_long::try_from(der.len()).unwrap_or(0);
        // SAFETY: `der` has at least `len` bytes, the library context outlives the provider, and the first
        // and last arguments may be null.
        let key = unsafe { decode(ptr::null_mut(), &mut der.as_ptr(), len, provider.context, ptr::null()) };
        Ok(Self { provider, key: check_pointer(key, "decoder of keys")? })
    }

    /// Creates a key from the parts of `params` that `selection` names. A private key in `params` is ignored.
    pub(crate) fn import(
        provider: &'static Provider,
        algorithm: &CStr,
        selection: c_int,
        params: Params<'_>,
    ) -> Option<Self> {
        let evp = &provider.evp;
        let mut key = ptr::null_mut();

        // SAFETY: both names are C strings, and `params` is a list from OpenSSL. If `context` is null,
        // `EVP_PKEY_fromdata_init` fails and `EVP_PKEY_CTX_free` does nothing.
        let is_imported = unsafe {
            let context = (evp.EVP_PKEY_CTX_new_from_name)(
                provider.context,
                algorithm.as_ptr(),
                OTHER_PROVIDERS.as_ptr(),
            );
            let is_imported = (evp.EVP_PKEY_fromdata_init)(context) > 0
                && (evp.EVP_PKEY_fromdata)(context, &mut key, selection & !PRIVATE_KEY, params.as_ptr()) > 0;
            (evp.EVP_PKEY_CTX_free)(context);
            is_imported
        };
        if is_imported { Some(Self { provider, key }) } else { None }
    }

    /// Passes the parts of the key that `selection` names to a callback. If `selection` names the private
    /// key, the public key is passed instead.
    ///
    /// # Safety
    ///
    /// `callback` must be safe to call with `argument`.
    pub(crate) unsafe fn export(&self, selection: c_int, callback: Callback, argument: Opaque) -> c_int {
        let selection =
            if selection & PRIVATE_KEY == 0 { selection } else { (selection & !PRIVATE_KEY) | PUBLIC_KEY };
        // SAFETY: `self` holds a reference to a valid `EVP_PKEY`, and the caller guarantees that `callback`
        // accepts `argument`.
        unsafe { (self.provider.evp.EVP_PKEY_export)(self.key, selection, callback, argument) }
    }

    /// Returns whether the key belongs to the algorithm that OpenSSL knows by this name.
    pub(crate) fn is_a(&self, algorithm: &CStr) -> bool {
        // SAFETY: `self` holds a reference to a valid `EVP_PKEY`, and `algorithm` is a C string.
        unsafe { (self.provider.evp.EVP_PKEY_is_a)(self.key, algorithm.as_ptr()) == 1 }
    }

    /// Returns whether two keys have the same domain parameters and the same public key.
    pub(crate) fn equals(&self, other: &Self) -> bool {
        // SAFETY: both values hold a reference to a valid `EVP_PKEY`.
        unsafe { (self.provider.evp.EVP_PKEY_eq)(self.key, other.key) == 1 }
    }

    /// Returns whether two keys have the same domain parameters, such as the same curve.
    pub(crate) fn has_same_parameters(&self, other: &Self) -> bool {
        // SAFETY: both values hold a reference to a valid `EVP_PKEY`.
        unsafe { (self.provider.evp.EVP_PKEY_parameters_eq)(self.key, other.key) == 1 }
    }

    pub(crate) fn get_params(&self, params: Params<'_>) -> c_int {
        // SAFETY: `self` holds a reference to a valid `EVP_PKEY`, and `params` is a list from OpenSSL.
        unsafe { (self.provider.evp.EVP_PKEY_get_params)(self.key, params.as_ptr()) }
    }

    pub(crate) fn bits(&self) -> usize {
        // SAFETY: `self` holds a reference to a valid `EVP_PKEY`.
        usize::try_from(unsafe { (self.provider.evp.EVP_PKEY_get_bits)(self.key) }).unwrap_or(0)
    }

    /// Returns the maximum length in bytes of a signature or a plaintext for this key.
    pub(crate) fn max_output_len(&self) -> usize {
        // SAFETY: `self` holds a reference to a valid `EVP_PKEY`.
        usize::try_from(unsafe { (self.provider.evp.EVP_PKEY_get_size)(self.key) }).unwrap_or(0)
    }

    /// Returns one of the key's numbers as big-endian bytes, or no bytes if the key doesn't have the number.
    pub(crate) fn bignum_param(&self, name: &CStr) -> Blob {
        let Provider { evp, bignums, .. } = self.provider;
        let mut number = ptr::null_mut();

        // SAFETY: `self` holds a reference to a valid `EVP_PKEY`. `number` either stays null or becomes a new
        // `BIGNUM`, which this function owns and frees after copying it.
        unsafe {
            (evp.EVP_PKEY_get_bn_param)(self.key, name.as_ptr(), &mut number);
            let bytes = bignums.to_bytes(number);
            (bignums.BN_clear_free)(number);
            bytes
        }
    }

    /// Encodes the public key as a `SubjectPublicKeyInfo` in the form that nodes store. For an EC key, that
    /// means a named curve and an uncompressed point.
    pub(crate) fn into_public_key_info(self) -> Result<Vec<u8>> {
        let evp = &self.provider.evp;

        if self.is_a(c"EC") {
            for (name, value) in [(c"point-format", c"uncompressed"), (c"encoding", c"named_curve")] {
                // SAFETY: `self` holds a reference to a valid `EVP_PKEY`, and `name` and `value` are C
                // strings.
                unsafe { (evp.EVP_PKEY_set_utf8_string_param)(self.key, name.as_ptr(), value.as_ptr()) };
            }
        }

        // SAFETY: the key is valid. With a null output, `i2d_PUBKEY` only computes the length.
        let len = unsafe { (evp.i2d_PUBKEY)(self.key, ptr::null_mut()) };
        check_status(len, "i2d_PUBKEY")?;

        let mut info = vec![0; len.unsigned_abs() as usize];
        // SAFETY: the key is valid and unchanged, and `info` has the length that `i2d_PUBKEY` computed above.
        let written = unsafe { (evp.i2d_PUBKEY)(self.key, &mut info.as_mut_ptr()) };
        check_status(written, "i2d_PUBKEY")?;
        Ok(info)
    }
}

impl Clone for SoftwareKey {
    fn clone(&self) -> Self {
        // SAFETY: `self` holds a reference to a valid `EVP_PKEY`. The clone owns the additional reference.
        unsafe { (self.provider.evp.EVP_PKEY_up_ref)(self.key) };
        Self { provider: self.provider, key: self.key }
    }
}

impl Drop for SoftwareKey {
    fn drop(&mut self) {
        // SAFETY: `self` owns one reference to the `EVP_PKEY`, which isn't used after this call.
        unsafe { (self.provider.evp.EVP_PKEY_free)(self.key) }
    }
}
