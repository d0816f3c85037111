//! A minimal DER writer for the CMS structures (RFC 5652) in ciphertexts and in responses to enclaves.

use der::asn1::AnyRef;
use der::{Encode, Tag, TagNumber};

/// The object identifier id-data (1.2.840.113549.1.7.1) in DER: the content type of arbitrary bytes.
pub(super) const ID_DATA: &[u8] = b"\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x07\x01";

/// Encodes an element whose content is the concatenation of `parts`.
pub(super) fn element(tag: Tag, parts: &[&[u8]]) -> Vec<u8> {
    AnyRef::new(tag, &parts.concat())
        .and_then(|element| element.to_der())
        .expect("requests are shorter than DER's limit")
}

/// Encodes a `SEQUENCE` of elements that are already encoded.
pub(super) fn sequence(elements: &[&[u8]]) -> Vec<u8> {
    element(Tag::Sequence, elements)
}

pub(super) fn octet_string(bytes: &[u8]) -> Vec<u8> {
    element(Tag::OctetString, &[bytes])
}

/// Wraps an encoded element in the tag `[number] EXPLICIT`.
pub(super) fn explicit(number: u32, inner: &[u8]) -> Vec<u8> {
    element(Tag::ContextSpecific { constructed: true, number: TagNumber(number) }, &[inner])
}

/// Encodes the concatenation of `parts` as `[number] IMPLICIT OCTET STRING`.
pub(super) fn implicit_octets(number: u32, parts: &[&[u8]]) -> Vec<u8> {
    element(Tag::ContextSpecific { constructed: false, number: TagNumber(number) }, parts)
}
