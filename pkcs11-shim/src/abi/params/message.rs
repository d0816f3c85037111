//! Parses the AEAD parameters of one message or one wrapped key, such as `CK_GCM_MESSAGE_PARAMS`.
//!
//! The parameters are also outputs: the module writes a generated nonce and the tag back through them.

use cryptoki_sys::{
    CK_CCM_MESSAGE_PARAMS, CK_CCM_WRAP_PARAMS, CK_GCM_MESSAGE_PARAMS, CK_GCM_WRAP_PARAMS,
    CK_GENERATOR_FUNCTION, CK_SALSA20_CHACHA20_POLY1305_MSG_PARAMS, CK_ULONG, CKG_GENERATE,
    CKG_GENERATE_COUNTER, CKG_GENERATE_COUNTER_XOR, CKG_GENERATE_RANDOM, CKG_NO_GENERATE,
};
use strongroom_model::algorithm_sizes::{MAX_IV, POLY1305_TAG};
use strongroom_model::{Blob, Error, MechanismType, Params, Result, ReturnCode};

use super::MAX_AAD_LEN;
use super::symmetric::{CCM_NONCE_LENS, ccm_mac_len, chacha20_poly1305_nonce_len};
use crate::abi::{IS_NARROW, InBytes, OutBuffer, ParamBlock, narrow, to_usize, widen};

/// The largest `ivGenerator` that is treated as a generator function. A larger value is a pointer from
/// another structure, or the lower half of such a pointer if `CK_ULONG` has 32 bits.
const MAX_GENERATOR: u64 = if IS_NARROW { 0xffff } else { 0xffff_ffff };

/// The placeholder for a message's length where the length is unused. Only AES-CCM needs the length in
/// advance, and not for wrapping or unwrapping a key.
pub(crate) const UNDECLARED_LEN: u64 = 0;

/// An authenticated cipher that supports the message-based functions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Aead {
    /// AES-GCM (PKCS#11 3.2, section 6.13.3).
    Gcm,
    /// AES-CCM (PKCS#11 3.2, section 6.13.5).
    Ccm,
    /// ChaCha20-Poly1305 (PKCS#11 3.2, section 6.61).
    ChaCha20Poly1305,
}

/// Where the nonce of a new message comes from (`CK_GENERATOR_FUNCTION`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Generator {
    /// The application supplies the whole nonce.
    Application,
    /// The bits after the fixed prefix are random.
    Random,
    /// The bits after the fixed prefix are a message counter.
    Counter,
    /// The bits after the fixed prefix are a message counter, XORed with the application's nonce.
    CounterXor,
    /// A value that the standard doesn't define. It's an error only when a nonce has to be generated.
    Unknown,
}

/// The parameters of one message, with the application's buffers for its nonce and its tag.
#[derive(Clone, Copy)]
pub(crate) struct MessageParams {
    aead: Aead,
    nonce: OutBuffer,
    /// The number of leading bits of the nonce that always come from the application.
    pub(crate) fixed_bits: u64,
    /// The source of the nonce's remaining bits.
    pub(crate) generator: Generator,
    /// The buffer for the tag. It's empty for `C_WrapKey` and `C_UnwrapKey`, whose tag is appended to the
    /// wrapped key.
    tag: OutBuffer,
    tag_len: usize,
    /// The total length of the message, which AES-CCM must know before the first part.
    declared_len: u64,
}

/// The fields of a parameter structure that describe the nonce.
struct NonceFields {
    buffer: OutBuffer,
    fixed_bits: CK_ULONG,
    generator: CK_GENERATOR_FUNCTION,
}

impl Aead {
    /// Returns the cipher of a mechanism, or `None` if the mechanism doesn't support the message-based
    /// functions.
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
    /// Reads the cipher's structure for one message. Call [`Self::check_generator`] before generating a
    /// nonce.
    ///
    /// # Errors
    ///
    /// `CKR_MECHANISM_PARAM_INVALID` for the wrong structure, or for an invalid nonce or tag.
    pub(crate) fn read(aead: Aead, block: ParamBlock) -> Result<Self> {
        match aead {
            Aead::Gcm => Self::read_gcm(block),
            Aead::Ccm => Self::read_ccm(block),
            Aead::ChaCha20Poly1305 => Self::read_chacha20_poly1305(block),
        }
    }

