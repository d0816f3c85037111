//! Recognises the DER encodings that files of keys and certificates have.

use ::rsa::pkcs1;
use p256::pkcs8::PrivateKeyInfoRef;
use p256::pkcs8::der::asn1::{AnyRef, BitStringRef, OctetStringRef};
use p256::pkcs8::der::{self, Decode, Encode, Reader, SliceReader, Tag, TagNumber, Tagged};
use p256::pkcs8::spki::{AlgorithmIdentifierRef, SubjectPublicKeyInfoRef};
use strongroom_model::Blob;

/// The content of a DER encoding, by its outermost tags. Nothing inside it is checked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Encoded {
    /// A private key, in PKCS#8.
    PrivateKey(Blob),
    /// An encrypted private key (RFC 5958).
    EncryptedPrivateKey,
    /// A public key, as SubjectPublicKeyInfo.
    PublicKey(Blob),
    /// A certificate or a certificate request, which have the same outermost tags.
    Signed,
    /// A PKCS#12 file, with keys and certificates.
    Pkcs12,
    /// A PKCS#7 file, with certificates.
    Pkcs7,
    /// Something else, or no DER.
    Other,
}

impl Encoded {
    /// Recognises an encoding. Converts keys from the formats of PKCS#1 and SEC 1 (RFC 5915), which OpenSSL still writes.
    pub fn of(der: &[u8]) -> Self {
        Self::read(der).unwrap_or(Self::Other)
    }

    fn read(der: &[u8]) -> der::Result<Self> {
        let mut reader = SliceReader::new(der)?;
        let parts = reader.sequence(|reader| -> der::Result<Vec<AnyRef<'_>>> {
            let mut parts = Vec::new();
            while !reader.is_finished() {
                parts.push(AnyRef::decode(reader)?);
            }
            Ok(parts)
        })?;
        reader.finish()?;
        let tags: Vec<Tag> = parts.iter().map(Tagged::tag).collect();
        Ok(match tags[..] {
            [Tag::Integer, Tag::Sequence, Tag::OctetString, ..] => Self::PrivateKey(Blob::from(der)),
            [Tag::Integer, Tag::OctetString, ..] => sec1(der, &parts[2..])?,
            [Tag::Integer, Tag::Integer] => Self::PublicKey(rsa_public(der)?),
            // A version and eight numbers. DSA has five.
            _ if tags == [Tag::Integer; 9] => Self::PrivateKey(private(pkcs1::ALGORITHM_ID, der)?),
            [Tag::Sequence, Tag::OctetString] => Self::EncryptedPrivateKey,
            [Tag::Sequence, Tag::BitString] => Self::PublicKey(Blob::from(der)),
            [Tag::Sequence, Tag::Sequence, Tag::BitString] => Self::Signed,
            [Tag::Integer, Tag::Sequence, ..] => Self::Pkcs12,
            [Tag::ObjectIdentifier, _] => Self::Pkcs7,
            _ => Self::Other,
        })
    }
}

/// Converts an ECPrivateKey. Its curve is optional, but without one the key can't be used.
fn sec1(der: &[u8], optional: &[AnyRef<'_>]) -> der::Result<Encoded> {
    let is_curve =
        |part: &&AnyRef<'_>| matches!(part.tag(), Tag::ContextSpecific { number: TagNumber(0), .. });
    let Some(curve) = optional.iter().find(is_curve) else { return Ok(Encoded::Other) };
    let parameters = Some(AnyRef::from_der(curve.value())?);
    let algorithm = AlgorithmIdentifierRef { oid: p256::elliptic_curve::ALGORITHM_OID, parameters };
    Ok(Encoded::PrivateKey(private(algorithm, der)?))
}

fn private(algorithm: AlgorithmIdentifierRef<'_>, key: &[u8]) -> der::Result<Blob> {
    Ok(PrivateKeyInfoRef::new(algorithm, OctetStringRef::new(key)?).to_der()?.into())
}

fn rsa_public(key: &[u8]) -> der::Result<Blob> {
    let subject_public_key = BitStringRef::from_bytes(key)?;
    Ok(SubjectPublicKeyInfoRef { algorithm: pkcs1::ALGORITHM_ID, subject_public_key }.to_der()?.into())
}

#[cfg(test)]
mod tests {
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
        assert_eq!(Encoded::of(&info), Encoded::PrivateKey(info.clone()));
        assert_eq!(Encoded::of(&inner(&info)), Encoded::PrivateKey(info.clone()));

        let public = rsa.public_key.public_key_info().unwrap();
        let bits = SubjectPublicKeyInfoRef::from_der(&public).unwrap().subject_public_key;
        assert_eq!(Encoded::of(bits.raw_bytes()), Encoded::PublicKey(Blob::from(&public[..])));
        assert_eq!(from_public_key_info(&public).unwrap().0, KeyType::Rsa);
    }

    #[test]
    fn a_key_of_sec_1_needs_its_curve() {
        const P256: [u8; 10] = [6, 8, 42, 134, 72, 206, 61, 3, 1, 7];
        let template = Attributes::new().with(AttributeType::EC_PARAMS, &P256[..]);
        let pair = generate_pair(&Mechanism::plain(MechanismType::EC_KEY_PAIR_GEN), &template).unwrap();
        let key = inner(&to_pkcs8(&pair.key).unwrap());
        assert_eq!(Encoded::of(&key), Encoded::Other);
        // OpenSSL puts the curve between the value and the public point.
        let (start, point) = key[2..].split_at(3 + 34);
        let content = [start, &[0xa0, 10], &P256, point].concat();
        let whole = [&[0x30, u8::try_from(content.len()).unwrap()][..], &content].concat();
        let Encoded::PrivateKey(info) = Encoded::of(&whole) else { panic!("no private key") };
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
            assert_eq!(Encoded::of(&sequence(parts)), expected);
        }
        assert_eq!(Encoded::of(b"text"), Encoded::Other);
    }
}
