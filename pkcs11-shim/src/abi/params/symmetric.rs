//! Parameters of symmetric ciphers and MACs.

use cryptoki_sys::{
    CK_AES_CTR_PARAMS, CK_CCM_PARAMS, CK_CHACHA20_PARAMS, CK_GCM_PARAMS, CK_MAC_GENERAL_PARAMS, CK_MECHANISM,
    CK_SALSA20_CHACHA20_POLY1305_PARAMS, CK_ULONG,
};
use strongroom_model::algorithm_sizes::MAX_IV;
use strongroom_model::{Algorithm, Blob, MechanismSpec, MechanismType, Params, Result, leniency};

use super::{MAX_AAD, Parameter, bytes};
use crate::abi::{OutBuffer, narrow, to_usize, widen};

/// `CK_GCM_PARAMS` of PKCS#11 2.30, without `ulIvBits`. SunPKCS11 tries it first.
#[repr(C, packed)]
#[derive(Clone, Copy)]
struct GcmParamsWithoutIvBits {
    iv: *const u8,
    iv_len: CK_ULONG,
    aad: *const u8,
    aad_len: CK_ULONG,
    tag_bits: CK_ULONG,
}

/// Returns the content of the application's buffer for the initialization vector of AES-GCM.
///
/// # Errors
///
/// `CKR_MECHANISM_PARAM_INVALID`.
///
/// # Safety
///
/// As for [`super::parse`].
pub(crate) unsafe fn gcm_iv(ck: CK_MECHANISM) -> Result<Blob> {
    // SAFETY: guaranteed by the caller.
    unsafe {
        let gcm = Parameter::new(ck).gcm_structure()?;
        bytes(gcm.iv, gcm.iv_len, MAX_IV)
    }
}

/// Returns the application's buffer for the initialisation vector of AES-GCM.
///
/// # Errors
///
/// `CKR_MECHANISM_PARAM_INVALID`.
///
/// # Safety
///
/// As for [`super::parse`]; and `pIv` can be written to.
pub(crate) unsafe fn gcm_iv_buffer(ck: CK_MECHANISM) -> Result<OutBuffer> {
    let parameter = Parameter::new(ck);
    // SAFETY: guaranteed by the caller.
    unsafe {
        let gcm = parameter.gcm_structure()?;
        Ok(OutBuffer::new(gcm.iv.cast_mut(), gcm.iv_len))
    }
}

/// # Safety
///
/// As for all of [`Parameter`].
impl Parameter {
    /// Reads the parameters if the mechanism is a symmetric one.
    pub(super) unsafe fn symmetric(self, spec: &MechanismSpec) -> Result<Option<Params>> {
        // SAFETY: see the type.
        let params = unsafe {
            match spec.algorithm {
                Algorithm::AesKwp if spec.kind == MechanismType::CLOUDHSM_AES_KEY_WRAP_ZERO_PAD => {
                    self.none()?
                }
                Algorithm::AesKw | Algorithm::AesKwPkcs7 | Algorithm::AesKwp if self.len == 0 => Params::None,
                Algorithm::AesCtr => self.ctr()?,
                Algorithm::AesGcm if spec.kind == MechanismType::CLOUDHSM_AES_GCM => self.vendor_gcm()?,
                Algorithm::AesGcm => self.gcm(leniency::min_gcm_tag_bits())?,
                Algorithm::AesGmac => self.gcm(32)?,
                Algorithm::AesCcm => self.ccm()?,
                Algorithm::ChaCha20 => self.chacha20()?,
                Algorithm::ChaCha20Poly1305 => self.chacha20_poly1305()?,
                _ if spec.takes_mac_len() => self.mac_len(spec)?,
                algorithm => match algorithm.iv_len() {
                    Some(len) => Params::Iv(self.iv(len)?),
                    None => return Ok(None),
                },
            }
        };
        Ok(Some(params))
    }

    unsafe fn iv(self, len: usize) -> Result<Blob> {
        if to_usize(self.len) != len {
            return Err(self.invalid("takes an initialization vector of another length"));
        }
        // SAFETY: see the type.
        unsafe { bytes(self.pointer, self.len, len) }
    }

    /// `CK_MAC_GENERAL_PARAMS`, a number: PKCS#11 3.2, section 6.9. Any data would match a MAC of length 0.
    unsafe fn mac_len(self, spec: &MechanismSpec) -> Result<Params> {
        // SAFETY: see the type.
        let len: CK_MAC_GENERAL_PARAMS = unsafe { self.structure()? };
        match u32::try_from(widen(len)) {
            Ok(len) if len > 0 && spec.mac_len(&Params::None).is_some_and(|full| len as usize <= full) => {
                Ok(Params::MacLen(len))
            }
            _ => Err(self.invalid("takes a length of 1 byte up to that of the whole MAC")),
        }
    }

    /// PKCS#11 3.2, section 6.11.
    unsafe fn ctr(self) -> Result<Params> {
        // SAFETY: see the type.
        let ck: CK_AES_CTR_PARAMS = unsafe { self.structure()? };
        match u8::try_from(ck.ulCounterBits) {
            Ok(bits @ 1..=128) => Ok(Params::Ctr { bits, block: ck.cb }),
            _ => Err(self.invalid("takes 1 to 128 bits of counter")),
        }
    }

