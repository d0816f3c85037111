//! Encodes and decodes private keys as PKCS#8 PrivateKeyInfo (RFC 5208, RFC 5958; PKCS#11 3.2 section 6.7).

use ::rsa::pkcs1;
use p256::pkcs8::der::asn1::{
    AnyRef, BitStringRef, ContextSpecific, ObjectIdentifier, OctetStringRef, UintRef,
};
use p256::pkcs8::der::{self, Decode, Encode, Reader, SliceReader, Tag, TagMode, TagNumber};
use p256::pkcs8::{PrivateKeyInfoRef, spki::AlgorithmIdentifierRef};
use strongroom_model::{
    AttributeType, Attributes, Blob, Error, KeyType, ObjectClass, Result, ReturnCode, leniency,
};
use zeroize::Zeroizing;

use super::finite_field::{self, GroupAlgorithm};
use super::seeded;
use crate::Key;
use crate::curves::byte_curve::{self, ByteCurve};
use crate::curves::ec::{Curve, EcPrivate, EcPublic, octet_string};
use crate::ffi::cipher::BLOCK_LEN;
use crate::ffi::kem::MlKemSet;
use crate::ffi::pqdsa::MlDsaSet;
use crate::key::key_number;
use crate::post_quantum::parameter_set::{self, ParameterSet};

/// The version field of an ECPrivateKey (RFC 5915).
const EC_VERSION: u8 = 1;
/// The tag of the optional `parameters` field of an ECPrivateKey, which names the curve.
pub(super) const EC_PARAMETERS_TAG: TagNumber = TagNumber(0);
/// The tag of the optional `publicKey` field of an ECPrivateKey.
const EC_PUBLIC_KEY_TAG: TagNumber = TagNumber(1);

/// A decoded private key: its type, the attributes of its key material, and the parsed key.
type Decoded = (KeyType, Attributes, Key);

/// Encodes a private key in DER. The encoding includes the public point of an EC key, and the seed of a key
/// that was derived from a seed. SoftHSM mode omits the public point.
///
/// # Errors
/// `KEY_NOT_WRAPPABLE` if the key isn't a private key.
pub fn to_pkcs8(key: &Key) -> Result<Blob> {
    let encoded = match key {
        Key::RsaPrivate(key) => encode_rsa(&key.attributes()?),
        Key::EcPrivate(key) => encode_ec(key.curve(), &key.value()?, &key.public_point()?),
        Key::DhPrivate(key) => {
            let attributes = key.attributes();
            encode_finite_field(&GroupAlgorithm::for_dh_key(&attributes), &attributes)
        }
        Key::DsaPrivate(key) => encode_finite_field(&finite_field::DSA, &key.attributes()),
        Key::EdwardsPrivate(key) => encode_rfc8410(key.curve(), &key.value()),
        Key::MontgomeryPrivate(key) => encode_rfc8410(key.curve(), &key.value()),
        Key::MlKemPrivate(key) => encode_seeded(key.set(), key.seed(), &key.value()?),
        Key::MlDsaPrivate(key) => encode_seeded(key.set(), key.seed(), &key.value()?),
        // Unlike ML-KEM and ML-DSA, SLH-DSA puts the raw key into the privateKey field (RFC 9909 section 6).
        Key::SlhDsaPrivate(key) => encode_with_set(key.set(), &key.value()),
        _ => {
            return Err(Error::new(
                ReturnCode::KEY_NOT_WRAPPABLE,
                "only a private key has a PKCS#8 encoding",
            ));
        }
    };
    encoded.map_err(unencodable)
}

/// Re-encodes an ML-KEM or ML-DSA key from [`to_pkcs8`], so that it contains the seed but no expanded key.
///
/// # Errors
/// `WRAPPED_KEY_INVALID` if the key has no seed.
pub fn seed_to_pkcs8(der: &[u8]) -> Result<Blob> {
    let info = decode_info(der).map_err(malformed)?;
    let parts = seeded::decode(info.private_key.as_bytes()).map_err(malformed)?;
    let seed = parts.seed.ok_or_else(|| malformed("the key has no seed"))?;

    let private_key = seeded::encode_seed(seed).map_err(unencodable)?;
    encode_info(info.algorithm, &private_key).map_err(unencodable)
}

/// Decodes and validates a private key. Returns the key type, and the attributes of the key material.
///
/// If an EC key includes its public point, the point must match the private value. Zeros after the encoding
/// are ignored, because some wrapping mechanisms pad the last block with them (PKCS#11 3.2 section 6.16).
///
/// # Errors
/// `WRAPPED_KEY_INVALID` for malformed data or an unknown algorithm.
pub fn from_pkcs8(der: &[u8]) -> Result<(KeyType, Attributes)> {
    parse_pkcs8(der).map(|(key_type, attributes, _)| (key_type, attributes))
}