    /// Reads the cipher's structure for `C_WrapKey` and `C_UnwrapKey`, and copies the associated data in it.
    /// Returns `None` if the block is another structure, such as `CK_GCM_PARAMS`.
    ///
    /// # Errors
    ///
    /// `CKR_MECHANISM_PARAM_INVALID` for an invalid nonce, tag length or associated data.
    pub(crate) fn read_for_wrapping(aead: Aead, block: ParamBlock) -> Result<Option<(Self, Blob)>> {
        match aead {
            Aead::Gcm => Self::read_gcm_wrap(block),
            Aead::Ccm => Self::read_ccm_wrap(block),
            Aead::ChaCha20Poly1305 => Ok(None),
        }
    }

    fn read_gcm(block: ParamBlock) -> Result<Self> {
        // SAFETY: `CK_GCM_MESSAGE_PARAMS` has only integers and raw pointers, so any bytes are valid for it.
        let ck: CK_GCM_MESSAGE_PARAMS = unsafe { block.structure() }.ok_or_else(wrong_structure)?;

        // An application may pass `CK_GCM_PARAMS` by mistake, which has the same size. That structure has a
        // length in place of `pTag`, so dereferencing `pTag` would crash. It also has a pointer in place of
        // `ivGenerator`, by which this check detects the mistake.
        if widen(ck.ivGenerator) > MAX_GENERATOR {
            return Err(invalid_params("takes CK_GCM_MESSAGE_PARAMS, not CK_GCM_PARAMS"));
        }

        // SAFETY: `ParamBlock::new` requires `pIv` to be null or readable for `ulIvLen` bytes, and writable
        // if the module generates the nonce. `put_nonce` writes only in that case.
        let buffer = unsafe { OutBuffer::new(ck.pIv, ck.ulIvLen) };
        // SAFETY: `ParamBlock::new` requires `pTag` to be null or valid for `ulTagBits` bits: readable when
        // decrypting, and writable when encrypting. Only encryption calls `put_tag`.
        let tag = unsafe { OutBuffer::new(ck.pTag, ck.ulTagBits / 8) };

        let nonce = NonceFields { buffer, fixed_bits: ck.ulIvFixedBits, generator: ck.ivGenerator };
        Self::new_gcm(nonce, ck.ulTagBits, tag)
    }

    fn read_ccm(block: ParamBlock) -> Result<Self> {
        // SAFETY: `CK_CCM_MESSAGE_PARAMS` has only integers and raw pointers, so any bytes are valid for it.
        let ck: CK_CCM_MESSAGE_PARAMS = unsafe { block.structure() }.ok_or_else(wrong_structure)?;
        // SAFETY: `ParamBlock::new` requires `pNonce` to be null or readable for `ulNonceLen` bytes, and
        // writable if the module generates the nonce. `put_nonce` writes only in that case.
        let buffer = unsafe { OutBuffer::new(ck.pNonce, ck.ulNonceLen) };
        // SAFETY: `ParamBlock::new` requires `pMAC` to be null or valid for `ulMACLen` bytes: readable when
        // decrypting, and writable when encrypting. Only encryption calls `put_tag`.
        let tag = unsafe { OutBuffer::new(ck.pMAC, ck.ulMACLen) };

        let nonce = NonceFields { buffer, fixed_bits: ck.ulNonceFixedBits, generator: ck.nonceGenerator };
        Self::new_ccm(nonce, ck.ulMACLen, tag, widen(ck.ulDataLen))
    }

    fn read_chacha20_poly1305(block: ParamBlock) -> Result<Self> {
        // SAFETY: The structure has only integers and raw pointers, so any bytes are valid for it.
        let ck: CK_SALSA20_CHACHA20_POLY1305_MSG_PARAMS =
            unsafe { block.structure() }.ok_or_else(wrong_structure)?;
        let nonce_len = chacha20_poly1305_nonce_len(ck.ulNonceLen)
            .ok_or_else(|| invalid_params("takes a nonce of 96 bits, or of 192 for XChaCha20"))?;

        // SAFETY: `ParamBlock::new` requires `pNonce` to be null or valid for the nonce's length.
        let buffer = unsafe { OutBuffer::new(ck.pNonce, nonce_len) };
        // SAFETY: `ParamBlock::new` requires `pTag` to be null or valid for the 16 bytes of a Poly1305 tag:
        // readable when decrypting, and writable when encrypting. Only encryption calls `put_tag`.
        let tag = unsafe { OutBuffer::new(ck.pTag, narrow(POLY1305_TAG)?) };

        let nonce = NonceFields { buffer, fixed_bits: 0, generator: CKG_NO_GENERATE };
        Self::new(Aead::ChaCha20Poly1305, nonce, tag, POLY1305_TAG, UNDECLARED_LEN)
    }

