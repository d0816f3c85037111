//! The two forms of `CKA_EC_POINT`: wrapped in a DER OCTET STRING, or raw.
//!
//! Devices differ in the form that they accept and return. A form is identified by its [`Keyword`] in a twin
//! file.

use crate::Keyword;

/// The DER tag of an OCTET STRING.
const OCTET_STRING: u8 = 4;
/// In DER, this byte says that the next byte is the length. It's needed for lengths from 128 to 255.
const LONG_LENGTH_PREFIX: u8 = 0x81;

/// The lengths in bytes of the raw points of all supported curves. A DER header adds two or three bytes, and
/// no two lengths differ by that much, so a raw point is never mistaken for a wrapped one.
const POINT_LENGTHS: [usize; 8] = [32, 49, 56, 57, 65, 97, 129, 133];

/// Returns the form of a point, which is either [`Keyword::DerPoint`] or [`Keyword::RawPoint`].
pub fn form(point: &[u8]) -> Keyword {
    if strip_der(point).is_some() { Keyword::DerPoint } else { Keyword::RawPoint }
}

/// Converts a point of either form to `form`, which is [`Keyword::DerPoint`] or [`Keyword::RawPoint`].
pub fn convert(point: &[u8], form: Keyword) -> Vec<u8> {
    let raw = strip_der(point).unwrap_or(point);
    if form != Keyword::DerPoint {
        return raw.to_vec();
    }

    match u8::try_from(raw.len()) {
        Ok(length @ ..0x80) => [&[OCTET_STRING, length], raw].concat(),
        Ok(length) => [&[OCTET_STRING, LONG_LENGTH_PREFIX, length], raw].concat(),
        // No supported curve has points of more than 255 bytes, so such a value is left unchanged.
        Err(_) => raw.to_vec(),
    }
}

/// Returns the raw point inside a DER OCTET STRING, or `None` if `point` isn't wrapped in one.
fn strip_der(point: &[u8]) -> Option<&[u8]> {
    let ([OCTET_STRING, LONG_LENGTH_PREFIX, length, raw @ ..] | [OCTET_STRING, length, raw @ ..]) = point
    else {
        return None;
    };

    if raw.len() != usize::from(*length) || !POINT_LENGTHS.contains(&raw.len()) {
        return None;
    }
    Some(raw)
}
