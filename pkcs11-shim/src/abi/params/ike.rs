//! Parses the parameters of the IKE key derivation mechanisms (PKCS#11 3.2, section 6.64).

use cryptoki_sys::*;
use strongroom_model::{Blob, Handle, Ike, Params, Result};

use super::{MAX_KDF_INPUT_LEN, Parameter, copy_bytes};
use crate::abi::widen;

/// In these methods, `self` is the mechanism's raw parameter. The text that they pass to `invalid` completes
/// the error message "the mechanism ...".
impl Parameter {
    /// Reads `CK_IKE2_PRF_PLUS_DERIVE_PARAMS`.
    ///
    /// # Safety
    ///
    /// The parameter and its `pSeedData` must each be null or readable for their length.
    pub(super) unsafe fn ike2_prf_plus(self) -> Result<Params> {
        // SAFETY: The caller guarantees that the parameter is null or readable for its length.
        let ck: CK_IKE2_PRF_PLUS_DERIVE_PARAMS = unsafe { self.structure()? };
        let prf = self.prf(ck.prfMechanism)?;
        // SAFETY: The caller guarantees that `pSeedData` is null or readable for `ulSeedDataLen` bytes.
        let seed = unsafe { copy_bytes(ck.pSeedData, ck.ulSeedDataLen, MAX_KDF_INPUT_LEN)? };

        Ok(Params::Ike(Ike::PrfPlus { prf, seed_key: optional_key(ck.bHasSeedKey, ck.hSeedKey), seed }))
    }

    /// Reads `CK_IKE_PRF_DERIVE_PARAMS`.
    ///
    /// # Safety
    ///
    /// The parameter and its nonces `pNi` and `pNr` must each be null or readable for their length.
    pub(super) unsafe fn ike_prf(self) -> Result<Params> {
        // SAFETY: The caller guarantees that the parameter is null or readable for its length.
        let ck: CK_IKE_PRF_DERIVE_PARAMS = unsafe { self.structure()? };
        let prf = self.prf(ck.prfMechanism)?;

        // SAFETY: The caller guarantees that `pNi` is null or readable for `ulNiLen` bytes.
        let initiator_nonce = unsafe { copy_bytes(ck.pNi, ck.ulNiLen, MAX_KDF_INPUT_LEN)? };
        // SAFETY: The caller guarantees that `pNr` is null or readable for `ulNrLen` bytes.
        let responder_nonce = unsafe { copy_bytes(ck.pNr, ck.ulNrLen, MAX_KDF_INPUT_LEN)? };

        Ok(Params::Ike(Ike::Prf {
            prf,
            data_as_key: ck.bDataAsKey != CK_FALSE,
            new_key: optional_key(ck.bRekey, ck.hNewKey),
            nonces: concat(&initiator_nonce, &responder_nonce),
        }))
    }

    /// Reads `CK_IKE1_PRF_DERIVE_PARAMS`.
    ///
    /// # Safety
    ///
    /// The parameter and its cookies `pCKYi` and `pCKYr` must each be null or readable for their length.
    pub(super) unsafe fn ike1_prf(self) -> Result<Params> {
        // SAFETY: The caller guarantees that the parameter is null or readable for its length.
        let ck: CK_IKE1_PRF_DERIVE_PARAMS = unsafe { self.structure()? };
        let prf = self.prf(ck.prfMechanism)?;

        // SAFETY: The caller guarantees that `pCKYi` is null or readable for `ulCKYiLen` bytes.
        let initiator_cookie = unsafe { copy_bytes(ck.pCKYi, ck.ulCKYiLen, MAX_KDF_INPUT_LEN)? };
        // SAFETY: The caller guarantees that `pCKYr` is null or readable for `ulCKYrLen` bytes.
        let responder_cookie = unsafe { copy_bytes(ck.pCKYr, ck.ulCKYrLen, MAX_KDF_INPUT_LEN)? };

        Ok(Params::Ike(Ike::Ike1Prf {
            prf,
            gxy: Handle(widen(ck.hKeygxy)),
            previous: optional_key(ck.bHasPrevKey, ck.hPrevKey),
            cookies: concat(&initiator_cookie, &responder_cookie),
            number: ck.keyNumber,
        }))
    }

    /// Reads `CK_IKE1_EXTENDED_DERIVE_PARAMS`.
    ///
    /// # Safety
    ///
    /// The parameter and its `pExtraData` must each be null or readable for their length.
    pub(super) unsafe fn ike1_extended(self) -> Result<Params> {
        // SAFETY: The caller guarantees that the parameter is null or readable for its length.
        let ck: CK_IKE1_EXTENDED_DERIVE_PARAMS = unsafe { self.structure()? };
        let prf = self.prf(ck.prfMechanism)?;
        // SAFETY: The caller guarantees that `pExtraData` is null or readable for `ulExtraDataLen` bytes.
        let extra = unsafe { copy_bytes(ck.pExtraData, ck.ulExtraDataLen, MAX_KDF_INPUT_LEN)? };

        Ok(Params::Ike(Ike::Ike1Extended { prf, gxy: optional_key(ck.bHasKeygxy, ck.hKeygxy), extra }))
    }
}

/// Returns a key handle from a structure, or `None` if the flag that goes with the handle is false.
fn optional_key(is_present: CK_BBOOL, handle: CK_OBJECT_HANDLE) -> Option<Handle> {
    if is_present == CK_FALSE { None } else { Some(Handle(widen(handle))) }
}

fn concat(first: &[u8], second: &[u8]) -> Blob {
    let mut joined = Blob::from(first);
    joined.extend(second);
    joined
}
