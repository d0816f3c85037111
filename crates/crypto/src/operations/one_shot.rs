//! The entry points for single-part operations, which receive all data at once. Each function dispatches to
//! the algorithm family of its mechanism, such as RSA or AES.

use std::borrow::Cow;

use strongroom_model::{Blob, Error, Hash, Mechanism, Purposes, Result, ReturnCode};

use crate::operations::family::{ANY_LEN, DerivationRequest, Derived, Encapsulated, Operation};
use crate::{Key, digest};

/// The data to sign or verify.
#[derive(Clone, Copy)]
pub enum Input<'a> {
    /// The message itself, which is hashed first if the mechanism includes a hash.
    Message(&'a [u8]),
    /// The digest of the message, which the caller has computed with the mechanism's hash. A signature
    /// mechanism without a hash treats this variant like `Message`.
    Digest(&'a [u8]),
}

impl<'a> Input<'a> {
    pub(crate) fn bytes(self) -> &'a [u8] {
        match self {
            Self::Message(bytes) | Self::Digest(bytes) => bytes,
        }
    }

    /// Returns the digest for `hash`. A message is hashed, and a precomputed digest is returned unchanged if
    /// it has the hash's length.
    pub(crate) fn to_digest(self, hash: Hash) -> Result<Cow<'a, [u8]>> {
        match self {
            Self::Message(message) => Ok(digest::digest(hash, &[message]).into()),
            Self::Digest(digest) if digest.len() == hash.len() => Ok(digest.into()),
            Self::Digest(digest) => Err(Error::new(
                ReturnCode::DATA_LEN_RANGE,
                format!("a digest by {hash:?} has {} bytes, not {}", hash.len(), digest.len()),
            )),
        }
    }

    /// Returns the message for a MAC. Fails for a digest, from which no MAC can be computed.
    pub(crate) fn mac_message(self) -> Result<&'a [u8]> {
        match self {
            Self::Message(message) => Ok(message),
            Self::Digest(_) => {
                Err(Error::new(ReturnCode::ARGUMENTS_BAD, "a MAC needs the message, not its digest"))
            }
        }
    }
}

/// Creates a signature or a MAC.
///
/// # Errors
/// - `MECHANISM_INVALID` if the mechanism doesn't sign
/// - `DATA_INVALID` if the input of raw RSA isn't less than the modulus
/// - `ARGUMENTS_BAD` if the input of a MAC is a digest
/// - `KEY_TYPE_INCONSISTENT`, `MECHANISM_PARAM_INVALID` or `DATA_LEN_RANGE`
pub fn sign(key: &Key, mechanism: &Mechanism, input: Input<'_>) -> Result<Blob> {
    let op = Operation::new(key, mechanism, Purposes::SIGN)?;
    op.family.sign(&op, input)
}

/// Verifies a signature or a MAC.
///
/// # Errors
/// `SIGNATURE_INVALID`, `SIGNATURE_LEN_RANGE`, and the errors of [`sign`].
pub fn verify(key: &Key, mechanism: &Mechanism, input: Input<'_>, signature: &[u8]) -> Result<()> {
    let op = Operation::new(key, mechanism, Purposes::VERIFY)?;
    op.family.verify(&op, input, signature)
}

/// Creates a signature from which [`verify_recover`] can recover the data.
///
/// # Errors
/// The errors of [`sign`].
pub fn sign_recover(key: &Key, mechanism: &Mechanism, data: &[u8]) -> Result<Blob> {
    let op = Operation::new(key, mechanism, Purposes::SIGN_RECOVER)?;
    op.family.sign(&op, Input::Message(data))
}

/// Verifies a signature that [`sign_recover`] has created, and returns the signed data.
///
/// # Errors
/// The errors of [`verify`].
pub fn verify_recover(key: &Key, mechanism: &Mechanism, signature: &[u8]) -> Result<Blob> {
    let op = Operation::new(key, mechanism, Purposes::VERIFY_RECOVER)?;
    op.family.recover(&op, signature)
}

