//! Operations with a key on all data at once. The family of the mechanism carries them out (`family.rs`).

use strongroom_model::{Blob, Error, Mechanism, Purposes, Result, ReturnCode};

use crate::Key;
use crate::operations::family::{Derived, Encapsulated, Job, Wanted};

/// The data of a signature.
#[derive(Clone, Copy)]
pub enum Input<'a> {
    /// The message. A mechanism with a hash hashes it.
    Message(&'a [u8]),
    /// The message's digest, which the caller computed with the mechanism's hash. For a signature mechanism without a hash it's
    /// the same as `Message`.
    Digest(&'a [u8]),
}

impl<'a> Input<'a> {
    pub(crate) fn bytes(self) -> &'a [u8] {
        match self {
            Self::Message(bytes) | Self::Digest(bytes) => bytes,
        }
    }
}

/// Signs, or computes a MAC.
///
/// # Errors
/// `KEY_TYPE_INCONSISTENT`, `MECHANISM_INVALID` (the mechanism doesn't sign), `MECHANISM_PARAM_INVALID`,
/// `DATA_LEN_RANGE`, `DATA_INVALID` (raw RSA over a number that isn't less than the modulus),
/// `ARGUMENTS_BAD` (a digest for a MAC).
pub fn sign(key: &Key, mechanism: &Mechanism, input: Input<'_>) -> Result<Blob> {
    let job = Job::new(key, mechanism, Purposes::SIGN)?;
    job.family.sign(&job, input)
}

/// Verifies a signature or a MAC.
///
/// # Errors
/// `SIGNATURE_INVALID`, `SIGNATURE_LEN_RANGE`, and those of [`sign`].
pub fn verify(key: &Key, mechanism: &Mechanism, input: Input<'_>, signature: &[u8]) -> Result<()> {
    let job = Job::new(key, mechanism, Purposes::VERIFY)?;
    job.family.verify(&job, input, signature)
}

/// Creates a signature with recovery.
///
/// # Errors
/// As [`sign`].
pub fn sign_recover(key: &Key, mechanism: &Mechanism, data: &[u8]) -> Result<Blob> {
    let job = Job::new(key, mechanism, Purposes::SIGN_RECOVER)?;
    job.family.sign(&job, Input::Message(data))
}

/// Returns the signed data from a signature of [`sign_recover`].
///
/// # Errors
/// As [`verify`].
pub fn verify_recover(key: &Key, mechanism: &Mechanism, signature: &[u8]) -> Result<Blob> {
    let job = Job::new(key, mechanism, Purposes::VERIFY_RECOVER)?;
    job.family.recover(&job, signature)
}

/// Encrypts.
///
/// # Errors
/// `KEY_TYPE_INCONSISTENT`, `MECHANISM_INVALID` (the mechanism doesn't encrypt), `MECHANISM_PARAM_INVALID`,
/// `DATA_LEN_RANGE`, `DATA_INVALID`, `KEY_SIZE_RANGE` (an RSA key too small for OAEP with that hash).
pub fn encrypt(key: &Key, mechanism: &Mechanism, data: &[u8]) -> Result<Blob> {
    let job = Job::new(key, mechanism, Purposes::ENCRYPT)?;
    job.family.encrypt(&job, data)
}

/// Decrypts. A PKCS #1 v1.5 ciphertext with wrong padding isn't refused. It gives a pseudo-random message, always the same for
/// the same key and ciphertext (draft-irtf-cfrg-rsa-guidance).
///
/// # Errors
/// `ENCRYPTED_DATA_INVALID`, `ENCRYPTED_DATA_LEN_RANGE`, and those of [`encrypt`].
pub fn decrypt(key: &Key, mechanism: &Mechanism, data: &[u8]) -> Result<Blob> {
    let job = Job::new(key, mechanism, Purposes::DECRYPT)?;
    job.family.decrypt(&job, data)
}

/// Does the same as [`encrypt`], but may reuse the buffer.
///
/// # Errors
/// As [`encrypt`].
pub fn encrypt_owned(key: &Key, mechanism: &Mechanism, data: Blob) -> Result<Blob> {
    let job = Job::new(key, mechanism, Purposes::ENCRYPT)?;
    job.family.encrypt_owned(&job, data)
}

/// Does the same as [`decrypt`], but may reuse the buffer.
///
/// # Errors
/// As [`decrypt`].
pub fn decrypt_owned(key: &Key, mechanism: &Mechanism, data: Blob) -> Result<Blob> {
    let job = Job::new(key, mechanism, Purposes::DECRYPT)?;
    job.family.decrypt_owned(&job, data)
}

