//! Supplies the values for the probe's templates: key sizes, keys to import, and sample attributes.
//!
//! A key's size or curve is represented by the [`Question`] that asks whether the device supports it.
//!
//! The keys to import are generated anew in each process, and never protect real data.

use std::collections::BTreeMap;

use strongroom_crypto::x509::{CertificateTemplate, Issuer, Usage};
use strongroom_crypto::{KeyPair, generate_pair, generate_parameters, generate_secret, random};
use strongroom_model::{
    AttributeType as A, Attributes, Blob, Hash, KeyType, MECHANISMS, Mechanism, MechanismType, ObjectClass,
    Value, ck, hex, unhex, without_leading_zeros,
};
use strongroom_twin::{Curve, Keyword, Kind, Measure, Origin, Question, point};

use crate::label_prefix;

// The primes of the MODP groups in RFC 2409, section 6.2, and RFC 3526, section 3. Many devices accept only
// well-known Diffie-Hellman groups.
const MODP_1024: &str = "\
    ffffffffffffffffc90fdaa22168c234c4c6628b80dc1cd129024e088a67cc74020bbea63b139b22514a08798e3404dd\
    ef9519b3cd3a431b302b0a6df25f14374fe1356d6d51c245e485b576625e7ec6f44c42e9a637ed6b0bff5cb6f406b7ed\
    ee386bfb5a899fa5ae9f24117c4b1fe649286651ece65381ffffffffffffffff";
const MODP_2048: &str = "\
    ffffffffffffffffc90fdaa22168c234c4c6628b80dc1cd129024e088a67cc74020bbea63b139b22514a08798e3404dd\
    ef9519b3cd3a431b302b0a6df25f14374fe1356d6d51c245e485b576625e7ec6f44c42e9a637ed6b0bff5cb6f406b7ed\
    ee386bfb5a899fa5ae9f24117c4b1fe649286651ece45b3dc2007cb8a163bf0598da48361c55d39a69163fa8fd24cf5f\
    83655d23dca3ad961c62f356208552bb9ed529077096966d670c354e4abc9804f1746c08ca18217c32905e462e36ce3b\
    e39e772c180e86039b2783a2ec07a28fb5c55df06f4c52c9de2bcbf6955817183995497cea956ae515d2261898fa0510\
    15728e5a8aacaa68ffffffffffffffff";

/// The RSA public exponent 65537.
const PUBLIC_EXPONENT: &[u8] = &[1, 0, 1];
/// The length in bytes of a secret key or a data object, unless a question specifies another.
const DEFAULT_SECRET_LEN: u64 = 32;
const DES3_KEY_LEN: usize = 24;

// The DER tags that the sample values need.
const INTEGER: u8 = 0x02;
const OBJECT_IDENTIFIER: u8 = 0x06;
const UTF8_STRING: u8 = 0x0c;
const SEQUENCE: u8 = 0x30;
const SET: u8 = 0x31;

/// The source of template values for one run. It caches the keys and groups that are slow to generate.
pub(crate) struct Material {
    /// The run's label prefix, which is also the common name in each certificate's subject. Some devices
    /// merge certificates with equal subjects, so the subject must be unique to the run.
    name: String,
    /// The key pairs to import, by type and size. An entry is `None` if Strongroom can't generate such a key.
    pairs: BTreeMap<(KeyType, Question), Option<KeyPair>>,
    /// The domain parameters of DSA, by the bits of their prime.
    dsa_groups: BTreeMap<u64, Option<Attributes>>,
}

