//! Parameters of one message or one wrapped key, such as `CK_GCM_MESSAGE_PARAMS`. The module writes the generated
//! nonce and the tag to them.

use cryptoki_sys::{
    CK_CCM_MESSAGE_PARAMS, CK_CCM_WRAP_PARAMS, CK_GCM_MESSAGE_PARAMS, CK_GCM_WRAP_PARAMS,
    CK_GENERATOR_FUNCTION, CK_SALSA20_CHACHA20_POLY1305_MSG_PARAMS, CK_ULONG, CKG_GENERATE,
    CKG_GENERATE_COUNTER, CKG_GENERATE_COUNTER_XOR, CKG_GENERATE_RANDOM, CKG_NO_GENERATE,
};
use strongroom_model::algorithm_sizes::MAX_IV;
use strongroom_model::{Blob, Error, MechanismType, Params, Result, ReturnCode};

use super::MAX_AAD;
use crate::abi::{IS_NARROW, InBytes, OutBuffer, ParamBlock, to_usize, widen};

/// The highest number that counts as a generator function. A higher one is a pointer, or in 32 bits its lower half.
const MAX_GENERATOR: u64 = if IS_NARROW { 0xffff } else { 0xffff_ffff };

/// An authenticated cipher with parameters for each message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Aead {
    /// AES-GCM: PKCS#11 3.2, section 6.13.3.
    Gcm,
    /// AES-CCM: section 6.13.5.
    Ccm,
    /// ChaCha20-Poly1305: section 6.61.
    ChaCha20Poly1305,
}

/// The source of a message's nonce.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Generator {
    /// The application.
    Application,
    /// Random bytes.
    Random,
    /// A counter.
    Counter,
    /// A counter, XORed with the application's nonce.
    CounterXor,
    /// A number that the standard doesn't have. It only matters for new nonces.
    Unknown,
}

/// The parameters of one message.
#[derive(Clone, Copy)]
pub(crate) struct MessageParams {
    aead: Aead,
    nonce: OutBuffer,
    /// The number of bits at the beginning of the nonce that always come from the application.
    pub(crate) fixed_bits: u64,
    /// The source of the other bits.
    pub(crate) generator: Generator,
    tag: OutBuffer,
    tag_len: usize,
    /// The length of the message, for ciphers that need it before.
    declared_len: u64,
}

impl Aead {
    /// Returns the cipher of a mechanism, if it's one of these.
    pub(crate) fn from_mechanism(kind: MechanismType) -> Option<Self> {
        match kind {
            MechanismType::AES_GCM => Some(Self::Gcm),
            MechanismType::AES_CCM => Some(Self::Ccm),
            MechanismType::CHACHA20_POLY1305 => Some(Self::ChaCha20Poly1305),
            _ => None,
        }
    }
}

impl MessageParams {
    /// Reads the cipher's structure. Doesn't check what only concerns new nonces ([`Self::check_generator`]).
    ///
    /// # Errors
    ///
    /// `CKR_MECHANISM_PARAM_INVALID`.
    pub(crate) fn read(aead: Aead, block: ParamBlock) -> Result<Self> {
        match aead {
            Aead::Gcm => {
                // SAFETY: integers and pointers.
                let ck: CK_GCM_MESSAGE_PARAMS = unsafe { structure(block)? };
                // CK_GCM_PARAMS has the same size, a pointer here, and a length instead of the pointer to the tag.
                if widen(ck.ivGenerator) > MAX_GENERATOR {
                    return Err(invalid_params("takes CK_GCM_MESSAGE_PARAMS, not CK_GCM_PARAMS"));
                }
                // SAFETY: guaranteed by the caller that created the block.
                let (iv, tag) = unsafe {
                    (OutBuffer::new(ck.pIv, ck.ulIvLen), OutBuffer::new(ck.pTag, ck.ulTagBits / 8))
                };
                Self::gcm((iv, ck.ulIvFixedBits, ck.ivGenerator), ck.ulTagBits, Some(tag))
            }
            Aead::Ccm => {
                // SAFETY: integers and pointers.
                let ck: CK_CCM_MESSAGE_PARAMS = unsafe { structure(block)? };
                // SAFETY: guaranteed by the caller that created the block.
                let (nonce, tag) = unsafe {
                    (OutBuffer::new(ck.pNonce, ck.ulNonceLen), OutBuffer::new(ck.pMAC, ck.ulMACLen))
                };
                let nonce = (nonce, ck.ulNonceFixedBits, ck.nonceGenerator);
                Self::ccm(nonce, ck.ulMACLen, Some(tag), widen(ck.ulDataLen))
            }
            Aead::ChaCha20Poly1305 => Self::chacha20_poly1305(block),
        }
    }

