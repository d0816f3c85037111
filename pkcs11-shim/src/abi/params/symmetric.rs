//! Parses the parameters of symmetric ciphers and MACs.

use std::ops::RangeInclusive;

use cryptoki_sys::{
    CK_AES_CTR_PARAMS, CK_CCM_PARAMS, CK_CHACHA20_PARAMS, CK_GCM_PARAMS, CK_MAC_GENERAL_PARAMS, CK_MECHANISM,
    CK_SALSA20_CHACHA20_POLY1305_PARAMS, CK_ULONG,
};
use strongroom_model::algorithm_sizes::MAX_IV;
use strongroom_model::{Algorithm, Blob, MechanismSpec, MechanismType, Params, Result, leniency};

use super::{MAX_AAD_LEN, Parameter, copy_bytes};
use crate::abi::{OutBuffer, narrow, to_usize, widen};

/// The valid lengths of an AES-CCM nonce, in bytes.
pub(super) const CCM_NONCE_LENS: RangeInclusive<usize> = 7..=13;
/// The shortest tag of AES-GMAC, in bits.
const MIN_GMAC_TAG_BITS: u8 = 32;
/// The shortest tag of `CKM_CLOUDHSM_AES_GCM`, in bits.
const MIN_VENDOR_GCM_TAG_BITS: u8 = 8;

/// `CK_GCM_PARAMS` as PKCS#11 2.30 defines it, without `ulIvBits`. Java's SunPKCS11 tries this layout first.
/// Parameters in the current layout are converted to this one, because the module ignores `ulIvBits`.
#[repr(C, packed)]
#[derive(Clone, Copy)]
struct GcmParamsWithoutIvBits {
    iv: *const u8,
    iv_len: CK_ULONG,
    aad: *const u8,
    aad_len: CK_ULONG,
    tag_bits: CK_ULONG,
}

/// Copies the IV from the parameters of AES-GCM.
///
/// # Errors
///
/// `CKR_MECHANISM_PARAM_INVALID` if the parameter isn't a `CK_GCM_PARAMS`, or if its IV is invalid.
///
/// # Safety
///
/// `ck.pParameter` and the `pIv` in it must each be null or readable for their length.
pub(crate) unsafe fn gcm_iv(ck: CK_MECHANISM) -> Result<Blob> {
    // SAFETY: The caller guarantees that the parameter and its `pIv` are null or readable for their length.
    unsafe {
        let gcm = Parameter::new(ck).gcm_structure()?;
        copy_bytes(gcm.iv, gcm.iv_len, MAX_IV)
    }
}

/// Returns the `pIv` in the parameters of AES-GCM as an output buffer.
///
/// # Errors
///
/// `CKR_MECHANISM_PARAM_INVALID` if the parameter isn't a `CK_GCM_PARAMS`.
///
/// # Safety
///
/// `ck.pParameter` must be null or readable for its length. The `pIv` in it must be null, or writable for
/// `ulIvLen` bytes for as long as the result lives.
pub(crate) unsafe fn gcm_iv_buffer(ck: CK_MECHANISM) -> Result<OutBuffer> {
    // SAFETY: The caller guarantees that the parameter is null or readable, and that `pIv` is null or
    // writable.
    unsafe {
        let gcm = Parameter::new(ck).gcm_structure()?;
        Ok(OutBuffer::new(gcm.iv.cast_mut(), gcm.iv_len))
    }
}

