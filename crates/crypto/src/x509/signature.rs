//! Creates and verifies the signatures of certificates for TLS.

use strongroom_model::{Blob, Error, Hash, KeyType, Mechanism, ObjectClass, Params, Result, ReturnCode, hex};
use x509_cert::der::asn1::{AnyRef, BitString, ObjectIdentifier, UintRef};
use x509_cert::der::{Decode, Encode, Reader, SliceReader, Tag};
use x509_cert::spki::{AlgorithmIdentifierOwned, SubjectPublicKeyInfoOwned};

use super::{SignatureAlgorithm, SignatureScheme};
use crate::operations::one_shot::{Input, verify};
use crate::{Key, from_public_key_info};

/// The hashes that TLS accepts, each with the last arc of its object identifier.
const STRONG_HASHES: [(Hash, u8); 3] = [(Hash::Sha256, 1), (Hash::Sha384, 2), (Hash::Sha512, 3)];

/// OpenSSL's names of algorithms that have no [`SignatureAlgorithm`].
const OTHERS: [(ObjectIdentifier, &str); 3] = [
    (ObjectIdentifier::new_unwrap("1.2.840.113549.1.1.4"), "md5WithRSAEncryption, which is too weak"),
    (ObjectIdentifier::new_unwrap("1.3.101.112"), "ED25519"),
    (ObjectIdentifier::new_unwrap("1.3.101.113"), "ED448"),
];

/// Returns the algorithm that a key signs certificates with.
pub(super) fn algorithm_of(key: &Key) -> Result<(AlgorithmIdentifierOwned, Mechanism)> {
    // RSA has NULL for parameters, ECDSA has none (RFC 4055 section 5, RFC 5758 section 3.2).
    let (scheme, parameters) = match key {
        Key::RsaPrivate(_) => (SignatureScheme::Pkcs1, Some(AnyRef::NULL.into())),
        Key::EcPrivate(_) => (SignatureScheme::Ecdsa, None),
        _ => {
            return Err(Error::new(
                ReturnCode::KEY_TYPE_INCONSISTENT,
                "only RSA and EC keys can sign certificates",
            ));
        }
    };

    let algorithm = SignatureAlgorithm::of(scheme, Hash::Sha256).expect("each scheme has SHA-256");
    Ok((AlgorithmIdentifierOwned { oid: algorithm.oid, parameters }, Mechanism::plain(algorithm.mechanism)))
}

/// Returns whether a certificate's signature is valid, for a TLS library that has parsed the certificates.
/// Both algorithms are the content of an AlgorithmIdentifier, without tag and length. `key` is the signer's
/// subjectPublicKey.
pub fn is_valid_signature(
    key_algorithm: &[u8],
    key: &[u8],
    algorithm: &[u8],
    message: &[u8],
    signature: &[u8],
) -> bool {
    let Ok(signer) = public_key_info(key_algorithm, key) else { return false };
    identifier(algorithm).is_ok_and(|algorithm| check(&signer, &algorithm, message, signature).is_ok())
}

fn public_key_info(algorithm: &[u8], key: &[u8]) -> x509_cert::der::Result<Vec<u8>> {
    let subject_public_key = BitString::from_bytes(key)?;
    SubjectPublicKeyInfoOwned { algorithm: identifier(algorithm)?, subject_public_key }.to_der()
}

fn identifier(content: &[u8]) -> x509_cert::der::Result<AlgorithmIdentifierOwned> {
    AnyRef::new(Tag::Sequence, content)?.decode_as()
}

/// Verifies a signature with the key of a SubjectPublicKeyInfo.
///
/// # Errors
/// `MECHANISM_INVALID` for a weak or unknown algorithm, `SIGNATURE_INVALID`, and those of the key.
pub(super) fn check(
    signer: &[u8],
    algorithm: &AlgorithmIdentifierOwned,
    message: &[u8],
    signature: &[u8],
) -> Result<()> {
    let (scheme, mechanism) = mechanism_of(algorithm)?;
    let (key_type, attributes) = from_public_key_info(signer)?;
    let wrong = || Error::new(ReturnCode::SIGNATURE_INVALID, "has a signature that doesn't verify");
    let wanted = if scheme == SignatureScheme::Ecdsa { KeyType::Ec } else { KeyType::Rsa };
    if key_type != wanted {
        return Err(wrong());
    }

    let key = Key::from_attributes(ObjectClass::PublicKey, key_type, &attributes)?;
    let raw;
    let signature = match &key {
        Key::EcPublic(key) => {
            raw = ecdsa_numbers(signature, key.curve().bits).ok_or_else(wrong)?;
            raw.as_slice()
        }
        _ => signature,
    };
    verify(&key, &mechanism, Input::Message(message), signature).map_err(|_| wrong())
}

