//! Encodes and decodes public keys as X.509 SubjectPublicKeyInfo (RFC 5280 section 4.1.2.7, RFC 5480).

use ::rsa::pkcs1;
use p256::pkcs8::der::asn1::{BitStringRef, ObjectIdentifier, UintRef};
use p256::pkcs8::der::{self, Decode, Encode};
use p256::pkcs8::spki::{AlgorithmIdentifierRef, SubjectPublicKeyInfoRef};
use strongroom_model::algorithm_sizes::MIN_RSA_BITS;
use strongroom_model::{AttributeType, Attributes, Error, KeyType, ObjectClass, Result, ReturnCode};

use super::finite_field::{self, GroupAlgorithm};
use crate::Key;
use crate::curves::byte_curve::{self, ByteCurve};
use crate::curves::ec::{Curve, octet_string};
use crate::dh::DhPublic;
use crate::ffi::kem::MlKemSet;
use crate::ffi::pqdsa::MlDsaSet;
use crate::key::key_number;
use crate::post_quantum::hashbased;
use crate::post_quantum::parameter_set::{self, ParameterSet};
use crate::rsa::RsaPublic;

/// Decodes and validates a public key. Returns the key type, and the attributes of the key material.
///
/// # Errors
/// `ATTRIBUTE_VALUE_INVALID` for malformed data or an unknown algorithm, and `CURVE_NOT_SUPPORTED` for an
/// unknown curve.
pub fn from_public_key_info(der: &[u8]) -> Result<(KeyType, Attributes)> {
    let info = SubjectPublicKeyInfoRef::from_der(der).map_err(malformed)?;
    let key_bytes = info.subject_public_key.as_bytes().ok_or_else(|| malformed("bits are left over"))?;
    let (key_type, attributes) = decode_key(info.algorithm, key_bytes)?;

    // Parsing validates the key.
    let key = Key::from_attributes(ObjectClass::PublicKey, key_type, &attributes)?;
    // Parsing accepts RSA keys below `MIN_RSA_BITS`, so that applications can import them as attributes. They
    // are rejected here, because their signatures can't be trusted.
    if key_type == KeyType::Rsa && key.size() < MIN_RSA_BITS {
        return Err(malformed(format!("an RSA key of {} bits is too short", key.size())));
    }
    Ok((key_type, attributes))
}

/// Converts the subjectPublicKey field to attributes, without validating the key.
fn decode_key(algorithm: AlgorithmIdentifierRef<'_>, key: &[u8]) -> Result<(KeyType, Attributes)> {
    if algorithm.oid == pkcs1::ALGORITHM_OID {
        let numbers = pkcs1::RsaPublicKeyRef::from_der(key).map_err(malformed)?;
        let attributes = Attributes::new()
            .with(AttributeType::MODULUS, numbers.modulus.as_bytes())
            .with(AttributeType::PUBLIC_EXPONENT, numbers.public_exponent.as_bytes());
        return Ok((KeyType::Rsa, attributes));
    }

    if algorithm.oid == p256::elliptic_curve::ALGORITHM_OID {
        let curve = Curve::from_parameters(algorithm.parameters)?;
        let attributes = Attributes::new()
            .with(AttributeType::EC_PARAMS, curve.params())
            .with(AttributeType::EC_POINT, octet_string(key));
        return Ok((KeyType::Ec, attributes));
    }

    if let Some(group_algorithm) = GroupAlgorithm::from_oid(algorithm.oid) {
        let group = group_algorithm
            .decode_group(algorithm.parameters)
            .ok_or_else(|| malformed(group_algorithm.invalid_group_message()))?;
        let value = UintRef::from_der(key).map_err(malformed)?;
        return Ok((group_algorithm.key_type, group.with(AttributeType::VALUE, value.as_bytes())));
    }

    let Some(decoded) = decode_raw_key(algorithm.oid, key) else {
        return Err(malformed(format!("the algorithm {} isn't supported", algorithm.oid)));
    };
    // The algorithms that `decode_raw_key` supports must have no parameters field, so even NULL is rejected.
    if algorithm.parameters.is_some() {
        return Err(malformed("the algorithm has no parameters"));
    }
    Ok(decoded)
}

/// Converts the key of an algorithm that encodes public keys as plain bytes. Returns `None` for any other
/// algorithm.
fn decode_raw_key(oid: ObjectIdentifier, key: &[u8]) -> Option<(KeyType, Attributes)> {
    if let Some(curve) = ByteCurve::from_oid(oid) {
        Some((curve.form.key_type(), byte_curve::public_attributes(&curve.params(), key)))
    } else if let Some(set) = MlKemSet::from_oid(oid) {
        Some((KeyType::MlKem, parameter_set::public_attributes(set, key.to_vec())))
    } else if let Some(set) = MlDsaSet::from_oid(oid) {
        Some((KeyType::MlDsa, parameter_set::public_attributes(set, key.to_vec())))
    } else if let Some(set) = strongroom_slhdsa::Set::from_oid(oid) {
        Some((KeyType::SlhDsa, parameter_set::public_attributes(set, key.to_vec())))
    } else {
        let key_type = hashbased::key_type_from_oid(&oid.to_string())?;
        Some((key_type, Attributes::new().with(AttributeType::VALUE, key)))
    }
}

