//! Parameters of RSA mechanisms (PKCS#11 3.2, section 6.1).

use std::mem::size_of;

use cryptoki_sys::{
    CK_RSA_AES_KEY_WRAP_PARAMS, CK_RSA_PKCS_OAEP_PARAMS, CK_RSA_PKCS_PSS_PARAMS, CKZ_DATA_SPECIFIED,
};
use strongroom_model::{Hash, MechanismType, Params, Result};

use super::{MAX_LABEL, Parameter, bytes};
use crate::abi::{narrow, widen};

/// The most bytes in the salt of a PSS signature. A modulus of 8192 bits allows fewer.
const MAX_SALT: u64 = 1024;

/// # Safety
///
/// As for all of [`Parameter`].
impl Parameter {
    /// PKCS#11 3.2, section 6.1. If the mechanism hashes the data, the parameters must have the same hash.
    pub(super) unsafe fn pss(self, of_mechanism: Option<Hash>) -> Result<Params> {
        // SAFETY: see the type.
        let ck: CK_RSA_PKCS_PSS_PARAMS = unsafe { self.structure()? };
        let hash = Hash::from_mechanism(MechanismType(widen(ck.hashAlg)));
        let (Some(hash), Some(mgf)) = (hash, Hash::from_mgf(widen(ck.mgf))) else {
            return Err(self.invalid("takes a supported hash and mask generation function"));
        };
        if of_mechanism.is_some_and(|fixed| fixed != hash) {
            return Err(self.invalid("takes the hash in its name"));
        }
        let salt = widen(ck.sLen);
        if salt > MAX_SALT {
            return Err(self.invalid("takes a salt no longer than the modulus"));
        }
        Ok(Params::Pss { hash, mgf, salt: salt as u32 })
    }

    /// PKCS#11 3.2, section 6.1. Source 0 means that there is no label.
    pub(super) unsafe fn oaep(self) -> Result<Params> {
        // SAFETY: see the type.
        let ck: CK_RSA_PKCS_OAEP_PARAMS = unsafe { self.structure()? };
        let hash = Hash::from_mechanism(MechanismType(widen(ck.hashAlg)));
        let (Some(hash), Some(mgf)) = (hash, Hash::from_mgf(widen(ck.mgf))) else {
            return Err(self.invalid("takes a supported hash and mask generation function"));
        };
        if ck.source != CKZ_DATA_SPECIFIED && (ck.source != 0 || ck.ulSourceDataLen != 0) {
            return Err(self.invalid("takes a label of source CKZ_DATA_SPECIFIED"));
        }
        // SAFETY: see the type.
        let label = unsafe { bytes(ck.pSourceData.cast(), ck.ulSourceDataLen, MAX_LABEL)? };
        Ok(Params::Oaep { hash, mgf, label })
    }

    /// PKCS#11 3.2, section 6.1, RSA AES key wrap. The structure has a pointer to OAEP's parameters.
    pub(super) unsafe fn rsa_aes_wrap(self) -> Result<Params> {
        // SAFETY: see the type.
        let ck: CK_RSA_AES_KEY_WRAP_PARAMS = unsafe { self.structure()? };
        let key_len = self.aes_key_len(ck.ulAESKeyBits)?;
        let len = narrow(size_of::<CK_RSA_PKCS_OAEP_PARAMS>())?;
        let inner = Self { pointer: ck.pOAEPParams.cast(), len, ..self };
        // SAFETY: NULL, or a pointer to the structure of the standard.
        match unsafe { inner.oaep()? } {
            Params::Oaep { hash, mgf, label } => Ok(Params::RsaAesWrap { key_len, hash, mgf, label }),
            _ => Err(self.invalid("takes CK_RSA_PKCS_OAEP_PARAMS within its parameters")),
        }
    }
}
