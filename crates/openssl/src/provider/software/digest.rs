//! Digests, which another OpenSSL provider computes in software.

use std::ffi::{CStr, c_int};
use std::ptr;

use strongroom_model::Hash;

use super::{check_pointer, check_status};
use crate::error::{Reason, Result};
use crate::libcrypto::Opaque;
use crate::provider::Provider;

/// `EVP_MAX_MD_SIZE`: the maximum length of a digest in bytes.
const MAX_DIGEST_LEN: usize = 64;

/// The hashes that nodes support, with OpenSSL's numeric identifiers (`NID_*`) for them.
const HASHES: [(c_int, Hash); 12] = [
    (4, Hash::Md5),
    (64, Hash::Sha1),
    (672, Hash::Sha256),
    (673, Hash::Sha384),
    (674, Hash::Sha512),
    (675, Hash::Sha224),
    (1094, Hash::Sha512_224),
    (1095, Hash::Sha512_256),
    (1096, Hash::Sha3_224),
    (1097, Hash::Sha3_256),
    (1098, Hash::Sha3_384),
    (1099, Hash::Sha3_512),
];

/// An owned `EVP_MD_CTX`.
pub(crate) struct Digest {
    provider: &'static Provider,
    pub(super) context: Opaque,
}

impl Digest {
    /// Creates a context that has no algorithm yet.
    pub(super) fn uninitialized(provider: &'static Provider) -> Result<Self> {
        // SAFETY: `EVP_MD_CTX_new` has no arguments and no preconditions.
        let context = unsafe { (provider.evp.EVP_MD_CTX_new)() };
        Ok(Self { provider, context: check_pointer(context, "EVP_MD_CTX_new")? })
    }

    /// Starts a digest with the hash that OpenSSL knows as `name`.
    pub(crate) fn new(provider: &'static Provider, name: &CStr) -> Result<Self> {
        let digest = Self::uninitialized(provider)?;

        // SAFETY: `digest` owns a valid context, and `with_algorithm` passes a valid `EVP_MD`.
        let status = with_algorithm(provider, name, |algorithm| unsafe {
            (provider.evp.EVP_DigestInit_ex)(digest.context, algorithm, ptr::null_mut())
        })?;
        check_status(status, "EVP_DigestInit_ex")?;
        Ok(digest)
    }

    pub(crate) fn update(&mut self, data: &[u8]) -> Result<()> {
        // SAFETY: `self` owns a valid context, and OpenSSL reads only the bytes of `data`.
        let status = unsafe { (self.provider.evp.EVP_DigestUpdate)(self.context, data.as_ptr(), data.len()) };
        check_status(status, "EVP_DigestUpdate")
    }

    pub(crate) fn finish(self) -> Result<Vec<u8>> {
        let mut digest = vec![0; MAX_DIGEST_LEN];
        let mut len = 0;

        // SAFETY: `self` owns a valid context, and `digest` has `EVP_MAX_MD_SIZE` bytes, which is the most
        // that `EVP_DigestFinal_ex` writes.
        let status =
            unsafe { (self.provider.evp.EVP_DigestFinal_ex)(self.context, digest.as_mut_ptr(), &mut len) };
        check_status(status, "EVP_DigestFinal_ex")?;

        digest.truncate(len as usize);
        Ok(digest)
    }

    pub(crate) fn try_clone(&self) -> Result<Self> {
        let copy = Self::uninitialized(self.provider)?;

        // SAFETY: `copy` and `self` each own a valid context.
        let status = unsafe { (self.provider.evp.EVP_MD_CTX_copy_ex)(copy.context, self.context) };
        check_status(status, "EVP_MD_CTX_copy_ex")?;
        Ok(copy)
    }
}

impl Drop for Digest {
    fn drop(&mut self) {
        // SAFETY: `self` owns the context, which isn't used after this call.
        unsafe { (self.provider.evp.EVP_MD_CTX_free)(self.context) }
    }
}

impl Provider {
    /// Resolves any of OpenSSL's names for a hash. Fails if nodes don't support the hash.
    pub(in crate::provider) fn hash(&self, name: &CStr) -> Result<Hash> {
        // SAFETY: `with_algorithm` passes a valid `EVP_MD`.
        let nid = with_algorithm(self, name, |algorithm| unsafe { (self.evp.EVP_MD_get_type)(algorithm) })?;

        let Some((_, hash)) = HASHES.into_iter().find(|(known, _)| *known == nid) else {
            let message = format!("a key in a cluster can't use the hash {name:?}: use SHA-256");
            return Err(Reason::Unsupported.because(message));
        };
        Ok(hash)
    }
}

/// Fetches the `EVP_MD` for a hash's name, and calls `body` with it. The pointer is valid only during that
/// call.
fn with_algorithm<T>(provider: &Provider, name: &CStr, body: impl FnOnce(Opaque) -> T) -> Result<T> {
    // SAFETY: the library context outlives the provider, `name` is a C string, and the property query may be
    // null.
    let algorithm = unsafe { (provider.evp.EVP_MD_fetch)(provider.context, name.as_ptr(), ptr::null()) };
    let algorithm = check_pointer(algorithm, "EVP_MD_fetch")?;

    let result = body(algorithm);
    // SAFETY: this function owns the reference that `EVP_MD_fetch` returned, and releases it once.
    unsafe { (provider.evp.EVP_MD_free)(algorithm) };
    Ok(result)
}
