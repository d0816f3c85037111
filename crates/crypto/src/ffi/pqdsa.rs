//! ML-DSA keys and signatures (FIPS 204), for which AWS-LC's function names use the term PQDSA.
//!
//! Signing and verification take mu instead of the message. Mu is the standard's message representative: a
//! hash of `MU` bytes over the public key, the context and the message.

use aws_lc_sys::{
    EVP_PKEY_pqdsa_new_raw_private_key, EVP_PKEY_pqdsa_new_raw_public_key, EVP_PKEY_sign, EVP_PKEY_sign_init,
    EVP_PKEY_verify, EVP_PKEY_verify_init, NID_MLDSA44, NID_MLDSA65, NID_MLDSA87,
};
use strongroom_model::Blob;
use strongroom_model::algorithm_sizes::{ML_DSA_SIGNATURES, MU};

use super::pkey::Pkey;
use super::{AwsLcError, check, take_error};

/// An ML-DSA parameter set (FIPS 204 section 4).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MlDsaSet {
    MlDsa44,
    MlDsa65,
    MlDsa87,
}

/// The length of the key generation seed in bytes. FIPS 204 calls the seed xi.
pub(crate) const SEED_LEN: usize = 32;

impl MlDsaSet {
    /// Returns the length of the public key in bytes.
    pub(crate) const fn public_len(self) -> usize {
        match self {
            Self::MlDsa44 => 1312,
            Self::MlDsa65 => 1952,
            Self::MlDsa87 => 2592,
        }
    }

    /// Returns the length of the expanded private key in bytes.
    pub(crate) const fn private_len(self) -> usize {
        match self {
            Self::MlDsa44 => 2560,
            Self::MlDsa65 => 4032,
            Self::MlDsa87 => 4896,
        }
    }

    /// Returns the length of a signature in bytes.
    pub(crate) const fn signature_len(self) -> usize {
        match self {
            Self::MlDsa44 => ML_DSA_SIGNATURES[0],
            Self::MlDsa65 => ML_DSA_SIGNATURES[1],
            Self::MlDsa87 => ML_DSA_SIGNATURES[2],
        }
    }

    const fn nid(self) -> i32 {
        match self {
            Self::MlDsa44 => NID_MLDSA44,
            Self::MlDsa65 => NID_MLDSA65,
            Self::MlDsa87 => NID_MLDSA87,
        }
    }
}

/// A public or private ML-DSA key. A private key includes its public key.
pub(crate) struct MlDsaKey {
    key: Pkey,
    set: MlDsaSet,
}

impl MlDsaKey {
    /// Derives a key pair from a seed, as `ML-DSA.KeyGen_internal` does.
    pub(crate) fn from_seed(set: MlDsaSet, seed: &[u8; SEED_LEN]) -> Result<Self, AwsLcError> {
        Self::from_seed_or_expanded(set, seed)
    }

    /// Parses an expanded private key, the full form that a seed expands to. Fails unless its components are
    /// valid and consistent.
    pub(crate) fn from_private(set: MlDsaSet, private: &[u8]) -> Result<Self, AwsLcError> {
        // Without this check, AWS-LC would treat a value of 32 bytes as a seed.
        if private.len() != set.private_len() {
            return Err(take_error());
        }
        Self::from_seed_or_expanded(set, private)
    }

    /// Creates a private key. AWS-LC distinguishes a seed from an expanded key by the length of `bytes`.
    fn from_seed_or_expanded(set: MlDsaSet, bytes: &[u8]) -> Result<Self, AwsLcError> {
        // SAFETY: The pointer and the length come from `bytes`. AWS-LC validates and copies the bytes, and
        // returns null or a new key, whose only reference passes to the `Pkey`.
        let key = unsafe {
            Pkey::from_raw(EVP_PKEY_pqdsa_new_raw_private_key(set.nid(), bytes.as_ptr(), bytes.len()))
        }?;
        Ok(Self { key, set })
    }

    /// Parses a public key. Every value of the correct length is a valid key.
    pub(crate) fn from_public(set: MlDsaSet, public: &[u8]) -> Result<Self, AwsLcError> {
        // SAFETY: The pointer and the length come from `public`. AWS-LC checks the length, copies the bytes,
        // and returns null or a new key, whose only reference passes to the `Pkey`.
        let key = unsafe {
            Pkey::from_raw(EVP_PKEY_pqdsa_new_raw_public_key(set.nid(), public.as_ptr(), public.len()))
        }?;
        Ok(Self { key, set })
    }

    pub(crate) const fn set(&self) -> MlDsaSet {
        self.set
    }

    /// Returns the encoded public key.
    pub(crate) fn public(&self) -> Result<Vec<u8>, AwsLcError> {
        self.key.raw_public(self.set.public_len())
    }

    /// Returns the expanded private key. Fails for a public key.
    pub(crate) fn private(&self) -> Result<Blob, AwsLcError> {
        self.key.raw_private(self.set.private_len())
    }

    /// Creates a hedged (randomized) signature of `mu`. Fails for a public key.
    pub(crate) fn sign(&self, mu: &[u8; MU]) -> Result<Blob, AwsLcError> {
        let mut signature = Blob::zeroed(self.set.signature_len());
        let mut len = signature.len();
        let context = self.key.context()?;

        // SAFETY: `context` owns a valid context. AWS-LC writes at most `len` bytes, the length of
        // `signature`, and the input pointer and its length come from `mu`.
        unsafe {
            check(EVP_PKEY_sign_init(context.as_ptr()))?;
            check(EVP_PKEY_sign(
                context.as_ptr(),
                signature.as_mut_ptr(),
                &raw mut len,
                mu.as_ptr(),
                mu.len(),
            ))?;
        }
        if len == signature.len() { Ok(signature) } else { Err(take_error()) }
    }

    /// Returns whether `signature` is a valid signature of `mu`.
    pub(crate) fn verify(&self, mu: &[u8; MU], signature: &[u8]) -> bool {
        let Ok(context) = self.key.context() else { return false };

        // SAFETY: `context` owns a valid context, and each pointer is passed with the length of its slice.
        let result = unsafe {
            check(EVP_PKEY_verify_init(context.as_ptr())).and_then(|()| {
                check(EVP_PKEY_verify(
                    context.as_ptr(),
                    signature.as_ptr(),
                    signature.len(),
                    mu.as_ptr(),
                    mu.len(),
                ))
            })
        };
        result.is_ok()
    }
}
