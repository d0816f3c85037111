//! PKCS #1 v1.5 padding (RFC 8017 sections 7.2 and 9.2). A padded block is as long as the modulus:
//!
//! ```text
//! type 1, for signatures:  00 01 <bytes of FF>          00 <data>
//! type 2, for encryption:  00 02 <random nonzero bytes> 00 <message>
//! ```
//!
//! The zero byte that ends the padding is called the separator.

use strongroom_model::Hash;
use strongroom_model::algorithm_sizes::PKCS1_OVERHEAD;
use subtle::{Choice, ConditionallySelectable, ConstantTimeEq, ConstantTimeGreater};
use zeroize::Zeroizing;

use crate::digest::oid;
use crate::mac;

/// The minimum number of padding bytes between the block type and the separator.
const MIN_PADDING_LEN: u32 = 8;

/// Encodes a digest and its algorithm as a DER DigestInfo.
pub(super) fn digest_info(hash: Hash, digest: &[u8]) -> Vec<u8> {
    const SEQUENCE: u8 = 0x30;
    const OCTET_STRING: u8 = 0x04;
    const NULL: &[u8] = &[0x05, 0x00];

    let algorithm = der_element(SEQUENCE, &[oid(hash), NULL].concat());
    der_element(SEQUENCE, &[algorithm, der_element(OCTET_STRING, digest)].concat())
}

/// Encodes a DER element. The content must be shorter than 128 bytes, so that its length fits into one byte.
fn der_element(tag: u8, content: &[u8]) -> Vec<u8> {
    [&[tag, content.len() as u8][..], content].concat()
}

/// Pads `data` to a signature block of `len` bytes: `00 01 FF ... FF 00`, followed by the data. The caller
/// must have checked that the padding fits.
pub(super) fn pad_type_1(data: &[u8], len: usize) -> Vec<u8> {
    let mut block = vec![0xff; len];
    block[0] = 0;
    block[1] = 1;

    let start = len - data.len();
    block[start - 1] = 0;
    block[start..].copy_from_slice(data);
    block
}

/// Returns the data in a signature block, or `None` if the padding is invalid. Signature blocks are public,
/// so this function needn't run in constant time.
pub(super) fn unpad_type_1(block: &[u8]) -> Option<&[u8]> {
    let padded = block.strip_prefix(&[0, 1])?;
    let padding_len = padded.iter().position(|byte| *byte != 0xff)?;

    if padding_len < MIN_PADDING_LEN as usize || padded[padding_len] != 0 {
        return None;
    }
    Some(&padded[padding_len + 1..])
}

/// Removes the padding of a decrypted block, with implicit rejection (draft-irtf-cfrg-rsa-guidance section
/// 7). Leaves the message at the end of `block`, and returns its length.
///
/// If the padding is invalid, the message is replaced by a substitute with pseudorandom content and length.
/// The substitute depends only on the ciphertext and on `rejection_key`, the SHA-256 of the private exponent.
///
/// If `allowed_lens` isn't empty, a message of any other length counts as invalid padding, and the substitute
/// has one of the allowed lengths. Every allowed length must fit into the block.
///
/// Timing and memory accesses depend only on the length of the result, and not on the validity of the
/// padding.
pub(super) fn unpad_type_2(
    block: &mut [u8],
    ciphertext: &[u8],
    rejection_key: &[u8],
    allowed_lens: &[u32],
) -> usize {
    let (substitute, mut substitute_len) = substitute_message(ciphertext, rejection_key, block.len());
    let (mut is_valid, real_len) = message_len(block);

    if !allowed_lens.is_empty() {
        // The substitute message, which is returned for invalid padding, also needs an allowed length. Pick
        // one at a pseudorandom index. That index is secret, and a direct lookup could leak it through the
        // cache, so the loop visits every entry.
        let picked_index = substitute_len % allowed_lens.len() as u32;
        let mut picked_len = 0;
        let mut has_allowed_len = Choice::from(0);
        for (index, len) in (0u32..).zip(allowed_lens) {
            has_allowed_len |= real_len.ct_eq(len);
            picked_len.conditional_assign(len, index.ct_eq(&picked_index));
        }
        is_valid &= has_allowed_len;
        substitute_len = picked_len;
    }

    for (byte, substitute_byte) in block.iter_mut().zip(substitute.iter()) {
        byte.conditional_assign(substitute_byte, !is_valid);
    }
    u32::conditional_select(&substitute_len, &real_len, is_valid) as usize
}