/// Decodes a private key like [`from_pkcs8`], and also returns the parsed key.
///
/// # Errors
/// The errors of [`from_pkcs8`].
pub fn parse_pkcs8(der: &[u8]) -> Result<(KeyType, Attributes, Key)> {
    let info = decode_info(der).map_err(malformed)?;
    let oid = info.algorithm.oid;

    if oid == pkcs1::ALGORITHM_OID {
        decode_rsa(&info)
    } else if oid == p256::elliptic_curve::ALGORITHM_OID {
        decode_ec(&info)
    } else if let Some(curve) = ByteCurve::from_oid(oid) {
        decode_rfc8410(&info, curve)
    } else if let Some(algorithm) = GroupAlgorithm::from_oid(oid) {
        decode_finite_field(&info, &algorithm)
    } else if let Some(set) = MlKemSet::from_oid(oid) {
        decode_seeded(&info, KeyType::MlKem, set)
    } else if let Some(set) = MlDsaSet::from_oid(oid) {
        decode_seeded(&info, KeyType::MlDsa, set)
    } else if let Some(set) = strongroom_slhdsa::Set::from_oid(oid) {
        decode_slh_dsa(&info, set)
    } else {
        Err(invalid_key(format!("a private key of the algorithm {oid} isn't supported")))
    }
}

/// Encodes a PrivateKeyInfo from its algorithm and the content of its privateKey field.
pub(super) fn encode_info(algorithm: AlgorithmIdentifierRef<'_>, key: &[u8]) -> der::Result<Blob> {
    Ok(PrivateKeyInfoRef::new(algorithm, OctetStringRef::new(key)?).to_der()?.into())
}

/// Decodes a PrivateKeyInfo. Trailing zeros are accepted as padding if they're shorter than an AES block.
fn decode_info(der: &[u8]) -> der::Result<PrivateKeyInfoRef<'_>> {
    let mut reader = SliceReader::new(der)?;
    let info = PrivateKeyInfoRef::decode(&mut reader)?;

    let padding = reader.read_slice(reader.remaining_len())?;
    if padding.len() < BLOCK_LEN && padding.iter().all(|byte| *byte == 0) {
        Ok(info)
    } else {
        Err(Tag::Sequence.length_error().into())
    }
}

fn encode_rsa(attributes: &Attributes) -> der::Result<Blob> {
    let number = |attribute| UintRef::new(key_number(attributes, attribute));
    let key = pkcs1::RsaPrivateKey {
        modulus: number(AttributeType::MODULUS)?,
        public_exponent: number(AttributeType::PUBLIC_EXPONENT)?,
        private_exponent: number(AttributeType::PRIVATE_EXPONENT)?,
        prime1: number(AttributeType::PRIME_1)?,
        prime2: number(AttributeType::PRIME_2)?,
        exponent1: number(AttributeType::EXPONENT_1)?,
        exponent2: number(AttributeType::EXPONENT_2)?,
        coefficient: number(AttributeType::COEFFICIENT)?,
        other_prime_infos: None,
    };
    encode_info(pkcs1::ALGORITHM_ID, &Zeroizing::new(key.to_der()?))
}

fn decode_rsa(info: &PrivateKeyInfoRef<'_>) -> Result<Decoded> {
    if info.algorithm.parameters.is_some_and(|parameters| parameters != AnyRef::NULL) {
        return Err(invalid_key("an RSA key has no algorithm parameters"));
    }

    let key = pkcs1::RsaPrivateKeyRef::from_der(info.private_key.as_bytes()).map_err(malformed)?;
    if key.other_prime_infos.is_some() {
        return Err(invalid_key("RSA keys of more than two primes aren't supported"));
    }

    let attributes = Attributes::new()
        .with(AttributeType::MODULUS, key.modulus.as_bytes())
        .with(AttributeType::PUBLIC_EXPONENT, key.public_exponent.as_bytes())
        .with(AttributeType::PRIVATE_EXPONENT, key.private_exponent.as_bytes())
        .with(AttributeType::PRIME_1, key.prime1.as_bytes())
        .with(AttributeType::PRIME_2, key.prime2.as_bytes())
        .with(AttributeType::EXPONENT_1, key.exponent1.as_bytes())
        .with(AttributeType::EXPONENT_2, key.exponent2.as_bytes())
        .with(AttributeType::COEFFICIENT, key.coefficient.as_bytes());
    parse_and_validate(KeyType::Rsa, attributes, None)
}

