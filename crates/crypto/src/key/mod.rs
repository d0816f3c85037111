//! [`Key`], a parsed key of any algorithm, and the functions that interpret the attributes of a key.

pub(crate) mod approver;

use strongroom_model::{AttributeType, Attributes, Error, KeyType, ObjectClass, Result, ReturnCode};

use crate::curves::byte_curve::{ByteCurve, CurveForm};
use crate::curves::ec::{self, Curve, EcPrivate, EcPublic};
use crate::curves::edwards::{EdwardsPrivate, EdwardsPublic};
use crate::curves::montgomery::{MontgomeryPrivate, MontgomeryPublic};
use crate::dh::{DhPrivate, DhPublic};
use crate::digest::sha1_check_value;
use crate::dsa::{DsaPrivate, DsaPublic};
use crate::encoding::spki;
use crate::post_quantum::hashbased::HashBasedPublic;
use crate::post_quantum::mldsa::{MlDsaPrivate, MlDsaPublic};
use crate::post_quantum::mlkem::{MlKemPrivate, MlKemPublic};
use crate::post_quantum::parameter_set::{self, ParameterSet};
use crate::post_quantum::slhdsa::{SlhDsaPrivate, SlhDsaPublic};
use crate::rsa::{self, RsaPrivate, RsaPublic};
use crate::symmetric::secret::SecretKey;

/// A parsed key, which any number of threads can use at the same time.
///
/// Parse a key once and keep it, because parsing takes as long as signing. Clones share the parsed key. The
/// `Debug` output shows the type and the size, but no key material.
#[derive(Clone, Debug)]
pub enum Key {
    /// An RSA private key.
    RsaPrivate(RsaPrivate),
    /// An RSA public key.
    RsaPublic(RsaPublic),
    /// A private key on a Weierstrass curve, for ECDSA and ECDH.
    EcPrivate(EcPrivate),
    /// A public key on a Weierstrass curve, for ECDSA and ECDH.
    EcPublic(EcPublic),
    /// A private key on an Edwards curve.
    EdwardsPrivate(EdwardsPrivate),
    /// A public key on an Edwards curve.
    EdwardsPublic(EdwardsPublic),
    /// A private key on a Montgomery curve.
    MontgomeryPrivate(MontgomeryPrivate),
    /// A public key on a Montgomery curve.
    MontgomeryPublic(MontgomeryPublic),
    /// An ML-KEM decapsulation key.
    MlKemPrivate(MlKemPrivate),
    /// An ML-KEM encapsulation key.
    MlKemPublic(MlKemPublic),
    /// An ML-DSA private key.
    MlDsaPrivate(MlDsaPrivate),
    /// An ML-DSA public key.
    MlDsaPublic(MlDsaPublic),
    /// An SLH-DSA private key.
    SlhDsaPrivate(SlhDsaPrivate),
    /// An SLH-DSA public key.
    SlhDsaPublic(SlhDsaPublic),
    /// An HSS, XMSS or XMSS^MT public key.
    HashBasedPublic(HashBasedPublic),
    /// A Diffie-Hellman private key.
    DhPrivate(DhPrivate),
    /// A Diffie-Hellman public key.
    DhPublic(DhPublic),
    /// A DSA private key.
    DsaPrivate(DsaPrivate),
    /// A DSA public key.
    DsaPublic(DsaPublic),
    /// A symmetric key or a generic secret.
    Secret(SecretKey),
}

