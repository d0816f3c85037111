//! Computes the lengths of signatures and of cipher output, so that the module can respond to a length query
//! and detect a buffer that is too small, without a request to a node.
//!
//! The algorithm table has a rule for each algorithm ([`ResultLength`]). This file applies that rule to the
//! key, the parameters and the data.

use strongroom_model::algorithm_sizes::{AES_BLOCK, CHACHA20_BLOCK, GENERATED_IV, MAX_DATA_UNIT, SEMIBLOCK};
use strongroom_model::{
    Algorithm, Mechanism, MechanismType, ObjectInfo, Params, Result, ResultLength, ReturnCode, leniency,
};
use strongroom_wire::StreamKind;

/// The longest input for which the calculations in this file can't overflow.
const MAX_LEN: usize = usize::MAX / 4;
/// The length of a ChaCha20 nonce in RFC 8439, in bytes.
const IETF_CHACHA20_NONCE_LEN: usize = 12;

/// The result of [`signature_len`] for an algorithm whose signatures vary in length.
pub(super) const VARIABLE_LEN: usize = 0;
/// The maximum length of a variable-length signature in bytes. No signature of HSS, XMSS or XMSS^MT is longer
/// (PKCS#11 3.2, sections 6.65 and 6.66).
pub(super) const MAX_SIGNATURE_LEN: usize = 128 * 1024;

/// Whether a cipher encrypts or decrypts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Direction {
    Encrypt,
    Decrypt,
}

/// The length of an output in bytes, as far as it's known before the request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct OutputLen {
    pub(super) max: usize,
    /// Whether the output always has `max` bytes. A plaintext with padding may be shorter.
    pub(super) exact: bool,
}

/// How the length of a cipher's output follows from the length of its input. All values are in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CipherLengths {
    /// RSA. `overhead` is the minimum length of the padding, which is 0 for raw RSA.
    Rsa { modulus: usize, overhead: usize },
    /// ECB or CBC without padding, with this block size.
    Blocks(usize),
    /// CBC with PKCS#7 padding, with this block size.
    Padded(usize),
    /// OFB or CFB, whose output is as long as the input.
    Bytes,
    /// CTR or ChaCha20, whose counter overflows after `max_len` bytes.
    CounterMode { max_len: u64 },
    /// CTS or XTS, which use ciphertext stealing and need at least one block. The cipher holds back the last
    /// `held` bytes or more, until further data arrives.
    Stealing { held: usize },
    /// GCM, which appends a tag.
    Gcm { tag: usize },
    /// CCM or ChaCha20-Poly1305, which append a tag and produce all output at the end. CCM's parameters
    /// declare the plaintext's length.
    BufferedAead { tag: usize, declared_len: Option<u64> },
    /// `CKM_CLOUDHSM_AES_GCM`, which puts the IV in front of the ciphertext and appends a tag. It takes only
    /// a single part.
    GcmWithIv { tag: usize },
    /// AES key wrap (RFC 3394).
    KeyWrap,
    /// AES key wrap (RFC 3394) of data with PKCS#7 padding.
    KeyWrapPkcs7,
    /// AES key wrap with padding (RFC 5649).
    KeyWrapPad,
}

/// Returns the length of a signature in bytes, or [`VARIABLE_LEN`].
///
/// # Errors
///
/// `CKR_MECHANISM_INVALID` for an algorithm that doesn't sign.
pub(super) fn signature_len(algorithm: Algorithm, key: &ObjectInfo) -> Result<usize> {
    match algorithm.result_length() {
        Some(ResultLength::Modulus | ResultLength::RsaBlock { .. }) => Ok(key_len(key)),
        Some(ResultLength::TwiceOrder) => Ok(2 * key_len(key)),
        Some(ResultLength::TwiceSubprime) => Ok(2 * usize::from(key.subprime_bits).div_ceil(8)),
        // An EdDSA encoding needs one bit more than the key's size, which adds a byte for Ed448.
        Some(ResultLength::PointAndScalar) => Ok(2 * (key.size as usize / 8 + 1)),
        Some(ResultLength::OfSet(lengths)) => len_for_parameter_set(lengths, key),
        Some(ResultLength::Variable) => Ok(VARIABLE_LEN),
        _ => Err(ReturnCode::MECHANISM_INVALID.into()),
    }
}

/// Returns the length of an RSA key's modulus, or of an EC key's order, in bytes.
pub(super) fn key_len(key: &ObjectInfo) -> usize {
    (key.size as usize).div_ceil(8)
}

