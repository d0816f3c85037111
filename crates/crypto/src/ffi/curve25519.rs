//! Ed25519 and X25519 (RFC 8032, RFC 7748). Operations on secrets take constant time.

use aws_lc_sys::{
    ED25519_keypair_from_seed, ED25519_sign, ED25519_verify, ED25519ctx_sign, ED25519ctx_verify,
    ED25519ph_sign_digest, ED25519ph_verify_digest, X25519, X25519_public_from_private,
};
use strongroom_model::Blob;
use zeroize::Zeroizing;

use super::{AwsLcError, check};

/// The length of a private key, a public key and a shared secret, in bytes.
pub(crate) const KEY_LEN: usize = 32;
/// The length of an Ed25519 signature in bytes.
pub(crate) const SIGNATURE_LEN: usize = 64;
/// The length of the SHA-512 digest that Ed25519ph signs, in bytes.
pub(crate) const PREHASH_LEN: usize = 64;

/// A variant of Ed25519 with its context string, which has at most 255 bytes.
#[derive(Clone, Copy)]
pub(crate) enum Scheme<'a> {
    /// Plain Ed25519, which has no context.
    Pure,
    /// Ed25519ctx. AWS-LC rejects an empty context.
    Context(&'a [u8]),
    /// Ed25519ph, which signs the SHA-512 digest of the message.
    Prehash(&'a [u8]),
}

/// An Ed25519 private key in AWS-LC's format: the seed, followed by the public key.
pub(crate) struct Ed25519(Zeroizing<[u8; 2 * KEY_LEN]>);

impl Ed25519 {
    pub(crate) fn from_seed(seed: &[u8; KEY_LEN]) -> Self {
        let mut key = Self(Zeroizing::new([0; 2 * KEY_LEN]));
        // AWS-LC requires a separate output for the public key, but also stores the public key in `key`.
        let mut public = [0; KEY_LEN];
        // SAFETY: The arrays have the lengths that AWS-LC accesses: 32 bytes for the public key and the seed,
        // and 64 bytes for the private key.
        unsafe { ED25519_keypair_from_seed(public.as_mut_ptr(), key.0.as_mut_ptr(), seed.as_ptr()) };
        key
    }

    pub(crate) fn seed(&self) -> &[u8] {
        &self.0[..KEY_LEN]
    }

    pub(crate) fn public(&self) -> [u8; KEY_LEN] {
        let mut public = [0; KEY_LEN];
        public.copy_from_slice(&self.0[KEY_LEN..]);
        public
    }

    /// Signs a message, or its digest for [`Scheme::Prehash`]. Fails if the context or the digest has an
    /// invalid length.
    pub(crate) fn sign(&self, scheme: Scheme<'_>, message: &[u8]) -> Result<[u8; SIGNATURE_LEN], AwsLcError> {
        let mut signature = [0; SIGNATURE_LEN];
        let out = signature.as_mut_ptr();
        let key = self.0.as_ptr();

        // SAFETY: The key, the signature and the result of `as_prehash` are arrays of the 64 bytes that
        // AWS-LC accesses. The message and the context are passed with the lengths of their slices.
        let code = unsafe {
            match scheme {
                Scheme::Pure => ED25519_sign(out, message.as_ptr(), message.len(), key),
                Scheme::Context(context) => ED25519ctx_sign(
                    out,
                    message.as_ptr(),
                    message.len(),
                    key,
                    context.as_ptr(),
                    context.len(),
                ),
                Scheme::Prehash(context) => {
                    let digest = as_prehash(message)?;
                    ED25519ph_sign_digest(out, digest.as_ptr(), key, context.as_ptr(), context.len())
                }
            }
        };
        check(code)?;
        Ok(signature)
    }
}

/// Returns whether `signature` is valid for a message, or for its digest with [`Scheme::Prehash`].
pub(crate) fn verify(
    public: &[u8; KEY_LEN],
    scheme: Scheme<'_>,
    message: &[u8],
    signature: &[u8; SIGNATURE_LEN],
) -> bool {
    let signature = signature.as_ptr();
    let public = public.as_ptr();

    // SAFETY: The arrays have the lengths that AWS-LC reads: 32 bytes for the key, and 64 for the signature
    // and the digest. The message and the context are passed with the lengths of their slices.
    let code = unsafe {
        match scheme {
            Scheme::Pure => ED25519_verify(message.as_ptr(), message.len(), signature, public),
            Scheme::Context(context) => ED25519ctx_verify(
                message.as_ptr(),
                message.len(),
                signature,
                public,
                context.as_ptr(),
                context.len(),
            ),
            Scheme::Prehash(context) => {
                let Ok(digest) = as_prehash(message) else { return false };
                ED25519ph_verify_digest(digest.as_ptr(), signature, public, context.as_ptr(), context.len())
            }
        }
    };
    check(code).is_ok()
}

/// Converts the input of Ed25519ph to an array. Fails unless the input has the length of a SHA-512 digest.
fn as_prehash(message: &[u8]) -> Result<&[u8; PREHASH_LEN], AwsLcError> {
    message.try_into().map_err(|_| AwsLcError)
}

/// Returns the public key of an X25519 private key. AWS-LC clamps the private key as RFC 7748 specifies.
pub(crate) fn x25519_public(private: &[u8; KEY_LEN]) -> [u8; KEY_LEN] {
    let mut public = [0; KEY_LEN];
    // SAFETY: Both arrays have the 32 bytes that AWS-LC reads or writes.
    unsafe { X25519_public_from_private(public.as_mut_ptr(), private.as_ptr()) };
    public
}

/// Computes the X25519 shared secret. Fails if the secret is all zeros, which is the case for every public
/// key of small order.
pub(crate) fn x25519(private: &[u8; KEY_LEN], public: &[u8; KEY_LEN]) -> Result<Blob, AwsLcError> {
    let mut secret = Blob::zeroed(KEY_LEN);
    // SAFETY: `secret`, `private` and `public` each have the 32 bytes that AWS-LC reads or writes.
    check(unsafe { X25519(secret.as_mut_ptr(), private.as_ptr(), public.as_ptr()) })?;
    Ok(secret)
}