fn encode_ec(curve: &Curve, value: &[u8], point: &[u8]) -> der::Result<Blob> {
    let public_key = ContextSpecific {
        tag_number: EC_PUBLIC_KEY_TAG,
        tag_mode: TagMode::Explicit,
        value: BitStringRef::from_bytes(point)?,
    };
    let value = OctetStringRef::new(value)?;

    // The capacity suffices for the largest curve, so no reallocation leaves an unwiped copy of the key.
    let mut content = Zeroizing::new(Vec::with_capacity(256));
    EC_VERSION.encode_to_vec(&mut content)?;
    value.encode_to_vec(&mut content)?;
    // The public key is optional (RFC 5915 section 3). When `leniency` is enabled to imitate SoftHSM, the
    // field is omitted, so that wrapped keys have the same content as SoftHSM's.
    if !leniency::is_enabled() {
        public_key.encode_to_vec(&mut content)?;
    }

    let sequence = Zeroizing::new(AnyRef::new(Tag::Sequence, &content)?.to_der()?);
    encode_info(curve.algorithm_identifier(), &sequence)
}

fn decode_ec(info: &PrivateKeyInfoRef<'_>) -> Result<Decoded> {
    let curve = Curve::from_parameters(info.algorithm.parameters).map_err(as_invalid_key)?;
    let key = EcPrivateKey::decode(info.private_key.as_bytes()).map_err(malformed)?;

    // The ECPrivateKey may name its curve a second time, and must then agree with the algorithm identifier.
    // Curves are statics, so equal curves have the same address.
    if key.curve.is_some() && !Curve::from_parameters(key.curve).is_ok_and(|inner| std::ptr::eq(inner, curve))
    {
        return Err(invalid_key("the key specifies two different elliptic curves"));
    }

    // The round trip through `EcPrivate` pads the value to the length of the curve's order.
    let value = EcPrivate::new(curve, key.value).map_err(as_invalid_key)?.value()?;
    let attributes =
        Attributes::new().with(AttributeType::EC_PARAMS, curve.params()).with(AttributeType::VALUE, value);
    parse_and_validate(KeyType::Ec, attributes, key.point)
}

/// The fields of an ECPrivateKey (RFC 5915 section 3).
struct EcPrivateKey<'a> {
    value: &'a [u8],
    curve: Option<AnyRef<'a>>,
    point: Option<&'a [u8]>,
}

impl<'a> EcPrivateKey<'a> {
    fn decode(der: &'a [u8]) -> der::Result<Self> {
        let mut reader = SliceReader::new(der)?;
        let key = reader.sequence(Self::decode_fields)?;
        reader.finish()?;
        Ok(key)
    }

    fn decode_fields(reader: &mut SliceReader<'a>) -> der::Result<Self> {
        if u8::decode(reader)? != EC_VERSION {
            return Err(Tag::Integer.value_error().into());
        }

        let value = <&OctetStringRef>::decode(reader)?.as_bytes();
        let curve = ContextSpecific::<AnyRef<'a>>::decode_explicit(reader, EC_PARAMETERS_TAG)?;
        let public_key = reader.context_specific::<BitStringRef<'a>>(EC_PUBLIC_KEY_TAG, TagMode::Explicit)?;

        let point = public_key.map(|bits| bits.as_bytes().ok_or(Tag::BitString.value_error())).transpose()?;
        Ok(Self { value, curve: curve.map(|field| field.value), point })
    }
}

/// Encodes a key on an Edwards or Montgomery curve (RFC 8410 section 7). Like most implementations, this
/// function writes version 1 of the format, which has no field for the public key.
fn encode_rfc8410(curve: &ByteCurve, value: &[u8]) -> der::Result<Blob> {
    // The format has two nested OCTET STRINGs. This is the inner one, and `encode_info` adds the outer one.
    let private_key = Zeroizing::new(octet_string(value));
    encode_info(AlgorithmIdentifierRef { oid: curve.oid, parameters: None }, &private_key)
}

fn decode_rfc8410(info: &PrivateKeyInfoRef<'_>, curve: &ByteCurve) -> Result<Decoded> {
    check_no_parameters(info, curve.name)?;

    let value = <&OctetStringRef>::from_der(info.private_key.as_bytes()).map_err(malformed)?.as_bytes();
    let attributes = byte_curve::private_attributes(&curve.params(), value);
    // A BIT STRING that isn't a whole number of bytes becomes an empty key, which then fails to match.
    let public_key = info.public_key.map(|bits| bits.as_bytes().unwrap_or_default());
    parse_and_validate(curve.form.key_type(), attributes, public_key)
}

/// Encodes a DSA or Diffie-Hellman key, whose private key field is an INTEGER (PKCS#11 3.2 section 6.7).
fn encode_finite_field(algorithm: &GroupAlgorithm, key: &Attributes) -> der::Result<Blob> {
    let value = UintRef::new(key_number(key, AttributeType::VALUE))?;
    let value = Zeroizing::new(value.to_der()?);
    algorithm.with_identifier(key, |identifier| encode_info(identifier, &value))
}