/// Returns the scheme of an algorithm that TLS accepts, and the mechanism that verifies its signatures.
fn mechanism_of(identifier: &AlgorithmIdentifierOwned) -> Result<(SignatureScheme, Mechanism)> {
    let Some(algorithm) = SignatureAlgorithm::with_oid(identifier.oid.as_bytes()) else {
        return Err(match OTHERS.iter().find(|(oid, _)| *oid == identifier.oid) {
            Some((_, name)) => unaccepted(name),
            None => unaccepted(&format!("the algorithm {}", identifier.oid)),
        });
    };
    let parameters = identifier.parameters.as_ref();

    if algorithm.scheme == SignatureScheme::Pss {
        return match parameters.and_then(|parameters| pss(parameters.value())) {
            Some(mechanism) => Ok((algorithm.scheme, mechanism)),
            None => Err(unaccepted("rsassaPss, but not with `-sigopt rsa_pss_saltlen:digest`")),
        };
    }

    if STRONG_HASHES.iter().all(|(hash, _)| *hash != algorithm.hash) {
        return Err(unaccepted(&format!("{}, which is too weak", algorithm.name)));
    }
    if parameters.is_some_and(|parameters| AnyRef::from(parameters) != AnyRef::NULL) {
        return Err(Error::new(ReturnCode::MECHANISM_INVALID, "has a signature with invalid parameters"));
    }
    Ok((algorithm.scheme, Mechanism::plain(algorithm.mechanism)))
}

fn unaccepted(name: &str) -> Error {
    Error::new(
        ReturnCode::MECHANISM_INVALID,
        format!(
            "is signed with {name}: sign it with RSA or ECDSA and SHA-256, SHA-384 or SHA-512 (openssl's -sha256)"
        ),
    )
}

/// Recognizes the three encodings of RSASSA-PSS-params that clients of TLS accept (CA/Browser Forum, Baseline
/// Requirements, section 7.1.3.2.1): one hash throughout, and a salt of its length.
fn pss(parameters: &[u8]) -> Option<Mechanism> {
    for (hash, last_arc) in STRONG_HASHES {
        let identifier = format!("300d06096086480165030402{last_arc:02x}0500");
        let salt = hash.len() as u32;
        let encoded = format!("a00f{identifier}a11c301a06092a864886f70d010108{identifier}a2030201{salt:02x}");

        if hex(parameters) == encoded {
            let kind = SignatureAlgorithm::of(SignatureScheme::Pss, hash)?.mechanism;
            return Some(Mechanism { kind, params: Params::Pss { hash, mgf: hash, salt } });
        }
    }
    None
}

/// Converts an ECDSA-Sig-Value (RFC 3279 section 2.2.3) to the format of [`crate::verify`]: both numbers as long as the order.
/// Returns `None` for anything else.
pub fn ecdsa_numbers(der: &[u8], bits: u32) -> Option<Blob> {
    let len = bits.div_ceil(8) as usize;
    let mut raw = Blob::zeroed(2 * len);
    let mut reader = SliceReader::new(der).ok()?;
    let (r, s) = reader
        .sequence(|reader| -> x509_cert::der::Result<_> {
            Ok((UintRef::decode(reader)?, UintRef::decode(reader)?))
        })
        .ok()?;
    reader.finish().ok()?;
    for (number, end) in [(r, len), (s, 2 * len)] {
        let bytes = number.as_bytes();
        raw[end.checked_sub(bytes.len()).filter(|start| *start >= end - len)?..end].copy_from_slice(bytes);
    }
    Some(raw)
}

/// Converts the result of signing with ECDSA to an ECDSA-Sig-Value, as [`ecdsa_numbers`] reads it.
pub fn ecdsa_der(raw: &[u8]) -> Option<Vec<u8>> {
    to_der(raw).ok()
}

/// Converts a raw ECDSA signature to the format of certificates.
pub(super) fn to_der(raw: &[u8]) -> x509_cert::der::Result<Vec<u8>> {
    let (r, s) = raw.split_at(raw.len() / 2);
    let mut content = UintRef::new(r)?.to_der()?;
    content.extend(UintRef::new(s)?.to_der()?);
    AnyRef::new(Tag::Sequence, &content)?.to_der()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ecdsa_signatures_convert_both_ways() {
        for (bits, len) in [(256, 32), (384, 48), (521, 66)] {
            for first in [0, 1, 0x7f, 0x80, 0xff] {
                let mut signature = vec![0x55; 2 * len];
                signature[0] = first;
                signature[len] = 0xff;
                let der = ecdsa_der(&signature).unwrap();
                assert_eq!(ecdsa_numbers(&der, bits).unwrap().as_slice(), signature, "{bits} {first}");
                for cut in 0..der.len() {
                    assert_eq!(ecdsa_numbers(&der[..cut], bits), None);
                }
                assert_eq!(ecdsa_numbers(&[&der[..], &[0]].concat(), bits), None);
            }
        }
    }

    #[test]
    fn other_forms_of_a_number_are_no_ecdsa_signatures() {
        assert!(ecdsa_numbers(&[0x30, 6, 2, 1, 1, 2, 1, 1], 256).is_some());
        for der in
            [&[0x30, 7, 2, 2, 0, 1, 2, 1, 1][..], &[0x30, 6, 2, 1, 0x81, 2, 1, 1], &[0x30, 5, 2, 0, 2, 1, 1]]
        {
            assert_eq!(ecdsa_numbers(der, 256), None, "{der:?}");
        }
    }
}
