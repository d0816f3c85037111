//! `CKM_ECDH_AES_KEY_WRAP` and its variants (PKCS#11 3.2 section 6.3).
//!
//! To wrap a key, the mechanism generates an ephemeral key pair, runs ECDH with the wrapping key, and derives
//! an AES key from the shared secret. The result is the ephemeral public key, followed by the AES-wrapped
//! key.
//!
//! The plain mechanism accepts Weierstrass and Montgomery curves. The `COF` variant accepts only Weierstrass
//! curves, and the `X` variant only Montgomery curves.

use strongroom_model::{AgreementKdf, Blob, MechanismType, Params, Result, ReturnCode};

use super::{EcPrivate, octet_string};
use crate::curves::montgomery::MontgomeryPrivate;
use crate::operations::family::{Operation, bad_params};
use crate::symmetric::hybrid_wrap;
use crate::{Key, kdf};

/// Wraps a key. The ephemeral public key is written as raw bytes (RFC 7748) for a Montgomery curve, and as a
/// DER OCTET STRING of the uncompressed point for a Weierstrass curve.
pub(super) fn wrap(op: &Operation<'_>, plain: &[u8]) -> Result<Blob> {
    // The key's type is checked first, so that its error takes precedence over invalid parameters.
    if !matches!(op.key, Key::EcPublic(_) | Key::MontgomeryPublic(_)) {
        return Err(op.wrong_key());
    }
    let derivation = AesKeyDerivation::new(op)?;

    // The ephemeral private key exists only within its match arm, and is wiped when the arm ends.
    let (mut wrapped, secret) = match op.key {
        Key::EcPublic(key) if op.spec.kind != MechanismType::ECDH_X_AES_KEY_WRAP => {
            let ephemeral = EcPrivate::generate(key.curve())?;
            let secret = ephemeral.agree(&key.public_point()?, ReturnCode::FUNCTION_FAILED)?;
            (Blob::from(octet_string(&ephemeral.public_point()?)), secret)
        }
        Key::MontgomeryPublic(key) if op.spec.kind != MechanismType::ECDH_COF_AES_KEY_WRAP => {
            let ephemeral = MontgomeryPrivate::generate(key.curve())?;
            let secret = ephemeral.agree(key.bytes(), ReturnCode::FUNCTION_FAILED)?;
            (Blob::from(ephemeral.public_bytes()), secret)
        }
        _ => return Err(op.wrong_key()),
    };

    wrapped.extend(&hybrid_wrap::wrap(&derivation.derive(&secret)?, plain)?);
    Ok(wrapped)
}

/// Unwraps a key. The ephemeral point may also be compressed or have no OCTET STRING around it, because other
/// PKCS#11 modules write those forms.
pub(super) fn unwrap(op: &Operation<'_>, wrapped: &[u8]) -> Result<Blob> {
    // The key's type is checked first, so that its error takes precedence over invalid parameters.
    if !matches!(op.key, Key::EcPrivate(_) | Key::MontgomeryPrivate(_)) {
        return Err(op.wrong_key());
    }
    let derivation = AesKeyDerivation::new(op)?;

    let (secret, aes_wrapped) = match op.key {
        Key::EcPrivate(key) if op.spec.kind != MechanismType::ECDH_X_AES_KEY_WRAP => {
            let (point, aes_wrapped) = split_point(wrapped, key.curve().group.field_len())?;
            (key.agree(point, ReturnCode::WRAPPED_KEY_INVALID), aes_wrapped)
        }
        Key::MontgomeryPrivate(key) if op.spec.kind != MechanismType::ECDH_COF_AES_KEY_WRAP => {
            let (point, aes_wrapped) = hybrid_wrap::split(wrapped, &[key.curve().key_len])?;
            (key.agree(point, ReturnCode::WRAPPED_KEY_INVALID), aes_wrapped)
        }
        _ => return Err(op.wrong_key()),
    };

    // An invalid point gets the same error as a failed AES unwrapping.
    let secret = secret.map_err(|_| hybrid_wrap::invalid_wrapped_key())?;
    hybrid_wrap::unwrap(&derivation.derive(&secret)?, aes_wrapped)
}

/// Splits wrapped data into the ephemeral point and the AES-wrapped key.
///
/// A compressed point starts with the byte 2 or 3. The byte 4 is ambiguous, because it starts both an
/// uncompressed point and an OCTET STRING. The OCTET STRING's header adds 2 or 3 bytes, so only one of the
/// two readings leaves a multiple of 8 bytes for the AES-wrapped key.
fn split_point(wrapped: &[u8], field_len: usize) -> Result<(&[u8], &[u8])> {
    let uncompressed_len = 1 + 2 * field_len;
    let der_header_len = if uncompressed_len < 0x80 { 2 } else { 3 };

    let candidate_lens: &[usize] = match wrapped.first() {
        Some(2 | 3) => &[1 + field_len],
        Some(4) => &[der_header_len + uncompressed_len, uncompressed_len],
        _ => &[],
    };
    hybrid_wrap::split(wrapped, candidate_lens)
}

/// The validated parameters for deriving the AES key from the ECDH secret.
struct AesKeyDerivation<'a> {
    key_len: usize,
    kdf: Option<AgreementKdf>,
    shared_data: &'a [u8],
}

impl<'a> AesKeyDerivation<'a> {
    fn new(op: &Operation<'a>) -> Result<Self> {
        if let Params::EcdhAesWrap { key_len: key_len @ (16 | 24 | 32), kdf, shared } = op.params
            && (kdf.is_some() || shared.is_empty())
        {
            return Ok(Self { key_len: usize::from(*key_len), kdf: *kdf, shared_data: shared });
        }

        Err(bad_params(format!(
            "{} takes CK_ECDH_AES_KEY_WRAP_PARAMS with 128, 192 or 256 bits, and shared data only with a KDF",
            op.spec.name
        )))
    }

    /// Derives the AES key. Without a KDF, the key is the leading bytes of the secret.
    fn derive(&self, secret: &[u8]) -> Result<Blob> {
        if let Some(kdf) = self.kdf {
            return kdf::from_shared_secret(kdf, secret, self.shared_data, Some(self.key_len));
        }

        secret.get(..self.key_len).map(Blob::from).ok_or_else(|| {
            bad_params(format!(
                "without KDF the curve's secret of {} bytes is too short for the AES key",
                secret.len()
            ))
        })
    }
}