/// Returns the sizes or curves to ask about. The two most widely supported come first, with the faster one in
/// front, because the search for a working template tries only those two.
pub(crate) fn sizes(origin: Origin, kind: Kind) -> Vec<Question> {
    if matches!(origin, Origin::Unwrap | Origin::Derive) {
        return Vec::new();
    }

    match kind.key_type {
        None | Some(KeyType::Des3) => Vec::new(),
        Some(KeyType::Aes) => size_questions(&[32, 16, 24, 8, 20, 64]),
        Some(KeyType::GenericSecret) => {
            size_questions(&[32, 64, 1, 8, 14, 16, 20, 48, 128, 256, 512, 800, 1024])
        }
        Some(KeyType::Rsa) if origin == Origin::Create => size_questions(&[1024, 2048, 3072, 4096]),
        Some(KeyType::Rsa) => {
            let moduli = size_questions(&[1024, 2048, 512, 768, 1536, 2056, 2304, 3072, 4096]);
            let exponents = number_questions(Measure::Exponent, &[3, 17, 65537, 65539]);
            [moduli, exponents].concat()
        }
        Some(KeyType::Dsa | KeyType::Dh) => size_questions(&[1024, 2048]),
        Some(KeyType::MlDsa | KeyType::MlKem) => number_questions(Measure::ParameterSet, &[2, 3, 1]),
        Some(KeyType::SlhDsa) => {
            number_questions(Measure::ParameterSet, &[3, 1, 2, 4, 5, 6, 7, 8, 9, 10, 11, 12])
        }
        Some(key_type) => {
            let curves = Curve::ALL.iter().copied().filter(|curve| curve.key_type() == key_type);
            curves.map(Question::Curve).collect()
        }
    }
}

/// Returns the union of two sets of attributes. The values of `overrides` take precedence.
pub(crate) fn merged(base: &Attributes, overrides: &Attributes) -> Attributes {
    let mut attributes = base.clone();
    for (attribute, value) in overrides.iter() {
        attributes.set(attribute, value.clone());
    }
    attributes
}

/// Returns a copy of `attributes` in which `CKA_EC_POINT`, if present, has the given form.
pub(crate) fn with_point_as(attributes: &Attributes, form: Keyword) -> Attributes {
    match attributes.bytes(A::EC_POINT) {
        Some(given) => attributes.clone().with(A::EC_POINT, point::convert(given, form)),
        None => attributes.clone(),
    }
}

impl Material {
    pub(crate) fn new(run_id: u32) -> Self {
        Self { name: label_prefix(run_id), pairs: BTreeMap::new(), dsa_groups: BTreeMap::new() }
    }

    /// Returns the attributes that determine a new object's size or content. Returns `None` if Strongroom
    /// can't generate such a key to import.
    pub(crate) fn content(
        &mut self,
        origin: Origin,
        kind: Kind,
        size: Option<Question>,
    ) -> Option<Attributes> {
        // The size of an unwrapped key follows from the wrapped data.
        if origin == Origin::Unwrap {
            return Some(Attributes::new());
        }

        match kind.class {
            ObjectClass::SecretKey | ObjectClass::Data => secret_content(origin, kind, size),
            ObjectClass::Certificate => self.certificate_content(kind),
            // The public key's template determines the size of a generated pair.
            ObjectClass::PrivateKey if origin == Origin::Generate => Some(Attributes::new()),
            ObjectClass::PublicKey | ObjectClass::PrivateKey if origin == Origin::Create => {
                self.imported_half(kind, size?)
            }
            _ => self.key_parameters(kind.key_type?, size?),
        }
    }

    /// Returns a valid value for an optional attribute. The label and the ID are empty placeholders, which
    /// [`Prober::create`](crate::prober::Prober::create) fills in.
    pub(crate) fn sample(&self, attribute: A, kind: Kind) -> Value {
        match attribute {
            A::LABEL | A::ID => Blob::new().into(),
            A::SUBJECT | A::ISSUER => distinguished_name(&self.name).into(),
            A::SERIAL_NUMBER => der(INTEGER, &[1]).into(),
            // The OID 2.999 is reserved for examples.
            A::OBJECT_ID => der(OBJECT_IDENTIFIER, &[0x88, 0x37]).into(),
            A::START_DATE => b"20200101"[..].into(),
            A::END_DATE => b"20990101"[..].into(),
            A::CERTIFICATE_CATEGORY => ck::CK_CERTIFICATE_CATEGORY_AUTHORITY.into(),
            A::VALUE_LEN => {
                let fixed_len = kind.key_type.and_then(KeyType::only_len);
                fixed_len.map_or(DEFAULT_SECRET_LEN, |len| len as u64).into()
            }
            A::ALLOWED_MECHANISMS => {
                let mechanism = match kind.key_type {
                    Some(KeyType::Rsa) => MechanismType::RSA_PKCS,
                    Some(KeyType::Ec) => MechanismType::ECDSA,
                    _ => MechanismType::AES_CBC,
                };
                Value::Mechanisms(vec![mechanism.0])
            }
            A::WRAP_TEMPLATE | A::UNWRAP_TEMPLATE => {
                Value::Template(Attributes::new().with(A::SENSITIVE, true))
            }
            // The remaining attributes accept arbitrary bytes. Some hold a SHA-1 hash, hence the length.
            _ => vec![b'x'; Hash::Sha1.len()].into(),
        }
    }

