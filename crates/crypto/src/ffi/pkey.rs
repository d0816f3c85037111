//! Owning wrappers for `EVP_PKEY`, AWS-LC's algorithm-independent key type, and for its operation context.

use std::ffi::c_int;
use std::ptr::{self, NonNull};

use aws_lc_sys::{
    EVP_PKEY, EVP_PKEY_CTX, EVP_PKEY_CTX_free, EVP_PKEY_CTX_new, EVP_PKEY_CTX_new_id, EVP_PKEY_free,
    EVP_PKEY_get_raw_private_key, EVP_PKEY_get_raw_public_key,
};
use strongroom_model::Blob;

use super::{AwsLcError, check, non_null, take_error};

/// A public or private key. AWS-LC wipes the key material when the key is freed.
pub(crate) struct Pkey(NonNull<EVP_PKEY>);

// SAFETY: An `EVP_PKEY` isn't tied to a thread, and AWS-LC counts its references atomically.
unsafe impl Send for Pkey {}
// SAFETY: The `ffi` module never modifies a key after constructing it. An operation only reads the key and
// changes its reference count, which is atomic.
unsafe impl Sync for Pkey {}

impl Drop for Pkey {
    fn drop(&mut self) {
        // SAFETY: `self` owns one reference to the key, and nothing uses the pointer after `drop`.
        unsafe { EVP_PKEY_free(self.0.as_ptr()) }
    }
}

impl Pkey {
    /// Takes ownership of the key that an AWS-LC function returned. Fails if `key` is null.
    ///
    /// # Safety
    ///
    /// `key` must be null or point to a valid `EVP_PKEY`, and the caller must give up one reference to it.
    pub(super) unsafe fn from_raw(key: *mut EVP_PKEY) -> Result<Self, AwsLcError> {
        non_null(key).map(Self)
    }

    pub(super) const fn as_ptr(&self) -> *mut EVP_PKEY {
        self.0.as_ptr()
    }

    /// Creates a context for one operation with the key.
    pub(super) fn context(&self) -> Result<Context, AwsLcError> {
        // SAFETY: `self` owns a valid key. The context takes its own reference, so it may outlive `self`.
        non_null(unsafe { EVP_PKEY_CTX_new(self.as_ptr(), ptr::null_mut()) }).map(Context)
    }

    /// Returns the raw public key. Fails unless it has exactly `len` bytes.
    pub(super) fn raw_public(&self, len: usize) -> Result<Vec<u8>, AwsLcError> {
        let mut bytes = vec![0; len];
        let mut written = len;

        // SAFETY: `self` owns a valid key. AWS-LC writes at most `written` bytes, the length of `bytes`.
        check(unsafe { EVP_PKEY_get_raw_public_key(self.as_ptr(), bytes.as_mut_ptr(), &raw mut written) })?;
        if written == len { Ok(bytes) } else { Err(take_error()) }
    }

    /// Returns the raw private key. Fails for a public key, or unless the result has exactly `len` bytes.
    pub(super) fn raw_private(&self, len: usize) -> Result<Blob, AwsLcError> {
        let mut bytes = Blob::zeroed(len);
        let mut written = len;

        // SAFETY: `self` owns a valid key. AWS-LC writes at most `written` bytes, the length of `bytes`.
        check(unsafe { EVP_PKEY_get_raw_private_key(self.as_ptr(), bytes.as_mut_ptr(), &raw mut written) })?;
        if written == len { Ok(bytes) } else { Err(take_error()) }
    }
}

/// An `EVP_PKEY_CTX`: the state of one operation with a key, or of one key generation.
pub(super) struct Context(NonNull<EVP_PKEY_CTX>);

impl Drop for Context {
    fn drop(&mut self) {
        // SAFETY: `self` is the only owner of the context, and nothing uses the pointer after `drop`.
        unsafe { EVP_PKEY_CTX_free(self.0.as_ptr()) }
    }
}

impl Context {
    /// Creates a context for generating a key of the type `id`, such as `EVP_PKEY_KEM`.
    pub(super) fn for_key_type(id: c_int) -> Result<Self, AwsLcError> {
        // SAFETY: AWS-LC returns null for an unknown `id`, and the engine may be null.
        non_null(unsafe { EVP_PKEY_CTX_new_id(id, ptr::null_mut()) }).map(Self)
    }

    pub(super) const fn as_ptr(&self) -> *mut EVP_PKEY_CTX {
        self.0.as_ptr()
    }
}
