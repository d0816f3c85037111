//! Hash functions, HMAC and CMAC, both single-part and incremental.

use std::os::raw::c_void;
use std::ptr::{self, NonNull};

use aws_lc_sys as c;
use strongroom_model::Hash;

use super::cipher::{evp_cbc, to_des3_key};
use super::{AwsLcError, check, evp_md, non_null, take_error};

/// Hashes `data` into `out`, which must have the hash's length.
pub(crate) fn digest(hash: Hash, data: &[u8], out: &mut [u8]) -> Result<(), AwsLcError> {
    assert_eq!(out.len(), hash.len(), "the output has the hash's length");

    let mut written = 0;
    // SAFETY: The input pointer and the length come from `data`. The assertion above ensures that `out` holds
    // the digest.
    check(unsafe {
        c::EVP_Digest(
            data.as_ptr().cast::<c_void>(),
            data.len(),
            out.as_mut_ptr(),
            &raw mut written,
            evp_md(hash),
            ptr::null_mut(),
        )
    })
}

/// Writes the HMAC of `data` to `out`, which must have the hash's length.
pub(crate) fn hmac(hash: Hash, key: &[u8], data: &[u8], out: &mut [u8]) -> Result<(), AwsLcError> {
    assert_eq!(out.len(), hash.len(), "the output has the hash's length");

    let mut written = 0;
    // SAFETY: Each input pointer is passed with the length of its slice, and isn't null even for an empty
    // slice. The assertion above ensures that `out` holds the MAC.
    let result = unsafe {
        c::HMAC(
            evp_md(hash),
            key.as_ptr().cast::<c_void>(),
            key.len(),
            data.as_ptr(),
            data.len(),
            out.as_mut_ptr(),
            &raw mut written,
        )
    };
    // `HMAC` returns its output pointer on success, and null on failure.
    non_null(result).map(|_| ())
}

/// An incremental hash computation.
pub(crate) struct Digest {
    context: NonNull<c::EVP_MD_CTX>,
    hash: Hash,
}

// SAFETY: A `Digest` is the only owner of its context. The context owns everything that it points to, and
// isn't tied to a thread.
unsafe impl Send for Digest {}

impl Digest {
    pub(crate) fn new(hash: Hash) -> Result<Self, AwsLcError> {
        // SAFETY: `EVP_MD_CTX_new` has no preconditions.
        let context = non_null(unsafe { c::EVP_MD_CTX_new() })?;
        let digest = Self { context, hash };

        // SAFETY: `digest` owns the context, and `evp_md` returns a static descriptor.
        check(unsafe { c::EVP_DigestInit_ex(context.as_ptr(), evp_md(hash), ptr::null_mut()) })?;
        Ok(digest)
    }

    pub(crate) fn update(&mut self, data: &[u8]) -> Result<(), AwsLcError> {
        // SAFETY: `new` has initialized the context, and the pointer and the length come from `data`.
        check(unsafe {
            c::EVP_DigestUpdate(self.context.as_ptr(), data.as_ptr().cast::<c_void>(), data.len())
        })
    }

    /// Writes the digest to `out`, which must have the hash's length.
    pub(crate) fn finish(self, out: &mut [u8]) -> Result<(), AwsLcError> {
        assert_eq!(out.len(), self.hash.len(), "the output has the hash's length");

        let mut written = 0;
        // SAFETY: `new` has initialized the context, and the assertion above ensures that `out` holds the
        // digest.
        check(unsafe { c::EVP_DigestFinal_ex(self.context.as_ptr(), out.as_mut_ptr(), &raw mut written) })
    }
}

impl Drop for Digest {
    fn drop(&mut self) {
        // SAFETY: `self` is the only owner of the context, and nothing uses the pointer after `drop`.
        unsafe { c::EVP_MD_CTX_free(self.context.as_ptr()) };
    }
}

/// An incremental HMAC computation.
pub(crate) struct Hmac {
    context: NonNull<c::HMAC_CTX>,
    hash: Hash,
}

// SAFETY: An `Hmac` is the only owner of its context. The context owns everything that it points to, and
// isn't tied to a thread.
unsafe impl Send for Hmac {}

impl Hmac {
    pub(crate) fn new(hash: Hash, key: &[u8]) -> Result<Self, AwsLcError> {
        // SAFETY: `HMAC_CTX_new` has no preconditions.
        let context = non_null(unsafe { c::HMAC_CTX_new() })?;
        let hmac = Self { context, hash };

        // SAFETY: `hmac` owns the context, and the pointer and the length come from `key`. AWS-LC would treat
        // a null key as "reuse the previous key", but even an empty slice has a non-null pointer.
        check(unsafe {
            c::HMAC_Init_ex(
                context.as_ptr(),
                key.as_ptr().cast::<c_void>(),
                key.len(),
                evp_md(hash),
                ptr::null_mut(),
            )
        })?;
        Ok(hmac)
    }