fn decode_finite_field(info: &PrivateKeyInfoRef<'_>, algorithm: &GroupAlgorithm) -> Result<Decoded> {
    let group = algorithm
        .decode_group(info.algorithm.parameters)
        .ok_or_else(|| malformed(algorithm.invalid_group_message()))?;
    let value = UintRef::from_der(info.private_key.as_bytes()).map_err(malformed)?;

    parse_and_validate(
        algorithm.key_type,
        group.with(AttributeType::VALUE, Blob::from(value.as_bytes())),
        None,
    )
}

/// Encodes an ML-KEM or ML-DSA key.
fn encode_seeded(set: impl ParameterSet, seed: Option<&Blob>, expanded: &[u8]) -> der::Result<Blob> {
    encode_with_set(set, &seeded::encode(seed.map(Blob::as_slice), expanded)?)
}

/// Encodes a PrivateKeyInfo whose algorithm is a post-quantum parameter set.
fn encode_with_set(set: impl ParameterSet, private_key: &[u8]) -> der::Result<Blob> {
    let oid = ObjectIdentifier::new(set.oid())?;
    encode_info(AlgorithmIdentifierRef { oid, parameters: None }, private_key)
}

/// Decodes an ML-KEM or ML-DSA key.
fn decode_seeded(info: &PrivateKeyInfoRef<'_>, key_type: KeyType, set: impl ParameterSet) -> Result<Decoded> {
    check_no_parameters(info, set.name())?;
    let seeded::Parts { seed, expanded } = seeded::decode(info.private_key.as_bytes()).map_err(malformed)?;

    let mut attributes = Attributes::new().with(AttributeType::PARAMETER_SET, set.number());
    if let Some(seed) = seed {
        attributes.set(AttributeType::SEED, seed);
    }
    if let Some(expanded) = expanded {
        attributes.set(AttributeType::VALUE, expanded);
    }
    parse_and_validate(key_type, attributes, None)
}

fn decode_slh_dsa(info: &PrivateKeyInfoRef<'_>, set: strongroom_slhdsa::Set) -> Result<Decoded> {
    check_no_parameters(info, set.name())?;

    let value = Blob::from(info.private_key.as_bytes());
    parse_and_validate(KeyType::SlhDsa, parameter_set::private_attributes(set, None, value), None)
}

fn check_no_parameters(info: &PrivateKeyInfoRef<'_>, algorithm_name: &str) -> Result<()> {
    if info.algorithm.parameters.is_some() {
        return Err(invalid_key(format!("{algorithm_name} has no algorithm parameters")));
    }
    Ok(())
}

/// Parses the decoded attributes into a key, and thereby checks that its components are consistent. If the
/// encoding included a `public_key`, also checks that it belongs to the private key.
fn parse_and_validate(
    key_type: KeyType,
    attributes: Attributes,
    public_key: Option<&[u8]>,
) -> Result<Decoded> {
    let key = Key::from_attributes(ObjectClass::PrivateKey, key_type, &attributes).map_err(as_invalid_key)?;

    if let Some(public_key) = public_key
        && !matches_public_key(&key, public_key)?
    {
        return Err(invalid_key("the public key doesn't belong to the private key"));
    }
    Ok((key_type, attributes, key))
}

fn matches_public_key(key: &Key, public_key: &[u8]) -> Result<bool> {
    Ok(match key {
        Key::EcPrivate(key) => {
            // The encoded point may be compressed, so it's parsed before the comparison.
            let public_key = EcPublic::new(key.curve(), public_key, ReturnCode::WRAPPED_KEY_INVALID)?;
            public_key.public_point()? == key.public_point()?
        }
        Key::EdwardsPrivate(key) => key.public_bytes() == public_key,
        Key::MontgomeryPrivate(key) => key.public_bytes() == public_key,
        // The decoders of the other key types pass no public key.
        _ => true,
    })
}

/// Returns a `WRAPPED_KEY_INVALID` error. PKCS#11 receives PKCS#8 only as the content of a wrapped key, so
/// this is the code for invalid encodings.
fn invalid_key(message: impl Into<String>) -> Error {
    Error::new(ReturnCode::WRAPPED_KEY_INVALID, message)
}

fn as_invalid_key(error: Error) -> Error {
    Error { code: ReturnCode::WRAPPED_KEY_INVALID, ..error }
}

/// Returns the error for data that isn't valid PKCS#8. `problem` may be an error of the DER decoder. That
/// reveals no secret, because the decoder's messages contain positions and tags, but no values.
fn malformed(problem: impl std::fmt::Display) -> Error {
    invalid_key(format!("this isn't the PKCS#8 encoding of a private key: {problem}"))
}

fn unencodable(error: der::Error) -> Error {
    Error::new(ReturnCode::FUNCTION_FAILED, format!("the private key can't be encoded: {error}"))
}