    /// Reads the structure for `C_WrapKey` and `C_UnwrapKey`, and its additional data. These functions have the tag after the wrapped
    /// key. Returns `None` for another structure.
    ///
    /// # Errors
    ///
    /// `CKR_MECHANISM_PARAM_INVALID`.
    pub(crate) fn read_for_wrapping(aead: Aead, block: ParamBlock) -> Result<Option<(Self, Blob)>> {
        // SAFETY: integers and pointers.
        let (gcm, ccm) = unsafe {
            match aead {
                Aead::Gcm => (block.structure::<CK_GCM_WRAP_PARAMS>(), None),
                Aead::Ccm => (None, block.structure::<CK_CCM_WRAP_PARAMS>()),
                Aead::ChaCha20Poly1305 => (None, None),
            }
        };
        // SAFETY: guaranteed by the caller that created the block.
        let (params, associated) = unsafe {
            match (gcm, ccm) {
                (Some(ck), _) => {
                    let nonce = (OutBuffer::new(ck.pIv, ck.ulIvLen), ck.ulIvFixedBits, ck.ivGenerator);
                    (Self::gcm(nonce, ck.ulTagBits, None)?, InBytes::new(ck.pAAD, ck.ulAADLen))
                }
                (None, Some(ck)) => {
                    let nonce =
                        (OutBuffer::new(ck.pNonce, ck.ulNonceLen), ck.ulNonceFixedBits, ck.nonceGenerator);
                    (Self::ccm(nonce, ck.ulMACLen, None, 0)?, InBytes::new(ck.pAAD, ck.ulAADLen))
                }
                (None, None) => return Ok(None),
            }
        };
        let associated = associated.bytes_at_most(MAX_AAD).map(Blob::from);
        let associated =
            associated.map_err(|_| invalid_params("takes a pointer to the additional data, not NULL"))?;
        Ok(Some((params, associated)))
    }

    /// Creates the parameters of AES-GCM. Without a buffer for the tag, the tag is part of the result.
    fn gcm(
        (nonce, fixed_bits, generator): (OutBuffer, CK_ULONG, CK_GENERATOR_FUNCTION),
        tag_bits: CK_ULONG,
        tag: Option<OutBuffer>,
    ) -> Result<Self> {
        if !(8..=128).contains(&tag_bits) || !tag_bits.is_multiple_of(8) {
            return Err(invalid_params("takes a tag of 8 to 128 bits, in steps of 8"));
        }
        if !(1..=MAX_IV).contains(&nonce.len().unwrap_or(0)) {
            return Err(invalid_params("takes an initialization vector of 1 to 1,024 bytes"));
        }
        let (tag, tag_len) = (tag.unwrap_or(OutBuffer::NONE), to_usize(tag_bits) / 8);
        let (fixed_bits, generator) = (widen(fixed_bits), Generator::of(generator));
        Self { aead: Aead::Gcm, nonce, fixed_bits, generator, tag, tag_len, declared_len: 0 }.checked()
    }

    /// Creates the parameters of AES-CCM. Without a buffer for the MAC, the MAC is part of the result.
    fn ccm(
        (nonce, fixed_bits, generator): (OutBuffer, CK_ULONG, CK_GENERATOR_FUNCTION),
        mac_len: CK_ULONG,
        tag: Option<OutBuffer>,
        declared_len: u64,
    ) -> Result<Self> {
        if !(4..=16).contains(&mac_len) || !mac_len.is_multiple_of(2) {
            return Err(invalid_params("takes a MAC of 4 to 16 bytes, in steps of 2"));
        }
        if !(7..=13).contains(&nonce.len().unwrap_or(0)) {
            return Err(invalid_params("takes a nonce of 7 to 13 bytes"));
        }
        let (tag, tag_len) = (tag.unwrap_or(OutBuffer::NONE), to_usize(mac_len));
        let (fixed_bits, generator) = (widen(fixed_bits), Generator::of(generator));
        Self { aead: Aead::Ccm, nonce, fixed_bits, generator, tag, tag_len, declared_len }.checked()
    }

