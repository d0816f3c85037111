//! The second step of wrapping with a public key: AES key wrap with padding under a key that is generated for each wrapped key
//! (PKCS#11 3.2 sections 6.1 and 6.3, `CKM_AES_KEY_WRAP_KWP` within other mechanisms).

use strongroom_model::algorithm_sizes::SEMIBLOCK;
use strongroom_model::{Blob, Error, MechanismSpec, MechanismType, Params, Result, ReturnCode};

use crate::symmetric::aes;

/// Wraps with an AES key. The caller wipes the key.
pub(crate) fn wrap(key: &[u8], plain: &[u8]) -> Result<Blob> {
    aes::wrap(key, kwp()?, &Params::None, plain)
}

/// Unwraps with an AES key. All failures give the same error.
pub(crate) fn unwrap(key: &[u8], wrapped: &[u8]) -> Result<Blob> {
    aes::unwrap(key, kwp()?, &Params::None, wrapped).map_err(|_| invalid())
}

/// Returns whether the length can be that of a result of [`wrap`], which has at least two semiblocks (RFC 5649).
pub(crate) const fn has_fitting_len(wrapped: &[u8]) -> bool {
    wrapped.len() >= 2 * SEMIBLOCK && wrapped.len().is_multiple_of(SEMIBLOCK)
}

/// Returns the error for wrapped data of a possible length that can't be unwrapped.
pub(crate) fn invalid() -> Error {
    Error::new(
        ReturnCode::WRAPPED_KEY_INVALID,
        "the wrapped key was changed, or wrapped with another key or other parameters",
    )
}

/// Returns the error for wrapped data of an impossible length.
pub(crate) fn wrong_len(len: usize) -> Error {
    Error::new(
        ReturnCode::WRAPPED_KEY_LEN_RANGE,
        format!("the wrapped key has {len} bytes, which is impossible for this mechanism and key"),
    )
}

fn kwp() -> Result<&'static MechanismSpec> {
    MechanismType::AES_KEY_WRAP_KWP.spec().ok_or_else(|| ReturnCode::MECHANISM_INVALID.into())
}