/// Looks up the length for a key's parameter set. For such a key, `size` is the number of the set, counted
/// from 1.
fn len_for_parameter_set(lengths: &[usize], key: &ObjectInfo) -> Result<usize> {
    let len = (key.size as usize).checked_sub(1).and_then(|index| lengths.get(index));
    len.copied().ok_or_else(|| ReturnCode::KEY_TYPE_INCONSISTENT.into())
}

impl OutputLen {
    const fn exactly(max: usize) -> Self {
        Self { max, exact: true }
    }

    const fn at_most(max: usize) -> Self {
        Self { max, exact: false }
    }
}

impl Direction {
    /// Returns the error code for input whose length the cipher doesn't support.
    pub(super) fn length_error(self) -> ReturnCode {
        match self {
            Self::Encrypt => ReturnCode::DATA_LEN_RANGE,
            Self::Decrypt => ReturnCode::ENCRYPTED_DATA_LEN_RANGE,
        }
    }

    pub(super) fn stream_kind(self) -> StreamKind {
        match self {
            Self::Encrypt => StreamKind::Encrypt,
            Self::Decrypt => StreamKind::Decrypt,
        }
    }
}

impl CipherLengths {
    /// Determines the rule for a mechanism with its parameters and its key.
    ///
    /// # Errors
    ///
    /// `CKR_MECHANISM_INVALID` for a mechanism that doesn't encrypt.
    pub(super) fn new(mechanism: &Mechanism, algorithm: Algorithm, key: &ObjectInfo) -> Result<Self> {
        let modulus = key_len(key);
        let rule = algorithm.result_length().ok_or(ReturnCode::MECHANISM_INVALID)?;

        match (rule, &mechanism.params) {
            (ResultLength::RsaBlock { overhead }, _) => Ok(Self::Rsa { modulus, overhead }),
            (ResultLength::RsaOaep, Params::Oaep { hash, .. }) => {
                Ok(Self::Rsa { modulus, overhead: 2 * hash.len() + 2 })
            }
            (ResultLength::Blocks(block), _) => Ok(Self::Blocks(block)),
            (ResultLength::Padded(block), _) => Ok(Self::Padded(block)),
            (ResultLength::Bytes, _) => Ok(Self::Bytes),
            (ResultLength::Ctr, Params::Ctr { bits, block }) => {
                let max_counter = u128::MAX.checked_shr(128 - u32::from(*bits)).unwrap_or(0);
                Ok(Self::counter_mode(u128::from_be_bytes(*block) & max_counter, max_counter, AES_BLOCK))
            }
            (ResultLength::ChaCha20, Params::ChaCha20 { counter, nonce }) => {
                // With a 96-bit nonce, the counter has 32 bits (RFC 8439). Otherwise, it has 64.
                let max_counter =
                    if nonce.len() == IETF_CHACHA20_NONCE_LEN { u64::from(u32::MAX) } else { u64::MAX };
                Ok(Self::counter_mode((*counter).into(), max_counter.into(), CHACHA20_BLOCK))
            }
            (ResultLength::Stealing { held }, _) => Ok(Self::Stealing { held }),
            (ResultLength::Ccm, Params::Ccm { mac_len, data_len, .. }) => {
                Ok(Self::BufferedAead { tag: usize::from(*mac_len), declared_len: Some(*data_len) })
            }
            (ResultLength::Sealed { tag }, _) => Ok(Self::BufferedAead { tag, declared_len: None }),
            (ResultLength::Gcm, Params::Gcm { tag_bits, .. }) => {
                let tag = usize::from(*tag_bits) / 8;
                let has_iv_prefix = mechanism.kind == MechanismType::CLOUDHSM_AES_GCM;
                Ok(if has_iv_prefix { Self::GcmWithIv { tag } } else { Self::Gcm { tag } })
            }
            (ResultLength::KeyWrap, _) => Ok(Self::KeyWrap),
            (ResultLength::KeyWrapPkcs7, _) => Ok(Self::KeyWrapPkcs7),
            (ResultLength::KeyWrapPad, _) => Ok(Self::KeyWrapPad),
            _ => Err(ReturnCode::MECHANISM_INVALID.into()),
        }
    }

