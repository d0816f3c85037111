//! Curves in `CKA_EC_PARAMS` and in keys that are written as numbers (X9.62 `ECParameters`; RFC 3279 section 2.3.5).
//!
//! Only the numbers of a known curve are accepted, because others can be chosen so that a key reveals its private value.

use p256::pkcs8::der::asn1::{BitStringRef, ObjectIdentifier, OctetStringRef, UintRef};
use p256::pkcs8::der::{self, Decode, Reader, SliceReader, Tag};
use strongroom_model::{ReturnCode, without_leading_zeros};

use super::{Curve, parse_point};
use crate::ffi::Failed;

/// The OID of prime fields.
const PRIME_FIELD: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.10045.1.1");

/// The numbers of a curve, without leading zeros, and its generator in any form.
struct EcParameters<'a> {
    /// p, a, b and the order.
    numbers: [&'a [u8]; 4],
    generator: &'a [u8],
}

impl<'a> EcParameters<'a> {
    fn decode(der: &'a [u8]) -> der::Result<Self> {
        let mut reader = SliceReader::new(der)?;
        let parameters = reader.sequence(|reader| -> der::Result<Self> {
            let _version = u8::decode(reader)?;
            let p = reader.sequence(|reader| -> der::Result<_> {
                if ObjectIdentifier::decode(reader)? != PRIME_FIELD {
                    return Err(Tag::ObjectIdentifier.value_error().into());
                }
                UintRef::decode(reader)
            })?;
            let [a, b] = reader.sequence(|reader| -> der::Result<_> {
                let coefficients = [<&OctetStringRef>::decode(reader)?, <&OctetStringRef>::decode(reader)?];
                let _seed = Option::<BitStringRef<'a>>::decode(reader)?;
                Ok(coefficients.map(OctetStringRef::as_bytes))
            })?;
            let generator = <&OctetStringRef>::decode(reader)?.as_bytes();
            let order = UintRef::decode(reader)?;
            let _cofactor = Option::<UintRef<'a>>::decode(reader)?;
            let numbers = [p.as_bytes(), a, b, order.as_bytes()].map(without_leading_zeros);
            Ok(Self { numbers, generator })
        })?;
        reader.finish()?;
        Ok(parameters)
    }

    fn are_of(&self, curve: &Curve) -> Result<bool, Failed> {
        let numbers = curve.group.numbers()?;
        if !numbers.iter().zip(self.numbers).all(|(known, given)| known.to_bytes()[..] == *given) {
            return Ok(false);
        }
        let generator = parse_point(curve, self.generator, ReturnCode::DOMAIN_PARAMS_INVALID);
        Ok(generator.is_ok_and(|point| point.is_generator().unwrap_or(false)))
    }
}

/// Returns the known curve with these parameters.
pub(super) fn find<'c>(der: &[u8], known: &'c [Curve]) -> Option<&'c Curve> {
    let parameters = EcParameters::decode(der).ok()?;
    known.iter().find(|curve| parameters.are_of(curve).unwrap_or(false))
}
