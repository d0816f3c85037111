//! PKCS #1 v1.5 padding (RFC 8017 sections 7.2 and 9.2).

use strongroom_model::Hash;
use strongroom_model::algorithm_sizes::PKCS1_OVERHEAD;
use subtle::{Choice, ConditionallySelectable, ConstantTimeEq, ConstantTimeGreater};
use zeroize::Zeroizing;

use crate::digest::oid;
use crate::mac;

/// Returns the DigestInfo of a digest.
pub(super) fn digest_info(hash: Hash, digest: &[u8]) -> Vec<u8> {
    // All lengths are below 128, so DER encodes them in one byte.
    let tlv = |tag: u8, value: &[u8]| [&[tag, value.len() as u8][..], value].concat();
    let algorithm = tlv(0x30, &[oid(hash), &[0x05, 0x00]].concat());
    tlv(0x30, &[algorithm, tlv(0x04, digest)].concat())
}

/// Pads `data` for a signature. It must leave room for the padding.
pub(super) fn block_type_1(data: &[u8], len: usize) -> Vec<u8> {
    let mut block = vec![0xff; len];
    block[0] = 0;
    block[1] = 1;
    let start = len - data.len();
    block[start - 1] = 0;
    block[start..].copy_from_slice(data);
    block
}

/// Returns the data of a block of [`block_type_1`]; `None` for wrong padding. Nothing here is secret.
pub(super) fn unpad_type_1(block: &[u8]) -> Option<&[u8]> {
    let padded = block.strip_prefix(&[0, 1])?;
    let padding = padded.iter().position(|byte| *byte != 0xff)?;
    // At least eight bytes of padding between the type and the separator.
    (padding >= 8 && padded[padding] == 0).then(|| &padded[padding + 1..])
}

/// Removes the padding of a decrypted block. A block with wrong padding gives another message, as in draft-irtf-cfrg-rsa-guidance
/// section 7: pseudo-random, with a pseudo-random length, and always the same for the same key and ciphertext. Time and memory
/// access depend only on the length of the result.
///
/// `lengths` has the allowed lengths; if it's empty, all are allowed. A message of another length counts as wrong padding, and
/// the pseudo-random message has one of these lengths. All must fit into the block.
///
/// `secret` is the SHA-256 of the private exponent. The message is at the end of the block, and the function returns its length.
pub(super) fn unpad_type_2(block: &mut [u8], ciphertext: &[u8], secret: &[u8], lengths: &[u32]) -> usize {
    let (alternative, mut alternative_len) = alternative(ciphertext, secret, block.len());
    let (mut good, real_len) = message_len(block);
    if !lengths.is_empty() {
        let mut will_do = Choice::from(0);
        let (picked, mut picked_len) = (alternative_len % lengths.len() as u32, 0);
        for (at, len) in (0u32..).zip(lengths) {
            will_do |= real_len.ct_eq(len);
            picked_len.conditional_assign(len, at.ct_eq(&picked));
        }
        good &= will_do;
        alternative_len = picked_len;
    }
    for (byte, other) in block.iter_mut().zip(alternative.iter()) {
        byte.conditional_assign(other, !good);
    }
    u32::conditional_select(&alternative_len, &real_len, good) as usize
}

/// Returns whether the padding is right, and the length of the message.
fn message_len(block: &[u8]) -> (Choice, u32) {
    let mut good = block[0].ct_eq(&0) & block[1].ct_eq(&2);
    let mut found = Choice::from(0);
    let mut separator = 0;
    for (at, byte) in (0u32..).zip(block).skip(2) {
        let first = byte.ct_eq(&0) & !found;
        separator.conditional_assign(&at, first);
        found |= first;
    }
    // At least eight bytes of padding between the type and the separator.
    good &= found & separator.ct_gt(&9);
    (good, block.len() as u32 - 1 - separator)
}

/// Returns the message for a block with wrong padding, at the end of a block, and its length.
fn alternative(ciphertext: &[u8], secret: &[u8], len: usize) -> (Zeroizing<Vec<u8>>, u32) {
    let key = Zeroizing::new(mac::hmac(Hash::Sha256, secret, &[ciphertext]));
    let lengths = stretch(&key, b"length", 256);
    let longest = (len - PKCS1_OVERHEAD) as u32;
    // The smallest 2^x - 1 that isn't below the longest length.
    let mask = (longest + 1).next_power_of_two() - 1;
    let mut chosen = 0;
    for candidate in lengths.as_chunks().0 {
        let candidate = u32::from(u16::from_be_bytes(*candidate)) & mask;
        chosen.conditional_assign(&candidate, !candidate.ct_gt(&longest));
    }
    (stretch(&key, b"message", len), chosen)
}

/// Returns `len` pseudo-random bytes for a label (IRPRF of the draft).
fn stretch(key: &[u8], label: &[u8], len: usize) -> Zeroizing<Vec<u8>> {
    let bits = (len as u16 * 8).to_be_bytes();
    let mut output = Zeroizing::new(Vec::with_capacity(len + Hash::Sha256.len()));
    for counter in 0u16.. {
        if output.len() >= len {
            break;
        }
        output.extend_from_slice(&Zeroizing::new(mac::hmac(
            Hash::Sha256,
            key,
            &[&counter.to_be_bytes(), label, &bits],
        )));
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
            assert_eq!(unpad_type_1(&block_type_1(data, 64)), Some(data));
        }
        for bad in [&[0, 1][..], &[0, 1, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0, 9], &[0xff; 64], &[]] {
            assert_eq!(unpad_type_1(bad), None);
        }
        let mut other = block_type_1(b"a", 64);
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
