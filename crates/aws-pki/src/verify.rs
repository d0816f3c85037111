//! Verifies the signatures of CSRs and imported certificates.

use der::Encode;
use strongroom_crypto::x509::{SignatureAlgorithm, SignatureScheme as Scheme, ecdsa_der_to_raw};
use strongroom_crypto::{Input, Key, from_public_key_info, verify};
use strongroom_model::{Hash, Mechanism, MechanismType, ObjectClass, Params};
use thiserror::Error;

use crate::algorithms::hash_from_oid;
use crate::asn1::{AlgorithmIdentifier, RsassaPssParams, Signed, SubjectPublicKeyInfo};
use crate::oid::{self, Oid};

/// The salt length of PSS parameters that don't specify one (RFC 4055 section 3.1).
const DEFAULT_SALT_LEN: u32 = 20;
/// The only trailer field that PSS parameters may have (RFC 4055 section 3.1).
const TRAILER_FIELD_BC: u8 = 1;

/// Why a signature isn't accepted. The message has no subject, because the caller prefixes it with the name
/// of the signed object.
#[derive(Debug, Error)]
pub(crate) enum SignatureError {
    #[error(
        "is signed with an algorithm that Strongroom doesn't accept ({0}): sign it with RSA or ECDSA and \
         SHA-256, with EdDSA or with ML-DSA"
    )]
    UnsupportedAlgorithm(Oid),
    #[error("is signed by a key that Strongroom can't use ({}): use an RSA, EC, EdDSA or ML-DSA key", .0.message)]
    UnusableKey(strongroom_model::Error),
    /// Another key made the signature, or the content has changed since it was signed.
    #[error("has a signature that doesn't verify")]
    Mismatch,
}

/// Checks that `signer` is the key that has signed an object.
pub(crate) fn verify_signature(
    signed: &Signed<'_>,
    signer: &SubjectPublicKeyInfo,
) -> Result<(), SignatureError> {
    let (scheme, mechanism) = mechanism_for(&signed.algorithm)
        .ok_or_else(|| SignatureError::UnsupportedAlgorithm(signed.algorithm.oid.clone()))?;

    // Compare the key's type with the algorithm before loading the key, because validating some types of keys
    // is slow.
    let key_algorithm = &signer.algorithm.oid;
    let is_matching_key_type = match scheme {
        Some(Scheme::Pkcs1) => *key_algorithm == oid::RSA,
        Some(Scheme::Pss) => [oid::RSA, oid::PSS].contains(key_algorithm),
        Some(Scheme::Ecdsa) => *key_algorithm == oid::EC,
        // EdDSA, ML-DSA and SLH-DSA use the same identifier for a key and for its signatures.
        None => *key_algorithm == signed.algorithm.oid,
    };
    if !is_matching_key_type {
        return Err(SignatureError::Mismatch);
    }

    let signature = signed.signature.as_bytes().ok_or(SignatureError::Mismatch)?;
    let key = load_key(signer).map_err(SignatureError::UnusableKey)?;
    // X.509 encodes an ECDSA signature as a DER sequence, but `verify` takes two concatenated numbers.
    let signature = match &key {
        Key::EcPublic(key) => {
            ecdsa_der_to_raw(signature, key.curve().bits).ok_or(SignatureError::Mismatch)?.to_vec()
        }
        _ => signature.to_vec(),
    };

    let content = signed.content.to_der().map_err(|_| SignatureError::Mismatch)?;
    verify(&key, &mechanism, Input::Message(&content), &signature).map_err(|_| SignatureError::Mismatch)
}

/// Loads a public key. An RSA key that is restricted to PSS (RFC 4055 section 1.2) is loaded as a plain RSA
/// key.
fn load_key(info: &SubjectPublicKeyInfo) -> strongroom_model::Result<Key> {
    let der = if info.algorithm.oid == oid::PSS {
        let algorithm = AlgorithmIdentifier { oid: oid::RSA, parameters: None };
        SubjectPublicKeyInfo { algorithm, key: info.key.clone() }.to_der()
    } else {
        info.to_der()
    };

    let (key_type, attributes) = from_public_key_info(&der.unwrap_or_default())?;
    Key::from_attributes(ObjectClass::PublicKey, key_type, &attributes)
}

/// Returns a signature algorithm's scheme, and the mechanism that verifies its signatures. The scheme is
/// `None` for algorithms that sign the message itself rather than a digest.
///
/// SHA-1 is accepted, because AWS documents no minimum strength for CSRs and imported chains.
fn mechanism_for(algorithm: &AlgorithmIdentifier) -> Option<(Option<Scheme>, Mechanism)> {
    if algorithm.oid == oid::PSS {
        let parameters = algorithm.parameters.as_ref()?.decode_as().ok()?;
        return Some((Some(Scheme::Pss), pss_mechanism(&parameters)?));
    }
    if !algorithm.has_no_parameters() {
        return None;
    }

    if let Some(known) = SignatureAlgorithm::with_oid(&algorithm.oid.0) {
        return Some((Some(known.scheme), Mechanism::plain(known.mechanism)));
    }

    let kind = match *algorithm.oid.0 {
        // Ed25519 and Ed448: 1.3.101.112 and .113 (RFC 8410).
        [0x2b, 0x65, 112 | 113] => MechanismType::EDDSA,
        // 2.16.840.1.101.3.4.3.17 to .19 (RFC 9881).
        [0x60, 0x86, 0x48, 0x01, 0x65, 0x03, 0x04, 0x03, 17..=19] => MechanismType::ML_DSA,
        // 2.16.840.1.101.3.4.3.20 to .31 (RFC 9909).
        [0x60, 0x86, 0x48, 0x01, 0x65, 0x03, 0x04, 0x03, 20..=31] => MechanismType::SLH_DSA,
        _ => return None,
    };
    Some((None, Mechanism::plain(kind)))
}

/// Converts PSS parameters to a mechanism. Absent parameters get the defaults of RFC 4055 section 3.1.
fn pss_mechanism(parameters: &RsassaPssParams) -> Option<Mechanism> {
    if parameters.trailer.is_some_and(|trailer| trailer != TRAILER_FIELD_BC) {
        return None;
    }

    let hash = match &parameters.hash {
        None => Hash::Sha1,
        Some(hash) => hash_from_oid(&hash.oid)?,
    };
    let mgf = match &parameters.mask {
        None => Hash::Sha1,
        Some(mask) if mask.oid == oid::MGF1 => {
            hash_from_oid(&mask.parameters.as_ref()?.decode_as::<AlgorithmIdentifier>().ok()?.oid)?
        }
        Some(_) => return None,
    };

    let kind = SignatureAlgorithm::find(Scheme::Pss, hash)?.mechanism;
    let salt = parameters.salt.unwrap_or(DEFAULT_SALT_LEN);
    Some(Mechanism { kind, params: Params::Pss { hash, mgf, salt } })
}
