//! The lengths of results. With these the module answers queries for a length, and notices a small buffer, without a
//! request. The table of algorithms has the rule for each one ([`ResultLength`]); this file applies it to key, parameters and data.

use strongroom_model::algorithm_sizes::{AES_BLOCK, CHACHA20_BLOCK, GENERATED_IV, MAX_DATA_UNIT, SEMIBLOCK};
use strongroom_model::{
    Algorithm, Mechanism, MechanismType, ObjectInfo, Params, Result, ResultLength, ReturnCode, leniency,
};

/// The longest input for which these calculations can't overflow.
const MAX_LEN: usize = usize::MAX / 4;

/// The direction of a cipher.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Direction {
    Encrypt,
    Decrypt,
}

/// The length of a result, as far as it's known before the request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct OutputLen {
    /// The maximum.
    pub(super) max: usize,
    /// True if the result always has the maximum length.
    pub(super) exact: bool,
}

/// The relation between the lengths of a cipher's input and output.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CipherLengths {
    /// RSA. `overhead` is the length of the padding, 0 for raw RSA.
    Rsa { modulus: usize, overhead: usize },
    /// ECB and CBC, with this block size.
    Blocks(usize),
    /// CBC with PKCS#7 padding, with this block size.
    Padded(usize),
    /// OFB, CFB.
    Bytes,
    /// CTR and ChaCha20, whose counter allows only so many bytes.
    Counted { max_len: u64 },
    /// CTS and XTS, for at least one block. The cipher keeps at least `held` bytes until more data comes.
    Stealing { held: usize },
    /// GCM.
    Tagged { tag: usize },
    /// CCM, whose parameters have the length of the data, and ChaCha20-Poly1305. In both directions, all output comes at the end.
    Sealed { tag: usize, declared_len: Option<u64> },
    /// `CKM_CLOUDHSM_AES_GCM`, whose initialisation vector comes before the ciphertext. In one part only.
    Prefixed { tag: usize },
    /// RFC 3394.
    KeyWrap,
    /// RFC 3394 after PKCS#7 padding.
    KeyWrapPkcs7,
    /// RFC 5649.
    KeyWrapPad,
}

/// Returns the length of a signature in bytes.
///
/// # Errors
///
/// `CKR_MECHANISM_INVALID` for an algorithm without signatures.
pub(super) fn signature(algorithm: Algorithm, key: &ObjectInfo) -> Result<usize> {
    let bytes = (key.size as usize).div_ceil(8);
    match algorithm.result_length() {
        Some(ResultLength::Modulus | ResultLength::RsaBlock { .. }) => Ok(bytes),
        Some(ResultLength::TwiceOrder) => Ok(2 * bytes),
        Some(ResultLength::TwiceSubprime) => Ok(2 * usize::from(key.subprime_bits).div_ceil(8)),
        Some(ResultLength::PointAndScalar) => Ok(2 * (key.size as usize / 8 + 1)),
        Some(ResultLength::OfSet(lengths)) => of_set(lengths, key),
        Some(ResultLength::Variable) => Ok(ANY),
        _ => Err(ReturnCode::MECHANISM_INVALID.into()),
    }
}

/// Stands for signatures of variable length.
pub(super) const ANY: usize = 0;
/// The longest such signature in bytes: longer than those of HSS, XMSS and XMSS^MT (PKCS#11 3.2, sections 6.65 and 6.66).
pub(super) const MAX_SIGNATURE: usize = 128 * 1024;

/// Returns the length for a key's parameter set. The key's size is the number of the set, and the first set has number 1.
fn of_set(lengths: &[usize], key: &ObjectInfo) -> Result<usize> {
    let set = (key.size as usize).checked_sub(1).and_then(|at| lengths.get(at));
    set.copied().ok_or_else(|| ReturnCode::KEY_TYPE_INCONSISTENT.into())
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
    /// Returns the error for input of a wrong length.
    pub(super) fn length_error(self) -> ReturnCode {
        match self {
            Self::Encrypt => ReturnCode::DATA_LEN_RANGE,
            Self::Decrypt => ReturnCode::ENCRYPTED_DATA_LEN_RANGE,
        }
    }
}