/// In these methods, `self` is the mechanism's raw parameter. The text that they pass to `invalid` completes
/// the error message "the mechanism ...".
impl Parameter {
    /// Reads the parameters of a symmetric cipher or MAC. For any other mechanism, checks that there are
    /// none.
    ///
    /// # Safety
    ///
    /// The parameter, and the buffers in the structure that `spec` takes, must each be null or readable for
    /// their length.
    pub(super) unsafe fn symmetric_or_none(self, spec: &MechanismSpec) -> Result<Params> {
        // SAFETY: The caller guarantees that the parameter is valid for the mechanism, and each arm reads it
        // as the structure that PKCS#11 specifies for the mechanism's algorithm.
        unsafe {
            match spec.algorithm {
                // Unlike the other key wrap mechanisms, this one accepts no IV.
                Algorithm::AesKwp if spec.kind == MechanismType::CLOUDHSM_AES_KEY_WRAP_ZERO_PAD => {
                    self.expect_none()
                }
                // The IV of AES key wrap is optional. If there is one, the last arm reads it.
                Algorithm::AesKw | Algorithm::AesKwPkcs7 | Algorithm::AesKwp if self.len == 0 => {
                    Ok(Params::None)
                }
                Algorithm::AesCtr => self.ctr(),
                Algorithm::AesGcm if spec.kind == MechanismType::CLOUDHSM_AES_GCM => self.vendor_gcm(),
                Algorithm::AesGcm => self.gcm(leniency::min_gcm_tag_bits()),
                Algorithm::AesGmac => self.gcm(MIN_GMAC_TAG_BITS),
                Algorithm::AesCcm => self.ccm(),
                Algorithm::ChaCha20 => self.chacha20(),
                Algorithm::ChaCha20Poly1305 => self.chacha20_poly1305(),
                _ if spec.takes_mac_len() => self.mac_len(spec),
                algorithm => match algorithm.iv_len() {
                    Some(len) => self.iv(len),
                    None => self.expect_none(),
                },
            }
        }
    }

    /// Reads a parameter that consists of an IV of exactly `len` bytes.
    ///
    /// # Safety
    ///
    /// The parameter must be null or readable for its length.
    unsafe fn iv(self, len: usize) -> Result<Params> {
        if to_usize(self.len) != len {
            return Err(self.invalid("takes an initialization vector of a different length"));
        }
        // SAFETY: The caller guarantees that the parameter is null or readable for its length.
        Ok(Params::Iv(unsafe { copy_bytes(self.pointer, self.len, len)? }))
    }

    /// Reads `CK_MAC_GENERAL_PARAMS`, the length of a truncated MAC (PKCS#11 3.2, section 6.9). Length 0 is
    /// rejected, because an empty MAC would verify for any data.
    ///
    /// # Safety
    ///
    /// The parameter must be null or readable for its length.
    unsafe fn mac_len(self, spec: &MechanismSpec) -> Result<Params> {
        // SAFETY: The caller guarantees that the parameter is null or readable for its length.
        let len: CK_MAC_GENERAL_PARAMS = unsafe { self.structure()? };

        // Without parameters, the length is that of the untruncated MAC.
        let full_len = spec.mac_len(&Params::None).unwrap_or(0);
        match u32::try_from(widen(len)) {
            Ok(len) if (1..=full_len).contains(&(len as usize)) => Ok(Params::MacLen(len)),
            _ => Err(self.invalid("takes a length of 1 byte up to that of the whole MAC")),
        }
    }

    /// Reads `CK_AES_CTR_PARAMS` (PKCS#11 3.2, section 6.11).
    ///
    /// # Safety
    ///
    /// The parameter must be null or readable for its length.
    unsafe fn ctr(self) -> Result<Params> {
        // SAFETY: The caller guarantees that the parameter is null or readable for its length.
        let ck: CK_AES_CTR_PARAMS = unsafe { self.structure()? };
        match u8::try_from(ck.ulCounterBits) {
            Ok(bits @ 1..=128) => Ok(Params::Ctr { bits, block: ck.cb }),
            _ => Err(self.invalid("takes 1 to 128 bits of counter")),
        }
    }