impl Key {
    /// Parses a key from its PKCS#11 attributes. Only these attributes are read:
    ///
    /// | key | required | optional |
    /// |---|---|---|
    /// | RSA private | `MODULUS`, `PRIVATE_EXPONENT` | `PUBLIC_EXPONENT`, `PRIME_1` to `COEFFICIENT` |
    /// | RSA public | `MODULUS`, `PUBLIC_EXPONENT` | |
    /// | EC private | `EC_PARAMS`, `VALUE` | |
    /// | EC public | `EC_PARAMS`, `EC_POINT` (a DER OCTET STRING; raw is accepted) | |
    /// | Edwards, Montgomery private | `EC_PARAMS`, `VALUE` (raw; a DER OCTET STRING is accepted) | |
    /// | Edwards, Montgomery public | `EC_PARAMS`, `EC_POINT` (raw, or a DER OCTET STRING or BIT STRING) | |
    /// | ML-KEM, ML-DSA private | `PARAMETER_SET`, and `SEED` or `VALUE` | both, if they match |
    /// | SLH-DSA private; ML-KEM, ML-DSA, SLH-DSA public | `PARAMETER_SET`, `VALUE` | |
    /// | HSS, XMSS, XMSS^MT public | `VALUE` | |
    /// | Diffie-Hellman | `PRIME`, `BASE`, `VALUE`; X9.42: `SUBPRIME` | |
    /// | DSA | `PRIME`, `SUBPRIME`, `BASE`, `VALUE` | |
    /// | secret | `VALUE` | `VALUE_LEN` |
    ///
    /// An RSA key has 1,024 to 8,192 bits, or as few as 512 for a public key. Its public exponent is odd, at
    /// least 3 and below 2^33. Its optional components are computed if they're missing.
    ///
    /// `EC_PARAMS` names the curve by OID or by a PrintableString. For a Weierstrass curve, it may also
    /// contain the explicit parameters of a known curve.
    ///
    /// # Errors
    /// - `ATTRIBUTE_VALUE_INVALID` for components that are inconsistent or out of range, and for points that
    ///   aren't on the curve
    /// - `TEMPLATE_INCONSISTENT` if the class has no keys of this type
    /// - `TEMPLATE_INCOMPLETE`, `KEY_SIZE_RANGE`, `CURVE_NOT_SUPPORTED`, `DOMAIN_PARAMS_INVALID` or
    ///   `PARAMETER_SET_NOT_SUPPORTED`
    pub fn from_attributes(class: ObjectClass, key_type: KeyType, attributes: &Attributes) -> Result<Self> {
        match class {
            ObjectClass::PrivateKey => Self::parse_private(key_type, attributes),
            ObjectClass::PublicKey => Self::parse_public(key_type, attributes),
            ObjectClass::SecretKey => Self::parse_secret(key_type, attributes),
            _ => Err(class_mismatch(class, key_type)),
        }
    }

    fn parse_private(key_type: KeyType, attributes: &Attributes) -> Result<Self> {
        match key_type {
            KeyType::Rsa => RsaPrivate::from_attributes(attributes).map(Self::RsaPrivate),
            KeyType::Ec => EcPrivate::from_attributes(attributes).map(Self::EcPrivate),
            KeyType::EcEdwards => EdwardsPrivate::from_attributes(attributes).map(Self::EdwardsPrivate),
            KeyType::EcMontgomery => {
                MontgomeryPrivate::from_attributes(attributes).map(Self::MontgomeryPrivate)
            }
            KeyType::MlKem => MlKemPrivate::from_attributes(attributes).map(Self::MlKemPrivate),
            KeyType::MlDsa => MlDsaPrivate::from_attributes(attributes).map(Self::MlDsaPrivate),
            KeyType::SlhDsa => SlhDsaPrivate::from_attributes(attributes).map(Self::SlhDsaPrivate),
            KeyType::Dh | KeyType::X942Dh => {
                DhPrivate::from_attributes(key_type, attributes).map(Self::DhPrivate)
            }
            KeyType::Dsa => DsaPrivate::from_attributes(attributes).map(Self::DsaPrivate),
            _ => Err(class_mismatch(ObjectClass::PrivateKey, key_type)),
        }
    }

    fn parse_public(key_type: KeyType, attributes: &Attributes) -> Result<Self> {
        match key_type {
            KeyType::Rsa => RsaPublic::from_attributes(attributes).map(Self::RsaPublic),
            KeyType::Ec => EcPublic::from_attributes(attributes).map(Self::EcPublic),
            KeyType::EcEdwards => EdwardsPublic::from_attributes(attributes).map(Self::EdwardsPublic),
            KeyType::EcMontgomery => {
                MontgomeryPublic::from_attributes(attributes).map(Self::MontgomeryPublic)
            }
            KeyType::MlKem => MlKemPublic::from_attributes(attributes).map(Self::MlKemPublic),
            KeyType::MlDsa => MlDsaPublic::from_attributes(attributes).map(Self::MlDsaPublic),
            KeyType::SlhDsa => SlhDsaPublic::from_attributes(attributes).map(Self::SlhDsaPublic),
            KeyType::Hss | KeyType::Xmss | KeyType::XmssMt => {
                HashBasedPublic::from_attributes(key_type, attributes).map(Self::HashBasedPublic)
            }
            KeyType::Dh | KeyType::X942Dh => {
                DhPublic::from_attributes(key_type, attributes).map(Self::DhPublic)
            }
            KeyType::Dsa => DsaPublic::from_attributes(attributes).map(Self::DsaPublic),
            _ => Err(class_mismatch(ObjectClass::PublicKey, key_type)),
        }
    }

