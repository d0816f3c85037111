//! Parameters of key derivation mechanisms without a file of their own.

use std::mem::size_of;

use cryptoki_sys::*;
use strongroom_model::algorithm_sizes::MAX_DH_NUMBER;
use strongroom_model::{AgreementKdf, Blob, Handle, Hash, Hkdf, MechanismType, Params, Prf, Result, Salt};

use super::{MAX_LABEL, Parameter, bytes};
use crate::abi::{InPtr, to_usize, widen};

/// The most bytes in one input of a derivation.
pub(super) const MAX_DERIVATION_INPUT: usize = 64 * 1024;

/// # Safety
///
/// As for all of [`Parameter`].
impl Parameter {
    /// PKCS#11 3.2, section 6.62.
    pub(super) unsafe fn hkdf(self) -> Result<Params> {
        // SAFETY: see the type.
        let ck: CK_HKDF_PARAMS = unsafe { self.structure()? };
        let (extract, expand) = (ck.bExtract != CK_FALSE, ck.bExpand != CK_FALSE);
        if !extract && !expand {
            return Err(self.invalid("extracts, expands, or does both"));
        }
        let hash = self.hash_of_prf(ck.prfHashMechanism)?;
        let salt = match ck.ulSaltType {
            _ if !extract => Salt::None,
            CKF_HKDF_SALT_NULL => Salt::None,
            // SAFETY: see the type.
            CKF_HKDF_SALT_DATA => Salt::Data(unsafe { bytes(ck.pSalt, ck.ulSaltLen, MAX_DERIVATION_INPUT)? }),
            CKF_HKDF_SALT_KEY => Salt::Key(Handle(widen(ck.hSaltKey))),
            _ => return Err(self.invalid("takes a salt that is absent, data or a key")),
        };
        // SAFETY: see the type.
        let info = if expand {
            unsafe { bytes(ck.pInfo, ck.ulInfoLen, MAX_DERIVATION_INPUT)? }
        } else {
            Blob::new()
        };
        Ok(Params::Hkdf(Hkdf { extract, expand, hash, salt, info }))
    }

    /// `CK_KEY_DERIVATION_STRING_DATA`.
    pub(super) unsafe fn string_data(self) -> Result<Params> {
        // SAFETY: see the type.
        let ck: CK_KEY_DERIVATION_STRING_DATA = unsafe { self.structure()? };
        // SAFETY: see the type.
        unsafe { bytes(ck.pData, ck.ulLen, MAX_DERIVATION_INPUT).map(Params::Data) }
    }

    /// `CK_AES_CBC_ENCRYPT_DATA_PARAMS`, `CK_DES_CBC_ENCRYPT_DATA_PARAMS`, or `CK_KEY_DERIVATION_STRING_DATA` for ECB.
    pub(super) unsafe fn encrypt_data(self, kind: CK_MECHANISM_TYPE) -> Result<Params> {
        let (iv, data, len) = match kind {
            CKM_AES_CBC_ENCRYPT_DATA => {
                // SAFETY: see the type.
                let ck: CK_AES_CBC_ENCRYPT_DATA_PARAMS = unsafe { self.structure()? };
                (Blob::from(ck.iv), ck.pData, ck.length)
            }
            CKM_DES_CBC_ENCRYPT_DATA | CKM_DES3_CBC_ENCRYPT_DATA => {
                // SAFETY: see the type.
                let ck: CK_DES_CBC_ENCRYPT_DATA_PARAMS = unsafe { self.structure()? };
                (Blob::from(ck.iv), ck.pData, ck.length)
            }
            // SAFETY: see the type.
            _ => return unsafe { self.string_data() },
        };
        // SAFETY: see the type.
        let data = unsafe { bytes(data, len, MAX_DERIVATION_INPUT)? };
        Ok(Params::IvAndData { iv, data })
    }

    /// `CK_EXTRACT_PARAMS`.
    pub(super) unsafe fn position(self) -> Result<Params> {
        // SAFETY: see the type.
        unsafe { self.structure::<CK_EXTRACT_PARAMS>().map(widen).map(Params::Position) }
    }

    /// The handle of another key.
    pub(super) unsafe fn other_key(self) -> Result<Params> {
        // SAFETY: see the type.
        unsafe { self.structure::<CK_OBJECT_HANDLE>().map(|handle| Params::Key(Handle(widen(handle)))) }
    }