    /// Reads `CK_GCM_PARAMS` (PKCS#11 3.2, section 6.13). `ulIvBits` is ignored, because it only repeats
    /// `ulIvLen`, and some applications leave it 0.
    ///
    /// # Safety
    ///
    /// The parameter, its `pIv` and its `pAAD` must each be null or readable for their length.
    unsafe fn gcm(self, min_tag_bits: u8) -> Result<Params> {
        // SAFETY: The caller guarantees that the parameter is null or readable for its length.
        let ck = unsafe { self.gcm_structure()? };
        // SAFETY: The caller guarantees that `pIv` is null or readable for `ulIvLen` bytes.
        let iv = unsafe { copy_bytes(ck.iv, ck.iv_len, MAX_IV)? };
        // SAFETY: The caller guarantees that `pAAD` is null or readable for `ulAADLen` bytes.
        let aad = unsafe { copy_bytes(ck.aad, ck.aad_len, MAX_AAD_LEN)? };

        if iv.is_empty() {
            return Err(self.invalid("takes an initialization vector of 1 to 1,024 bytes"));
        }
        Ok(Params::Gcm { iv, aad, tag_bits: self.gcm_tag_bits(ck.tag_bits, min_tag_bits)? })
    }

    /// Reads the `CK_GCM_PARAMS` of `CKM_CLOUDHSM_AES_GCM`. The HSM generates the IV, so `pIv` must be NULL.
    ///
    /// # Safety
    ///
    /// The parameter and its `pAAD` must each be null or readable for their length.
    unsafe fn vendor_gcm(self) -> Result<Params> {
        // SAFETY: The caller guarantees that the parameter is null or readable for its length.
        let ck = unsafe { self.gcm_structure()? };
        if !ck.iv.is_null() {
            return Err(self.invalid("generates the initialization vector itself: pIv must be NULL"));
        }

        // SAFETY: The caller guarantees that `pAAD` is null or readable for `ulAADLen` bytes.
        let aad = unsafe { copy_bytes(ck.aad, ck.aad_len, MAX_AAD_LEN)? };
        let tag_bits = self.gcm_tag_bits(ck.tag_bits, MIN_VENDOR_GCM_TAG_BITS)?;
        Ok(Params::Gcm { iv: Blob::new(), aad, tag_bits })
    }

    /// Copies `CK_GCM_PARAMS` in either of its layouts, with or without `ulIvBits`.
    ///
    /// # Safety
    ///
    /// The parameter must be null or readable for its length.
    unsafe fn gcm_structure(self) -> Result<GcmParamsWithoutIvBits> {
        if self.has_size_of::<GcmParamsWithoutIvBits>() {
            // SAFETY: The caller guarantees that the parameter is null or readable for its length.
            return unsafe { self.structure() };
        }

        // SAFETY: The caller guarantees that the parameter is null or readable for its length.
        let ck: CK_GCM_PARAMS = unsafe { self.structure()? };
        Ok(GcmParamsWithoutIvBits {
            iv: ck.pIv,
            iv_len: ck.ulIvLen,
            aad: ck.pAAD,
            aad_len: ck.ulAADLen,
            tag_bits: ck.ulTagBits,
        })
    }

    fn gcm_tag_bits(self, bits: CK_ULONG, min_bits: u8) -> Result<u8> {
        match u8::try_from(bits) {
            Ok(bits) if (min_bits..=128).contains(&bits) && bits.is_multiple_of(8) => Ok(bits),
            _ => Err(self.invalid("takes a tag of up to 128 bits, in steps of 8")),
        }
    }

    /// Reads `CK_CCM_PARAMS` (PKCS#11 3.2, section 6.13).
    ///
    /// # Safety
    ///
    /// The parameter, its `pNonce` and its `pAAD` must each be null or readable for their length.
    unsafe fn ccm(self) -> Result<Params> {
        // SAFETY: The caller guarantees that the parameter is null or readable for its length.
        let ck: CK_CCM_PARAMS = unsafe { self.structure()? };
        // SAFETY: The caller guarantees that `pNonce` is null or readable for `ulNonceLen` bytes.
        let nonce = unsafe { copy_bytes(ck.pNonce, ck.ulNonceLen, *CCM_NONCE_LENS.end())? };
        // SAFETY: The caller guarantees that `pAAD` is null or readable for `ulAADLen` bytes.
        let aad = unsafe { copy_bytes(ck.pAAD, ck.ulAADLen, MAX_AAD_LEN)? };

        if !CCM_NONCE_LENS.contains(&nonce.len()) {
            return Err(self.invalid("takes a nonce of 7 to 13 bytes"));
        }
        let mac_len = ccm_mac_len(ck.ulMACLen)
            .ok_or_else(|| self.invalid("takes a MAC of 4 to 16 bytes, in steps of 2"))?;
        Ok(Params::Ccm { data_len: widen(ck.ulDataLen), nonce, aad, mac_len })
    }

