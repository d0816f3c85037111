//! ML-KEM keys (FIPS 203), with encapsulation and decapsulation.

use std::ptr;

use aws_lc_sys::{
    EVP_PKEY_CTX_kem_set_params, EVP_PKEY_KEM, EVP_PKEY_decapsulate, EVP_PKEY_encapsulate,
    EVP_PKEY_kem_check_key, EVP_PKEY_kem_new_raw_key, EVP_PKEY_kem_new_raw_public_key,
    EVP_PKEY_keygen_deterministic, EVP_PKEY_keygen_init, EVP_PKEY_public_check, NID_MLKEM512, NID_MLKEM768,
    NID_MLKEM1024,
};
use strongroom_model::Blob;
use strongroom_model::algorithm_sizes::ML_KEM_CIPHERTEXTS;

use super::pkey::{Context, Pkey};
use super::{AwsLcError, check, take_error};
use crate::Encapsulated;

/// An ML-KEM parameter set (FIPS 203 section 8).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MlKemSet {
    MlKem512,
    MlKem768,
    MlKem1024,
}

/// The length of the key generation seed in bytes. The seed is FIPS 203's d followed by its z.
pub(crate) const SEED_LEN: usize = 64;
/// The length of the shared secret in bytes.
const SECRET_LEN: usize = 32;
/// The length of one encoded polynomial in bytes. A key contains a vector of `rank` polynomials.
const POLYNOMIAL_LEN: usize = 384;
/// The length of the matrix seed in bytes. In an encapsulation key, this seed follows the vector.
const MATRIX_SEED_LEN: usize = 32;
/// The length of the hash of an encapsulation key in bytes.
const KEY_HASH_LEN: usize = 32;
/// The length of z, the secret for implicit rejection, in bytes.
const Z_LEN: usize = 32;

impl MlKemSet {
    /// Returns the number of polynomials in a vector, which FIPS 203 calls k.
    const fn rank(self) -> usize {
        match self {
            Self::MlKem512 => 2,
            Self::MlKem768 => 3,
            Self::MlKem1024 => 4,
        }
    }

    /// Returns the length of the encapsulation key in bytes.
    pub(crate) const fn public_len(self) -> usize {
        POLYNOMIAL_LEN * self.rank() + MATRIX_SEED_LEN
    }

    /// Returns the length of the decapsulation key in bytes. The key consists of the secret vector, the
    /// encapsulation key, the hash of the encapsulation key, and z.
    pub(crate) const fn private_len(self) -> usize {
        POLYNOMIAL_LEN * self.rank() + self.public_len() + KEY_HASH_LEN + Z_LEN
    }

    /// Returns the length of a ciphertext in bytes.
    pub(crate) const fn ciphertext_len(self) -> usize {
        match self {
            Self::MlKem512 => ML_KEM_CIPHERTEXTS[0],
            Self::MlKem768 => ML_KEM_CIPHERTEXTS[1],
            Self::MlKem1024 => ML_KEM_CIPHERTEXTS[2],
        }
    }

    const fn nid(self) -> i32 {
        match self {
            Self::MlKem512 => NID_MLKEM512,
            Self::MlKem768 => NID_MLKEM768,
            Self::MlKem1024 => NID_MLKEM1024,
        }
    }
}

/// A public or private ML-KEM key. A private key includes its public key.
pub(crate) struct MlKemKey {
    key: Pkey,
    set: MlKemSet,
}

impl MlKemKey {
    /// Derives a key pair from a seed, as `ML-KEM.KeyGen_internal` does.
    pub(crate) fn from_seed(set: MlKemSet, seed: &[u8; SEED_LEN]) -> Result<Self, AwsLcError> {
        let context = Context::for_key_type(EVP_PKEY_KEM)?;
        let mut key = ptr::null_mut();
        let mut len = seed.len();

        // SAFETY: `context` owns a valid context, and `len` is the length of `seed`. On success, AWS-LC
        // stores a new key in `key`, whose only reference passes to the `Pkey`.
        let key = unsafe {
            check(EVP_PKEY_keygen_init(context.as_ptr()))?;
            check(EVP_PKEY_CTX_kem_set_params(context.as_ptr(), set.nid()))?;
            check(EVP_PKEY_keygen_deterministic(
                context.as_ptr(),
                &raw mut key,
                seed.as_ptr(),
                &raw mut len,
            ))?;
            Pkey::from_raw(key)?
        };
        Ok(Self { key, set })
    }

