//! Verifies the signatures of CSRs and imported certificates.

use der::Encode;
use strongroom_crypto::x509::{SignatureAlgorithm, SignatureScheme as Scheme, ecdsa_numbers};
use strongroom_crypto::{Input, Key, from_public_key_info, verify};
use strongroom_model::{Hash, Mechanism, MechanismType, ObjectClass, Params};

use crate::algorithms::hash_named;
use crate::asn1::{AlgorithmIdentifier, RsassaPssParams, Signed, SubjectPublicKeyInfo};
use crate::oid;

/// Why a signature isn't accepted.
#[derive(Debug)]
pub(crate) enum Unverified {
    /// The key or the algorithm is unknown or damaged. The text continues a sentence that begins with the
    /// name of the signed object.
    Unsupported(String),
    /// Another key has signed, or the content has changed.
    Wrong,
}

/// Checks that a key has signed an object.
pub(crate) fn check(signed: &Signed<'_>, signer: &SubjectPublicKeyInfo) -> Result<(), Unverified> {
    let (scheme, mechanism) = mechanism(&signed.algorithm).ok_or_else(|| {
        Unverified::Unsupported(format!(
            "is signed with an algorithm that Strongroom doesn't accept ({}): sign it with RSA or ECDSA and \
             SHA-256, with EdDSA or with ML-DSA",
            signed.algorithm.oid
        ))
    })?;
    // This comes first, because the checks of some other keys take long.
    let key_algorithm = &signer.algorithm.oid;
    let suits_key = match scheme {
        Some(Scheme::Pkcs1) => *key_algorithm == oid::RSA,
        Some(Scheme::Pss) => [oid::RSA, oid::PSS].contains(key_algorithm),
        Some(Scheme::Ecdsa) => *key_algorithm == oid::EC,
        None => *key_algorithm == signed.algorithm.oid,
    };
    let signature = signed.signature.as_bytes().filter(|_| suits_key).ok_or(Unverified::Wrong)?;
    let (key_type, attributes) = from_public_key_info(&for_any_use(signer)).map_err(unusable)?;
    let key = Key::from_attributes(ObjectClass::PublicKey, key_type, &attributes).map_err(unusable)?;
    let signature = match &key {
        Key::EcPublic(key) => ecdsa_numbers(signature, key.curve().bits).ok_or(Unverified::Wrong)?.to_vec(),
        _ => signature.to_vec(),
    };
    let content = signed.content.to_der().map_err(|_| Unverified::Wrong)?;
    verify(&key, &mechanism, Input::Message(&content), &signature).map_err(|_| Unverified::Wrong)
}

/// Encodes a key. An RSA key that is only for PSS (RFC 4055 section 1.2) becomes an ordinary one.
fn for_any_use(key: &SubjectPublicKeyInfo) -> Vec<u8> {
    let encoded = if key.algorithm.oid == oid::PSS {
        SubjectPublicKeyInfo {
            algorithm: AlgorithmIdentifier { oid: oid::RSA, parameters: None },
            key: key.key.clone(),
        }
        .to_der()
    } else {
        key.to_der()
    };
    encoded.unwrap_or_default()
}

/// Returns the mechanism of an algorithm, and its scheme if it signs a digest. AWS documents no minimum
/// strength for CSRs and imported chains, so those can have SHA-1.
fn mechanism(algorithm: &AlgorithmIdentifier) -> Option<(Option<Scheme>, Mechanism)> {
    if algorithm.oid == oid::PSS {
        return Some((Some(Scheme::Pss), pss(&algorithm.parameters.as_ref()?.decode_as().ok()?)?));
    }
    if !algorithm.is_plain() {
        return None;
    }
    if let Some(known) = SignatureAlgorithm::with_oid(&algorithm.oid.0) {
        return Some((Some(known.scheme), Mechanism::plain(known.mechanism)));
    }
    // 1.3.101.N (RFC 8410), and 2.16.840.1.101.3.4.3.N (RFC 9881, RFC 9909).
    let kind = match *algorithm.oid.0 {
        [0x2b, 101, 112 | 113] => MechanismType::EDDSA,
        [0x60, 0x86, 0x48, 1, 101, 3, 4, 3, 17..=19] => MechanismType::ML_DSA,
        [0x60, 0x86, 0x48, 1, 101, 3, 4, 3, 20..=31] => MechanismType::SLH_DSA,
        _ => return None,
    };
    Some((None, Mechanism::plain(kind)))
}

/// The defaults are those of RFC 4055 section 3.1.
fn pss(parameters: &RsassaPssParams) -> Option<Mechanism> {
    let hash = parameters.hash.as_ref().map_or(Some(Hash::Sha1), |hash| hash_named(&hash.oid))?;
    let mgf = match &parameters.mask {
        None => Hash::Sha1,
        Some(mask) if mask.oid == oid::MGF1 => {
            hash_named(&mask.parameters.as_ref()?.decode_as::<AlgorithmIdentifier>().ok()?.oid)?
        }
        Some(_) => return None,
    };
    let kind = SignatureAlgorithm::of(Scheme::Pss, hash)?.mechanism;
    let params = Params::Pss { hash, mgf, salt: parameters.salt.unwrap_or(20) };
    parameters.trailer.is_none_or(|trailer| trailer == 1).then_some(Mechanism { kind, params })
}

fn unusable(error: strongroom_model::Error) -> Unverified {
    Unverified::Unsupported(format!(
        "is signed by a key that Strongroom can't use ({}): use an RSA, EC, EdDSA or ML-DSA key",
        error.message
    ))
}