    /// The other side's public value.
    pub(super) unsafe fn public_value(self) -> Result<Params> {
        // SAFETY: see the type.
        let public = unsafe { bytes(self.pointer, self.len, MAX_DH_NUMBER)? };
        if public.is_empty() {
            return Err(self.invalid("takes the peer's public value"));
        }
        Ok(Params::Data(public))
    }

    /// PKCS#11 3.2, section 6.4.
    pub(super) unsafe fn x942(self) -> Result<Params> {
        // SAFETY: see the type.
        let ck: CK_X9_42_DH1_DERIVE_PARAMS = unsafe { self.structure()? };
        let kdf = match ck.kdf {
            CKD_NULL => None,
            CKD_SHA1_KDF_ASN1 => Some(AgreementKdf::X942Asn1),
            CKD_SHA1_KDF_CONCATENATE => Some(AgreementKdf::X963(Hash::Sha1)),
            kdf => Some(
                AgreementKdf::from_ck(widen(kdf))
                    .ok_or_else(|| self.invalid("takes a supported key derivation function"))?,
            ),
        };
        // SAFETY: see the type.
        let (shared, public) = unsafe {
            (
                bytes(ck.pOtherInfo, ck.ulOtherInfoLen, MAX_LABEL)?,
                bytes(ck.pPublicData, ck.ulPublicDataLen, MAX_DH_NUMBER)?,
            )
        };
        if kdf.is_none() && !shared.is_empty() {
            return Err(self.invalid("takes no other info with CKD_NULL"));
        }
        if public.is_empty() {
            return Err(self.invalid("takes the peer's public value"));
        }
        Ok(Params::X942 { kdf, shared, public })
    }

    /// PKCS#11 3.2, section 6.2. `ulSeedLen` is the length of the buffer for the seed. Other mechanisms use the index.
    pub(super) unsafe fn parameter_seed(self) -> Result<Params> {
        // SAFETY: see the type.
        let ck: CK_DSA_PARAMETER_GEN_PARAM = unsafe { self.structure()? };
        match u8::try_from(ck.ulSeedLen) {
            Ok(len @ 20..=64) => Ok(Params::ParameterSeed { hash: self.hash(ck.hash)?, len }),
            _ => Err(self.invalid("takes room for a seed of 20 to 64 bytes")),
        }
    }

    /// Copies an array of structures.
    pub(super) unsafe fn array<T: Copy>(
        self,
        start: *const T,
        count: CK_ULONG,
        limit: usize,
    ) -> Result<Vec<T>> {
        let count = to_usize(count);
        if count > limit || (start.is_null() && count > 0) {
            return Err(self.invalid(&format!("takes a list of at most {limit} structures, not NULL")));
        }
        debug_assert!(size_of::<T>() > 0, "only structures are listed");
        let at = |index: usize| {
            // SAFETY: `count` structures are readable, see the type.
            let item = unsafe { InPtr::new(start.wrapping_add(index)) };
            item.get().ok_or_else(|| self.invalid("takes a list, not NULL"))
        };
        (0..count).map(at).collect()
    }

    /// Returns the hash of a digest mechanism.
    pub(super) fn hash(self, kind: CK_MECHANISM_TYPE) -> Result<Hash> {
        Hash::from_mechanism(MechanismType(widen(kind))).ok_or_else(|| self.invalid("takes a supported hash"))
    }

    /// Returns the hash of an HMAC. The standard has the digest mechanism here; Java's provider passes the HMAC mechanism.
    fn hash_of_prf(self, kind: CK_MECHANISM_TYPE) -> Result<Hash> {
        Hash::from_hmac(MechanismType(widen(kind))).map_or_else(|| self.hash(kind), Ok)
    }

    /// Returns the pseudorandom function of a MAC mechanism.
    pub(super) fn prf(self, kind: CK_MECHANISM_TYPE) -> Result<Prf> {
        if kind == CKM_AES_CMAC {
            return Ok(Prf::Cmac);
        }
        let hmac = Hash::from_hmac(MechanismType(widen(kind)));
        hmac.map(Prf::Hmac).ok_or_else(|| self.invalid("takes an HMAC or AES-CMAC as its PRF"))
    }
}