    /// Reads the parameters of ChaCha20-Poly1305. The nonce's length is in bits, but some applications pass it in bytes.
    fn chacha20_poly1305(block: ParamBlock) -> Result<Self> {
        // SAFETY: integers and pointers.
        let ck: CK_SALSA20_CHACHA20_POLY1305_MSG_PARAMS = unsafe { structure(block)? };
        let nonce_len = match ck.ulNonceLen {
            12 | 96 => 12,
            24 | 192 => 24,
            _ => return Err(invalid_params("takes a nonce of 96 bits, or of 192 for XChaCha20")),
        };
        // SAFETY: guaranteed by the caller that created the block.
        let (nonce, tag) = unsafe { (OutBuffer::new(ck.pNonce, nonce_len), OutBuffer::new(ck.pTag, 16)) };
        let (aead, generator) = (Aead::ChaCha20Poly1305, Generator::Application);
        Self { aead, nonce, fixed_bits: 0, generator, tag, tag_len: 16, declared_len: 0 }.checked()
    }

    /// Checks the pointers.
    fn checked(self) -> Result<Self> {
        if self.nonce.len().is_err() || self.tag.len().is_err() {
            return Err(invalid_params("takes pointers to nonce and tag, not NULL"));
        }
        Ok(self)
    }

    /// Checks the generator function and the number of fixed bits. To decrypt and unwrap they're ignored (PKCS#11 3.2, section 6.13).
    ///
    /// # Errors
    ///
    /// `CKR_MECHANISM_PARAM_INVALID`.
    pub(crate) fn check_generator(&self) -> Result<()> {
        if self.generator == Generator::Unknown {
            return Err(invalid_params("takes a generator function of the standard"));
        }
        if self.fixed_bits > self.nonce_len() as u64 * 8 {
            return Err(invalid_params("takes at most as many fixed bits as the nonce has"));
        }
        Ok(())
    }

    /// Returns the nonce's length in bytes.
    pub(crate) fn nonce_len(&self) -> usize {
        self.nonce.len().unwrap_or(0)
    }

    /// Returns the length of a message in parts, for ciphers that need it before.
    pub(crate) fn declared_len(&self) -> u64 {
        self.declared_len
    }

    /// Returns the tag's length in bytes.
    pub(crate) fn tag_len(&self) -> usize {
        self.tag_len
    }

    /// Returns the application's nonce.
    pub(crate) fn nonce(&self) -> Result<Blob> {
        // SAFETY: guaranteed by the caller that created the block.
        unsafe { self.nonce.content() }
    }

    /// Returns the application's tag.
    pub(crate) fn tag(&self) -> Result<Blob> {
        // SAFETY: as above.
        unsafe { self.tag.content() }
    }

    /// Writes the nonce, unless it's the application's own.
    pub(crate) fn put_nonce(&self, nonce: &[u8]) -> Result<()> {
        match self.generator {
            // The application's nonce may be in read-only memory.
            Generator::Application => Ok(()),
            _ => self.nonce.put(0, nonce),
        }
    }

    /// Writes the tag.
    pub(crate) fn put_tag(&self, tag: &[u8]) -> Result<()> {
        self.tag.put(0, tag)
    }

    /// Returns the parameters for a node. `len` is the message's length without the tag.
    pub(crate) fn to_params(&self, nonce: Blob, associated: &[u8], len: u64) -> Params {
        let aad = Blob::from(associated);
        // Tags have at most 16 bytes.
        let tag_len = self.tag_len() as u8;
        match self.aead {
            Aead::Gcm => Params::Gcm { iv: nonce, aad, tag_bits: tag_len * 8 },
            Aead::Ccm => Params::Ccm { data_len: len, nonce, aad, mac_len: tag_len },
            Aead::ChaCha20Poly1305 => Params::ChaCha20Poly1305 { nonce, aad },
        }
    }
}

impl Generator {
    fn of(function: CK_GENERATOR_FUNCTION) -> Self {
        match function {
            CKG_NO_GENERATE => Self::Application,
            CKG_GENERATE | CKG_GENERATE_RANDOM => Self::Random,
            CKG_GENERATE_COUNTER => Self::Counter,
            CKG_GENERATE_COUNTER_XOR => Self::CounterXor,
            _ => Self::Unknown,
        }
    }
}

/// # Safety
///
/// Any bytes must be a valid `T`.
unsafe fn structure<T: Copy>(block: ParamBlock) -> Result<T> {
    // SAFETY: guaranteed by the caller.
    unsafe { block.structure() }
        .ok_or_else(|| invalid_params("takes a structure of another length for each message"))
}

/// Returns the error for wrong parameters.
pub(crate) fn invalid_params(why: &str) -> Error {
    Error::new(ReturnCode::MECHANISM_PARAM_INVALID, format!("the mechanism {why}"))
}