/// Derives the value of a secret key of `len` bytes, or of as many as the mechanism returns. ECDH without KDF returns the end of
/// the shared secret (PKCS#11 3.2 section 6.3, "Elliptic Curve Diffie-Hellman key derivation").
///
/// # Errors
/// `KEY_TYPE_INCONSISTENT`, `MECHANISM_INVALID`, `MECHANISM_PARAM_INVALID` (also for an invalid public point),
/// `TEMPLATE_INCOMPLETE` (a KDF without length), `KEY_SIZE_RANGE` (a key that is too long).
pub fn derive(key: &Key, mechanism: &Mechanism, len: Option<usize>) -> Result<Blob> {
    let job = Job::new(key, mechanism, Purposes::DERIVE)?;
    job.family.derive(&job, len)
}

/// Derives all results of a mechanism: one key, several keys, or data for the caller.
///
/// # Errors
/// As [`derive()`]; `KEY_SIZE_RANGE` also for a key with so few bytes of another one that they can be guessed (docs/reference/attacks.md, A13).
pub fn derive_all(key: &Key, mechanism: &Mechanism, wanted: &Wanted<'_>) -> Result<Derived> {
    let job = Job::new(key, mechanism, Purposes::DERIVE)?;
    job.family.derive_all(&job, wanted)
}

/// Wraps a key: the value of a secret key, or the PKCS#8 encoding of a private key.
///
/// # Errors
/// `WRAPPING_KEY_TYPE_INCONSISTENT`, `MECHANISM_INVALID`, `MECHANISM_PARAM_INVALID`,
/// `WRAPPING_KEY_SIZE_RANGE` (the wrapping key can't be used with the mechanism), `KEY_SIZE_RANGE` (the
/// mechanism doesn't take keys as long as that one), `KEY_NOT_WRAPPABLE` (raw RSA: as a number, the key
/// isn't less than the modulus).
pub fn wrap(wrapping: &Key, mechanism: &Mechanism, plain: &[u8]) -> Result<Blob> {
    let job = Job::new(wrapping, mechanism, Purposes::WRAP)?;
    job.family.wrap(&job, plain).map_err(|error| match error.code {
        ReturnCode::KEY_TYPE_INCONSISTENT => recoded(error, ReturnCode::WRAPPING_KEY_TYPE_INCONSISTENT),
        _ => error,
    })
}

/// Unwraps a result of [`wrap`]. As with [`decrypt`], PKCS #1 v1.5 never reports wrong padding. Raw RSA returns as many bytes as
/// the modulus has, with the key at their end.
///
/// # Errors
/// `WRAPPED_KEY_INVALID`, `WRAPPED_KEY_LEN_RANGE`, `UNWRAPPING_KEY_TYPE_INCONSISTENT`,
/// `UNWRAPPING_KEY_SIZE_RANGE`, `MECHANISM_INVALID`, `MECHANISM_PARAM_INVALID`.
pub fn unwrap(unwrapping: &Key, mechanism: &Mechanism, wrapped: &[u8]) -> Result<Blob> {
    unwrap_secret(unwrapping, mechanism, wrapped, &[])
}

/// As [`unwrap`], for a secret key. `lengths` has its possible lengths in bytes; if it's empty, all are possible.
///
/// With PKCS #1 v1.5 a key of another length counts as wrong padding, and the pseudo-random result has one of these lengths.
/// Otherwise a caller that accepts only some lengths would reveal whether the padding was right, which enables Bleichenbacher's
/// attack. Other mechanisms return the unwrapped key, whatever its length.
///
/// # Errors
/// As [`unwrap`].
pub fn unwrap_secret(
    unwrapping: &Key,
    mechanism: &Mechanism,
    wrapped: &[u8],
    lengths: &[usize],
) -> Result<Blob> {
    let job = Job::new(unwrapping, mechanism, Purposes::UNWRAP)?;
    job.family.unwrap(&job, wrapped, lengths).map_err(|error| match error.code {
        ReturnCode::KEY_TYPE_INCONSISTENT => recoded(error, ReturnCode::UNWRAPPING_KEY_TYPE_INCONSISTENT),
        _ => error,
    })
}

/// Generates a secret, and encapsulates it with a public key.
///
/// # Errors
/// `KEY_TYPE_INCONSISTENT`, `MECHANISM_INVALID` (the mechanism doesn't encapsulate), `MECHANISM_PARAM_INVALID`.
pub fn encapsulate(public: &Key, mechanism: &Mechanism) -> Result<Encapsulated> {
    let job = Job::new(public, mechanism, Purposes::ENCAPSULATE)?;
    job.family.encapsulate(&job)
}

/// Returns the secret that a ciphertext of [`encapsulate`] contains.
///
/// # Errors
/// As [`encapsulate`]; `WRAPPED_KEY_LEN_RANGE` for a ciphertext of another length.
pub fn decapsulate(private: &Key, mechanism: &Mechanism, ciphertext: &[u8]) -> Result<Blob> {
    let job = Job::new(private, mechanism, Purposes::DECAPSULATE)?;
    job.family.decapsulate(&job, ciphertext)
}

/// Changes the code of an error to that of another operation.
pub(crate) fn recoded(error: Error, code: ReturnCode) -> Error {
    Error { code, ..error }
}