/// Encrypts `data` with a secret key or a public key.
///
/// # Errors
/// - `MECHANISM_INVALID` if the mechanism doesn't encrypt
/// - `KEY_SIZE_RANGE` if an RSA key is too small for OAEP with the chosen hash
/// - `KEY_TYPE_INCONSISTENT`, `MECHANISM_PARAM_INVALID`, `DATA_LEN_RANGE` or `DATA_INVALID`
pub fn encrypt(key: &Key, mechanism: &Mechanism, data: &[u8]) -> Result<Blob> {
    let op = Operation::new(key, mechanism, Purposes::ENCRYPT)?;
    op.family.encrypt(&op, data)
}

/// Decrypts `data` with a secret key or a private key.
///
/// Invalid PKCS #1 v1.5 padding isn't an error. Such a ciphertext decrypts to a pseudorandom message, which
/// is always the same for the same key and ciphertext (implicit rejection, draft-irtf-cfrg-rsa-guidance).
///
/// # Errors
/// `ENCRYPTED_DATA_INVALID`, `ENCRYPTED_DATA_LEN_RANGE`, and the errors of [`encrypt`].
pub fn decrypt(key: &Key, mechanism: &Mechanism, data: &[u8]) -> Result<Blob> {
    let op = Operation::new(key, mechanism, Purposes::DECRYPT)?;
    op.family.decrypt(&op, data)
}

/// Encrypts like [`encrypt`], but may reuse the buffer of `data` for the result.
///
/// # Errors
/// The errors of [`encrypt`].
pub fn encrypt_owned(key: &Key, mechanism: &Mechanism, data: Blob) -> Result<Blob> {
    let op = Operation::new(key, mechanism, Purposes::ENCRYPT)?;
    op.family.encrypt_owned(&op, data)
}

/// Decrypts like [`decrypt`], but may reuse the buffer of `data` for the result.
///
/// # Errors
/// The errors of [`decrypt`].
pub fn decrypt_owned(key: &Key, mechanism: &Mechanism, data: Blob) -> Result<Blob> {
    let op = Operation::new(key, mechanism, Purposes::DECRYPT)?;
    op.family.decrypt_owned(&op, data)
}

/// Derives the value of a secret key of `len` bytes, or of the mechanism's full output length if `len` is
/// `None`.
///
/// ECDH without a KDF returns the trailing bytes of the shared secret (PKCS#11 3.2 section 6.3, "Elliptic
/// Curve Diffie-Hellman key derivation").
///
/// Derivations from secret keys aren't supported here, and need [`derive_all`].
///
/// # Errors
/// - `MECHANISM_PARAM_INVALID` for invalid parameters, including an invalid public point
/// - `TEMPLATE_INCOMPLETE` if a KDF needs a length
/// - `KEY_SIZE_RANGE` if the mechanism can't produce `len` bytes
/// - `KEY_TYPE_INCONSISTENT` or `MECHANISM_INVALID`
pub fn derive(key: &Key, mechanism: &Mechanism, len: Option<usize>) -> Result<Blob> {
    let op = Operation::new(key, mechanism, Purposes::DERIVE)?;
    op.family.derive(&op, len)
}

/// Derives all outputs of a mechanism: one key, several keys, or data for the application.
///
/// # Errors
/// The errors of [`derive()`]. `KEY_SIZE_RANGE` is also returned if the new key would contain so few bytes of
/// an input key that an attacker could guess them (docs/reference/attacks.md, A13).
pub fn derive_all(key: &Key, mechanism: &Mechanism, request: &DerivationRequest<'_>) -> Result<Derived> {
    let op = Operation::new(key, mechanism, Purposes::DERIVE)?;
    op.family.derive_all(&op, request)
}

