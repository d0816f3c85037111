//! Detects which kind of object a DER-encoded key or certificate file contains.

use ::rsa::pkcs1;
use p256::pkcs8::der::asn1::AnyRef;
use p256::pkcs8::der::{self, Decode, Reader, SliceReader, Tag, Tagged};
use p256::pkcs8::spki::AlgorithmIdentifierRef;
use strongroom_model::Blob;

use super::{pkcs8, spki};

/// The kind of a DER encoding, as far as its outermost tags show. The content isn't validated.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Encoded {
    /// A private key, as a PKCS#8 PrivateKeyInfo.
    PrivateKey(Blob),
    /// An EncryptedPrivateKeyInfo (RFC 5958).
    EncryptedPrivateKey,
    /// A public key, as a SubjectPublicKeyInfo.
    PublicKey(Blob),
    /// A certificate or a certificate request. The two can't be distinguished by their outermost tags.
    Signed,
    /// A PKCS#12 file, which contains keys and certificates.
    Pkcs12,
    /// A PKCS#7 file, which contains certificates.
    Pkcs7,
    /// Any other DER encoding, or data that isn't DER.
    Other,
}

impl Encoded {
    /// Detects the kind of an encoding. Keys in the older formats of PKCS#1 and SEC 1 (RFC 5915), which
    /// OpenSSL still writes, are converted to PKCS#8 or SubjectPublicKeyInfo.
    pub fn detect(der: &[u8]) -> Self {
        Self::decode(der).unwrap_or(Self::Other)
    }

    fn decode(der: &[u8]) -> der::Result<Self> {
        let fields = sequence_fields(der)?;
        let tags: Vec<Tag> = fields.iter().map(Tagged::tag).collect();

        // The order of the arms matters, because the pattern for PKCS#12 would also match a PKCS#8 key.
        Ok(match tags[..] {
            [Tag::Integer, Tag::Sequence, Tag::OctetString, ..] => Self::PrivateKey(Blob::from(der)),
            // An ECPrivateKey of SEC 1 has a version, the private value, and optional fields.
            [Tag::Integer, Tag::OctetString, ..] => convert_sec1(der, &fields[2..])?,
            // An RSAPublicKey of PKCS#1 has the modulus and the exponent.
            [Tag::Integer, Tag::Integer] => {
                Self::PublicKey(spki::encode_info(pkcs1::ALGORITHM_ID, der)?.into())
            }
            // An RSAPrivateKey of PKCS#1 has a version and eight numbers. The exact count excludes a DSA key,
            // which has a version and five numbers.
            _ if tags == [Tag::Integer; 9] => Self::PrivateKey(pkcs8::encode_info(pkcs1::ALGORITHM_ID, der)?),
            [Tag::Sequence, Tag::OctetString] => Self::EncryptedPrivateKey,
            [Tag::Sequence, Tag::BitString] => Self::PublicKey(Blob::from(der)),
            [Tag::Sequence, Tag::Sequence, Tag::BitString] => Self::Signed,
            [Tag::Integer, Tag::Sequence, ..] => Self::Pkcs12,
            [Tag::ObjectIdentifier, _] => Self::Pkcs7,
            _ => Self::Other,
        })
    }
}

/// Splits a DER SEQUENCE into its fields.
fn sequence_fields(der: &[u8]) -> der::Result<Vec<AnyRef<'_>>> {
    let mut reader = SliceReader::new(der)?;
    let fields = reader.sequence(|reader| -> der::Result<Vec<AnyRef<'_>>> {
        let mut fields = Vec::new();
        while !reader.is_finished() {
            fields.push(AnyRef::decode(reader)?);
        }
        Ok(fields)
    })?;

    reader.finish()?;
    Ok(fields)
}

