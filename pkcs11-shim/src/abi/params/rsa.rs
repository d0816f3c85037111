//! Parses the parameters of RSA mechanisms (PKCS#11 3.2, section 6.1).

use cryptoki_sys::{
    CK_MECHANISM_TYPE, CK_RSA_AES_KEY_WRAP_PARAMS, CK_RSA_PKCS_MGF_TYPE, CK_RSA_PKCS_OAEP_PARAMS,
    CK_RSA_PKCS_PSS_PARAMS, CKZ_DATA_SPECIFIED,
};
use strongroom_model::{Hash, MechanismType, Params, Result};

use super::{MAX_LABEL_LEN, Parameter, copy_bytes};
use crate::abi::{narrow, widen};

/// The maximum length of a PSS salt in bytes. Even an 8192-bit modulus leaves less space than this.
const MAX_SALT_LEN: u64 = 1024;

/// In these methods, `self` is the mechanism's raw parameter. The text that they pass to `invalid` completes
/// the error message "the mechanism ...".
impl Parameter {
    /// Reads `CK_RSA_PKCS_PSS_PARAMS`. If the mechanism hashes the data itself, as `CKM_SHA256_RSA_PKCS_PSS`
    /// does, `mechanism_hash` is its hash function, and the parameters must specify the same function.
    ///
    /// # Safety
    ///
    /// The parameter must be null or readable for its length.
    pub(super) unsafe fn pss(self, mechanism_hash: Option<Hash>) -> Result<Params> {
        // SAFETY: The caller guarantees that the parameter is null or readable for its length.
        let ck: CK_RSA_PKCS_PSS_PARAMS = unsafe { self.structure()? };

        let (hash, mgf) = self.hash_and_mgf(ck.hashAlg, ck.mgf)?;
        if mechanism_hash.is_some_and(|mechanism_hash| mechanism_hash != hash) {
            return Err(self.invalid("takes only the hash that its name specifies"));
        }

        let salt_len = widen(ck.sLen);
        if salt_len > MAX_SALT_LEN {
            return Err(self.invalid("takes a salt no longer than the modulus"));
        }
        Ok(Params::Pss { hash, mgf, salt: salt_len as u32 })
    }

    /// Reads `CK_RSA_PKCS_OAEP_PARAMS`. A `source` of 0 is accepted, and means that there is no label.
    ///
    /// # Safety
    ///
    /// The parameter and its `pSourceData` must each be null or readable for their length.
    pub(super) unsafe fn oaep(self) -> Result<Params> {
        // SAFETY: The caller guarantees that the parameter is null or readable for its length.
        let ck: CK_RSA_PKCS_OAEP_PARAMS = unsafe { self.structure()? };
        let (hash, mgf) = self.hash_and_mgf(ck.hashAlg, ck.mgf)?;

        let has_no_label = ck.source == 0 && ck.ulSourceDataLen == 0;
        if ck.source != CKZ_DATA_SPECIFIED && !has_no_label {
            return Err(self.invalid("takes a label of source CKZ_DATA_SPECIFIED"));
        }

        // SAFETY: The caller guarantees that `pSourceData` is null or readable for `ulSourceDataLen` bytes.
        let label = unsafe { copy_bytes(ck.pSourceData.cast(), ck.ulSourceDataLen, MAX_LABEL_LEN)? };
        Ok(Params::Oaep { hash, mgf, label })
    }

    /// Reads `CK_RSA_AES_KEY_WRAP_PARAMS`, and the OAEP parameters that it points to.
    ///
    /// # Safety
    ///
    /// The parameter, its `pOAEPParams` and their `pSourceData` must each be null or readable for their
    /// length.
    pub(super) unsafe fn rsa_aes_wrap(self) -> Result<Params> {
        // SAFETY: The caller guarantees that the parameter is null or readable for its length.
        let ck: CK_RSA_AES_KEY_WRAP_PARAMS = unsafe { self.structure()? };
        let key_len = self.aes_key_len(ck.ulAESKeyBits)?;

        let len = narrow(size_of::<CK_RSA_PKCS_OAEP_PARAMS>())?;
        let oaep_parameter = Self { pointer: ck.pOAEPParams.cast(), len, ..self };
        // SAFETY: The caller guarantees that `pOAEPParams` is null or points to a `CK_RSA_PKCS_OAEP_PARAMS`
        // whose label is readable.
        match unsafe { oaep_parameter.oaep()? } {
            Params::Oaep { hash, mgf, label } => Ok(Params::RsaAesWrap { key_len, hash, mgf, label }),
            _ => Err(self.invalid("takes CK_RSA_PKCS_OAEP_PARAMS within its parameters")),
        }
    }

    /// Returns the hash function for the message, followed by the hash function of the mask generation.
    fn hash_and_mgf(self, hash: CK_MECHANISM_TYPE, mgf: CK_RSA_PKCS_MGF_TYPE) -> Result<(Hash, Hash)> {
        let hash = Hash::from_mechanism(MechanismType(widen(hash)));
        let mgf = Hash::from_mgf(widen(mgf));
        hash.zip(mgf).ok_or_else(|| self.invalid("takes a supported hash and mask generation function"))
    }
}