    /// Parses a decapsulation key. Fails unless the key passes the checks of FIPS 203 section 7.3.
    pub(crate) fn from_private(set: MlKemSet, private: &[u8]) -> Result<Self, AwsLcError> {
        if private.len() != set.private_len() {
            return Err(take_error());
        }

        // AWS-LC takes the encapsulation key as a separate argument. That key follows the secret vector.
        let public = &private[POLYNOMIAL_LEN * set.rank()..][..set.public_len()];
        // SAFETY: Each pointer is passed with the length of its slice. AWS-LC copies both slices, and returns
        // null or a new key, whose only reference passes to the `Pkey`.
        let key = unsafe {
            Pkey::from_raw(EVP_PKEY_kem_new_raw_key(
                set.nid(),
                public.as_ptr(),
                public.len(),
                private.as_ptr(),
                private.len(),
            ))?
        };

        // SAFETY: `key` owns a valid `EVP_PKEY` with a public and a private part.
        check(unsafe { EVP_PKEY_kem_check_key(key.as_ptr()) })?;
        Ok(Self { key, set })
    }

    /// Parses an encapsulation key. Fails unless the key passes the checks of FIPS 203 section 7.2.
    pub(crate) fn from_public(set: MlKemSet, public: &[u8]) -> Result<Self, AwsLcError> {
        // SAFETY: The pointer and the length come from `public`. AWS-LC checks the length, copies the bytes,
        // and returns null or a new key, whose only reference passes to the `Pkey`.
        let key = unsafe {
            Pkey::from_raw(EVP_PKEY_kem_new_raw_public_key(set.nid(), public.as_ptr(), public.len()))
        }?;

        // SAFETY: The temporary `Context` owns a valid context for the key until the end of the statement.
        check(unsafe { EVP_PKEY_public_check(key.context()?.as_ptr()) })?;
        Ok(Self { key, set })
    }

    pub(crate) const fn set(&self) -> MlKemSet {
        self.set
    }

    /// Returns the encapsulation key.
    pub(crate) fn public(&self) -> Result<Vec<u8>, AwsLcError> {
        self.key.raw_public(self.set.public_len())
    }

    /// Returns the decapsulation key. Fails for a public key.
    pub(crate) fn private(&self) -> Result<Blob, AwsLcError> {
        self.key.raw_private(self.set.private_len())
    }

    /// Generates a shared secret, and encapsulates it in a ciphertext.
    pub(crate) fn encapsulate(&self) -> Result<Encapsulated, AwsLcError> {
        let mut ciphertext = Blob::zeroed(self.set.ciphertext_len());
        let mut ciphertext_len = ciphertext.len();
        let mut secret = Blob::zeroed(SECRET_LEN);
        let mut secret_len = secret.len();
        let context = self.key.context()?;

        // SAFETY: `context` owns a valid context. Each length starts as the capacity of its buffer, and
        // AWS-LC doesn't write beyond that.
        check(unsafe {
            EVP_PKEY_encapsulate(
                context.as_ptr(),
                ciphertext.as_mut_ptr(),
                &raw mut ciphertext_len,
                secret.as_mut_ptr(),
                &raw mut secret_len,
            )
        })?;

        if ciphertext_len == ciphertext.len() && secret_len == secret.len() {
            Ok(Encapsulated { ciphertext, secret })
        } else {
            Err(take_error())
        }
    }

    /// Returns the shared secret that a ciphertext encapsulates.
    ///
    /// An invalid ciphertext isn't an error: it yields an unrelated secret, which is the same on every call
    /// (implicit rejection). Fails for a ciphertext of the wrong length, and for a public key.
    pub(crate) fn decapsulate(&self, ciphertext: &[u8]) -> Result<Blob, AwsLcError> {
        let mut secret = Blob::zeroed(SECRET_LEN);
        let mut len = secret.len();
        let context = self.key.context()?;

        // SAFETY: `context` owns a valid context. AWS-LC writes at most `len` bytes, the length of `secret`,
        // and the input pointer and its length come from `ciphertext`.
        check(unsafe {
            EVP_PKEY_decapsulate(
                context.as_ptr(),
                secret.as_mut_ptr(),
                &raw mut len,
                ciphertext.as_ptr(),
                ciphertext.len(),
            )
        })?;
        if len == secret.len() { Ok(secret) } else { Err(take_error()) }
    }
}