    /// Returns the rule for a block counter that starts at `first_counter` and must not exceed `max_counter`.
    fn counter_mode(first_counter: u128, max_counter: u128, block_len: usize) -> Self {
        let blocks = max_counter.saturating_sub(first_counter).saturating_add(1);
        Self::CounterMode {
            max_len: u64::try_from(blocks.saturating_mul(block_len as u128)).unwrap_or(u64::MAX),
        }
    }

    /// Returns whether the cipher holds back all output until after the last part.
    pub(super) fn holds_back_all_output(self, direction: Direction) -> bool {
        match self {
            Self::Rsa { .. } | Self::KeyWrap | Self::KeyWrapPkcs7 | Self::KeyWrapPad => true,
            Self::BufferedAead { .. } | Self::GcmWithIv { .. } => true,
            Self::Gcm { .. } => direction == Direction::Decrypt,
            Self::Blocks(_) | Self::Padded(_) | Self::Stealing { .. } => false,
            Self::Bytes | Self::CounterMode { .. } => false,
        }
    }

    /// Returns whether a multi-part message can end without using the key. That is the case if the final call
    /// produces no output, and has no tag or padding to check.
    pub(super) fn ends_without_key(self) -> bool {
        matches!(self, Self::Blocks(_) | Self::Bytes | Self::CounterMode { .. })
    }

    /// Returns whether a node accepts the data as a stream of several requests.
    pub(super) fn can_stream(self) -> bool {
        let needs_whole_message =
            matches!(self, Self::Rsa { .. } | Self::KeyWrap | Self::KeyWrapPkcs7 | Self::KeyWrapPad);
        !needs_whole_message && !self.is_single_part_only()
    }

    /// Returns whether the module rejects multi-part calls, as AWS's library does for `CKM_CLOUDHSM_AES_GCM`.
    pub(super) fn is_single_part_only(self) -> bool {
        matches!(self, Self::GcmWithIv { .. })
    }

    /// Returns the length of the output for a whole message of `len` bytes.
    ///
    /// # Errors
    ///
    /// `CKR_DATA_LEN_RANGE` or `CKR_ENCRYPTED_DATA_LEN_RANGE` if the cipher doesn't support that length.
    pub(super) fn single_part_len(self, direction: Direction, len: usize) -> Result<OutputLen> {
        match direction {
            Direction::Encrypt if len <= MAX_LEN && self.can_encrypt(len) => {
                Ok(OutputLen::exactly(self.ciphertext_len(len)))
            }
            Direction::Decrypt if len <= MAX_LEN && self.can_decrypt(len) => Ok(self.plaintext_len(len)),
            _ => Err(direction.length_error().into()),
        }
    }

    /// Returns whether the cipher can encrypt a plaintext of `len` bytes.
    fn can_encrypt(self, len: usize) -> bool {
        match self {
            Self::Rsa { modulus, overhead } => len + overhead <= modulus,
            Self::Blocks(block) => len.is_multiple_of(block),
            // This is XTS, the only mode that holds back exactly one block. It limits a data unit's length.
            Self::Stealing { held: AES_BLOCK } => (AES_BLOCK..=MAX_DATA_UNIT).contains(&len),
            Self::Stealing { .. } => len >= AES_BLOCK,
            Self::CounterMode { max_len } => len as u64 <= max_len,
            Self::BufferedAead { declared_len, .. } => {
                declared_len.is_none_or(|declared| declared == len as u64)
            }
            Self::KeyWrap => len >= 2 * SEMIBLOCK && len.is_multiple_of(SEMIBLOCK),
            Self::KeyWrapPkcs7 => len >= SEMIBLOCK,
            Self::KeyWrapPad => len > 0,
            Self::Padded(_) | Self::Bytes | Self::Gcm { .. } | Self::GcmWithIv { .. } => true,
        }
    }

    /// Returns whether a valid ciphertext can have `len` bytes.
    fn can_decrypt(self, len: usize) -> bool {
        match self {
            Self::Rsa { modulus, .. } => len == modulus,
            Self::Blocks(_) | Self::Bytes | Self::CounterMode { .. } | Self::Stealing { .. } => {
                self.can_encrypt(len)
            }
            Self::Padded(block) => len > 0 && len.is_multiple_of(block),
            Self::Gcm { tag } | Self::BufferedAead { tag, .. } => len >= tag && self.can_encrypt(len - tag),
            Self::GcmWithIv { tag } => len >= GENERATED_IV + tag,
            Self::KeyWrap | Self::KeyWrapPkcs7 => len >= 3 * SEMIBLOCK && len.is_multiple_of(SEMIBLOCK),
            Self::KeyWrapPad => len >= 2 * SEMIBLOCK && len.is_multiple_of(SEMIBLOCK),
        }
    }