    /// Returns another valid value, for a device that has rejected the [sample](Self::sample). The second
    /// value is shorter, or suits the kind better.
    pub(crate) fn second_sample(attribute: A, kind: Kind) -> Option<Value> {
        let value = match attribute {
            A::ID => random::blob(4).into(),
            A::APPLICATION => b"p"[..].into(),
            A::SUBJECT | A::ISSUER => distinguished_name(&hex(&random::blob(3))).into(),
            A::ALLOWED_MECHANISMS => Value::Mechanisms(vec![second_mechanism(kind.key_type?)?.0]),
            A::WRAP_TEMPLATE | A::UNWRAP_TEMPLATE => {
                Value::Template(Attributes::new().with(A::CLASS, ObjectClass::SecretKey.to_ck()))
            }
            _ => return None,
        };
        Some(value)
    }

    /// Returns the attributes with which to import the public or the private half of a key pair.
    fn imported_half(&mut self, kind: Kind, size: Question) -> Option<Attributes> {
        let pair = self.cached_pair(kind.key_type?, size)?;
        let mut half = if kind.has_secret() { pair.private.clone() } else { pair.public.clone() };

        // The device computes the size of an imported key itself, so the template omits it.
        half.remove(A::MODULUS_BITS);
        half.remove(A::VALUE_BITS);

        // Some curves can be identified by OID or by name, so use the form that the question asks about.
        if let Question::Curve(curve) = size {
            half.set(A::EC_PARAMS, curve.der());
        }
        Some(half)
    }

    /// Returns the attributes that select the size, curve or group of a key pair.
    fn key_parameters(&mut self, key_type: KeyType, size: Question) -> Option<Attributes> {
        let empty = Attributes::new();
        let parameters = match size {
            Question::Curve(curve) => empty.with(A::EC_PARAMS, curve.der()),
            Question::Number(Measure::Exponent, exponent) => {
                empty.with(A::PUBLIC_EXPONENT, without_leading_zeros(&exponent.to_be_bytes()))
            }
            Question::Number(_, set) => empty.with(A::PARAMETER_SET, set),
            Question::Size(bits) if key_type == KeyType::Rsa => {
                empty.with(A::MODULUS_BITS, bits).with(A::PUBLIC_EXPONENT, PUBLIC_EXPONENT)
            }
            Question::Size(bits) if key_type == KeyType::Dh => {
                let prime = if bits == 1024 { MODP_1024 } else { MODP_2048 };
                empty.with(A::PRIME, unhex(prime)).with(A::BASE, vec![2])
            }
            Question::Size(bits) => {
                self.dsa_groups.entry(bits).or_insert_with(|| generate_dsa_group(bits)).clone()?
            }
            _ => return None,
        };
        Some(parameters)
    }

    /// Returns the cached key pair of a type and size, and generates it on first use.
    fn cached_pair(&mut self, key_type: KeyType, size: Question) -> Option<&KeyPair> {
        let generator = Kind::key(key_type).generator()?;
        let template = self.key_parameters(key_type, size)?;

        self.pairs
            .entry((key_type, size))
            .or_insert_with(|| generate_pair(&Mechanism::plain(generator), &template).ok())
            .as_ref()
    }

