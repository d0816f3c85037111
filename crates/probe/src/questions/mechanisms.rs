//! The mechanisms that the probe tries, and their *baselines*: the most common parameters of each.
//!
//! Apart from these and the default key generators, the probe tries no mechanism. For the others, a twin
//! relies on the device's list of mechanisms.

use strongroom_model::{
    AgreementKdf, Algorithm, AttributeType, Blob, Hash, KeyType, Mechanism, MechanismType as M, Params,
};
use strongroom_twin::Operation::{
    self, Decapsulate, Decrypt, Derive, Digest, Encapsulate, Encrypt, Sign, SignRecover, Unwrap, Verify,
    VerifyRecover, Wrap,
};
use strongroom_twin::{Curve, Keyword, Kind, Measure, Origin, Question, point};

use super::trial::{MODULUS_LEN, Trial, sample_data};
use crate::material::Material;

/// Mechanisms that use the same type of key for the same operations.
pub(crate) struct Family {
    /// The name that the probe shows in its progress.
    pub(super) name: &'static str,
    pub(super) key_type: Option<KeyType>,
    pub(super) operations: &'static [Operation],
    pub(super) mechanisms: &'static [M],
}

/// The hashes that are tried in the parameters of PSS, OAEP and ECDH, in this order.
const HASHES: [Hash; 5] = [Hash::Sha256, Hash::Sha1, Hash::Sha224, Hash::Sha384, Hash::Sha512];
const SIGNING: &[Operation] = &[Sign, Verify];
const CIPHERING: &[Operation] = &[Encrypt, Decrypt, Wrap, Unwrap];

/// Builds a list of [`Family`] values from rows of the form `name, key type, operations => MECHANISMS;`.
macro_rules! families {
    ($($name:literal, $key_type:expr, $operations:expr => $($mechanism:ident)*;)*) => {
        &[$(Family {
            name: $name, key_type: $key_type, operations: $operations, mechanisms: &[$(M::$mechanism),*],
        }),*]
    };
}

pub(super) static FAMILIES: &[Family] = families! {
    "digests", None, &[Digest] => MD5 SHA_1 SHA224 SHA256 SHA384 SHA512 SHA512_256 SHA3_256;
    "ECDSA", Some(KeyType::Ec), SIGNING => ECDSA ECDSA_SHA1 ECDSA_SHA224 ECDSA_SHA256 ECDSA_SHA384 ECDSA_SHA512;
    "AES", Some(KeyType::Aes), CIPHERING =>
        AES_KEY_WRAP AES_KEY_WRAP_PAD AES_KEY_WRAP_KWP AES_CBC_PAD AES_GCM AES_CBC AES_ECB AES_CTR;
    "RSA encryption", Some(KeyType::Rsa), CIPHERING => RSA_PKCS_OAEP RSA_PKCS RSA_X_509;
    "RSA signatures", Some(KeyType::Rsa), SIGNING =>
        RSA_PKCS RSA_X_509 MD5_RSA_PKCS SHA1_RSA_PKCS SHA224_RSA_PKCS SHA256_RSA_PKCS SHA384_RSA_PKCS
        SHA512_RSA_PKCS RSA_PKCS_PSS SHA1_RSA_PKCS_PSS SHA224_RSA_PKCS_PSS SHA256_RSA_PKCS_PSS
        SHA384_RSA_PKCS_PSS SHA512_RSA_PKCS_PSS;
    "RSA with recovery", Some(KeyType::Rsa), &[SignRecover, VerifyRecover] => RSA_PKCS RSA_X_509;
    "EdDSA", Some(KeyType::EcEdwards), SIGNING => EDDSA;
    "DSA", Some(KeyType::Dsa), SIGNING => DSA DSA_SHA1 DSA_SHA256;
    "HMAC", Some(KeyType::GenericSecret), SIGNING =>
        MD5_HMAC SHA_1_HMAC SHA224_HMAC SHA256_HMAC SHA384_HMAC SHA512_HMAC;
    "AES MACs", Some(KeyType::Aes), SIGNING => AES_CMAC AES_MAC;
    "Triple DES", Some(KeyType::Des3), CIPHERING => DES3_CBC_PAD DES3_CBC DES3_ECB;
    "Triple DES MACs", Some(KeyType::Des3), SIGNING => DES3_CMAC DES3_MAC;
    "ECDH", Some(KeyType::Ec), &[Derive] => ECDH1_DERIVE;
    "Diffie-Hellman", Some(KeyType::Dh), &[Derive] => DH_PKCS_DERIVE;
    "derivation by AES", Some(KeyType::Aes), &[Derive] => AES_ECB_ENCRYPT_DATA AES_CBC_ENCRYPT_DATA;
    "other derivations", Some(KeyType::GenericSecret), &[Derive] =>
        CONCATENATE_BASE_AND_DATA SHA256_KEY_DERIVATION;
    "ML-DSA", Some(KeyType::MlDsa), SIGNING => ML_DSA HASH_ML_DSA_SHA512;
    "SLH-DSA", Some(KeyType::SlhDsa), SIGNING => SLH_DSA;
    "ML-KEM", Some(KeyType::MlKem), &[Encapsulate, Decapsulate] => ML_KEM;
};

