//! Parses the parameters of elliptic curve mechanisms (PKCS#11 3.2, section 6.3).

use cryptoki_sys::{
    CK_ECDH_AES_KEY_WRAP_PARAMS, CK_ECDH1_DERIVE_PARAMS, CK_EDDSA_PARAMS, CK_FALSE, CK_TRUE, CK_ULONG,
};
use strongroom_model::algorithm_sizes::MAX_CONTEXT;
use strongroom_model::{Params, Result};

use super::{MAX_LABEL_LEN, Parameter, copy_bytes};

/// The maximum length of a public point in bytes. A P-521 point in a DER OCTET STRING needs 136.
const MAX_POINT_LEN: usize = 1024;

/// In these methods, `self` is the mechanism's raw parameter. The text that they pass to `invalid` completes
/// the error message "the mechanism ...".
impl Parameter {
    /// Reads `CK_EDDSA_PARAMS` (PKCS#11 3.2, section 6.3.14). Omitting the parameters selects pure EdDSA.
    /// Like other PKCS#11 modules, this module allows omitting them for Ed448 as well as for Ed25519.
    ///
    /// # Safety
    ///
    /// The parameter and its `pContextData` must each be null or readable for their length.
    pub(super) unsafe fn eddsa(self) -> Result<Params> {
        if self.len == 0 {
            return Ok(Params::None);
        }

        // SAFETY: The caller guarantees that the parameter is null or readable for its length.
        let ck: CK_EDDSA_PARAMS = unsafe { self.structure()? };
        let prehash = match ck.phFlag {
            CK_FALSE => false,
            CK_TRUE => true,
            _ => return Err(self.invalid("takes a phFlag that is CK_TRUE or CK_FALSE")),
        };

        // SAFETY: The caller guarantees that `pContextData` is null or readable for `ulContextDataLen` bytes.
        let context = unsafe { copy_bytes(ck.pContextData, ck.ulContextDataLen, MAX_CONTEXT)? };
        Ok(Params::Eddsa { prehash, context })
    }

    /// Reads `CK_ECDH1_DERIVE_PARAMS`.
    ///
    /// # Safety
    ///
    /// The parameter, its `pSharedData` and its `pPublicData` must each be null or readable for their length.
    pub(super) unsafe fn ecdh(self) -> Result<Params> {
        // SAFETY: The caller guarantees that the parameter is null or readable for its length.
        let ck: CK_ECDH1_DERIVE_PARAMS = unsafe { self.structure()? };
        let kdf = self.agreement_kdf(ck.kdf)?;

        // SAFETY: The caller guarantees that `pSharedData` is null or readable for `ulSharedDataLen` bytes.
        let shared = unsafe { copy_bytes(ck.pSharedData, ck.ulSharedDataLen, MAX_LABEL_LEN)? };
        // SAFETY: The caller guarantees that `pPublicData` is null or readable for `ulPublicDataLen` bytes.
        let public = unsafe { copy_bytes(ck.pPublicData, ck.ulPublicDataLen, MAX_POINT_LEN)? };

        if kdf.is_none() && !shared.is_empty() {
            return Err(self.invalid("takes no shared data with CKD_NULL"));
        }
        if public.is_empty() {
            return Err(self.invalid("takes the peer's public point"));
        }
        Ok(Params::Ecdh { kdf, shared, public })
    }

    /// Reads `CK_ECDH_AES_KEY_WRAP_PARAMS`.
    ///
    /// # Safety
    ///
    /// The parameter and its `pSharedData` must each be null or readable for their length.
    pub(super) unsafe fn ecdh_aes_wrap(self) -> Result<Params> {
        // SAFETY: The caller guarantees that the parameter is null or readable for its length.
        let ck: CK_ECDH_AES_KEY_WRAP_PARAMS = unsafe { self.structure()? };
        let kdf = self.agreement_kdf(ck.kdf)?;

        // SAFETY: The caller guarantees that `pSharedData` is null or readable for `ulSharedDataLen` bytes.
        let shared = unsafe { copy_bytes(ck.pSharedData, ck.ulSharedDataLen, MAX_LABEL_LEN)? };
        if kdf.is_none() && !shared.is_empty() {
            return Err(self.invalid("takes no shared data with CKD_NULL"));
        }

        Ok(Params::EcdhAesWrap { key_len: self.aes_key_len(ck.ulAESKeyBits)?, kdf, shared })
    }

    /// Validates the size of a key wrap's temporary AES key, and converts it from bits to bytes.
    pub(super) fn aes_key_len(self, bits: CK_ULONG) -> Result<u8> {
        match bits {
            128 => Ok(16),
            192 => Ok(24),
            256 => Ok(32),
            _ => Err(self.invalid("takes an AES key of 128, 192 or 256 bits")),
        }
    }
}
