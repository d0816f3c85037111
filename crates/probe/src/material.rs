//! The values in the probe's templates. Keys to import are new in each process, and protect nothing.

use std::collections::BTreeMap;

use strongroom_crypto::x509::{CertificateOrder, Issuer, Usage};
use strongroom_crypto::{KeyPair, generate_pair, generate_parameters, generate_secret, random};
use strongroom_model::{
    AttributeType as A, Attributes, Blob, KeyType, MECHANISMS, Mechanism, MechanismType, ObjectClass, Value,
    ck, hex, unhex, without_leading_zeros,
};
use strongroom_twin::{Curve, Kind, Measure, Origin, Question, Word, point};

use crate::label_prefix;

/// The primes of the MODP groups in RFC 2409, section 6.2, and RFC 3526, section 3. Many devices accept only
/// known groups.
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
const EXPONENT: &[u8] = &[1, 0, 1];

/// The values of one run.
pub(crate) struct Material {
    /// The run's name. It's in each subject, since some devices merge certificates that have the same.
    name: String,
    pairs: BTreeMap<(KeyType, Question), Option<KeyPair>>,
    dsa_groups: BTreeMap<u64, Option<Attributes>>,
}

/// Returns the sizes to ask about. The first two are the usual ones, the faster one first.
pub(crate) fn sizes(origin: Origin, kind: Kind) -> Vec<Question> {
    let of = |sizes: &[u64]| sizes.iter().copied().map(Question::Size).collect::<Vec<_>>();
    let numbers =
        |measure, numbers: &[u64]| numbers.iter().map(|number| Question::Number(measure, *number)).collect();
    match (kind.key_type, origin) {
        (None | Some(KeyType::Des3), _) | (_, Origin::Unwrap | Origin::Derive) => Vec::new(),
        (Some(KeyType::Aes), _) => of(&[32, 16, 24, 8, 20, 64]),
        (Some(KeyType::GenericSecret), _) => of(&[32, 64, 1, 8, 14, 16, 20, 48, 128, 256, 512, 800, 1024]),
        (Some(KeyType::Rsa), Origin::Create) => of(&[1024, 2048, 3072, 4096]),
        (Some(KeyType::Rsa), _) => [
            of(&[1024, 2048, 512, 768, 1536, 2056, 2304, 3072, 4096]),
            numbers(Measure::Exponent, &[3, 17, 65537, 65539]),
        ]
        .concat(),
        (Some(KeyType::Dsa | KeyType::Dh), _) => of(&[1024, 2048]),
        (Some(KeyType::MlDsa | KeyType::MlKem), _) => numbers(Measure::ParameterSet, &[2, 3, 1]),
        (Some(KeyType::SlhDsa), _) => {
            numbers(Measure::ParameterSet, &[3, 1, 2, 4, 5, 6, 7, 8, 9, 10, 11, 12])
        }
        (Some(key_type), _) => Curve::ALL
            .iter()
            .copied()
            .filter(|curve| curve.key_type() == key_type)
            .map(Question::Curve)
            .collect(),
    }
}

/// Returns the attributes of both sets. Those of the second take precedence.
pub(crate) fn merged(first: &Attributes, second: &Attributes) -> Attributes {
    second.iter().fold(first.clone(), |all, (attribute, value)| all.with(attribute, value.clone()))
}

/// Returns attributes whose point, if they have one, is in this form.
pub(crate) fn with_point_as(attributes: &Attributes, form: Word) -> Attributes {
    match attributes.bytes(A::EC_POINT) {
        Some(given) => attributes.clone().with(A::EC_POINT, point::convert(given, form)),
        None => attributes.clone(),
    }
}

impl Material {
    pub(crate) fn new(run: u32) -> Self {
        Self { name: label_prefix(run), pairs: BTreeMap::new(), dsa_groups: BTreeMap::new() }
    }

    /// Returns the attributes that set an object's size or content; `None` if Strongroom can't make such a
    /// key to import.
    pub(crate) fn of(&mut self, origin: Origin, kind: Kind, size: Option<Question>) -> Option<Attributes> {
        let none = Attributes::new();
        let is_des = kind.key_type == Some(KeyType::Des3);
        let length = if let Some(Question::Size(length)) = size { length } else { 32 };
        Some(match (origin, kind.class) {
            (Origin::Unwrap, _) | (Origin::Generate, ObjectClass::PrivateKey) => none,
            (Origin::Create, _) if is_des => {
                none.with(A::VALUE, generate_secret(&Mechanism::plain(kind.generator()?), 24).ok()?)
            }
            (Origin::Create, ObjectClass::SecretKey | ObjectClass::Data) => {
                none.with(A::VALUE, random::blob(length as usize))
            }
            _ if is_des => none,
            (_, ObjectClass::SecretKey) => none.with(A::VALUE_LEN, length),
            (_, ObjectClass::Certificate) => none
                .with(A::CERTIFICATE_TYPE, ck::CKC_X_509)
                .with(A::SUBJECT, self.sample(A::SUBJECT, kind))
                .with(A::VALUE, self.certificate()?),
            (Origin::Create, ObjectClass::PublicKey | ObjectClass::PrivateKey) => {
                let pair = self.pair(kind.key_type?, size?)?;
                let mut half = if kind.has_secret() { pair.private.clone() } else { pair.public.clone() };
                half.extract(|attribute| [A::MODULUS_BITS, A::VALUE_BITS].contains(&attribute));
                if let Some(Question::Curve(curve)) = size {
                    half.set(A::EC_PARAMS, curve.der());
                }
                half
            }
            _ => self.parameters(kind.key_type?, size?)?,
        })
    }

