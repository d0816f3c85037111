//! The privateKey field in the PKCS#8 encoding of ML-KEM (RFC 9935 section 6) and ML-DSA (RFC 9881 section
//! 6). The field holds a seed, the expanded key that is derived from the seed, or both:
//!
//! ```text
//! CHOICE { seed [0] IMPLICIT OCTET STRING, expandedKey OCTET STRING,
//!          both SEQUENCE { seed OCTET STRING, expandedKey OCTET STRING } }
//! ```

use p256::pkcs8::der::asn1::{AnyRef, OctetStringRef};
use p256::pkcs8::der::{self, Decode, Encode, Reader, SliceReader, Tag, TagNumber, Tagged};
use strongroom_model::Blob;
use zeroize::Zeroizing;

/// The context-specific tag of the `seed` alternative.
const SEED_TAG: Tag = Tag::ContextSpecific { constructed: false, number: TagNumber(0) };

/// The two forms of a private key. Either can be missing.
pub(crate) struct Parts<'a> {
    pub(crate) seed: Option<&'a [u8]>,
    pub(crate) expanded: Option<&'a [u8]>,
}

/// Encodes a private key. If the seed is known, the result has both the seed and the expanded key, because
/// some parsers accept only one of the two.
pub(crate) fn encode(seed: Option<&[u8]>, expanded: &[u8]) -> der::Result<Blob> {
    let expanded = OctetStringRef::new(expanded)?;
    let Some(seed) = seed else { return expanded.to_der().map(Blob::from) };

    // The full capacity is reserved at once, because a reallocation would leave an unwiped copy of the key.
    // The 8 extra bytes cover the seed's tag and length.
    let capacity = seed.len() + usize::try_from(expanded.encoded_len()?)? + 8;
    let mut content = Zeroizing::new(Vec::with_capacity(capacity));
    OctetStringRef::new(seed)?.encode_to_vec(&mut content)?;
    expanded.encode_to_vec(&mut content)?;

    AnyRef::new(Tag::Sequence, &content)?.to_der().map(Blob::from)
}

/// Encodes a private key as only its seed.
pub(crate) fn encode_seed(seed: &[u8]) -> der::Result<Blob> {
    AnyRef::new(SEED_TAG, seed)?.to_der().map(Blob::from)
}

/// Decodes a private key. At least one part of the result is present.
pub(crate) fn decode(der: &[u8]) -> der::Result<Parts<'_>> {
    let choice = AnyRef::from_der(der)?;
    match choice.tag() {
        SEED_TAG => Ok(Parts { seed: Some(choice.value()), expanded: None }),
        Tag::OctetString => Ok(Parts { seed: None, expanded: Some(choice.value()) }),
        Tag::Sequence => {
            let mut reader = SliceReader::new(choice.value())?;
            let seed = <&OctetStringRef>::decode(&mut reader)?.as_bytes();
            let expanded = <&OctetStringRef>::decode(&mut reader)?.as_bytes();
            reader.finish()?;
            Ok(Parts { seed: Some(seed), expanded: Some(expanded) })
        }
        tag => Err(tag.value_error().into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn seed_and_expanded(der: &[u8]) -> (Option<&[u8]>, Option<&[u8]>) {
        let Parts { seed, expanded } = decode(der).unwrap();
        (seed, expanded)
    }

    #[test]
    fn all_three_forms_are_read() {
        let (seed, value) = ([1; 32], [2; 300]);
        let both = encode(Some(&seed), &value).unwrap();
        assert_eq!(seed_and_expanded(&both), (Some(&seed[..]), Some(&value[..])));
        let expanded = encode(None, &value).unwrap();
        assert_eq!(seed_and_expanded(&expanded), (None, Some(&value[..])));
        let alone = [&[0x80, 32][..], &seed].concat();
        assert_eq!(encode_seed(&seed).unwrap().as_slice(), alone);
        assert_eq!(seed_and_expanded(&alone), (Some(&seed[..]), None));
    }

    #[test]
    fn anything_else_is_refused() {
        let both = encode(Some(&[1; 32]), &[2; 300]).unwrap();
        let longer = [both.as_slice(), &[0]].concat();
        // An explicit tag, another number, a third element, a sequence of one.
        let others: [&[u8]; 4] =
            [&[0xa0, 3, 4, 1, 9], &[0x81, 1, 9], &[0x30, 9, 4, 1, 1, 4, 1, 2, 4, 1, 3], &[0x30, 3, 4, 1, 1]];
        for der in [&both[..both.len() - 1], &longer, &[]].into_iter().chain(others) {
            assert!(decode(der).is_err(), "{der:02x?}");
        }
    }
}