    fn read_gcm_wrap(block: ParamBlock) -> Result<Option<(Self, Blob)>> {
        // SAFETY: `CK_GCM_WRAP_PARAMS` has only integers and raw pointers, so any bytes are valid for it.
        let Some(ck) = (unsafe { block.structure::<CK_GCM_WRAP_PARAMS>() }) else { return Ok(None) };
        // SAFETY: `ParamBlock::new` requires `pIv` to be null or readable for `ulIvLen` bytes, and writable
        // if the module generates the nonce. `put_nonce` writes only in that case.
        let buffer = unsafe { OutBuffer::new(ck.pIv, ck.ulIvLen) };
        // SAFETY: `ParamBlock::new` requires `pAAD` to be null or readable for `ulAADLen` bytes.
        let associated = unsafe { InBytes::new(ck.pAAD, ck.ulAADLen) };

        let nonce = NonceFields { buffer, fixed_bits: ck.ulIvFixedBits, generator: ck.ivGenerator };
        let params = Self::new_gcm(nonce, ck.ulTagBits, OutBuffer::EMPTY)?;
        Ok(Some((params, copy_associated_data(associated)?)))
    }

    fn read_ccm_wrap(block: ParamBlock) -> Result<Option<(Self, Blob)>> {
        // SAFETY: `CK_CCM_WRAP_PARAMS` has only integers and raw pointers, so any bytes are valid for it.
        let Some(ck) = (unsafe { block.structure::<CK_CCM_WRAP_PARAMS>() }) else { return Ok(None) };
        // SAFETY: `ParamBlock::new` requires `pNonce` to be null or readable for `ulNonceLen` bytes, and
        // writable if the module generates the nonce. `put_nonce` writes only in that case.
        let buffer = unsafe { OutBuffer::new(ck.pNonce, ck.ulNonceLen) };
        // SAFETY: `ParamBlock::new` requires `pAAD` to be null or readable for `ulAADLen` bytes.
        let associated = unsafe { InBytes::new(ck.pAAD, ck.ulAADLen) };

        let nonce = NonceFields { buffer, fixed_bits: ck.ulNonceFixedBits, generator: ck.nonceGenerator };
        let params = Self::new_ccm(nonce, ck.ulMACLen, OutBuffer::EMPTY, UNDECLARED_LEN)?;
        Ok(Some((params, copy_associated_data(associated)?)))
    }

    /// Creates the parameters for AES-GCM, after validating the lengths of the tag and the IV.
    fn new_gcm(nonce: NonceFields, tag_bits: CK_ULONG, tag: OutBuffer) -> Result<Self> {
        if !(8..=128).contains(&tag_bits) || !tag_bits.is_multiple_of(8) {
            return Err(invalid_params("takes a tag of 8 to 128 bits, in steps of 8"));
        }
        if !nonce.buffer.checked_len().is_ok_and(|len| (1..=MAX_IV).contains(&len)) {
            return Err(invalid_params("takes an initialization vector of 1 to 1,024 bytes"));
        }

        Self::new(Aead::Gcm, nonce, tag, to_usize(tag_bits) / 8, UNDECLARED_LEN)
    }

    /// Creates the parameters for AES-CCM, after validating the lengths of the MAC and the nonce.
    fn new_ccm(nonce: NonceFields, mac_len: CK_ULONG, tag: OutBuffer, declared_len: u64) -> Result<Self> {
        let Some(mac_len) = ccm_mac_len(mac_len) else {
            return Err(invalid_params("takes a MAC of 4 to 16 bytes, in steps of 2"));
        };
        if !nonce.buffer.checked_len().is_ok_and(|len| CCM_NONCE_LENS.contains(&len)) {
            return Err(invalid_params("takes a nonce of 7 to 13 bytes"));
        }

        Self::new(Aead::Ccm, nonce, tag, usize::from(mac_len), declared_len)
    }

    /// Checks the pointers to the nonce and the tag, and assembles the parameters.
    fn new(
        aead: Aead,
        nonce: NonceFields,
        tag: OutBuffer,
        tag_len: usize,
        declared_len: u64,
    ) -> Result<Self> {
        if nonce.buffer.checked_len().is_err() || tag.checked_len().is_err() {
            return Err(invalid_params("takes pointers to nonce and tag, not NULL"));
        }

        Ok(Self {
            aead,
            nonce: nonce.buffer,
            fixed_bits: widen(nonce.fixed_bits),
            generator: Generator::from_ck(nonce.generator),
            tag,
            tag_len,
            declared_len,
        })
    }