impl CipherLengths {
    /// Returns the relation for a mechanism and a key.
    ///
    /// # Errors
    ///
    /// `CKR_MECHANISM_INVALID` for a mechanism without encryption.
    pub(super) fn new(mechanism: &Mechanism, algorithm: Algorithm, key: &ObjectInfo) -> Result<Self> {
        let modulus = (key.size as usize).div_ceil(8);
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
                let last = u128::MAX.checked_shr(128 - u32::from(*bits)).unwrap_or(0);
                Ok(Self::counted(last, u128::from_be_bytes(*block) & last, AES_BLOCK))
            }
            (ResultLength::ChaCha20, Params::ChaCha20 { counter, nonce }) => {
                // RFC 8439: a nonce of 96 bits has a counter of 32.
                let last = if nonce.len() == 12 { u64::from(u32::MAX) } else { u64::MAX };
                Ok(Self::counted(last.into(), (*counter).into(), CHACHA20_BLOCK))
            }
            (ResultLength::Stealing { held }, _) => Ok(Self::Stealing { held }),
            (ResultLength::Ccm, Params::Ccm { mac_len, data_len, .. }) => {
                Ok(Self::Sealed { tag: usize::from(*mac_len), declared_len: Some(*data_len) })
            }
            (ResultLength::Sealed { tag }, _) => Ok(Self::Sealed { tag, declared_len: None }),
            (ResultLength::Gcm, Params::Gcm { tag_bits, .. }) => {
                let tag = usize::from(*tag_bits) / 8;
                let is_prefixed = mechanism.kind == MechanismType::CLOUDHSM_AES_GCM;
                Ok(if is_prefixed { Self::Prefixed { tag } } else { Self::Tagged { tag } })
            }
            (ResultLength::KeyWrap, _) => Ok(Self::KeyWrap),
            (ResultLength::KeyWrapPkcs7, _) => Ok(Self::KeyWrapPkcs7),
            (ResultLength::KeyWrapPad, _) => Ok(Self::KeyWrapPad),
            _ => Err(ReturnCode::MECHANISM_INVALID.into()),
        }
    }

    /// Returns the relation for a counter that begins with `first` and ends with `last`.
    fn counted(last: u128, first: u128, block: usize) -> Self {
        let blocks = last.saturating_sub(first).saturating_add(1);
        Self::Counted { max_len: u64::try_from(blocks.saturating_mul(block as u128)).unwrap_or(u64::MAX) }
    }

    /// Reports whether all output comes after the last part.
    pub(super) fn holds_back(self, direction: Direction) -> bool {
        match self {
            Self::Rsa { .. } | Self::KeyWrap | Self::KeyWrapPkcs7 | Self::KeyWrapPad => true,
            Self::Sealed { .. } | Self::Prefixed { .. } => true,
            Self::Tagged { .. } => direction == Direction::Decrypt,
            Self::Blocks(_) | Self::Padded(_) | Self::Stealing { .. } => false,
            Self::Bytes | Self::Counted { .. } => false,
        }
    }

    /// Returns whether the end of a multi-part message has neither output nor a tag or padding to check.
    pub(super) fn ends_without_key(self) -> bool {
        matches!(self, Self::Blocks(_) | Self::Bytes | Self::Counted { .. })
    }

    /// Reports whether a node accepts the data in parts.
    pub(super) fn streams(self) -> bool {
        let whole = matches!(self, Self::Rsa { .. } | Self::KeyWrap | Self::KeyWrapPkcs7 | Self::KeyWrapPad);
        !whole && !self.is_single_part()
    }

    /// Reports whether the module rejects data in parts, as AWS CloudHSM's library does for `CKM_CLOUDHSM_AES_GCM`.
    pub(super) fn is_single_part(self) -> bool {
        matches!(self, Self::Prefixed { .. })
    }

    /// Returns the length of the result for `len` bytes in one part.
    ///
    /// # Errors
    ///
    /// `CKR_DATA_LEN_RANGE` or `CKR_ENCRYPTED_DATA_LEN_RANGE` if the cipher doesn't support that length.
    pub(super) fn single_part_len(self, direction: Direction, len: usize) -> Result<OutputLen> {
        let refusal = direction.length_error();
        if len > MAX_LEN {
            return Err(refusal.into());
        }
        let size = match (self, direction) {
            (Self::Rsa { modulus, overhead }, Direction::Encrypt) => {
                (len + overhead <= modulus).then_some(OutputLen::exactly(modulus))
            }
            (Self::Rsa { modulus, overhead: 0 }, Direction::Decrypt) => {
                (len == modulus).then_some(OutputLen::exactly(modulus))
            }
            (Self::Rsa { modulus, overhead }, Direction::Decrypt) => {
                (len == modulus).then_some(OutputLen::at_most(modulus.saturating_sub(overhead)))
            }
            (Self::Blocks(block), _) => len.is_multiple_of(block).then_some(OutputLen::exactly(len)),
            (Self::Padded(block), Direction::Encrypt) => Some(OutputLen::exactly((len / block + 1) * block)),
            (Self::Padded(block), Direction::Decrypt) => {
                (len > 0 && len.is_multiple_of(block)).then_some(OutputLen::at_most(len))
            }
            (Self::Stealing { held: AES_BLOCK }, _) => {
                (AES_BLOCK..=MAX_DATA_UNIT).contains(&len).then_some(OutputLen::exactly(len))
            }
            (Self::Stealing { .. }, _) => (len >= AES_BLOCK).then_some(OutputLen::exactly(len)),
            (Self::Bytes, _) => Some(OutputLen::exactly(len)),
            (Self::Counted { max_len }, _) => (len as u64 <= max_len).then_some(OutputLen::exactly(len)),
            (Self::Tagged { tag }, Direction::Encrypt) => Some(OutputLen::exactly(len + tag)),
            (Self::Tagged { tag }, Direction::Decrypt) => len.checked_sub(tag).map(OutputLen::exactly),
            (Self::Sealed { tag, declared_len }, _) => {
                let data = if direction == Direction::Encrypt { Some(len) } else { len.checked_sub(tag) };
                let data =
                    data.filter(|data| declared_len.is_none_or(|declared_len| declared_len == *data as u64));
                data.map(|data| {
                    OutputLen::exactly(if direction == Direction::Encrypt { len + tag } else { data })
                })
            }
            (Self::Prefixed { tag }, Direction::Encrypt) => {
                Some(OutputLen::exactly(GENERATED_IV + len + tag))
            }
            (Self::Prefixed { tag }, Direction::Decrypt) => {
                len.checked_sub(GENERATED_IV + tag).map(OutputLen::exactly)
            }
            (Self::KeyWrapPkcs7, Direction::Encrypt) => {
                (len >= SEMIBLOCK).then_some(OutputLen::exactly((len / SEMIBLOCK + 2) * SEMIBLOCK))
            }
            (Self::KeyWrapPkcs7, Direction::Decrypt) => (len >= 3 * SEMIBLOCK
                && len.is_multiple_of(SEMIBLOCK))
            .then_some(OutputLen::at_most(len.saturating_sub(SEMIBLOCK))),
            (Self::KeyWrap, Direction::Encrypt) => (len >= 2 * SEMIBLOCK && len.is_multiple_of(SEMIBLOCK))
                .then_some(OutputLen::exactly(len + SEMIBLOCK)),
            (Self::KeyWrap, Direction::Decrypt) => (len >= 3 * SEMIBLOCK && len.is_multiple_of(SEMIBLOCK))
                .then_some(OutputLen::exactly(len.saturating_sub(SEMIBLOCK))),
            (Self::KeyWrapPad, Direction::Encrypt) => {
                (len > 0).then_some(OutputLen::exactly(len.next_multiple_of(SEMIBLOCK) + SEMIBLOCK))
            }
            (Self::KeyWrapPad, Direction::Decrypt) => (len >= 2 * SEMIBLOCK && len.is_multiple_of(SEMIBLOCK))
                .then_some(OutputLen::at_most(len.saturating_sub(SEMIBLOCK))),
        };
        size.ok_or_else(|| refusal.into())
    }

    /// Returns the length of a multi-part operation's output for the next `len` bytes, after `before` bytes.
    pub(super) fn update_len(self, direction: Direction, before: u64, len: usize) -> usize {
        let out = |total: u64| {
            match (self, direction) {
                (Self::Padded(block), Direction::Decrypt) if leniency::is_enabled() => {
                    total.saturating_sub(1) / block as u64 * block as u64
                }
                // The last complete block may have the padding, so it stays until the end.
                (Self::Padded(block), Direction::Decrypt) => {
                    (total / block as u64).saturating_sub(1) * block as u64
                }
                (Self::Padded(block), Direction::Encrypt) | (Self::Blocks(block), _) => {
                    total / block as u64 * block as u64
                }
                (Self::Stealing { held }, _) => {
                    total.saturating_sub(held as u64) / AES_BLOCK as u64 * AES_BLOCK as u64
                }
                (Self::Bytes | Self::Counted { .. }, _) | (Self::Tagged { .. }, Direction::Encrypt) => total,
                _ => 0,
            }
        };
        let more = out(before.saturating_add(len as u64)) - out(before);
        usize::try_from(more).unwrap_or(usize::MAX)
    }

    /// Returns the length of a multi-part operation's output at its end, after `total` bytes.
    ///
    /// # Errors
    ///
    /// As [`Self::single_part_len`].
    pub(super) fn final_len(self, direction: Direction, total: u64) -> Result<OutputLen> {
        let refusal = direction.length_error();
        let total = usize::try_from(total).map_err(|_| refusal)?;
        let whole = self.single_part_len(direction, total)?;
        let given = self.update_len(direction, 0, total);
        Ok(OutputLen { max: whole.max.saturating_sub(given), exact: whole.exact })
    }
}

#[cfg(test)]
mod tests;
