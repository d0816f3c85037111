//! Padding: by PKCS#7 (RFC 5652 section 6.3), which is removed in constant time, and with zeros.

use strongroom_model::Blob;
use subtle::{ConditionallySelectable, ConstantTimeEq, ConstantTimeGreater};

use crate::ffi::cipher::BLOCK;

/// Returns the padding for a message with `pending` bytes in its last block. Blocks have at most 16 bytes.
pub(super) fn pad(pending: usize, block: usize) -> ([u8; BLOCK], usize) {
    let count = block - pending % block;
    // At most 16.
    ([count as u8; BLOCK], count)
}

/// Returns how many bytes of a message's last block are data; `None` for wrong padding. Takes the same time for all blocks.
pub(super) fn unpad(block: &[u8]) -> Option<usize> {
    let len = u8::try_from(block.len()).ok()?;
    let count = *block.last()?;
    let mut good = count.ct_gt(&0) & !count.ct_gt(&len);
    for (from_end, byte) in block.iter().rev().enumerate() {
        let is_padding = count.ct_gt(&(from_end as u8));
        good &= byte.ct_eq(&count) | !is_padding;
    }
    let data = u8::conditional_select(&0, &len.wrapping_sub(count), good);
    bool::from(good).then_some(usize::from(data))
}

/// Appends zeros to a key until it fills complete blocks.
pub(super) fn with_zeros(key: &[u8], block: usize) -> Blob {
    let mut padded = Blob::zeroed(key.len().next_multiple_of(block));
    padded[..key.len()].copy_from_slice(key);
    padded
}