    fn parse_secret(key_type: KeyType, attributes: &Attributes) -> Result<Self> {
        match key_type {
            KeyType::Aes
            | KeyType::AesXts
            | KeyType::Des
            | KeyType::Des2
            | KeyType::Des3
            | KeyType::ChaCha20
            | KeyType::Poly1305
            | KeyType::Hkdf
            | KeyType::GenericSecret
            | KeyType::Hmac(_) => SecretKey::from_attributes(key_type, attributes).map(Self::Secret),
            _ => Err(class_mismatch(ObjectClass::SecretKey, key_type)),
        }
    }

    /// Returns the size of the key, whose unit depends on the algorithm:
    ///
    /// - RSA: bits of the modulus
    /// - Diffie-Hellman and DSA: bits of the prime
    /// - Weierstrass curves: bits of the order
    /// - Edwards and Montgomery curves: bits of the field
    /// - ML-KEM, ML-DSA and SLH-DSA: the `CKP_*` number of the parameter set
    /// - HSS and XMSS: always 0
    /// - secret keys: bytes of the value
    pub fn size(&self) -> u32 {
        match self {
            Self::RsaPrivate(key) => key.bits(),
            Self::RsaPublic(key) => key.bits(),
            Self::EcPrivate(key) => key.curve().bits,
            Self::EcPublic(key) => key.curve().bits,
            Self::EdwardsPrivate(key) => key.curve().bits,
            Self::EdwardsPublic(key) => key.curve().bits,
            Self::MontgomeryPrivate(key) => key.curve().bits,
            Self::MontgomeryPublic(key) => key.curve().bits,
            Self::MlKemPrivate(key) => key.set().number() as u32,
            Self::MlKemPublic(key) => key.set().number() as u32,
            Self::MlDsaPrivate(key) => key.set().number() as u32,
            Self::MlDsaPublic(key) => key.set().number() as u32,
            Self::SlhDsaPrivate(key) => key.set().number() as u32,
            Self::SlhDsaPublic(key) => key.set().number() as u32,
            Self::HashBasedPublic(_) => 0,
            Self::DhPrivate(key) => key.bits(),
            Self::DhPublic(key) => key.bits(),
            Self::DsaPrivate(key) => key.bits(),
            Self::DsaPublic(key) => key.bits(),
            Self::Secret(key) => u32::try_from(key.value.len()).unwrap_or(u32::MAX),
        }
    }

    /// Returns `CKA_CHECK_VALUE` (PKCS#11 3.2 section 4.11).
    ///
    /// For an AES or DES key, the check value is the start of an encrypted block of zeros. For other secret
    /// keys, it's the start of the SHA-1 of the value.
    ///
    /// The standard defines no check value for public and private keys. For those, Strongroom uses the start
    /// of the SHA-1 of the public material: the modulus, the uncompressed point or the public value. Both
    /// keys of a pair thus have the same check value.
    pub fn check_value(&self) -> Result<[u8; 3]> {
        let public_material = match self {
            Self::Secret(key) => return key.check_value(),
            Self::DhPrivate(key) => key_number(&key.public()?.attributes(), AttributeType::VALUE).to_vec(),
            Self::DhPublic(key) => key_number(&key.attributes(), AttributeType::VALUE).to_vec(),
            Self::DsaPrivate(key) => key.public_value().to_vec(),
            Self::DsaPublic(key) => key.value().to_vec(),
            Self::RsaPrivate(key) => key.public().modulus().to_vec(),
            Self::RsaPublic(key) => key.modulus().to_vec(),
            Self::EcPrivate(key) => key.public_point()?,
            Self::EcPublic(key) => key.public_point()?,
            Self::EdwardsPrivate(key) => key.public_bytes(),
            Self::EdwardsPublic(key) => key.bytes().to_vec(),
            Self::MontgomeryPrivate(key) => key.public_bytes().to_vec(),
            Self::MontgomeryPublic(key) => key.bytes().to_vec(),
            Self::MlKemPrivate(key) => key.public_value()?,
            Self::MlKemPublic(key) => key.value()?,
            Self::MlDsaPrivate(key) => key.public_value()?,
            Self::MlDsaPublic(key) => key.value()?,
            Self::SlhDsaPrivate(key) => key.public_value().to_vec(),
            Self::SlhDsaPublic(key) => key.value().to_vec(),
            Self::HashBasedPublic(key) => key.value().to_vec(),
        };
        Ok(sha1_check_value(&public_material))
    }