    pub(crate) fn update(&mut self, data: &[u8]) -> Result<(), AwsLcError> {
        // SAFETY: `new` has initialized the context, and the pointer and the length come from `data`.
        check(unsafe { c::HMAC_Update(self.context.as_ptr(), data.as_ptr(), data.len()) })
    }

    /// Writes the MAC to `out`, which must have the hash's length.
    pub(crate) fn finish(self, out: &mut [u8]) -> Result<(), AwsLcError> {
        assert_eq!(out.len(), self.hash.len(), "the output has the hash's length");

        let mut written = 0;
        // SAFETY: `new` has initialized the context, and the assertion above ensures that `out` holds the
        // MAC.
        check(unsafe { c::HMAC_Final(self.context.as_ptr(), out.as_mut_ptr(), &raw mut written) })
    }
}

impl Drop for Hmac {
    fn drop(&mut self) {
        // SAFETY: `self` is the only owner of the context, and nothing uses the pointer after `drop`.
        unsafe { c::HMAC_CTX_free(self.context.as_ptr()) };
    }
}

/// An incremental CMAC computation.
pub(crate) struct Cmac(NonNull<c::CMAC_CTX>);

// SAFETY: A `Cmac` is the only owner of its context. The context owns everything that it points to, and isn't
// tied to a thread.
unsafe impl Send for Cmac {}

impl Cmac {
    /// Starts an AES-CMAC. Fails unless the key has 16, 24 or 32 bytes.
    pub(crate) fn with_aes(key: &[u8]) -> Result<Self, AwsLcError> {
        let cipher = evp_cbc(key.len()).ok_or(AwsLcError)?;
        // SAFETY: `evp_cbc` returns the static descriptor of AES-CBC for this key length.
        unsafe { Self::with_cipher(cipher, key) }
    }

    /// Starts a CMAC with Triple DES. Fails unless the key has 8, 16 or 24 bytes.
    pub(crate) fn with_des(key: &[u8]) -> Result<Self, AwsLcError> {
        // SAFETY: `EVP_des_ede3_cbc` returns a static descriptor, and `to_des3_key` returns the 24 bytes that
        // this cipher takes.
        unsafe { Self::with_cipher(c::EVP_des_ede3_cbc(), &to_des3_key(key).ok_or(AwsLcError)?[..]) }
    }

    /// Starts a CMAC with the block cipher of a CBC descriptor.
    ///
    /// # Safety
    ///
    /// `cipher` must be one of AWS-LC's static descriptors, and `key` must have that cipher's key length.
    unsafe fn with_cipher(cipher: *const c::EVP_CIPHER, key: &[u8]) -> Result<Self, AwsLcError> {
        // SAFETY: `CMAC_CTX_new` has no preconditions.
        let context = non_null(unsafe { c::CMAC_CTX_new() })?;
        let cmac = Self(context);

        // SAFETY: `cmac` owns the context. The caller guarantees that `cipher` is valid and fits `key`.
        check(unsafe {
            c::CMAC_Init(context.as_ptr(), key.as_ptr().cast::<c_void>(), key.len(), cipher, ptr::null_mut())
        })?;
        Ok(cmac)
    }

    pub(crate) fn update(&mut self, data: &[u8]) -> Result<(), AwsLcError> {
        // SAFETY: `with_cipher` has initialized the context, and the pointer and the length come from `data`.
        check(unsafe { c::CMAC_Update(self.0.as_ptr(), data.as_ptr(), data.len()) })
    }

    /// Writes the MAC to the start of `out`, and returns its length: 16 bytes for AES, or 8 for DES.
    pub(crate) fn finish(self, out: &mut [u8; 16]) -> Result<usize, AwsLcError> {
        let mut written = 0;
        // SAFETY: `with_cipher` has initialized the context. The MAC is one cipher block, and `out` holds the
        // largest block.
        check(unsafe { c::CMAC_Final(self.0.as_ptr(), out.as_mut_ptr(), &raw mut written) })?;
        if written <= out.len() { Ok(written) } else { Err(take_error()) }
    }
}

impl Drop for Cmac {
    fn drop(&mut self) {
        // SAFETY: `self` is the only owner of the context, and nothing uses the pointer after `drop`.
        unsafe { c::CMAC_CTX_free(self.0.as_ptr()) };
    }
}
