//! Explicit curve parameters, which spell out a curve's numbers instead of naming the curve (`ECParameters`
//! of X9.62; RFC 3279 section 2.3.5).
//!
//! Explicit parameters are accepted only if they equal those of a known curve. With arbitrary parameters, an
//! attacker could choose a curve on which using a key reveals its private value.

use p256::pkcs8::der::asn1::{BitStringRef, ObjectIdentifier, OctetStringRef, UintRef};
use p256::pkcs8::der::{self, Decode, Reader, SliceReader, Tag};
use strongroom_model::{ReturnCode, without_leading_zeros};

use super::{Curve, parse_point};
use crate::ffi::AwsLcError;

/// The `prime-field` object identifier of X9.62.
const PRIME_FIELD: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.10045.1.1");

/// Returns the curve in `known` whose parameters equal the explicit parameters in `der`. Returns `None` if no
/// curve matches, or if `der` is malformed.
pub(super) fn find<'c>(der: &[u8], known: &'c [Curve]) -> Option<&'c Curve> {
    let parameters = EcParameters::decode(der).ok()?;
    known.iter().find(|curve| parameters.describes(curve).unwrap_or(false))
}

/// The fields of `ECParameters` that identify a curve.
struct EcParameters<'a> {
    /// The prime p, the coefficients a and b, and the order, each without leading zeros. `Group::numbers`
    /// lists them in the same order.
    numbers: [&'a [u8]; 4],
    /// The generator, compressed or uncompressed.
    generator: &'a [u8],
}

impl<'a> EcParameters<'a> {
    fn decode(der: &'a [u8]) -> der::Result<Self> {
        let mut reader = SliceReader::new(der)?;
        let parameters = reader.sequence(Self::decode_fields)?;
        reader.finish()?;
        Ok(parameters)
    }

    fn decode_fields(reader: &mut SliceReader<'a>) -> der::Result<Self> {
        let _version = u8::decode(reader)?;
        let p = reader.sequence(decode_field_id)?;
        let [a, b] = reader.sequence(decode_coefficients)?;
        let generator = <&OctetStringRef>::decode(reader)?.as_bytes();
        let order = UintRef::decode(reader)?;
        let _cofactor = Option::<UintRef<'a>>::decode(reader)?;

        let numbers = [p.as_bytes(), a, b, order.as_bytes()].map(without_leading_zeros);
        Ok(Self { numbers, generator })
    }

    /// Returns whether all of these parameters equal those of `curve`.
    fn describes(&self, curve: &Curve) -> Result<bool, AwsLcError> {
        let numbers = curve.group.numbers()?;
        if !numbers.iter().zip(self.numbers).all(|(known, given)| known.to_bytes()[..] == *given) {
            return Ok(false);
        }

        // The generator may be compressed, so it's compared as a parsed point. An invalid point is simply a
        // mismatch, so the error code is never reported.
        let generator = parse_point(curve, self.generator, ReturnCode::DOMAIN_PARAMS_INVALID);
        Ok(generator.is_ok_and(|point| point.is_generator().unwrap_or(false)))
    }
}

/// Decodes a `FieldID`, and returns the prime. Only prime fields are supported.
fn decode_field_id<'a>(reader: &mut SliceReader<'a>) -> der::Result<UintRef<'a>> {
    if ObjectIdentifier::decode(reader)? != PRIME_FIELD {
        return Err(Tag::ObjectIdentifier.value_error().into());
    }
    UintRef::decode(reader)
}

/// Decodes the ASN.1 type `Curve`, and returns the coefficients a and b.
fn decode_coefficients<'a>(reader: &mut SliceReader<'a>) -> der::Result<[&'a [u8]; 2]> {
    let a = <&OctetStringRef>::decode(reader)?.as_bytes();
    let b = <&OctetStringRef>::decode(reader)?.as_bytes();
    let _seed = Option::<BitStringRef<'a>>::decode(reader)?;
    Ok([a, b])
}