    /// Returns a valid value of an optional attribute. [`Prober::create`](crate::prober::Prober::create)
    /// fills in the empty ones.
    pub(crate) fn sample(&self, attribute: A, kind: Kind) -> Value {
        match attribute {
            A::LABEL | A::ID => Blob::new().into(),
            A::SUBJECT | A::ISSUER => {
                let common_name =
                    [b"\x06\x03\x55\x04\x03".to_vec(), der(0x0c, self.name.as_bytes())].concat();
                der(0x30, &der(0x31, &der(0x30, &common_name))).into()
            }
            A::SERIAL_NUMBER => der(2, &[1]).into(),
            A::OBJECT_ID => der(6, &[0x88, 0x37]).into(),
            A::START_DATE => b"20200101"[..].into(),
            A::END_DATE => b"20990101"[..].into(),
            A::CERTIFICATE_CATEGORY => 2.into(),
            A::VALUE_LEN => (kind.key_type.and_then(KeyType::only_len).unwrap_or(32) as u64).into(),
            A::ALLOWED_MECHANISMS => Value::Mechanisms(vec![match kind.key_type {
                Some(KeyType::Rsa) => MechanismType::RSA_PKCS.0,
                Some(KeyType::Ec) => MechanismType::ECDSA.0,
                _ => MechanismType::AES_CBC.0,
            }]),
            A::WRAP_TEMPLATE | A::UNWRAP_TEMPLATE => {
                Value::Template(Attributes::new().with(A::SENSITIVE, true))
            }
            _ => vec![b'x'; 20].into(),
        }
    }

    /// Returns another valid value, for a device that has refused the [sample](Self::sample). It's shorter,
    /// or fits the kind better.
    pub(crate) fn second_sample(attribute: A, kind: Kind) -> Option<Value> {
        Some(match attribute {
            A::ID => random::blob(4).into(),
            A::APPLICATION => b"p"[..].into(),
            A::SUBJECT | A::ISSUER => {
                let common_name =
                    [b"\x06\x03\x55\x04\x03".to_vec(), der(0x0c, hex(&random::blob(3)).as_bytes())];
                der(0x30, &der(0x31, &der(0x30, &common_name.concat()))).into()
            }
            A::ALLOWED_MECHANISMS => Value::Mechanisms(vec![match kind.key_type? {
                KeyType::Rsa => MechanismType::SHA256_RSA_PKCS_PSS.0,
                KeyType::Aes => MechanismType::AES_GCM.0,
                KeyType::GenericSecret => MechanismType::SHA256_HMAC.0,
                KeyType::EcEdwards => MechanismType::EDDSA.0,
                _ => {
                    MECHANISMS
                        .iter()
                        .rev()
                        .find(|spec| kind.key_type.is_some_and(|of| spec.takes(of)))?
                        .kind
                        .0
                }
            }]),
            A::WRAP_TEMPLATE | A::UNWRAP_TEMPLATE => {
                Value::Template(Attributes::new().with(A::CLASS, ObjectClass::SecretKey.to_ck()))
            }
            _ => return None,
        })
    }

    /// Returns what the template of a generated public key needs.
    fn parameters(&mut self, key_type: KeyType, size: Question) -> Option<Attributes> {
        let none = Attributes::new();
        Some(match (size, key_type) {
            (Question::Curve(curve), _) => none.with(A::EC_PARAMS, curve.der()),
            (Question::Number(Measure::Exponent, exponent), _) => {
                none.with(A::PUBLIC_EXPONENT, without_leading_zeros(&exponent.to_be_bytes()))
            }
            (Question::Number(_, set), _) => none.with(A::PARAMETER_SET, set),
            (Question::Size(bits), KeyType::Rsa) => {
                none.with(A::MODULUS_BITS, bits).with(A::PUBLIC_EXPONENT, EXPONENT)
            }
            (Question::Size(bits), KeyType::Dh) => none
                .with(A::PRIME, unhex(if bits == 1024 { MODP_1024 } else { MODP_2048 }))
                .with(A::BASE, vec![2]),
            (Question::Size(bits), _) => {
                let generate = || {
                    let mut group = generate_parameters(
                        &Mechanism::plain(MechanismType::DSA_PARAMETER_GEN),
                        &none.with(A::PRIME_BITS, bits),
                    )
                    .ok()?;
                    Some(
                        group
                            .attributes
                            .extract(|attribute| [A::PRIME, A::SUBPRIME, A::BASE].contains(&attribute)),
                    )
                };
                self.dsa_groups.entry(bits).or_insert_with(generate).clone()?
            }
            _ => return None,
        })
    }

    fn pair(&mut self, key_type: KeyType, size: Question) -> Option<&KeyPair> {
        let generator = Kind::key(key_type).generator()?;
        let template = self.parameters(key_type, size)?;
        self.pairs
            .entry((key_type, size))
            .or_insert_with(|| generate_pair(&Mechanism::plain(generator), &template).ok())
            .as_ref()
    }

    fn certificate(&mut self) -> Option<Vec<u8>> {
        let subject = &format!("CN={}", self.name);
        let key = &self.pair(KeyType::Rsa, Question::Size(2048))?.key;
        let order = CertificateOrder {
            subject,
            public_key_info: &key.public_key_info().ok()?,
            usage: Usage::Client,
            not_before: 0,
            not_after: 1,
        };
        Some(Issuer { key, certificate: None }.issue(&order).ok()?.der().to_vec())
    }
}

/// Encodes content of less than 128 bytes.
fn der(tag: u8, content: &[u8]) -> Vec<u8> {
    [&[tag, content.len() as u8], content].concat()
}
