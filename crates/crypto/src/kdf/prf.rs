//! The pseudorandom functions (PRFs) on which the KDFs of IKE and NIST SP 800-108 are built: HMAC and
//! AES-CMAC.

use strongroom_model::{Error, KeyType, Prf, Result, ReturnCode};

use crate::ffi::mac::Cmac;
use crate::mac;
use crate::symmetric::secret::SecretKey;

/// Checks that a key's type and length are suitable for a PRF.
pub(super) fn check_key(prf: Prf, key: &SecretKey) -> Result<()> {
    // A key type such as `CKK_SHA256_HMAC` restricts the key to the HMAC of one hash, so any other PRF is
    // rejected.
    if let KeyType::Hmac(hash) = key.key_type
        && prf != Prf::Hmac(hash)
    {
        return Err(Error::new(
            ReturnCode::KEY_TYPE_INCONSISTENT,
            format!("{key:?} is for one HMAC only, not for {prf:?}"),
        ));
    }

    if prf == Prf::Cmac && !matches!(key.value.len(), 16 | 24 | 32) {
        return Err(Error::new(
            ReturnCode::KEY_SIZE_RANGE,
            format!("AES-CMAC takes keys of 16, 24 or 32 bytes, not {}", key.value.len()),
        ));
    }
    Ok(())
}

/// Applies a PRF to the concatenated parts. `out` must have the PRF's output length.
///
/// # Errors
///
/// `KEY_SIZE_RANGE` if the PRF is AES-CMAC and the key doesn't have the length of an AES key.
pub(super) fn apply(prf: Prf, key: &[u8], parts: &[&[u8]], out: &mut [u8]) -> Result<()> {
    match prf {
        Prf::Hmac(hash) => mac::hmac_into(hash, key, parts, out),
        Prf::Cmac => {
            let mut cmac = Cmac::with_aes(key).map_err(|_| {
                Error::new(ReturnCode::KEY_SIZE_RANGE, "AES-CMAC takes keys of 16, 24 or 32 bytes")
            })?;
            for part in parts {
                cmac.update(part)?;
            }

            let out = out.try_into().map_err(|_| ReturnCode::FUNCTION_FAILED)?;
            cmac.finish(out)?;
        }
    }
    Ok(())
}
