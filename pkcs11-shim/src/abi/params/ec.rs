//! Parameters of elliptic curve mechanisms (PKCS#11 3.2, section 6.3).

use cryptoki_sys::{
    CK_ECDH_AES_KEY_WRAP_PARAMS, CK_ECDH1_DERIVE_PARAMS, CK_EDDSA_PARAMS, CK_FALSE, CK_TRUE, CK_ULONG,
    CKD_NULL,
};
use strongroom_model::algorithm_sizes::MAX_CONTEXT;
use strongroom_model::{AgreementKdf, Params, Result};

use super::{MAX_LABEL, Parameter, bytes};
use crate::abi::widen;

/// The most bytes in a public point. P-521 needs 136, in a DER OCTET STRING.
const MAX_POINT: usize = 1024;

/// # Safety
///
/// As for all of [`Parameter`].
impl Parameter {
    /// PKCS#11 3.2, section 6.3.14. Without parameters, it's the pure scheme. Like other modules, this one accepts
    /// that for Ed448, too.
    pub(super) unsafe fn eddsa(self) -> Result<Params> {
        if self.len == 0 {
            return Ok(Params::None);
        }
        // SAFETY: see the type.
        let ck: CK_EDDSA_PARAMS = unsafe { self.structure()? };
        let prehash = match ck.phFlag {
            CK_FALSE => false,
            CK_TRUE => true,
            _ => return Err(self.invalid("takes a phFlag that is CK_TRUE or CK_FALSE")),
        };
        // SAFETY: see the type.
        let context = unsafe { bytes(ck.pContextData, ck.ulContextDataLen, MAX_CONTEXT)? };
        Ok(Params::Eddsa { prehash, context })
    }

    /// PKCS#11 3.2, section 6.3.
    pub(super) unsafe fn ecdh(self) -> Result<Params> {
        // SAFETY: see the type.
        let ck: CK_ECDH1_DERIVE_PARAMS = unsafe { self.structure()? };
        let kdf = AgreementKdf::from_ck(widen(ck.kdf));
        if kdf.is_none() && ck.kdf != CKD_NULL {
            return Err(self.invalid("takes a supported key derivation function"));
        }
        // SAFETY: see the type.
        let (shared, public) = unsafe {
            (
                bytes(ck.pSharedData, ck.ulSharedDataLen, MAX_LABEL)?,
                bytes(ck.pPublicData, ck.ulPublicDataLen, MAX_POINT)?,
            )
        };
        if kdf.is_none() && !shared.is_empty() {
            return Err(self.invalid("takes no shared data with CKD_NULL"));
        }
        if public.is_empty() {
            return Err(self.invalid("takes the peer's public point"));
        }
        Ok(Params::Ecdh { kdf, shared, public })
    }

    /// PKCS#11 3.2, section 6.3, ECDH AES key wrap.
    pub(super) unsafe fn ecdh_aes_wrap(self) -> Result<Params> {
        // SAFETY: see the type.
        let ck: CK_ECDH_AES_KEY_WRAP_PARAMS = unsafe { self.structure()? };
        let kdf = AgreementKdf::from_ck(widen(ck.kdf));
        if kdf.is_none() && ck.kdf != CKD_NULL {
            return Err(self.invalid("takes a supported key derivation function"));
        }
        // SAFETY: see the type.
        let shared = unsafe { bytes(ck.pSharedData, ck.ulSharedDataLen, MAX_LABEL)? };
        if kdf.is_none() && !shared.is_empty() {
            return Err(self.invalid("takes no shared data with CKD_NULL"));
        }
        Ok(Params::EcdhAesWrap { key_len: self.aes_key_len(ck.ulAESKeyBits)?, kdf, shared })
    }

    /// Converts the length of an AES key to bytes.
    pub(super) fn aes_key_len(self, bits: CK_ULONG) -> Result<u8> {
        match bits {
            128 => Ok(16),
            192 => Ok(24),
            256 => Ok(32),
            _ => Err(self.invalid("takes an AES key of 128, 192 or 256 bits")),
        }
    }
}