    /// Returns the attributes of a new self-signed certificate.
    fn certificate_content(&mut self, kind: Kind) -> Option<Attributes> {
        let attributes = Attributes::new()
            .with(A::CERTIFICATE_TYPE, ck::CKC_X_509)
            .with(A::SUBJECT, self.sample(A::SUBJECT, kind));

        let subject = &format!("CN={}", self.name);
        let key = &self.cached_pair(KeyType::Rsa, Question::Size(2048))?.key;
        let template = CertificateTemplate {
            subject,
            public_key_info: &key.public_key_info().ok()?,
            usage: Usage::Client,
            not_before: 0,
            not_after: 1,
        };
        let certificate = Issuer { key, certificate: None }.issue(&template).ok()?;

        Some(attributes.with(A::VALUE, certificate.der().to_vec()))
    }
}

fn size_questions(sizes: &[u64]) -> Vec<Question> {
    sizes.iter().copied().map(Question::Size).collect()
}

fn number_questions(measure: Measure, numbers: &[u64]) -> Vec<Question> {
    numbers.iter().map(|number| Question::Number(measure, *number)).collect()
}

/// Returns `CKA_VALUE` for an imported secret key or data object, or `CKA_VALUE_LEN` for a key that the
/// device generates or derives.
fn secret_content(origin: Origin, kind: Kind, size: Option<Question>) -> Option<Attributes> {
    let length = if let Some(Question::Size(length)) = size { length } else { DEFAULT_SECRET_LEN };
    // A triple DES key has a fixed length and parity bits, so it takes neither a length nor random bytes.
    let is_des = kind.key_type == Some(KeyType::Des3);

    let empty = Attributes::new();
    let content = match origin {
        Origin::Create if is_des => {
            let key = generate_secret(&Mechanism::plain(kind.generator()?), DES3_KEY_LEN).ok()?;
            empty.with(A::VALUE, key)
        }
        Origin::Create => empty.with(A::VALUE, random::blob(length as usize)),
        _ if is_des => empty,
        _ => empty.with(A::VALUE_LEN, length),
    };
    Some(content)
}

fn generate_dsa_group(prime_bits: u64) -> Option<Attributes> {
    let mechanism = Mechanism::plain(MechanismType::DSA_PARAMETER_GEN);
    let template = Attributes::new().with(A::PRIME_BITS, prime_bits);

    let mut group = generate_parameters(&mechanism, &template).ok()?;
    Some(group.attributes.extract(|attribute| [A::PRIME, A::SUBPRIME, A::BASE].contains(&attribute)))
}

/// Returns a mechanism that suits a key type, for the second sample of `CKA_ALLOWED_MECHANISMS`.
fn second_mechanism(key_type: KeyType) -> Option<MechanismType> {
    match key_type {
        KeyType::Rsa => Some(MechanismType::SHA256_RSA_PKCS_PSS),
        KeyType::Aes => Some(MechanismType::AES_GCM),
        KeyType::GenericSecret => Some(MechanismType::SHA256_HMAC),
        KeyType::EcEdwards => Some(MechanismType::EDDSA),
        _ => MECHANISMS.iter().rfind(|spec| spec.takes(key_type)).map(|spec| spec.kind),
    }
}

/// Encodes an X.509 name that consists of a common name.
fn distinguished_name(common_name: &str) -> Vec<u8> {
    /// The DER encoding of the OID 2.5.4.3.
    const COMMON_NAME_OID: &[u8] = b"\x06\x03\x55\x04\x03";

    let attribute = [COMMON_NAME_OID, &der(UTF8_STRING, common_name.as_bytes())].concat();
    der(SEQUENCE, &der(SET, &der(SEQUENCE, &attribute)))
}

/// Encodes a DER value. The content must be shorter than 128 bytes, so that its length fits into one byte.
fn der(tag: u8, content: &[u8]) -> Vec<u8> {
    [&[tag, content.len() as u8], content].concat()
}
