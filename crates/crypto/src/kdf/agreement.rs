//! Turns the shared secret of a key agreement into a key, with a KDF or by truncation.

use std::ops::Range;

use strongroom_model::{AgreementKdf, Blob, Error, Hash, Result, ReturnCode, limits};

use super::counter_blocks;
use crate::digest::digest_into;
use crate::operations::family::bad_params;

/// The length of the counter in an `OtherInfo`, in bytes. `OtherInfo` is the DER structure that the X9.42 KDF
/// takes as its shared info.
const COUNTER_LEN: usize = 4;

// The DER tags that occur in an `OtherInfo`.
const SEQUENCE: u8 = 0x30;
const OBJECT_IDENTIFIER: u8 = 0x06;
const OCTET_STRING: u8 = 0x04;

/// Derives `len` bytes from the shared secret `z` and the caller's `shared_info`.
///
/// # Errors
///
/// - `TEMPLATE_INCOMPLETE` if `len` is `None`, because a KDF has no natural output length
/// - `KEY_SIZE_RANGE` unless `len` is 1 to [`limits::MAX_ATTRIBUTE`]
/// - `MECHANISM_PARAM_INVALID` for an X9.42 `OtherInfo` without a counter field
pub(crate) fn from_shared_secret(
    kdf: AgreementKdf,
    z: &[u8],
    shared_info: &[u8],
    len: Option<usize>,
) -> Result<Blob> {
    let len = len.ok_or_else(|| {
        Error::new(
            ReturnCode::TEMPLATE_INCOMPLETE,
            "with a KDF the new key's length must be given, by its type or by CKA_VALUE_LEN",
        )
    })?;

    match kdf {
        AgreementKdf::X963(hash) => x963(hash, z, shared_info, len),
        AgreementKdf::Sp800(hash) => sp800_56a(hash, z, shared_info, len),
        AgreementKdf::X942Asn1 => x942(z, shared_info, len),
    }
}

/// Returns the last `len` bytes of the shared secret `z`, for a key agreement without a KDF. Returns `None`
/// if `len` is 0 or exceeds the length of the secret.
pub(crate) fn truncate_shared_secret(z: &[u8], len: usize) -> Option<Blob> {
    if len == 0 || len > z.len() {
        return None;
    }
    Some(Blob::from(&z[z.len() - len..]))
}

/// Derives `len` bytes from the shared secret `z` and `shared_info` with the KDF of ANSI X9.63 (also SEC 1
/// section 3.6.1).
///
/// # Errors
///
/// `KEY_SIZE_RANGE` unless `len` is 1 to [`limits::MAX_ATTRIBUTE`], which is the maximum length of a key.
pub fn x963(hash: Hash, z: &[u8], shared_info: &[u8], len: usize) -> Result<Blob> {
    check_len(len)?;
    Ok(counter_blocks(hash.len(), len, |counter, block| {
        digest_into(hash, &[z, &counter.to_be_bytes(), shared_info], block);
    }))
}

/// The one-step KDF of NIST SP 800-56A revision 3, section 5.8.2.1, option 1 (SP 800-56C section 4.1). Unlike
/// [`x963`], it hashes the counter before the secret.
fn sp800_56a(hash: Hash, z: &[u8], shared_info: &[u8], len: usize) -> Result<Blob> {
    check_len(len)?;
    Ok(counter_blocks(hash.len(), len, |counter, block| {
        digest_into(hash, &[&counter.to_be_bytes(), z, shared_info], block);
    }))
}

/// The KDF of ANSI X9.42 with SHA-1 (RFC 2631 section 2.1.2). For each block, the counter field of the
/// DER-encoded `other_info` is replaced by the block's number.
fn x942(z: &[u8], other_info: &[u8], len: usize) -> Result<Blob> {
    check_len(len)?;
    let offset = counter_offset(other_info).ok_or_else(|| {
        bad_params(
            "the other info isn't in X9.42's format: a SEQUENCE that begins with a SEQUENCE of an OID and 4 \
             bytes",
        )
    })?;

    let before = &other_info[..offset];
    let after = &other_info[offset + COUNTER_LEN..];
    Ok(counter_blocks(Hash::Sha1.len(), len, |counter, block| {
        digest_into(Hash::Sha1, &[z, before, &counter.to_be_bytes(), after], block);
    }))
}