    /// Returns the length of the ciphertext for a plaintext that [`Self::can_encrypt`] accepts.
    fn ciphertext_len(self, len: usize) -> usize {
        match self {
            Self::Rsa { modulus, .. } => modulus,
            Self::Blocks(_) | Self::Bytes | Self::CounterMode { .. } | Self::Stealing { .. } => len,
            Self::Padded(block) => (len / block + 1) * block,
            Self::Gcm { tag } | Self::BufferedAead { tag, .. } => len + tag,
            Self::GcmWithIv { tag } => GENERATED_IV + len + tag,
            Self::KeyWrap => len + SEMIBLOCK,
            Self::KeyWrapPkcs7 => (len / SEMIBLOCK + 2) * SEMIBLOCK,
            Self::KeyWrapPad => len.next_multiple_of(SEMIBLOCK) + SEMIBLOCK,
        }
    }

    /// Returns the length of the plaintext for a ciphertext that [`Self::can_decrypt`] accepts.
    fn plaintext_len(self, len: usize) -> OutputLen {
        match self {
            Self::Rsa { modulus, overhead: 0 } => OutputLen::exactly(modulus),
            Self::Rsa { modulus, overhead } => OutputLen::at_most(modulus.saturating_sub(overhead)),
            Self::Blocks(_) | Self::Bytes | Self::CounterMode { .. } | Self::Stealing { .. } => {
                OutputLen::exactly(len)
            }
            Self::Padded(_) => OutputLen::at_most(len),
            Self::Gcm { tag } | Self::BufferedAead { tag, .. } => OutputLen::exactly(len - tag),
            Self::GcmWithIv { tag } => OutputLen::exactly(len - GENERATED_IV - tag),
            Self::KeyWrap => OutputLen::exactly(len - SEMIBLOCK),
            Self::KeyWrapPkcs7 | Self::KeyWrapPad => OutputLen::at_most(len - SEMIBLOCK),
        }
    }

    /// Returns the length of the output for a part of `len` bytes, after earlier parts of `previous_len`
    /// bytes.
    pub(super) fn update_len(self, direction: Direction, previous_len: u64, len: usize) -> usize {
        let before = self.streamed_output_len(direction, previous_len);
        let after = self.streamed_output_len(direction, previous_len.saturating_add(len as u64));
        usize::try_from(after - before).unwrap_or(usize::MAX)
    }

    /// Returns how much output a multi-part operation has produced after `total` bytes of input.
    fn streamed_output_len(self, direction: Direction, total: u64) -> u64 {
        match (self, direction) {
            // In SoftHSM mode, a complete block is released as soon as one more byte follows it.
            (Self::Padded(block), Direction::Decrypt) if leniency::is_enabled() => {
                whole_blocks(total.saturating_sub(1), block)
            }
            // The last complete block may contain the padding, so it's held back until the end.
            (Self::Padded(block), Direction::Decrypt) => {
                whole_blocks(total, block).saturating_sub(block as u64)
            }
            (Self::Padded(block), Direction::Encrypt) | (Self::Blocks(block), _) => {
                whole_blocks(total, block)
            }
            (Self::Stealing { held }, _) => whole_blocks(total.saturating_sub(held as u64), AES_BLOCK),
            (Self::Bytes | Self::CounterMode { .. }, _) | (Self::Gcm { .. }, Direction::Encrypt) => total,
            _ => 0,
        }
    }

    /// Returns the length of the output at the end of a multi-part operation whose parts had `total` bytes.
    ///
    /// # Errors
    ///
    /// `CKR_DATA_LEN_RANGE` or `CKR_ENCRYPTED_DATA_LEN_RANGE` if the cipher doesn't support that length.
    pub(super) fn final_len(self, direction: Direction, total: u64) -> Result<OutputLen> {
        let total = usize::try_from(total).map_err(|_| direction.length_error())?;
        let whole = self.single_part_len(direction, total)?;
        let already_returned = self.update_len(direction, 0, total);
        Ok(OutputLen { max: whole.max.saturating_sub(already_returned), exact: whole.exact })
    }
}

/// Rounds `len` down to a multiple of the block size.
fn whole_blocks(len: u64, block_len: usize) -> u64 {
    len - len % block_len as u64
}

#[cfg(test)]
mod tests;
