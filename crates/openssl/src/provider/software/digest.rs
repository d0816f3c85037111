//! A digest that another provider computes.

use std::ffi::{CStr, c_int};
use std::ptr;

use strongroom_model::Hash;

use super::{created, succeeded};
use crate::error::{Reason, Result};
use crate::libcrypto::Opaque;
use crate::provider::Provider;

/// `EVP_MAX_MD_SIZE`.
const MAX_DIGEST: usize = 64;

/// OpenSSL's numbers (`NID_*`) of the hashes that nodes know.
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

/// An `EVP_MD_CTX`.
pub(crate) struct Digest {
    provider: &'static Provider,
    pub(super) context: Opaque,
}

impl Digest {
    /// Creates a context without an algorithm.
    pub(super) fn empty(provider: &'static Provider) -> Result<Self> {
        // SAFETY: the function takes no arguments, so it has no preconditions.
        Ok(Self { provider, context: created(unsafe { (provider.evp.EVP_MD_CTX_new)() }, "EVP_MD_CTX_new")? })
    }

    /// Begins a digest.
    pub(crate) fn begin(provider: &'static Provider, name: &CStr) -> Result<Self> {
        let digest = Self::empty(provider)?;
        // SAFETY: both pointers are valid objects that OpenSSL created.
        let status = with_algorithm(provider, name, |algorithm| unsafe {
            (provider.evp.EVP_DigestInit_ex)(digest.context, algorithm, ptr::null_mut())
        })?;
        succeeded(status, "EVP_DigestInit_ex").map(|()| digest)
    }

    pub(crate) fn update(&mut self, data: &[u8]) -> Result<()> {
        // SAFETY: the pointer and the length are those of a slice that outlives the call.
        succeeded(
            unsafe { (self.provider.evp.EVP_DigestUpdate)(self.context, data.as_ptr(), data.len()) },
            "EVP_DigestUpdate",
        )
    }

    pub(crate) fn finish(self) -> Result<Vec<u8>> {
        let (mut digest, mut len) = (vec![0; MAX_DIGEST], 0);
        // SAFETY: the buffer has room for every digest.
        let status =
            unsafe { (self.provider.evp.EVP_DigestFinal_ex)(self.context, digest.as_mut_ptr(), &mut len) };
        succeeded(status, "EVP_DigestFinal_ex")?;
        digest.truncate(len as usize);
        Ok(digest)
    }

    pub(crate) fn duplicate(&self) -> Result<Self> {
        let copy = Self::empty(self.provider)?;
        // SAFETY: both pointers are valid contexts that OpenSSL created.
        succeeded(
            unsafe { (self.provider.evp.EVP_MD_CTX_copy_ex)(copy.context, self.context) },
            "EVP_MD_CTX_copy_ex",
        )
        .map(|()| copy)
    }
}

impl Drop for Digest {
    fn drop(&mut self) {
        // SAFETY: this value owns the context.
        unsafe { (self.provider.evp.EVP_MD_CTX_free)(self.context) }
    }
}

impl Provider {
    /// Returns the hash that OpenSSL knows by a name.
    pub(in crate::provider) fn hash(&self, name: &CStr) -> Result<Hash> {
        // SAFETY: the pointer is a valid `EVP_MD` that OpenSSL fetched.
        let number =
            with_algorithm(self, name, |algorithm| unsafe { (self.evp.EVP_MD_get_type)(algorithm) })?;
        let hash = HASHES.into_iter().find(|(known, _)| *known == number).map(|(_, hash)| hash);
        hash.ok_or_else(|| {
            Reason::Unsupported
                .because(format!("a key in a cluster can't use the hash {name:?}: use SHA-256"))
        })
    }
}

/// Lends the `EVP_MD` of a name.
fn with_algorithm<T>(provider: &Provider, name: &CStr, body: impl FnOnce(Opaque) -> T) -> Result<T> {
    // SAFETY: the name is a C string.
    let algorithm = created(
        unsafe { (provider.evp.EVP_MD_fetch)(provider.context, name.as_ptr(), ptr::null()) },
        "EVP_MD_fetch",
    )?;
    let result = body(algorithm);
    // SAFETY: this function owns one reference.
    unsafe { (provider.evp.EVP_MD_free)(algorithm) };
    Ok(result)
}