/// Wraps a key. `plain` is the value of a secret key, or the PKCS#8 encoding of a private key.
///
/// # Errors
/// - `WRAPPING_KEY_SIZE_RANGE` if the mechanism doesn't support the size of the wrapping key
/// - `KEY_SIZE_RANGE` if the mechanism can't wrap a key of this length
/// - `KEY_NOT_WRAPPABLE` if the input of raw RSA isn't less than the modulus
/// - `WRAPPING_KEY_TYPE_INCONSISTENT`, `MECHANISM_INVALID` or `MECHANISM_PARAM_INVALID`
pub fn wrap(wrapping: &Key, mechanism: &Mechanism, plain: &[u8]) -> Result<Blob> {
    let op = Operation::new(wrapping, mechanism, Purposes::WRAP)?;
    op.family.wrap(&op, plain).map_err(|error| match error.code {
        ReturnCode::KEY_TYPE_INCONSISTENT => with_code(error, ReturnCode::WRAPPING_KEY_TYPE_INCONSISTENT),
        _ => error,
    })
}

/// Unwraps a key that [`wrap`] has wrapped.
///
/// As in [`decrypt`], invalid PKCS #1 v1.5 padding isn't an error. Raw RSA returns as many bytes as the
/// modulus has, and the key is at the end of those bytes.
///
/// # Errors
/// `WRAPPED_KEY_INVALID`, `WRAPPED_KEY_LEN_RANGE`, `UNWRAPPING_KEY_TYPE_INCONSISTENT`,
/// `UNWRAPPING_KEY_SIZE_RANGE`, `MECHANISM_INVALID`, `MECHANISM_PARAM_INVALID`.
pub fn unwrap(unwrapping: &Key, mechanism: &Mechanism, wrapped: &[u8]) -> Result<Blob> {
    unwrap_secret(unwrapping, mechanism, wrapped, ANY_LEN)
}

/// Unwraps a secret key like [`unwrap`]. `allowed_lens` lists the lengths in bytes that the key may have, and
/// is empty if any length is allowed.
///
/// With PKCS #1 v1.5, a key of any other length is treated like invalid padding: the result is a pseudorandom
/// substitute of an allowed length. The caller can't do this check itself, because its error would reveal
/// whether the padding was valid, which enables Bleichenbacher's attack.
///
/// Mechanisms with zero padding use the list to strip that padding. Apart from PKCS #1 v1.5, a mechanism
/// returns the unwrapped key even if its length isn't in the list.
///
/// # Errors
/// The errors of [`unwrap`].
pub fn unwrap_secret(
    unwrapping: &Key,
    mechanism: &Mechanism,
    wrapped: &[u8],
    allowed_lens: &[usize],
) -> Result<Blob> {
    let op = Operation::new(unwrapping, mechanism, Purposes::UNWRAP)?;
    op.family.unwrap(&op, wrapped, allowed_lens).map_err(|error| match error.code {
        ReturnCode::KEY_TYPE_INCONSISTENT => with_code(error, ReturnCode::UNWRAPPING_KEY_TYPE_INCONSISTENT),
        _ => error,
    })
}

/// Generates a shared secret, and encapsulates it with a public key.
///
/// # Errors
/// `MECHANISM_INVALID` if the mechanism doesn't encapsulate, `KEY_TYPE_INCONSISTENT` or
/// `MECHANISM_PARAM_INVALID`.
pub fn encapsulate(public: &Key, mechanism: &Mechanism) -> Result<Encapsulated> {
    let op = Operation::new(public, mechanism, Purposes::ENCAPSULATE)?;
    op.family.encapsulate(&op)
}

/// Returns the shared secret in a ciphertext that [`encapsulate`] has created.
///
/// # Errors
/// The errors of [`encapsulate`], and `WRAPPED_KEY_LEN_RANGE` if the ciphertext has the wrong length.
pub fn decapsulate(private: &Key, mechanism: &Mechanism, ciphertext: &[u8]) -> Result<Blob> {
    let op = Operation::new(private, mechanism, Purposes::DECAPSULATE)?;
    op.family.decapsulate(&op, ciphertext)
}

/// Replaces the return code of an error, and keeps its message. PKCS#11 has different codes for the same
/// problem in different functions, such as `C_Encrypt` and `C_WrapKey`.
pub(crate) fn with_code(error: Error, code: ReturnCode) -> Error {
    Error { code, ..error }
}
