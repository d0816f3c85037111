//! Padding for block ciphers: PKCS#7 padding (RFC 5652 section 6.3), which is checked in constant time, and
//! zero padding.

use strongroom_model::Blob;
use subtle::{ConditionallySelectable, ConstantTimeEq, ConstantTimeGreater};

use crate::ffi::cipher::BLOCK_LEN;

/// Returns the PKCS#7 padding for a message of `len` bytes, as a buffer and a length. The caller appends that
/// many bytes of the buffer to the message. `block_len` must not exceed 16.
pub(super) fn pad(len: usize, block_len: usize) -> ([u8; BLOCK_LEN], usize) {
    let padding_len = block_len - len % block_len;
    ([padding_len as u8; BLOCK_LEN], padding_len)
}

/// Returns how many bytes of a message's last block are data, or `None` if its PKCS#7 padding is invalid. The
/// timing doesn't depend on the content of the block.
pub(super) fn unpad(block: &[u8]) -> Option<usize> {
    let block_len = u8::try_from(block.len()).ok()?;
    let padding_len = *block.last()?;

    // Valid padding is 1 to `block_len` bytes that each equal the padding's length. The loop examines every
    // byte of the block, so that its timing doesn't reveal that length.
    let mut is_valid = padding_len.ct_gt(&0) & !padding_len.ct_gt(&block_len);
    for (from_end, byte) in block.iter().rev().enumerate() {
        let is_padding = padding_len.ct_gt(&(from_end as u8));
        is_valid &= byte.ct_eq(&padding_len) | !is_padding;
    }

    let data_len = u8::conditional_select(&0, &block_len.wrapping_sub(padding_len), is_valid);
    bool::from(is_valid).then_some(usize::from(data_len))
}

/// Returns a copy of `key` with zeros appended up to the next multiple of `block_len`.
pub(super) fn with_zeros(key: &[u8], block_len: usize) -> Blob {
    let mut padded = Blob::zeroed(key.len().next_multiple_of(block_len));
    padded[..key.len()].copy_from_slice(key);
    padded
}