pub(crate) fn encode_rsa(key: &RsaPublic) -> der::Result<Vec<u8>> {
    let numbers = pkcs1::RsaPublicKey {
        modulus: UintRef::new(key.modulus())?,
        public_exponent: UintRef::new(key.exponent())?,
    };
    encode_info(pkcs1::ALGORITHM_ID, &numbers.to_der()?)
}

pub(crate) fn encode_ec(curve: &Curve, point: &[u8]) -> der::Result<Vec<u8>> {
    encode_info(curve.algorithm_identifier(), point)
}

/// Encodes a public key on an Edwards or Montgomery curve.
pub(crate) fn encode_rfc8410(curve: &ByteCurve, key: &[u8]) -> der::Result<Vec<u8>> {
    encode_info(AlgorithmIdentifierRef { oid: curve.oid, parameters: None }, key)
}

/// Encodes a post-quantum public key, which is plain bytes without algorithm parameters (RFC 9708, RFC 9802,
/// RFC 9881, RFC 9909 and RFC 9935).
pub(crate) fn encode_raw(oid: &str, key: &[u8]) -> der::Result<Vec<u8>> {
    encode_info(AlgorithmIdentifierRef { oid: ObjectIdentifier::new(oid)?, parameters: None }, key)
}

pub(crate) fn encode_dh(key: &DhPublic) -> der::Result<Vec<u8>> {
    let attributes = key.attributes();
    let value = UintRef::new(key_number(&attributes, AttributeType::VALUE))?.to_der()?;
    GroupAlgorithm::for_dh_key(&attributes)
        .with_identifier(&attributes, |algorithm| encode_info(algorithm, &value))
}

/// Encodes a DSA public key. `group` supplies `PRIME`, `SUBPRIME` and `BASE`, and `value` is the public
/// value.
pub(crate) fn encode_dsa(group: &Attributes, value: &[u8]) -> der::Result<Vec<u8>> {
    let value = UintRef::new(value)?.to_der()?;
    finite_field::DSA.with_identifier(group, |algorithm| encode_info(algorithm, &value))
}

/// Encodes a SubjectPublicKeyInfo from its two fields.
pub(super) fn encode_info(algorithm: AlgorithmIdentifierRef<'_>, key: &[u8]) -> der::Result<Vec<u8>> {
    SubjectPublicKeyInfoRef { algorithm, subject_public_key: BitStringRef::from_bytes(key)? }.to_der()
}

/// Returns the error for data that isn't a valid public key. `problem` may be an error of the DER decoder.
/// That reveals none of the data, because the decoder's messages contain positions and tags, but no values.
fn malformed(problem: impl std::fmt::Display) -> Error {
    Error::new(
        ReturnCode::ATTRIBUTE_VALUE_INVALID,
        format!("this isn't the encoding of a public key (SubjectPublicKeyInfo): {problem}"),
    )
}

/// Converts the error of one of the `encode_*` functions.
pub(crate) fn unencodable(error: der::Error) -> Error {
    Error::new(ReturnCode::FUNCTION_FAILED, format!("the public key can't be encoded: {error}"))
}

#[cfg(test)]
mod tests {
    use strongroom_model::{Mechanism, MechanismType};

    use super::*;

    fn made(kind: MechanismType, template: &Attributes) -> Key {
        crate::generate_pair(&Mechanism::plain(kind), template).unwrap().public_key
    }

    #[test]
    fn spki_round_trips() {
        let rsa = Attributes::new().with(AttributeType::MODULUS_BITS, 2048);
        let curve = [0x06, 0x08, 0x2a, 0x86, 0x48, 0xce, 0x3d, 0x03, 0x01, 0x07];
        let ec = Attributes::new().with(AttributeType::EC_PARAMS, &curve[..]);
        for (kind, template, expected) in [
            (MechanismType::RSA_PKCS_KEY_PAIR_GEN, rsa, KeyType::Rsa),
            (MechanismType::EC_KEY_PAIR_GEN, ec, KeyType::Ec),
        ] {
            let der = made(kind, &template).public_key_info().unwrap();
            let (key_type, attributes) = from_public_key_info(&der).unwrap();
            assert_eq!(key_type, expected);
            let again = Key::from_attributes(ObjectClass::PublicKey, key_type, &attributes).unwrap();
            assert_eq!(again.public_key_info().unwrap(), der);
            for damaged in [&der[..der.len() - 1], &[der.as_slice(), &[0]].concat(), &der[2..], &[]] {
                assert!(from_public_key_info(damaged).is_err());
            }
        }
    }
}
