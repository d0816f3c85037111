//! The signatures of TLS certificates: choosing the algorithm for a key, verifying with the accepted
//! algorithms, and converting ECDSA signatures between the formats of X.509 and PKCS#11.

use strongroom_model::{Blob, Error, Hash, KeyType, Mechanism, ObjectClass, Params, Result, ReturnCode, hex};
use x509_cert::der::asn1::{AnyRef, BitString, ObjectIdentifier, UintRef};
use x509_cert::der::{self, Decode, Encode, Reader, SliceReader, Tag};
use x509_cert::spki::{AlgorithmIdentifierOwned, SubjectPublicKeyInfoOwned};

use super::{SignatureAlgorithm, SignatureScheme};
use crate::operations::one_shot::{Input, verify};
use crate::{Key, from_public_key_info};

/// The hashes that a TLS certificate may be signed with. The number is the last arc of the hash's object
/// identifier, 2.16.840.1.101.3.4.2.x.
const STRONG_HASHES: [(Hash, u8); 3] = [(Hash::Sha256, 1), (Hash::Sha384, 2), (Hash::Sha512, 3)];

/// Common algorithms that have no [`SignatureAlgorithm`], with the description that error messages use for
/// each. The descriptions start with OpenSSL's name of the algorithm.
const UNSUPPORTED_ALGORITHMS: [(ObjectIdentifier, &str); 3] = [
    (ObjectIdentifier::new_unwrap("1.2.840.113549.1.1.4"), "md5WithRSAEncryption, which is too weak"),
    (ObjectIdentifier::new_unwrap("1.3.101.112"), "ED25519"),
    (ObjectIdentifier::new_unwrap("1.3.101.113"), "ED448"),
];

/// Returns the algorithm identifier and the mechanism with which a private key signs certificates.
pub(super) fn signing_algorithm(key: &Key) -> Result<(AlgorithmIdentifierOwned, Mechanism)> {
    // The parameters are NULL for RSA, and absent for ECDSA (RFC 4055 section 5, RFC 5758 section 3.2).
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

    let algorithm = SignatureAlgorithm::find(scheme, Hash::Sha256).expect("each scheme has SHA-256");
    Ok((AlgorithmIdentifierOwned { oid: algorithm.oid, parameters }, Mechanism::plain(algorithm.mechanism)))
}

/// Returns whether a certificate's signature is valid, for a TLS library that has already parsed the
/// certificates.
///
/// `key_algorithm` and `algorithm` are each the content of an AlgorithmIdentifier, without tag and length.
/// `key` is the signer's subjectPublicKey, and `message` is the signed part of the certificate.
pub fn is_valid_signature(
    key_algorithm: &[u8],
    key: &[u8],
    algorithm: &[u8],
    message: &[u8],
    signature: &[u8],
) -> bool {
    let Ok(signer) = encode_public_key_info(key_algorithm, key) else { return false };
    let Ok(algorithm) = decode_identifier(algorithm) else { return false };
    verify_for_tls(&signer, &algorithm, message, signature).is_ok()
}

fn encode_public_key_info(algorithm: &[u8], key: &[u8]) -> der::Result<Vec<u8>> {
    let subject_public_key = BitString::from_bytes(key)?;
    SubjectPublicKeyInfoOwned { algorithm: decode_identifier(algorithm)?, subject_public_key }.to_der()
}

/// Decodes an AlgorithmIdentifier from its content, without tag and length.
fn decode_identifier(content: &[u8]) -> der::Result<AlgorithmIdentifierOwned> {
    AnyRef::new(Tag::Sequence, content)?.decode_as()
}

/// Verifies a signature with the public key in `signer`, which is a DER SubjectPublicKeyInfo. Accepts only
/// the algorithms that are strong enough for TLS.
///
/// # Errors
/// `MECHANISM_INVALID` for a weak or unknown algorithm, `SIGNATURE_INVALID`, and the errors of
/// [`from_public_key_info`].
pub(super) fn verify_for_tls(
    signer: &[u8],
    algorithm: &AlgorithmIdentifierOwned,
    message: &[u8],
    signature: &[u8],
) -> Result<()> {
    let (scheme, mechanism) = verification_mechanism(algorithm)?;
    let (key_type, attributes) = from_public_key_info(signer)?;
    let expected_type = if scheme == SignatureScheme::Ecdsa { KeyType::Ec } else { KeyType::Rsa };
    if key_type != expected_type {
        return Err(invalid_signature());
    }

    let key = Key::from_attributes(ObjectClass::PublicKey, key_type, &attributes)?;
    // X.509 encodes an ECDSA signature in DER, but `verify` takes r and s concatenated.
    let raw_ecdsa;
    let signature = match &key {
        Key::EcPublic(key) => {
            raw_ecdsa = ecdsa_der_to_raw(signature, key.curve().bits).ok_or_else(invalid_signature)?;
            raw_ecdsa.as_slice()
        }
        _ => signature,
    };

    verify(&key, &mechanism, Input::Message(message), signature).map_err(|_| invalid_signature())
}

fn invalid_signature() -> Error {
    Error::new(ReturnCode::SIGNATURE_INVALID, "has a signature that doesn't verify")
}