/// Parses the padding of a decrypted block in constant time. Returns whether the padding is valid, and the
/// length of the message, which is meaningless for invalid padding.
fn message_len(block: &[u8]) -> (Choice, u32) {
    let mut is_valid = block[0].ct_eq(&0) & block[1].ct_eq(&2);

    let mut has_separator = Choice::from(0);
    let mut separator_index = 0;
    for (index, byte) in (0u32..).zip(block).skip(2) {
        let is_first_zero = byte.ct_eq(&0) & !has_separator;
        separator_index.conditional_assign(&index, is_first_zero);
        has_separator |= is_first_zero;
    }

    // The padding starts at index 2. It thus has at least `MIN_PADDING_LEN` bytes if the separator's index is
    // above `MIN_PADDING_LEN + 1`.
    is_valid &= has_separator & separator_index.ct_gt(&(MIN_PADDING_LEN + 1));
    (is_valid, block.len() as u32 - 1 - separator_index)
}

/// Derives the substitute for a message with invalid padding. Returns a block of `block_len` pseudorandom
/// bytes, and the number of its trailing bytes that form the message.
fn substitute_message(
    ciphertext: &[u8],
    rejection_key: &[u8],
    block_len: usize,
) -> (Zeroizing<Vec<u8>>, u32) {
    let key = Zeroizing::new(mac::hmac(Hash::Sha256, rejection_key, &[ciphertext]));
    let candidates = irprf(&key, b"length", 256);

    // `candidates` holds 128 lengths of 16 bits each. Each is masked to the bit length of `max_len`, and the
    // last one that doesn't exceed `max_len` wins. The loop never exits early, so it takes constant time.
    let max_len = (block_len - PKCS1_OVERHEAD) as u32;
    let mask = (max_len + 1).next_power_of_two() - 1;
    let mut len = 0;
    for candidate in candidates.as_chunks().0 {
        let candidate = u32::from(u16::from_be_bytes(*candidate)) & mask;
        len.conditional_assign(&candidate, !candidate.ct_gt(&max_len));
    }

    (irprf(&key, b"message", block_len), len)
}

/// Returns `len` pseudorandom bytes for a label. This is the function IRPRF of draft-irtf-cfrg-rsa-guidance.
fn irprf(key: &[u8], label: &[u8], len: usize) -> Zeroizing<Vec<u8>> {
    let bits = (len as u16 * 8).to_be_bytes();
    // The last HMAC block can extend beyond `len`. The capacity allows for that, because a reallocation would
    // leave an unwiped copy of the output.
    let mut output = Zeroizing::new(Vec::with_capacity(len + Hash::Sha256.len()));

    let mut counter = 0u16;
    while output.len() < len {
        let block = Zeroizing::new(mac::hmac(Hash::Sha256, key, &[&counter.to_be_bytes(), label, &bits]));
        output.extend_from_slice(&block);
        counter += 1;
    }

    output.truncate(len);
    output
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn signed_blocks_give_back_what_they_pad() {
        for data in [&b""[..], b"a", b"\x00\xff\x00", &[7; 53]] {
            assert_eq!(unpad_type_1(&pad_type_1(data, 64)), Some(data));
        }
        for bad in [&[0, 1][..], &[0, 1, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0, 9], &[0xff; 64], &[]] {
            assert_eq!(unpad_type_1(bad), None);
        }
        let mut other = pad_type_1(b"a", 64);
        other[1] = 2;
        assert_eq!(unpad_type_1(&other), None);
        other[1] = 1;
        other[20] = 0xfe;
        assert_eq!(unpad_type_1(&other), None);
    }

    #[test]
    fn padding_is_judged_as_the_standard_says() {
        let block = |head: &[u8], pad: usize, tail: &[u8]| [head, &vec![0x55; pad], tail].concat();
        for (block, wanted) in [
            (block(&[0, 2], 8, &[0, 1, 2, 3]), Some(3)),
            (block(&[0, 2], 8, &[0]), Some(0)),
            (block(&[0, 2], 8, &[0, 0, 0]), Some(2)),
            (block(&[0, 2], 7, &[0, 1, 2, 3, 4]), None),
            (block(&[0, 2], 0, &[0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0]), None),
            (block(&[0, 2], 20, &[]), None),
            (block(&[1, 2], 8, &[0, 1, 2, 3]), None),
            (block(&[0, 1], 8, &[0, 1, 2, 3]), None),
        ] {
            let (good, len) = message_len(&block);
            assert_eq!(bool::from(good).then_some(len), wanted, "{block:?}");
        }
    }
}