/// Converts an ECPrivateKey to PKCS#8. The curve is an optional field, but a key without its curve is
/// unusable, so such a key counts as [`Encoded::Other`].
fn convert_sec1(der: &[u8], optional_fields: &[AnyRef<'_>]) -> der::Result<Encoded> {
    let curve = optional_fields
        .iter()
        .find(|field| matches!(field.tag(), Tag::ContextSpecific { number: pkcs8::EC_PARAMETERS_TAG, .. }));
    let Some(curve) = curve else { return Ok(Encoded::Other) };

    let parameters = Some(AnyRef::from_der(curve.value())?);
    let algorithm = AlgorithmIdentifierRef { oid: p256::elliptic_curve::ALGORITHM_OID, parameters };
    Ok(Encoded::PrivateKey(pkcs8::encode_info(algorithm, der)?))
}

#[cfg(test)]
mod tests {
    use p256::pkcs8::PrivateKeyInfoRef;
    use p256::pkcs8::spki::SubjectPublicKeyInfoRef;
    use strongroom_model::{AttributeType, Attributes, KeyType, Mechanism, MechanismType};

    use super::*;
    use crate::{from_pkcs8, from_public_key_info, generate_pair, to_pkcs8};

    /// Returns the encoding inside a PKCS#8 encoding, which is the older format.
    fn inner(info: &[u8]) -> Vec<u8> {
        PrivateKeyInfoRef::from_der(info).unwrap().private_key.as_bytes().to_vec()
    }

    #[test]
    fn older_formats_become_pkcs8() {
        let template = Attributes::new().with(AttributeType::MODULUS_BITS, 2048);
        let rsa = generate_pair(&Mechanism::plain(MechanismType::RSA_PKCS_KEY_PAIR_GEN), &template).unwrap();
        let info = to_pkcs8(&rsa.key).unwrap();
        assert_eq!(Encoded::detect(&info), Encoded::PrivateKey(info.clone()));
        assert_eq!(Encoded::detect(&inner(&info)), Encoded::PrivateKey(info.clone()));

        let public = rsa.public_key.public_key_info().unwrap();
        let bits = SubjectPublicKeyInfoRef::from_der(&public).unwrap().subject_public_key;
        assert_eq!(Encoded::detect(bits.raw_bytes()), Encoded::PublicKey(Blob::from(&public[..])));
        assert_eq!(from_public_key_info(&public).unwrap().0, KeyType::Rsa);
    }

    #[test]
    fn a_key_of_sec_1_needs_its_curve() {
        const P256: [u8; 10] = [6, 8, 42, 134, 72, 206, 61, 3, 1, 7];
        let template = Attributes::new().with(AttributeType::EC_PARAMS, &P256[..]);
        let pair = generate_pair(&Mechanism::plain(MechanismType::EC_KEY_PAIR_GEN), &template).unwrap();
        let key = inner(&to_pkcs8(&pair.key).unwrap());
        assert_eq!(Encoded::detect(&key), Encoded::Other);
        // OpenSSL puts the curve between the value and the public point.
        let (start, point) = key[2..].split_at(3 + 34);
        let content = [start, &[0xa0, 10], &P256, point].concat();
        let whole = [&[0x30, u8::try_from(content.len()).unwrap()][..], &content].concat();
        let Encoded::PrivateKey(info) = Encoded::detect(&whole) else { panic!("no private key") };
        let (key_type, attributes) = from_pkcs8(&info).unwrap();
        assert_eq!((key_type, attributes.bytes(AttributeType::EC_PARAMS)), (KeyType::Ec, Some(&P256[..])));
    }

    #[test]
    fn other_encodings_are_recognised() {
        let sequence = |parts: &[&[u8]]| {
            let content = parts.concat();
            [&[0x30, u8::try_from(content.len()).unwrap()][..], &content].concat()
        };
        let (oid, empty, octets, bits) = ([6, 1, 42], [0x30, 0], [4, 1, 0], [3, 1, 0]);
        for (parts, expected) in [
            (&[&empty[..], &octets][..], Encoded::EncryptedPrivateKey),
            (&[&empty, &empty, &bits], Encoded::Signed),
            (&[&[2, 1, 3], &empty, &empty], Encoded::Pkcs12),
            (&[&oid, &[0xa0, 0]], Encoded::Pkcs7),
            (&[&oid], Encoded::Other),
        ] {
            assert_eq!(Encoded::detect(&sequence(parts)), expected);
        }
        assert_eq!(Encoded::detect(b"text"), Encoded::Other);
    }
}