/// Returns the size or curve of the keys with which operations are tried. It's `None` if any size will do,
/// because neither the data nor a peer's key depends on it.
pub(super) fn key_size(key_type: KeyType) -> Option<Question> {
    match key_type {
        KeyType::Rsa | KeyType::Dh => Some(Question::Size(MODULUS_LEN as u64 * 8)),
        KeyType::Ec => Some(Question::Curve(Curve::P256)),
        KeyType::GenericSecret => Some(Question::Size(64)),
        _ => None,
    }
}

impl Family {
    /// Returns a trial for each baseline of a mechanism. The device supports the mechanism if any trial
    /// works.
    pub(super) fn baselines(&self, kind: M, material: &mut Material) -> Vec<Trial> {
        baseline_params(kind, material)
            .into_iter()
            .map(|(question, params)| Trial {
                question,
                data_len: baseline_data_len(kind, &params),
                parameters: Mechanism { kind, params }.into(),
                key_type: self.key_type,
            })
            .collect()
    }
}

/// Returns the parameters of a mechanism's baselines, each with the question that identifies it.
fn baseline_params(mechanism: M, material: &mut Material) -> Vec<(Question, Params)> {
    let spec = mechanism.spec().expect("the families have only known mechanisms");

    match mechanism {
        _ if spec.algorithm == Algorithm::RsaPss => HASHES
            .into_iter()
            .filter(|hash| spec.hash.is_none_or(|required| required == *hash))
            .map(|hash| (Question::Hash(hash), Params::Pss { hash, mgf: hash, salt: hash.len() as u32 }))
            .collect(),
        M::RSA_PKCS_OAEP => HASHES
            .map(|hash| (Question::Hash(hash), Params::Oaep { hash, mgf: hash, label: Blob::new() }))
            .into(),
        M::AES_GCM => [(Keyword::OwnIv, sample_data(12)), (Keyword::ZeroIv, Blob::zeroed(12))]
            .map(|(keyword, iv)| (keyword.into(), Params::Gcm { iv, aad: Blob::new(), tag_bits: 128 }))
            .into(),
        M::AES_CTR => [128, 64, 32, 16]
            .map(|bits| {
                (Question::Number(Measure::Counter, bits.into()), Params::Ctr { bits, block: [0; 16] })
            })
            .into(),
        M::ECDH1_DERIVE => ecdh_params(material),
        _ => vec![(Question::PLAIN, plain_params(mechanism, material))],
    }
}

/// Returns the parameters of ECDH, first without a KDF and then with each hash.
fn ecdh_params(material: &mut Material) -> Vec<(Question, Params)> {
    let peer_point = peer_value(material, KeyType::Ec, AttributeType::EC_POINT);
    let peer_point = Blob::from(point::convert(&peer_point, Keyword::RawPoint));

    let mut kdfs = vec![(Keyword::NoKdf.into(), None)];
    kdfs.extend(HASHES.map(|hash| (Question::Hash(hash), Some(AgreementKdf::X963(hash)))));

    kdfs.into_iter()
        .map(|(question, kdf)| {
            (question, Params::Ecdh { kdf, shared: Blob::new(), public: peer_point.clone() })
        })
        .collect()
}

/// Returns the parameters of a mechanism that has only one baseline.
fn plain_params(mechanism: M, material: &mut Material) -> Params {
    match mechanism {
        M::AES_CBC | M::AES_CBC_PAD => Params::Iv(sample_data(16)),
        M::DES3_CBC | M::DES3_CBC_PAD => Params::Iv(sample_data(8)),
        M::DH_PKCS_DERIVE => Params::Data(peer_value(material, KeyType::Dh, AttributeType::VALUE)),
        M::AES_ECB_ENCRYPT_DATA | M::CONCATENATE_BASE_AND_DATA => Params::Data(sample_data(32)),
        M::AES_CBC_ENCRYPT_DATA => Params::IvAndData { iv: sample_data(16), data: sample_data(32) },
        _ => Params::None,
    }
}

/// Returns a valid input length in bytes for a mechanism with these parameters.
fn baseline_data_len(mechanism: M, params: &Params) -> usize {
    if let Params::Pss { hash, .. } = params {
        return hash.len();
    }

    match mechanism {
        M::ECDH1_DERIVE => 0,
        M::RSA_X_509 => MODULUS_LEN,
        M::DSA => Hash::Sha1.len(),
        // This is both the length of a common digest and a whole number of cipher blocks.
        _ => 32,
    }
}

/// Returns the public value of the other party in a key agreement, from a key that is generated in software.
fn peer_value(material: &mut Material, key_type: KeyType, attribute: AttributeType) -> Blob {
    let public_kind = Kind::key(key_type).generated()[0];
    let public_key = material.content(Origin::Create, public_kind, key_size(key_type));

    let value = public_key.as_ref().and_then(|key| key.bytes(attribute));
    Blob::from(value.expect("Strongroom has such keys"))
}
