//! Parses the parameters of HKDF, Diffie-Hellman, and the simple key derivations such as concatenation.

use std::ops::RangeInclusive;

use cryptoki_sys::*;
use strongroom_model::algorithm_sizes::MAX_DH_NUMBER;
use strongroom_model::{AgreementKdf, Blob, Handle, Hash, Hkdf, MechanismType, Params, Prf, Result, Salt};

use super::{MAX_KDF_INPUT_LEN, MAX_LABEL_LEN, Parameter, copy_bytes};
use crate::abi::widen;

/// The valid lengths of the seed of generated DSA domain parameters, in bytes.
const SEED_LENS: RangeInclusive<u8> = 20..=64;

/// In these methods, `self` is the mechanism's raw parameter. The text that they pass to `invalid` completes
/// the error message "the mechanism ...".
impl Parameter {
    /// Reads `CK_HKDF_PARAMS` (PKCS#11 3.2, section 6.62). The salt is read only if the extract step is
    /// requested, and the info only if the expand step is.
    ///
    /// # Safety
    ///
    /// The parameter, its `pSalt` and its `pInfo` must each be null or readable for their length.
    pub(super) unsafe fn hkdf(self) -> Result<Params> {
        // SAFETY: The caller guarantees that the parameter is null or readable for its length.
        let ck: CK_HKDF_PARAMS = unsafe { self.structure()? };
        let extract = ck.bExtract != CK_FALSE;
        let expand = ck.bExpand != CK_FALSE;
        if !extract && !expand {
            return Err(self.invalid("must extract, expand, or do both"));
        }

        let hash = self.hkdf_hash(ck.prfHashMechanism)?;
        let salt = match ck.ulSaltType {
            _ if !extract => Salt::None,
            CKF_HKDF_SALT_NULL => Salt::None,
            CKF_HKDF_SALT_DATA => {
                // SAFETY: The caller guarantees that `pSalt` is null or readable for `ulSaltLen` bytes.
                Salt::Data(unsafe { copy_bytes(ck.pSalt, ck.ulSaltLen, MAX_KDF_INPUT_LEN)? })
            }
            CKF_HKDF_SALT_KEY => Salt::Key(Handle(widen(ck.hSaltKey))),
            _ => return Err(self.invalid("takes a salt that is absent, data or a key")),
        };

        let info = if expand {
            // SAFETY: The caller guarantees that `pInfo` is null or readable for `ulInfoLen` bytes.
            unsafe { copy_bytes(ck.pInfo, ck.ulInfoLen, MAX_KDF_INPUT_LEN)? }
        } else {
            Blob::new()
        };
        Ok(Params::Hkdf(Hkdf { extract, expand, hash, salt, info }))
    }

    /// Reads `CK_KEY_DERIVATION_STRING_DATA`.
    ///
    /// # Safety
    ///
    /// The parameter and its `pData` must each be null or readable for their length.
    pub(super) unsafe fn string_data(self) -> Result<Params> {
        // SAFETY: The caller guarantees that the parameter is null or readable for its length.
        let ck: CK_KEY_DERIVATION_STRING_DATA = unsafe { self.structure()? };
        // SAFETY: The caller guarantees that `pData` is null or readable for `ulLen` bytes.
        let data = unsafe { copy_bytes(ck.pData, ck.ulLen, MAX_KDF_INPUT_LEN)? };
        Ok(Params::Data(data))
    }

    /// Reads the parameters of a mechanism that derives a key by encrypting data: an IV and the data for CBC,
    /// and only the data for ECB.
    ///
    /// # Safety
    ///
    /// The parameter, and the `pData` in the structure that `kind` takes, must each be null or readable for
    /// their length.
    pub(super) unsafe fn encrypt_data(self, kind: CK_MECHANISM_TYPE) -> Result<Params> {
        let (iv, data, len) = match kind {
            CKM_AES_CBC_ENCRYPT_DATA => {
                // SAFETY: The caller guarantees that the parameter is null or readable for its length.
                let ck: CK_AES_CBC_ENCRYPT_DATA_PARAMS = unsafe { self.structure()? };
                (Blob::from(ck.iv), ck.pData, ck.length)
            }
            CKM_DES_CBC_ENCRYPT_DATA | CKM_DES3_CBC_ENCRYPT_DATA => {
                // SAFETY: The caller guarantees that the parameter is null or readable for its length.
                let ck: CK_DES_CBC_ENCRYPT_DATA_PARAMS = unsafe { self.structure()? };
                (Blob::from(ck.iv), ck.pData, ck.length)
            }
            // SAFETY: The remaining mechanisms use ECB and take `CK_KEY_DERIVATION_STRING_DATA`. The caller
            // guarantees that the structure and its `pData` are null or readable.
            _ => return unsafe { self.string_data() },
        };

        // SAFETY: `data` and `len` are the structure's `pData` and `length`, which the caller guarantees to
        // be null or readable.
        let data = unsafe { copy_bytes(data, len, MAX_KDF_INPUT_LEN)? };
        Ok(Params::IvAndData { iv, data })
    }

    /// Reads `CK_EXTRACT_PARAMS`, the position of the first bit to extract from the base key.
    ///
    /// # Safety
    ///
    /// The parameter must be null or readable for its length.
    pub(super) unsafe fn bit_position(self) -> Result<Params> {
        // SAFETY: The caller guarantees that the parameter is null or readable for its length.
        let position: CK_EXTRACT_PARAMS = unsafe { self.structure()? };
        Ok(Params::Position(widen(position)))
    }