    /// Reads `CK_CHACHA20_PARAMS` (PKCS#11 3.2, section 6.58). The block counter is little-endian, as in
    /// ChaCha20 itself.
    ///
    /// # Safety
    ///
    /// The parameter, its `pBlockCounter` and its `pNonce` must each be null or readable for their length.
    unsafe fn chacha20(self) -> Result<Params> {
        // SAFETY: The caller guarantees that the parameter is null or readable for its length.
        let ck: CK_CHACHA20_PARAMS = unsafe { self.structure()? };
        let (counter_len, nonce_len) = match (ck.blockCounterBits, ck.ulNonceBits) {
            (64, 64) => (8, 8),
            (32, 96) => (4, 12),
            (64, 192) => (8, 24),
            _ => {
                return Err(self.invalid(
                    "takes a 32-bit counter with a 96-bit nonce, or a 64-bit counter with a 64-bit or \
                     192-bit nonce",
                ));
            }
        };

        // SAFETY: The caller guarantees that `pBlockCounter` is null or readable for `blockCounterBits` bits,
        // which is `counter_len` bytes.
        let counter_bytes = unsafe { copy_bytes(ck.pBlockCounter, narrow(counter_len)?, counter_len)? };
        // SAFETY: The caller guarantees that `pNonce` is null or readable for `ulNonceBits` bits, which is
        // `nonce_len` bytes.
        let nonce = unsafe { copy_bytes(ck.pNonce, narrow(nonce_len)?, nonce_len)? };

        let counter = counter_bytes.iter().rev().fold(0, |number, byte| number << 8 | u64::from(*byte));
        Ok(Params::ChaCha20 { counter, nonce })
    }

    /// Reads `CK_SALSA20_CHACHA20_POLY1305_PARAMS` (PKCS#11 3.2, section 6.61).
    ///
    /// # Safety
    ///
    /// The parameter, its `pNonce` and its `pAAD` must each be null or readable for their length.
    unsafe fn chacha20_poly1305(self) -> Result<Params> {
        // SAFETY: The caller guarantees that the parameter is null or readable for its length.
        let ck: CK_SALSA20_CHACHA20_POLY1305_PARAMS = unsafe { self.structure()? };
        let nonce_len = chacha20_poly1305_nonce_len(ck.ulNonceLen)
            .ok_or_else(|| self.invalid("takes a nonce of 96 bits, or of 192 for XChaCha20"))?;

        // SAFETY: The caller guarantees that `pNonce` is null or readable for `ulNonceLen` bits or bytes, and
        // `nonce_len` is that length in bytes.
        let nonce = unsafe { copy_bytes(ck.pNonce, nonce_len, to_usize(nonce_len))? };
        // SAFETY: The caller guarantees that `pAAD` is null or readable for `ulAADLen` bytes.
        let aad = unsafe { copy_bytes(ck.pAAD, ck.ulAADLen, MAX_AAD_LEN)? };
        Ok(Params::ChaCha20Poly1305 { nonce, aad })
    }
}

/// Returns the length of an AES-CCM MAC if it's valid: an even number of bytes from 4 to 16.
pub(super) fn ccm_mac_len(len: CK_ULONG) -> Option<u8> {
    u8::try_from(len).ok().filter(|len| (4..=16).contains(len) && len.is_multiple_of(2))
}

/// Converts the `ulNonceLen` of ChaCha20-Poly1305 to bytes. The standard specifies it in bits, but some
/// applications pass bytes, so both are accepted.
pub(super) fn chacha20_poly1305_nonce_len(bits_or_bytes: CK_ULONG) -> Option<CK_ULONG> {
    match bits_or_bytes {
        12 | 96 => Some(12),
        24 | 192 => Some(24),
        _ => None,
    }
}