    /// Returns the public key, or the public half of a private key, as a DER SubjectPublicKeyInfo.
    ///
    /// # Errors
    /// `KEY_TYPE_INCONSISTENT` for a secret key.
    pub fn public_key_info(&self) -> Result<Vec<u8>> {
        let encoded = match self {
            Self::DhPrivate(key) => spki::encode_dh(&key.public()?),
            Self::DhPublic(key) => spki::encode_dh(key),
            Self::DsaPrivate(key) => spki::encode_dsa(&key.attributes(), &key.public_value()),
            Self::DsaPublic(key) => spki::encode_dsa(&key.attributes(), &key.value()),
            Self::RsaPrivate(key) => spki::encode_rsa(key.public()),
            Self::RsaPublic(key) => spki::encode_rsa(key),
            Self::EcPrivate(key) => spki::encode_ec(key.curve(), &key.public_point()?),
            Self::EcPublic(key) => spki::encode_ec(key.curve(), &key.public_point()?),
            Self::EdwardsPrivate(key) => spki::encode_rfc8410(key.curve(), &key.public_bytes()),
            Self::EdwardsPublic(key) => spki::encode_rfc8410(key.curve(), key.bytes()),
            Self::MontgomeryPrivate(key) => spki::encode_rfc8410(key.curve(), key.public_bytes()),
            Self::MontgomeryPublic(key) => spki::encode_rfc8410(key.curve(), key.bytes()),
            Self::MlKemPrivate(key) => spki::encode_raw(key.set().oid(), &key.public_value()?),
            Self::MlKemPublic(key) => spki::encode_raw(key.set().oid(), &key.value()?),
            Self::MlDsaPrivate(key) => spki::encode_raw(key.set().oid(), &key.public_value()?),
            Self::MlDsaPublic(key) => spki::encode_raw(key.set().oid(), &key.value()?),
            Self::SlhDsaPrivate(key) => spki::encode_raw(key.set().oid(), key.public_value()),
            Self::SlhDsaPublic(key) => spki::encode_raw(key.set().oid(), key.value()),
            Self::HashBasedPublic(key) => spki::encode_raw(key.oid(), key.value()),
            Self::Secret(_) => {
                return Err(Error::new(ReturnCode::KEY_TYPE_INCONSISTENT, "a secret key has no public key"));
            }
        };
        encoded.map_err(spki::unencodable)
    }
}

fn class_mismatch(class: ObjectClass, key_type: KeyType) -> Error {
    Error::new(
        ReturnCode::TEMPLATE_INCONSISTENT,
        format!("an object of class {class:?} can't be a key of type {key_type:?}"),
    )
}

