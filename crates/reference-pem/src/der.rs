//! Encodes the few DER elements that key files and signatures need (ITU-T X.690).

use strongroom_model::without_leading_zeros;

/// The tag of an INTEGER.
pub(crate) const INTEGER: u8 = 0x02;
const BIT_STRING: u8 = 0x03;
/// The tag of an OCTET STRING.
pub(crate) const OCTET_STRING: u8 = 0x04;
const OBJECT_IDENTIFIER: u8 = 0x06;
/// The tag of a SEQUENCE.
pub const SEQUENCE: u8 = 0x30;
/// A complete NULL element.
pub(crate) const NULL: &[u8] = &[0x05, 0];

/// Encodes an element from its tag and content, with the length in its shortest form.
pub fn element(tag: u8, content: &[u8]) -> Vec<u8> {
    let length = content.len().to_be_bytes();
    match without_leading_zeros(&length) {
        [] => vec![tag, 0],
        [short @ 0..128] => [&[tag, *short], content].concat(),
        // In the long form, the first byte has its high bit set, and counts the length bytes that follow.
        long => [&[tag, 0x80 | long.len() as u8], long, content].concat(),
    }
}

/// Encodes a SEQUENCE of elements that are already encoded.
pub fn sequence(elements: &[&[u8]]) -> Vec<u8> {
    element(SEQUENCE, &elements.concat())
}

/// Encodes an unsigned big-endian number as an INTEGER.
pub fn unsigned(number: &[u8]) -> Vec<u8> {
    match without_leading_zeros(number) {
        digits @ [0..128, ..] => element(INTEGER, digits),
        // A leading zero keeps the number from being read as negative.
        digits => element(INTEGER, &[&[0], digits].concat()),
    }
}

/// Encodes whole bytes as a BIT STRING without unused bits.
pub(crate) fn bit_string(bytes: &[u8]) -> Vec<u8> {
    element(BIT_STRING, &[&[0], bytes].concat())
}

/// Adds the tag and length to the content of an OBJECT IDENTIFIER.
pub(crate) fn oid(content: &[u8]) -> Vec<u8> {
    element(OBJECT_IDENTIFIER, content)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_elements_say_their_length_in_more_bytes() {
        assert_eq!(element(0x0c, &[]), [0x0c, 0]);
        assert_eq!(element(0x0c, &[7]), [0x0c, 1, 7]);
        assert_eq!(element(0x0c, &[7; 200])[..3], [0x0c, 0x81, 200]);
        assert_eq!(element(0x0c, &[7; 300])[..4], [0x0c, 0x82, 1, 44]);
    }

    #[test]
    fn an_integer_has_the_fewest_bytes_and_no_sign() {
        assert_eq!(unsigned(&[0, 0]), [2, 1, 0]);
        assert_eq!(unsigned(&[0, 0x7f]), [2, 1, 0x7f]);
        assert_eq!(unsigned(&[0, 0, 0x80]), [2, 2, 0, 0x80]);
    }
}
