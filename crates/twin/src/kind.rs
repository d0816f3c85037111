//! The kinds of objects and the elliptic curves that a twin file can name, such as `ec-private` and `p256`.

use std::fmt;

use strongroom_model::{KeyType, MechanismType, ObjectClass};

use crate::names::named;

/// The key types that twin files cover, each with its name in a file and the mechanism that generates it.
const KEY_TYPES: [(KeyType, &str, MechanismType); 12] = [
    (KeyType::Aes, "aes", MechanismType::AES_KEY_GEN),
    (KeyType::Des3, "des3", MechanismType::DES3_KEY_GEN),
    (KeyType::GenericSecret, "generic", MechanismType::GENERIC_SECRET_KEY_GEN),
    (KeyType::Ec, "ec", MechanismType::EC_KEY_PAIR_GEN),
    (KeyType::Rsa, "rsa", MechanismType::RSA_PKCS_KEY_PAIR_GEN),
    (KeyType::EcEdwards, "ed", MechanismType::EC_EDWARDS_KEY_PAIR_GEN),
    (KeyType::EcMontgomery, "montgomery", MechanismType::EC_MONTGOMERY_KEY_PAIR_GEN),
    (KeyType::Dsa, "dsa", MechanismType::DSA_KEY_PAIR_GEN),
    (KeyType::Dh, "dh", MechanismType::DH_PKCS_KEY_PAIR_GEN),
    (KeyType::MlDsa, "ml-dsa", MechanismType::ML_DSA_KEY_PAIR_GEN),
    (KeyType::MlKem, "ml-kem", MechanismType::ML_KEM_KEY_PAIR_GEN),
    (KeyType::SlhDsa, "slh-dsa", MechanismType::SLH_DSA_KEY_PAIR_GEN),
];

/// An object class together with its key type, such as `ec-private`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Kind {
    /// The key type, or `None` for certificates and data objects.
    pub key_type: Option<KeyType>,
    /// The object's `CKA_CLASS`.
    pub class: ObjectClass,
}

impl Kind {
    /// Certificates.
    pub const CERTIFICATE: Self = Self { key_type: None, class: ObjectClass::Certificate };
    /// Data objects.
    pub const DATA: Self = Self { key_type: None, class: ObjectClass::Data };

    /// Returns the kind of an object. HMAC keys count as generic secrets, so they share their answers.
    pub fn new(class: ObjectClass, key_type: Option<KeyType>) -> Self {
        let key_type = key_type.map(|key_type| match key_type {
            KeyType::Hmac(_) => KeyType::GenericSecret,
            other => other,
        });
        Self { key_type, class }
    }

    /// Returns the secret-key kind of a symmetric type, or the private-key kind of an asymmetric type.
    pub const fn key(key_type: KeyType) -> Self {
        let class = if key_type.is_secret() { ObjectClass::SecretKey } else { ObjectClass::PrivateKey };
        Self { key_type: Some(key_type), class }
    }

    /// Returns all kinds that a twin file can name.
    pub fn all() -> impl Iterator<Item = Self> {
        let keys = KEY_TYPES.into_iter().flat_map(|(key_type, ..)| Self::key(key_type).generated());
        let parameters = [KeyType::Dsa, KeyType::Dh]
            .map(|key_type| Self::new(ObjectClass::DomainParameters, Some(key_type)));
        keys.chain(parameters).chain([Self::CERTIFICATE, Self::DATA])
    }

    /// Returns the kinds that one call generates together with this kind. For either half of a key pair, the
    /// result is the public and the private key, in that order. For any other kind, it's only that kind.
    pub fn generated(self) -> Vec<Self> {
        let pair = [ObjectClass::PublicKey, ObjectClass::PrivateKey];
        if !pair.contains(&self.class) {
            return vec![self];
        }
        pair.map(|class| Self { class, ..self }).into()
    }

    /// Returns the default mechanism for generating keys of this kind, or `None` if the kind isn't a key.
    pub fn generator(self) -> Option<MechanismType> {
        if !self.class.is_key() {
            return None;
        }

        self.key_type_row().map(|(.., generator)| generator)
    }

    /// Returns whether objects of this kind contain secret key material.
    pub fn has_secret(self) -> bool {
        matches!(self.class, ObjectClass::SecretKey | ObjectClass::PrivateKey)
    }

    /// Parses a kind in the form that [`fmt::Display`] writes.
    pub(crate) fn parse(name: &str) -> Option<Self> {
        match name {
            "certificate" => return Some(Self::CERTIFICATE),
            "data" => return Some(Self::DATA),
            _ => {}
        }

        let (type_name, class) = match name.rsplit_once('-') {
            Some((type_name, "public")) => (type_name, ObjectClass::PublicKey),
            Some((type_name, "private")) => (type_name, ObjectClass::PrivateKey),
            Some((type_name, "parameters")) => (type_name, ObjectClass::DomainParameters),
            _ => (name, ObjectClass::SecretKey),
        };
        let (key_type, ..) = KEY_TYPES.into_iter().find(|(_, name, _)| *name == type_name)?;

        // An asymmetric type needs a suffix such as `-public`, and a symmetric type can't have one.
        if key_type.is_secret() != (class == ObjectClass::SecretKey) {
            return None;
        }
        Some(Self::new(class, Some(key_type)))
    }