    /// Checks the fields that only matter for generating a nonce. Decryption and unwrapping must ignore those
    /// fields (PKCS#11 3.2, section 6.13).
    ///
    /// # Errors
    ///
    /// `CKR_MECHANISM_PARAM_INVALID` for an unknown generator function, or more fixed bits than the nonce
    /// has.
    pub(crate) fn check_generator(&self) -> Result<()> {
        if self.generator == Generator::Unknown {
            return Err(invalid_params("takes a generator function that PKCS#11 defines"));
        }
        if self.fixed_bits > self.nonce_len() as u64 * 8 {
            return Err(invalid_params("takes at most as many fixed bits as the nonce has"));
        }
        Ok(())
    }

    /// Returns the nonce's length in bytes.
    pub(crate) fn nonce_len(&self) -> usize {
        // The constructor has validated the buffer, so the fallback is never used.
        self.nonce.checked_len().unwrap_or(0)
    }

    /// Returns the total length of a multi-part message, as the application has declared it for AES-CCM.
    pub(crate) fn declared_len(&self) -> u64 {
        self.declared_len
    }

    /// Returns the tag's length in bytes.
    pub(crate) fn tag_len(&self) -> usize {
        self.tag_len
    }

    /// Copies the nonce from the application's buffer.
    pub(crate) fn nonce(&self) -> Result<Blob> {
        // SAFETY: The buffer comes from a parameter structure, whose pointers `ParamBlock::new` requires to
        // be null or readable.
        unsafe { self.nonce.content() }
    }

    /// Copies the tag from the application's buffer.
    pub(crate) fn tag(&self) -> Result<Blob> {
        // SAFETY: The buffer is empty, or comes from a parameter structure, whose pointers `ParamBlock::new`
        // requires to be null or readable.
        unsafe { self.tag.content() }
    }

    /// Writes a generated nonce to the application's buffer.
    pub(crate) fn put_nonce(&self, nonce: &[u8]) -> Result<()> {
        // A nonce that the application has supplied isn't written back, because it may be in read-only
        // memory.
        if self.generator == Generator::Application {
            return Ok(());
        }
        self.nonce.put_at(0, nonce)
    }

    /// Writes the tag to the application's buffer.
    pub(crate) fn put_tag(&self, tag: &[u8]) -> Result<()> {
        self.tag.put_at(0, tag)
    }

    /// Converts these parameters to those of a regular operation, such as `CK_GCM_PARAMS`, which is the form
    /// that requests to a node use. `len` is the message's length without the tag.
    pub(crate) fn to_regular_params(self, nonce: Blob, associated: &[u8], len: u64) -> Params {
        let aad = Blob::from(associated);
        // The cast is lossless, because the constructors allow tags of at most 16 bytes.
        let tag_len = self.tag_len as u8;

        match self.aead {
            Aead::Gcm => Params::Gcm { iv: nonce, aad, tag_bits: tag_len * 8 },
            Aead::Ccm => Params::Ccm { data_len: len, nonce, aad, mac_len: tag_len },
            Aead::ChaCha20Poly1305 => Params::ChaCha20Poly1305 { nonce, aad },
        }
    }
}

impl Generator {
    fn from_ck(function: CK_GENERATOR_FUNCTION) -> Self {
        match function {
            CKG_NO_GENERATE => Self::Application,
            CKG_GENERATE | CKG_GENERATE_RANDOM => Self::Random,
            CKG_GENERATE_COUNTER => Self::Counter,
            CKG_GENERATE_COUNTER_XOR => Self::CounterXor,
            _ => Self::Unknown,
        }
    }
}

fn copy_associated_data(associated: InBytes<'_>) -> Result<Blob> {
    match associated.bytes_at_most(MAX_AAD_LEN) {
        Ok(bytes) => Ok(Blob::from(bytes)),
        Err(_) => Err(invalid_params("takes a pointer to the additional data, not NULL")),
    }
}

fn wrong_structure() -> Error {
    invalid_params("takes a per-message structure of a different length")
}

/// Returns `CKR_MECHANISM_PARAM_INVALID`. `requirement` completes the message "the mechanism ...".
pub(crate) fn invalid_params(requirement: &str) -> Error {
    Error::new(ReturnCode::MECHANISM_PARAM_INVALID, format!("the mechanism {requirement}"))
}
