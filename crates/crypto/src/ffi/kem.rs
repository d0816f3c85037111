//! Parsed keys of ML-KEM (FIPS 203), and their operations.

use std::ptr;

use aws_lc_sys::{
    EVP_PKEY_CTX_kem_set_params, EVP_PKEY_CTX_new_id, EVP_PKEY_KEM, EVP_PKEY_decapsulate,
    EVP_PKEY_encapsulate, EVP_PKEY_kem_check_key, EVP_PKEY_kem_new_raw_key, EVP_PKEY_kem_new_raw_public_key,
    EVP_PKEY_keygen_deterministic, EVP_PKEY_keygen_init, EVP_PKEY_public_check, NID_MLKEM512, NID_MLKEM768,
    NID_MLKEM1024,
};
use strongroom_model::Blob;
use strongroom_model::algorithm_sizes::ML_KEM_CIPHERTEXTS;

use super::pkey::{Context, Pkey};
use super::{Failed, check, failed, non_null};

/// A parameter set.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kem {
    MlKem512,
    MlKem768,
    MlKem1024,
}

/// Length of the seed (d and z, one after the other) in bytes.
pub(crate) const SEED: usize = 64;
/// Length of the shared secret in bytes.
const SECRET: usize = 32;
/// The length of a vector's element in an encoded key, in bytes.
const ELEMENT: usize = 384;
/// The length of the seed of the matrix, which follows the vector in an encapsulation key, in bytes.
const MATRIX_SEED: usize = 32;

impl Kem {
    /// Returns the number of elements of a vector (k in FIPS 203).
    const fn rank(self) -> usize {
        match self {
            Self::MlKem512 => 2,
            Self::MlKem768 => 3,
            Self::MlKem1024 => 4,
        }
    }

    /// Returns the length of the encapsulation key in bytes.
    pub(crate) const fn public_len(self) -> usize {
        ELEMENT * self.rank() + MATRIX_SEED
    }

    /// Returns the length of the decapsulation key in bytes: vector, encapsulation key, its hash, and z.
    pub(crate) const fn private_len(self) -> usize {
        ELEMENT * self.rank() + self.public_len() + 64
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

/// A public or private key. A private key also has its public key.
pub(crate) struct KemKey {
    key: Pkey,
    kem: Kem,
}

impl KemKey {
    /// Generates the key of a seed (ML-KEM.KeyGen_internal).
    pub(crate) fn from_seed(kem: Kem, seed: &[u8; SEED]) -> Result<Self, Failed> {
        // SAFETY: no preconditions; AWS-LC has no implementation of its own to be given.
        let context =
            Context::owning(non_null(unsafe { EVP_PKEY_CTX_new_id(EVP_PKEY_KEM, ptr::null_mut()) })?);
        let (mut key, mut len) = (ptr::null_mut(), seed.len());
        // SAFETY: the context is live; the length is the seed's, and the key that comes out is ours.
        let key = unsafe {
            check(EVP_PKEY_keygen_init(context.as_ptr()))?;
            check(EVP_PKEY_CTX_kem_set_params(context.as_ptr(), kem.nid()))?;
            check(EVP_PKEY_keygen_deterministic(
                context.as_ptr(),
                &raw mut key,
                seed.as_ptr(),
                &raw mut len,
            ))?;
            Pkey::owning(key)?
        };
        Ok(Self { key, kem })
    }

    /// Reads a decapsulation key. Fails unless it passes the checks of FIPS 203 section 7.3.
    pub(crate) fn from_private(kem: Kem, private: &[u8]) -> Result<Self, Failed> {
        if private.len() != kem.private_len() {
            return Err(failed());
        }
        let public = &private[ELEMENT * kem.rank()..][..kem.public_len()];
        // SAFETY: pointers and lengths belong together; AWS-LC copies both and gives us the key.
        let key = unsafe {
            let (public, private) = ((public.as_ptr(), public.len()), (private.as_ptr(), private.len()));
            Pkey::owning(EVP_PKEY_kem_new_raw_key(kem.nid(), public.0, public.1, private.0, private.1))?
        };
        // SAFETY: the key is live and has both halves.
        check(unsafe { EVP_PKEY_kem_check_key(key.as_ptr()) })?;
        Ok(Self { key, kem })
    }

    /// Reads an encapsulation key. Fails unless it passes the checks of FIPS 203 section 7.2.
    pub(crate) fn from_public(kem: Kem, public: &[u8]) -> Result<Self, Failed> {
        // SAFETY: pointer and length belong together; AWS-LC copies the bytes, checks their number, and gives us
        // the key.
        let key = Pkey::owning(unsafe {
            EVP_PKEY_kem_new_raw_public_key(kem.nid(), public.as_ptr(), public.len())
        })?;
        // SAFETY: the context is live and has the key.
        check(unsafe { EVP_PKEY_public_check(key.context()?.as_ptr()) })?;
        Ok(Self { key, kem })
    }

    pub(crate) const fn kem(&self) -> Kem {
        self.kem
    }

    /// Returns the encapsulation key.
    pub(crate) fn public(&self) -> Result<Vec<u8>, Failed> {
        self.key.raw_public(self.kem.public_len())
    }

    /// Returns the decapsulation key; fails for a public key.
    pub(crate) fn private(&self) -> Result<Blob, Failed> {
        self.key.raw_private(self.kem.private_len())
    }

    /// Generates a secret. Returns the ciphertext that encapsulates it, and the secret.
    pub(crate) fn encapsulate(&self) -> Result<(Blob, Blob), Failed> {
        let (mut ciphertext, mut secret) = (Blob::zeroed(self.kem.ciphertext_len()), Blob::zeroed(SECRET));
        let (mut ciphertext_len, mut secret_len) = (ciphertext.len(), secret.len());
        let context = self.key.context()?;
        // SAFETY: the context is live; the lengths are the buffers', and AWS-LC writes no more.
        check(unsafe {
            EVP_PKEY_encapsulate(
                context.as_ptr(),
                ciphertext.as_mut_ptr(),
                &raw mut ciphertext_len,
                secret.as_mut_ptr(),
                &raw mut secret_len,
            )
        })?;
        if (ciphertext_len, secret_len) == (ciphertext.len(), secret.len()) {
            Ok((ciphertext, secret))
        } else {
            Err(failed())
        }
    }

    /// Returns the secret that a ciphertext encapsulates. For an invalid ciphertext it returns another secret, always the same.
    /// Fails for a ciphertext of another length, and for a public key.
    pub(crate) fn decapsulate(&self, ciphertext: &[u8]) -> Result<Blob, Failed> {
        let mut secret = Blob::zeroed(SECRET);
        let mut len = secret.len();
        let context = self.key.context()?;
        // SAFETY: the context is live; the lengths are the buffers', and AWS-LC writes no more.
        check(unsafe {
            EVP_PKEY_decapsulate(
                context.as_ptr(),
                secret.as_mut_ptr(),
                &raw mut len,
                ciphertext.as_ptr(),
                ciphertext.len(),
            )
        })?;
        if len == secret.len() { Ok(secret) } else { Err(failed()) }
    }
}