    /// Returns the row of [`KEY_TYPES`] for this kind's key type.
    fn key_type_row(self) -> Option<(KeyType, &'static str, MechanismType)> {
        KEY_TYPES.into_iter().find(|(key_type, ..)| Some(*key_type) == self.key_type)
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let key_type = self.key_type_row().map_or("other", |(_, name, _)| name);
        match self.class {
            ObjectClass::Certificate => f.write_str("certificate"),
            ObjectClass::Data => f.write_str("data"),
            ObjectClass::PublicKey => write!(f, "{key_type}-public"),
            ObjectClass::PrivateKey => write!(f, "{key_type}-private"),
            ObjectClass::DomainParameters => write!(f, "{key_type}-parameters"),
            _ => f.write_str(key_type),
        }
    }
}

named! {
    /// A value of `CKA_EC_PARAMS`. Edwards and Montgomery curves have one variant for their OID and one for
    /// their name, because devices often accept only one of the two.
    Curve {
        P256 = "p256", P384 = "p384", P521 = "p521", P224 = "p224", P192 = "p192", K256 = "k256",
        Bp256 = "bp256", Bp384 = "bp384", Bp512 = "bp512",
        Ed25519 = "ed25519", Edwards25519 = "edwards25519", Ed448 = "ed448", Edwards448 = "edwards448",
        X25519 = "x25519", Curve25519 = "curve25519", X448 = "x448", Curve448 = "curve448",
    }
}

impl Curve {
    /// Parses the name that a standard uses for a curve, such as `secp256r1` or `P-256`, ignoring case.
    pub(crate) fn from_standard_name(name: &str) -> Option<Self> {
        /// Each row has the prefix and the suffix of a standard name, followed by the prefix in a twin file.
        /// For example, the first row turns `secp256r1` into `p256`.
        const SPELLINGS: [(&str, &str, &str); 4] =
            [("secp", "r1", "p"), ("prime", "v1", "p"), ("secp", "k1", "k"), ("brainpoolp", "r1", "bp")];

        let name = name.to_ascii_lowercase().replace('-', "");
        for (prefix, suffix, short_prefix) in SPELLINGS {
            if let Some(bits) = name.strip_prefix(prefix).and_then(|rest| rest.strip_suffix(suffix)) {
                return Self::parse(&format!("{short_prefix}{bits}"));
            }
        }

        Self::parse(&name)
    }

    /// Returns the type of the curve's keys.
    pub fn key_type(self) -> KeyType {
        match self {
            Self::Ed25519 | Self::Edwards25519 | Self::Ed448 | Self::Edwards448 => KeyType::EcEdwards,
            Self::X25519 | Self::Curve25519 | Self::X448 | Self::Curve448 => KeyType::EcMontgomery,
            _ => KeyType::Ec,
        }
    }

    /// Returns the value of `CKA_EC_PARAMS`: the DER encoding of the curve's OID or name (PKCS#11 3.2,
    /// section 6.3).
    pub fn der(self) -> &'static [u8] {
        match self {
            Self::P192 => b"\x06\x08\x2a\x86\x48\xce\x3d\x03\x01\x01",
            Self::P224 => b"\x06\x05\x2b\x81\x04\x00\x21",
            Self::P256 => b"\x06\x08\x2a\x86\x48\xce\x3d\x03\x01\x07",
            Self::P384 => b"\x06\x05\x2b\x81\x04\x00\x22",
            Self::P521 => b"\x06\x05\x2b\x81\x04\x00\x23",
            Self::K256 => b"\x06\x05\x2b\x81\x04\x00\x0a",
            Self::Bp256 => b"\x06\x09\x2b\x24\x03\x03\x02\x08\x01\x01\x07",
            Self::Bp384 => b"\x06\x09\x2b\x24\x03\x03\x02\x08\x01\x01\x0b",
            Self::Bp512 => b"\x06\x09\x2b\x24\x03\x03\x02\x08\x01\x01\x0d",
            Self::Ed25519 => b"\x06\x03\x2b\x65\x70",
            Self::Ed448 => b"\x06\x03\x2b\x65\x71",
            Self::X25519 => b"\x06\x03\x2b\x65\x6e",
            Self::X448 => b"\x06\x03\x2b\x65\x6f",
            Self::Edwards25519 => b"\x13\x0cedwards25519",
            Self::Edwards448 => b"\x13\x0aedwards448",
            Self::Curve25519 => b"\x13\x0acurve25519",
            Self::Curve448 => b"\x13\x08curve448",
        }
    }
}
