//! `CKM_ECDH_AES_KEY_WRAP` and its variants (PKCS#11 3.2 section 6.3).
//!
//! Each mechanism generates an ephemeral key pair for each wrapped key, and derives an AES key from its ECDH
//! secret with the wrapping key. The result is the ephemeral public key, followed by the AES-wrapped key.

use strongroom_model::{AgreementKdf, Blob, MechanismType, Params, Result, ReturnCode};

use super::{EcPrivate, octet_string};
use crate::curves::montgomery::MontgomeryPrivate;
use crate::operations::family::{Operation, bad_params};
use crate::symmetric::hybrid_wrap;
use crate::{Key, kdf};

/// Wraps a key. The ephemeral public key is encoded as in `CKA_EC_POINT`: as the raw bytes of RFC 7748 on a
/// Montgomery curve, and otherwise as a DER OCTET STRING of the uncompressed point.
pub(super) fn wrap(op: &Operation<'_>, plain: &[u8]) -> Result<Blob> {
    if !matches!(op.key, Key::EcPublic(_) | Key::MontgomeryPublic(_)) {
        return Err(op.wrong_key());
    }
    let derivation = AesKeyDerivation::new(op)?;

    // The ephemeral private key is wiped when it goes out of scope.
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
    if !matches!(op.key, Key::EcPrivate(_) | Key::MontgomeryPrivate(_)) {
        return Err(op.wrong_key());
    }
    let derivation = AesKeyDerivation::new(op)?;

    let (secret, aes_wrapped) = match op.key {
        Key::EcPrivate(key) if op.spec.kind != MechanismType::ECDH_X_AES_KEY_WRAP => {
            let (point, aes_wrapped) = split_point(wrapped, key.curve().group.len())?;
            (key.agree(point, ReturnCode::WRAPPED_KEY_INVALID), aes_wrapped)
        }
        Key::MontgomeryPrivate(key) if op.spec.kind != MechanismType::ECDH_COF_AES_KEY_WRAP => {
            let (point, aes_wrapped) = hybrid_wrap::split(wrapped, &[key.curve().len])?;
            (key.agree(point, ReturnCode::WRAPPED_KEY_INVALID), aes_wrapped)
        }
        _ => return Err(op.wrong_key()),
    };

    let secret = secret.map_err(|_| hybrid_wrap::invalid())?;
    hybrid_wrap::unwrap(&derivation.derive(&secret)?, aes_wrapped)
}

/// Splits wrapped data into the ephemeral point and the AES-wrapped key.
///
/// An uncompressed point and an OCTET STRING both start with the byte 4. The total length distinguishes them,
/// because the AES-wrapped key is a multiple of 8 bytes, and the OCTET STRING's header adds 2 or 3 bytes.
fn split_point(wrapped: &[u8], field_len: usize) -> Result<(&[u8], &[u8])> {
    let uncompressed_len = 1 + 2 * field_len;
    let header_len = if uncompressed_len < 0x80 { 2 } else { 3 };

    let point_lens: &[usize] = match wrapped.first() {
        Some(2 | 3) => &[1 + field_len],
        Some(4) => &[header_len + uncompressed_len, uncompressed_len],
        _ => &[],
    };
    hybrid_wrap::split(wrapped, point_lens)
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
