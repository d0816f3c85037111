//! The symmetric half of the hybrid mechanisms `CKM_RSA_AES_KEY_WRAP` and `CKM_ECDH_AES_KEY_WRAP` (PKCS#11
//! 3.2 sections 6.1 and 6.3).
//!
//! Their output has two parts. The prefix lets the recipient recover an ephemeral AES key: it's an RSA
//! ciphertext or an ECDH public key. The rest is the target key, wrapped under that AES key with AES key wrap
//! with padding (KWP).

use strongroom_model::algorithm_sizes::SEMIBLOCK;
use strongroom_model::{Blob, Error, MechanismSpec, MechanismType, Params, Result, ReturnCode};

use crate::symmetric::aes;

/// Wraps `plain` under an ephemeral AES key. The caller is responsible for wiping that key.
pub(crate) fn wrap(aes_key: &[u8], plain: &[u8]) -> Result<Blob> {
    aes::wrap(aes_key, kwp_spec()?, &Params::None, plain)
}

/// Unwraps a key with an ephemeral AES key. Every failure returns [`invalid_wrapped_key`].
pub(crate) fn unwrap(aes_key: &[u8], wrapped: &[u8]) -> Result<Blob> {
    aes::unwrap(aes_key, kwp_spec()?, &Params::None, wrapped).map_err(|_| invalid_wrapped_key())
}

/// Splits the output of a hybrid mechanism into its prefix and its AES-wrapped part, in that order.
///
/// `prefix_lens` lists the lengths that the prefix may have. The first length is chosen that leaves a valid
/// length for KWP: a multiple of 8 bytes, and at least 16 (RFC 5649). Fails with `WRAPPED_KEY_LEN_RANGE` if
/// no length does.
pub(crate) fn split<'a>(wrapped: &'a [u8], prefix_lens: &[usize]) -> Result<(&'a [u8], &'a [u8])> {
    for &prefix_len in prefix_lens {
        if let Some((prefix, aes_wrapped)) = wrapped.split_at_checked(prefix_len)
            && aes_wrapped.len() >= 2 * SEMIBLOCK
            && aes_wrapped.len().is_multiple_of(SEMIBLOCK)
        {
            return Ok((prefix, aes_wrapped));
        }
    }

    Err(Error::new(
        ReturnCode::WRAPPED_KEY_LEN_RANGE,
        format!(
            "the wrapped key has {} bytes, which is impossible for this mechanism and key",
            wrapped.len()
        ),
    ))
}

/// Returns the error for a wrapped key that has a valid length, but can't be unwrapped.
pub(crate) fn invalid_wrapped_key() -> Error {
    Error::new(
        ReturnCode::WRAPPED_KEY_INVALID,
        "the wrapped key was changed, or wrapped with another key or other parameters",
    )
}

fn kwp_spec() -> Result<&'static MechanismSpec> {
    MechanismType::AES_KEY_WRAP_KWP.spec().ok_or_else(|| ReturnCode::MECHANISM_INVALID.into())
}