    /// Reads the handle of the second key of `CKM_CONCATENATE_BASE_AND_KEY`.
    ///
    /// # Safety
    ///
    /// The parameter must be null or readable for its length.
    pub(super) unsafe fn key_handle(self) -> Result<Params> {
        // SAFETY: The caller guarantees that the parameter is null or readable for its length.
        let handle: CK_OBJECT_HANDLE = unsafe { self.structure()? };
        Ok(Params::Key(Handle(widen(handle))))
    }

    /// Reads the peer's Diffie-Hellman public value, which is the whole parameter.
    ///
    /// # Safety
    ///
    /// The parameter must be null or readable for its length.
    pub(super) unsafe fn dh_public_value(self) -> Result<Params> {
        // SAFETY: The caller guarantees that the parameter is null or readable for its length.
        let public = unsafe { copy_bytes(self.pointer, self.len, MAX_DH_NUMBER)? };
        if public.is_empty() {
            return Err(self.invalid("takes the peer's public value"));
        }
        Ok(Params::Data(public))
    }

    /// Reads `CK_X9_42_DH1_DERIVE_PARAMS` (PKCS#11 3.2, section 6.4).
    ///
    /// # Safety
    ///
    /// The parameter, its `pOtherInfo` and its `pPublicData` must each be null or readable for their length.
    pub(super) unsafe fn x942(self) -> Result<Params> {
        // SAFETY: The caller guarantees that the parameter is null or readable for its length.
        let ck: CK_X9_42_DH1_DERIVE_PARAMS = unsafe { self.structure()? };
        let kdf = match ck.kdf {
            CKD_SHA1_KDF_ASN1 => Some(AgreementKdf::X942Asn1),
            // X9.42's concatenation KDF is the same function as the KDF of X9.63.
            CKD_SHA1_KDF_CONCATENATE => Some(AgreementKdf::X963(Hash::Sha1)),
            kdf => self.agreement_kdf(kdf)?,
        };

        // SAFETY: The caller guarantees that `pOtherInfo` is null or readable for `ulOtherInfoLen` bytes.
        let shared = unsafe { copy_bytes(ck.pOtherInfo, ck.ulOtherInfoLen, MAX_LABEL_LEN)? };
        // SAFETY: The caller guarantees that `pPublicData` is null or readable for `ulPublicDataLen` bytes.
        let public = unsafe { copy_bytes(ck.pPublicData, ck.ulPublicDataLen, MAX_DH_NUMBER)? };

        if kdf.is_none() && !shared.is_empty() {
            return Err(self.invalid("takes no other info with CKD_NULL"));
        }
        if public.is_empty() {
            return Err(self.invalid("takes the peer's public value"));
        }
        Ok(Params::X942 { kdf, shared, public })
    }

    /// Reads `CK_DSA_PARAMETER_GEN_PARAM` (PKCS#11 3.2, section 6.2). `ulSeedLen` is the size of the output
    /// buffer for the seed. `ulIndex` is ignored, because only other mechanisms use it.
    ///
    /// # Safety
    ///
    /// The parameter must be null or readable for its length.
    pub(super) unsafe fn parameter_seed(self) -> Result<Params> {
        // SAFETY: The caller guarantees that the parameter is null or readable for its length.
        let ck: CK_DSA_PARAMETER_GEN_PARAM = unsafe { self.structure()? };
        match u8::try_from(ck.ulSeedLen) {
            Ok(len) if SEED_LENS.contains(&len) => {
                Ok(Params::ParameterSeed { hash: self.hash(ck.hash)?, len })
            }
            _ => Err(self.invalid("needs room for a seed of 20 to 64 bytes")),
        }
    }

    /// Converts the `CKD_*` constant of a key agreement to its KDF, or to `None` for `CKD_NULL`.
    pub(super) fn agreement_kdf(self, kdf: CK_ULONG) -> Result<Option<AgreementKdf>> {
        if kdf == CKD_NULL {
            return Ok(None);
        }

        let kdf = AgreementKdf::from_ck(widen(kdf));
        kdf.map(Some).ok_or_else(|| self.invalid("takes a supported key derivation function"))
    }

    /// Converts a MAC mechanism in the parameter to the pseudorandom function of a key derivation.
    pub(super) fn prf(self, kind: CK_MECHANISM_TYPE) -> Result<Prf> {
        if kind == CKM_AES_CMAC {
            return Ok(Prf::Cmac);
        }

        let hash = Hash::from_hmac(MechanismType(widen(kind)));
        hash.map(Prf::Hmac).ok_or_else(|| self.invalid("takes an HMAC or AES-CMAC as its PRF"))
    }

    /// Converts HKDF's `prfHashMechanism` to a hash. The standard specifies a digest mechanism for that
    /// field. An HMAC mechanism is accepted too, because Java's provider passes one.
    fn hkdf_hash(self, kind: CK_MECHANISM_TYPE) -> Result<Hash> {
        match Hash::from_hmac(MechanismType(widen(kind))) {
            Some(hash) => Ok(hash),
            None => self.hash(kind),
        }
    }
}
