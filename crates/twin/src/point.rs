//! The two forms of `CKA_EC_POINT`: in a DER OCTET STRING, or raw.

use crate::Word;

const OCTET_STRING: u8 = 4;
/// The lengths of the points of all curves. None is two more than another, so they tell the two forms apart.
const POINT_LENGTHS: [usize; 8] = [32, 49, 56, 57, 65, 97, 129, 133];

/// Returns [`Word::DerPoint`] or [`Word::RawPoint`].
pub fn form(point: &[u8]) -> Word {
    if content(point).is_some() { Word::DerPoint } else { Word::RawPoint }
}

/// Returns a point in one of these two forms.
pub fn convert(point: &[u8], form: Word) -> Vec<u8> {
    let raw = content(point).unwrap_or(point);
    match u8::try_from(raw.len()) {
        Ok(length @ ..0x80) if form == Word::DerPoint => [&[OCTET_STRING, length], raw].concat(),
        Ok(length) if form == Word::DerPoint => [&[OCTET_STRING, 0x81, length], raw].concat(),
        _ => raw.to_vec(),
    }
}

/// Returns the content of a point that is in a DER OCTET STRING.
fn content(point: &[u8]) -> Option<&[u8]> {
    let ([OCTET_STRING, 0x81, length, content @ ..] | [OCTET_STRING, length, content @ ..]) = point else {
        return None;
    };
    (content.len() == usize::from(*length) && POINT_LENGTHS.contains(&content.len())).then_some(content)
}