/// Returns the offset of the counter in an `OtherInfo`, which has this structure:
///
/// ```text
/// SEQUENCE { KeySpecificInfo SEQUENCE { algorithm OBJECT IDENTIFIER, counter OCTET STRING }, ... }
/// ```
fn counter_offset(der: &[u8]) -> Option<usize> {
    let other_info = content_range(der, 0, SEQUENCE)?;
    let key_info = content_range(der, other_info.start, SEQUENCE)?;
    let algorithm = content_range(der, key_info.start, OBJECT_IDENTIFIER)?;
    let counter = content_range(der, algorithm.end, OCTET_STRING)?;

    if counter.len() != COUNTER_LEN || counter.end > key_info.end {
        return None;
    }
    Some(counter.start)
}

/// Parses the header of the DER element at `offset`, and returns the range of the element's content in `der`.
///
/// Returns `None` if the element doesn't have the given `tag` or is truncated. Lengths of 64 KiB or more
/// aren't supported either, because no `OtherInfo` is that long.
fn content_range(der: &[u8], offset: usize, tag: u8) -> Option<Range<usize>> {
    let (actual_tag, rest) = der.get(offset..)?.split_first()?;
    // A length below 128 is a single byte. Otherwise, 0x81 or 0x82 precedes a length of one or two bytes.
    let (header_len, content_len) = match rest {
        [short @ 0..=0x7f, ..] => (2, usize::from(*short)),
        [0x81, len, ..] => (3, usize::from(*len)),
        [0x82, high, low, ..] => (4, usize::from(u16::from_be_bytes([*high, *low]))),
        _ => return None,
    };

    let start = offset + header_len;
    let end = start + content_len;
    if *actual_tag != tag || end > der.len() {
        return None;
    }
    Some(start..end)
}

fn check_len(len: usize) -> Result<()> {
    if (1..=limits::MAX_ATTRIBUTE).contains(&len) {
        return Ok(());
    }

    let message = format!("a derived key has 1 to {} bytes, not {len}", limits::MAX_ATTRIBUTE);
    Err(Error::new(ReturnCode::KEY_SIZE_RANGE, message))
}

#[cfg(test)]
mod tests {
    use strongroom_model::unhex;

    use super::*;

    /// NIST CAVP, "ANS X9.63 KDF" (ansx963_2001.rsp), SHA-256.
    #[test]
    fn known_answers() {
        let cases = [
            ("96c05619d56c328ab95fe84b18264b08725b85e33fd34f08", "", "443024c3dae66b95e6f5670601558f71"),
            ("96f600b73ad6ac5629577eced51743dd2c24c21b1ac83ee4", "", "b6295162a7804f5667ba9070f82fa522"),
            (
                "22518b10e70f2a3f243810ae3254139efbee04aa57c7af7d",
                "75eef81aa3041e33b80971203d2c0c52",
                "c498af77161cc59f2962b9a713e2b215152d139766ce34a776df11866a69bf2e\
                 52a13d9c7c6fc878c50c5ea0bc7b00e0da2447cfd874f6cf92f30d0097111485\
                 500c90c3af8b487872d04685d14c8d1dc8d7fa08beb0ce0ababc11f0bd496269\
                 142d43525a78e5bc79a17f59676a5706dc54d54d4d1f0bd7e386128ec26afc21",
            ),
        ];
        for (z, shared, expected) in cases {
            let expected = unhex(expected);
            let key = x963(Hash::Sha256, &unhex(z), &unhex(shared), expected.len()).unwrap();
            assert_eq!(key.as_slice(), expected);
        }
    }

    #[test]
    fn any_length_is_a_prefix_of_a_longer_one() {
        for hash in Hash::ALL {
            let long = x963(hash, b"secret", b"info", 200).unwrap();
            for len in 1..200 {
                assert_eq!(x963(hash, b"secret", b"info", len).unwrap().as_slice(), &long[..len]);
            }
        }
    }

    #[test]
    fn refuses_lengths_that_no_key_has() {
        for len in [0, limits::MAX_ATTRIBUTE + 1, usize::MAX] {
            let error = x963(Hash::Sha1, b"secret", b"", len).unwrap_err();
            assert_eq!(error.code, ReturnCode::KEY_SIZE_RANGE);
        }
    }
}