/// Completes an imported key. Returns the attributes that were missing, and the canonical form of those that
/// weren't canonical. The caller merges the result into the imported attributes.
///
/// | key | completed attributes |
/// |---|---|
/// | RSA private | the primes, the CRT components and the public exponent |
/// | RSA public | `MODULUS_BITS` |
/// | EC private | `VALUE`, padded to the length of the order |
/// | EC public | `EC_POINT`, as a DER OCTET STRING of the uncompressed point |
/// | Edwards, Montgomery public | `EC_POINT`, as a DER OCTET STRING of the raw key |
/// | ML-KEM, ML-DSA private | `VALUE` |
/// | HSS public | the number of levels, and the LMS and LM-OTS types |
/// | XMSS public | `PARAMETER_SET` |
/// | secret | `VALUE_LEN` |
///
/// The canonical form of a big integer has no leading zeros.
///
/// # Errors
/// The same as for [`Key::from_attributes`], so a key that passes this function can also be parsed.
pub fn complete_import(class: ObjectClass, key_type: KeyType, attributes: &Attributes) -> Result<Attributes> {
    let complete = match Key::from_attributes(class, key_type, attributes)? {
        Key::DhPrivate(key) => key.attributes(),
        Key::DhPublic(key) => key.attributes(),
        Key::DsaPrivate(key) => key.attributes(),
        Key::DsaPublic(key) => key.attributes(),
        Key::RsaPrivate(key) => key.attributes()?,
        Key::RsaPublic(key) => {
            rsa::public_attributes(&key).with(AttributeType::MODULUS_BITS, u64::from(key.bits()))
        }
        Key::EcPrivate(key) => Attributes::new().with(AttributeType::VALUE, key.value()?),
        Key::EcPublic(key) => {
            Attributes::new().with(AttributeType::EC_POINT, ec::octet_string(&key.public_point()?))
        }
        Key::EdwardsPrivate(key) => Attributes::new().with(AttributeType::VALUE, key.value()),
        Key::MontgomeryPrivate(key) => Attributes::new().with(AttributeType::VALUE, key.value()),
        Key::EdwardsPublic(key) => {
            Attributes::new().with(AttributeType::EC_POINT, ec::octet_string(key.bytes()))
        }
        Key::MontgomeryPublic(key) => {
            Attributes::new().with(AttributeType::EC_POINT, ec::octet_string(key.bytes()))
        }
        Key::MlKemPrivate(key) => key.attributes()?,
        Key::MlDsaPrivate(key) => key.attributes()?,
        Key::SlhDsaPrivate(key) => parameter_set::private_attributes(key.set(), None, key.value()),
        Key::HashBasedPublic(key) => key.attributes(),
        Key::MlKemPublic(_) | Key::MlDsaPublic(_) | Key::SlhDsaPublic(_) => Attributes::new(),
        Key::Secret(key) => Attributes::new().with(AttributeType::VALUE_LEN, key.value.len() as u64),
    };

    let changed = complete.into_iter().filter(|(attribute, value)| attributes.get(*attribute) != Some(value));
    Ok(changed.collect())
}

/// Returns the [`Key::size`] of an elliptic-curve key from its `CKA_EC_PARAMS` alone. Returns 0 for other key
/// types and for unknown curves.
pub fn curve_bits(key_type: KeyType, attributes: &Attributes) -> u32 {
    let bits = match key_type {
        KeyType::Ec => Curve::from_attributes(attributes).map(|curve| curve.bits),
        KeyType::EcEdwards => {
            ByteCurve::from_attributes(CurveForm::Edwards, attributes).map(|curve| curve.bits)
        }
        KeyType::EcMontgomery => {
            ByteCurve::from_attributes(CurveForm::Montgomery, attributes).map(|curve| curve.bits)
        }
        _ => Ok(0),
    };
    bits.unwrap_or(0)
}

/// Returns the key type that matches a key's curve. SoftHSM stores keys on Montgomery curves with the Edwards
/// key type, so for such a key the result is the Montgomery type. In all other cases, it's `stated`.
pub fn real_key_type(stated: KeyType, attributes: &Attributes) -> KeyType {
    if stated == KeyType::EcEdwards && ByteCurve::from_attributes(CurveForm::Montgomery, attributes).is_ok() {
        KeyType::EcMontgomery
    } else {
        stated
    }
}

/// Returns a big integer from the result of a parsed key's `attributes` method.
///
/// # Panics
///
/// If the attribute is missing. Never pass a template or other external input.
pub(crate) fn key_number(attributes: &Attributes, attribute: AttributeType) -> &[u8] {
    attributes.bytes(attribute).expect("a parsed key returns all its numbers")
}

/// Looks up a Weierstrass, Edwards or Montgomery curve by any of its names. Returns the key type, the size in
/// bits, and the value for `CKA_EC_PARAMS`.
pub fn named_curve(name: &str) -> Option<(KeyType, u32, Vec<u8>)> {
    if let Ok(curve) = Curve::from_name(name) {
        return Some((KeyType::Ec, curve.bits, curve.params()));
    }
    ByteCurve::from_name(name).map(|curve| (curve.form.key_type(), curve.bits, curve.params()))
}