/// Returns the scheme of a signature algorithm, and the mechanism that verifies its signatures. Fails unless
/// the algorithm is acceptable for TLS.
fn verification_mechanism(identifier: &AlgorithmIdentifierOwned) -> Result<(SignatureScheme, Mechanism)> {
    let Some(algorithm) = SignatureAlgorithm::with_oid(identifier.oid.as_bytes()) else {
        return Err(match UNSUPPORTED_ALGORITHMS.iter().find(|(oid, _)| *oid == identifier.oid) {
            Some((_, description)) => unsupported_algorithm(description),
            None => unsupported_algorithm(&format!("the algorithm {}", identifier.oid)),
        });
    };
    let parameters = identifier.parameters.as_ref();

    if algorithm.scheme == SignatureScheme::Pss {
        return match parameters.and_then(|parameters| pss_mechanism(parameters.value())) {
            Some(mechanism) => Ok((algorithm.scheme, mechanism)),
            None => Err(unsupported_algorithm("rsassaPss, but not with `-sigopt rsa_pss_saltlen:digest`")),
        };
    }

    if STRONG_HASHES.iter().all(|(hash, _)| *hash != algorithm.hash) {
        return Err(unsupported_algorithm(&format!("{}, which is too weak", algorithm.name)));
    }
    if parameters.is_some_and(|parameters| AnyRef::from(parameters) != AnyRef::NULL) {
        return Err(Error::new(ReturnCode::MECHANISM_INVALID, "has a signature with invalid parameters"));
    }
    Ok((algorithm.scheme, Mechanism::plain(algorithm.mechanism)))
}

fn unsupported_algorithm(name: &str) -> Error {
    Error::new(
        ReturnCode::MECHANISM_INVALID,
        format!(
            "is signed with {name}: sign it with RSA or ECDSA and SHA-256, SHA-384 or SHA-512 (openssl's -sha256)"
        ),
    )
}

/// Returns the mechanism for the content of RSASSA-PSS-params, or `None` if the parameters aren't acceptable.
///
/// TLS clients accept only three exact encodings (CA/Browser Forum, Baseline Requirements, section
/// 7.1.3.2.1), so the parameters are compared with those instead of being parsed. Each encoding uses one hash
/// for both the message and MGF1, and a salt of that hash's length.
fn pss_mechanism(parameters: &[u8]) -> Option<Mechanism> {
    for (hash, last_arc) in STRONG_HASHES {
        // The strings are DER in hex. `hash_id` is the hash's AlgorithmIdentifier. `encoded` has three
        // fields: a0 is the hash, a1 is MGF1 with the same hash, and a2 is the length of the salt.
        let hash_id = format!("300d06096086480165030402{last_arc:02x}0500");
        let salt = hash.len() as u32;
        let encoded = format!("a00f{hash_id}a11c301a06092a864886f70d010108{hash_id}a2030201{salt:02x}");

        if hex(parameters) == encoded {
            let kind = SignatureAlgorithm::find(SignatureScheme::Pss, hash)?.mechanism;
            return Some(Mechanism { kind, params: Params::Pss { hash, mgf: hash, salt } });
        }
    }
    None
}

/// Converts a DER ECDSA-Sig-Value (RFC 3279 section 2.2.3) to the format of [`crate::verify`]: r followed by
/// s, each padded to the length of the curve's order. `bits` is the size of that order.
///
/// Returns `None` if the signature is malformed, or if r or s is too long.
pub fn ecdsa_der_to_raw(der: &[u8], bits: u32) -> Option<Blob> {
    let (r, s) = decode_ecdsa(der).ok()?;

    let len = bits.div_ceil(8) as usize;
    let mut raw = Blob::zeroed(2 * len);
    let (raw_r, raw_s) = raw.split_at_mut(len);
    for (number, padded) in [(r, raw_r), (s, raw_s)] {
        let start = len.checked_sub(number.as_bytes().len())?;
        padded[start..].copy_from_slice(number.as_bytes());
    }
    Some(raw)
}

/// Converts an ECDSA signature from the format of [`crate::sign`] to a DER ECDSA-Sig-Value. This function is
/// the inverse of [`ecdsa_der_to_raw`].
pub fn ecdsa_raw_to_der(raw: &[u8]) -> Option<Vec<u8>> {
    encode_ecdsa(raw).ok()
}

/// Decodes r and s from a DER ECDSA-Sig-Value.
fn decode_ecdsa(der: &[u8]) -> der::Result<(UintRef<'_>, UintRef<'_>)> {
    let mut reader = SliceReader::new(der)?;
    let numbers = reader
        .sequence(|reader| -> der::Result<_> { Ok((UintRef::decode(reader)?, UintRef::decode(reader)?)) })?;
    reader.finish()?;
    Ok(numbers)
}

/// Encodes the concatenation of r and s as a DER ECDSA-Sig-Value.
pub(super) fn encode_ecdsa(raw: &[u8]) -> der::Result<Vec<u8>> {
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
                let der = ecdsa_raw_to_der(&signature).unwrap();
                assert_eq!(ecdsa_der_to_raw(&der, bits).unwrap().as_slice(), signature, "{bits} {first}");
                for cut in 0..der.len() {
                    assert_eq!(ecdsa_der_to_raw(&der[..cut], bits), None);
                }
                assert_eq!(ecdsa_der_to_raw(&[&der[..], &[0]].concat(), bits), None);
            }
        }
    }

    #[test]
    fn other_forms_of_a_number_are_no_ecdsa_signatures() {
        assert!(ecdsa_der_to_raw(&[0x30, 6, 2, 1, 1, 2, 1, 1], 256).is_some());
        for der in
            [&[0x30, 7, 2, 2, 0, 1, 2, 1, 1][..], &[0x30, 6, 2, 1, 0x81, 2, 1, 1], &[0x30, 5, 2, 0, 2, 1, 1]]
        {
            assert_eq!(ecdsa_der_to_raw(der, 256), None, "{der:?}");
        }
    }
}