    /// PKCS#11 3.2, section 6.13. `ulIvBits` repeats `ulIvLen`, and some applications leave it 0.
    unsafe fn gcm(self, least_bits: u8) -> Result<Params> {
        // SAFETY: see the type.
        let ck = unsafe { self.gcm_structure()? };
        // SAFETY: see the type.
        let (iv, aad) = unsafe { (bytes(ck.iv, ck.iv_len, MAX_IV)?, bytes(ck.aad, ck.aad_len, MAX_AAD)?) };
        if iv.is_empty() {
            return Err(self.invalid("takes an initialization vector of 1 to 1,024 bytes"));
        }
        Ok(Params::Gcm { iv, aad, tag_bits: self.tag_bits(ck.tag_bits, least_bits)? })
    }

    /// `CKM_CLOUDHSM_AES_GCM`, which generates the initialisation vector itself, so `pIv` is NULL.
    unsafe fn vendor_gcm(self) -> Result<Params> {
        // SAFETY: see the type.
        let ck = unsafe { self.gcm_structure()? };
        if !ck.iv.is_null() {
            return Err(self.invalid("generates the initialization vector itself: pIv must be NULL"));
        }
        // SAFETY: see the type.
        let aad = unsafe { bytes(ck.aad, ck.aad_len, MAX_AAD)? };
        Ok(Params::Gcm { iv: Blob::new(), aad, tag_bits: self.tag_bits(ck.tag_bits, 8)? })
    }

    unsafe fn gcm_structure(self) -> Result<GcmParamsWithoutIvBits> {
        // SAFETY: see the type.
        unsafe {
            if self.has_size_of::<GcmParamsWithoutIvBits>() {
                return self.structure();
            }
            let ck: CK_GCM_PARAMS = self.structure()?;
            Ok(GcmParamsWithoutIvBits {
                iv: ck.pIv,
                iv_len: ck.ulIvLen,
                aad: ck.pAAD,
                aad_len: ck.ulAADLen,
                tag_bits: ck.ulTagBits,
            })
        }
    }

    fn tag_bits(self, bits: CK_ULONG, least: u8) -> Result<u8> {
        u8::try_from(bits)
            .ok()
            .filter(|bits| (least..=128).contains(bits) && bits.is_multiple_of(8))
            .ok_or_else(|| self.invalid("takes a tag of up to 128 bits, in steps of 8"))
    }

    /// PKCS#11 3.2, section 6.13.
    unsafe fn ccm(self) -> Result<Params> {
        // SAFETY: see the type.
        let ck: CK_CCM_PARAMS = unsafe { self.structure()? };
        // SAFETY: see the type.
        let (nonce, aad) =
            unsafe { (bytes(ck.pNonce, ck.ulNonceLen, 13)?, bytes(ck.pAAD, ck.ulAADLen, MAX_AAD)?) };
        if nonce.len() < 7 {
            return Err(self.invalid("takes a nonce of 7 to 13 bytes"));
        }
        let mac_len = u8::try_from(ck.ulMACLen).ok().filter(|len| (4..=16).contains(len) && len % 2 == 0);
        let mac_len = mac_len.ok_or_else(|| self.invalid("takes a MAC of 4 to 16 bytes, in steps of 2"))?;
        Ok(Params::Ccm { data_len: widen(ck.ulDataLen), nonce, aad, mac_len })
    }

    /// PKCS#11 3.2, section 6.58. The counter is little-endian, as in ChaCha20.
    unsafe fn chacha20(self) -> Result<Params> {
        // SAFETY: see the type.
        let ck: CK_CHACHA20_PARAMS = unsafe { self.structure()? };
        let nonce_len = match (ck.blockCounterBits, ck.ulNonceBits) {
            (64, 64) => 8,
            (32, 96) => 12,
            (64, 192) => 24,
            _ => {
                return Err(
                    self.invalid("takes a counter of 32 bits with a nonce of 96, or of 64 with 64 or 192")
                );
            }
        };
        let counter_len = if nonce_len == 12 { 4 } else { 8 };
        // SAFETY: see the type.
        let (counter, nonce) = unsafe {
            (
                bytes(ck.pBlockCounter, narrow(counter_len)?, counter_len)?,
                bytes(ck.pNonce, narrow(nonce_len)?, nonce_len)?,
            )
        };
        let counter = counter.iter().rev().fold(0, |number, byte| number << 8 | u64::from(*byte));
        Ok(Params::ChaCha20 { counter, nonce })
    }

    /// PKCS#11 3.2, section 6.61. The nonce's length is in bits, but some applications pass it in bytes.
    unsafe fn chacha20_poly1305(self) -> Result<Params> {
        // SAFETY: see the type.
        let ck: CK_SALSA20_CHACHA20_POLY1305_PARAMS = unsafe { self.structure()? };
        let nonce_len = match ck.ulNonceLen {
            12 | 96 => 12,
            24 | 192 => 24,
            _ => return Err(self.invalid("takes a nonce of 96 bits, or of 192 for XChaCha20")),
        };
        // SAFETY: see the type.
        let (nonce, aad) = unsafe {
            (bytes(ck.pNonce, narrow(nonce_len)?, nonce_len)?, bytes(ck.pAAD, ck.ulAADLen, MAX_AAD)?)
        };
        Ok(Params::ChaCha20Poly1305 { nonce, aad })
    }
}
