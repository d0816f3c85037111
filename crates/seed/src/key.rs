//! The type and the material of an entry's key.

use std::str::FromStr;

use strongroom_crypto::{Key, from_public_key_info, generate_pair, named_curve, parse_pkcs8};
use strongroom_model::algorithm_sizes::MIN_RSA_BITS;
use strongroom_model::limits::MAX_SECRET;
use strongroom_model::{
    AttributeType as A, Attributes, Blob, KeyType, Mechanism, MechanismType, ObjectClass, Result, parse_hex,
};
use zeroize::Zeroizing;

use crate::error::EntryError;

/// The largest RSA key, in bits.
pub(crate) const MAX_RSA_BITS: u32 = 8192;
/// The public exponent of generated RSA keys.
const EXPONENT: [u8; 3] = [1, 0, 1];

/// A type of key with its size or curve, from a text such as `rsa:2048`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeySpec {
    pub(crate) key_type: KeyType,
    /// The size in bytes of a secret key, and in bits of any other.
    pub(crate) size: u32,
    /// The value of `CKA_EC_PARAMS`.
    curve: Option<Vec<u8>>,
}

/// A private, public or secret key in the clear.
pub struct KeyMaterial {
    pub(crate) class: ObjectClass,
    pub(crate) key_type: KeyType,
    pub(crate) attributes: Attributes,
    pub(crate) key: Key,
}

impl FromStr for KeySpec {
    type Err = EntryError;

    fn from_str(text: &str) -> std::result::Result<Self, EntryError> {
        let (family, detail) = text.split_once(':').unwrap_or((text, ""));
        let size: u32 = detail.trim().parse().unwrap_or_default();

        let key_type = match family.trim().to_ascii_lowercase().as_str() {
            "rsa" if (MIN_RSA_BITS..=MAX_RSA_BITS).contains(&size) && size.is_multiple_of(2) => KeyType::Rsa,
            "rsa" => return Err(EntryError::RsaSize),
            "aes" if [16, 24, 32].contains(&size) => KeyType::Aes,
            "aes" => return Err(EntryError::AesSize),
            "generic" if (1..=MAX_SECRET).contains(&(size as usize)) => KeyType::GenericSecret,
            "generic" => return Err(EntryError::GenericSize),
            "ec" => {
                let (key_type, size, curve) = named_curve(detail.trim()).ok_or(EntryError::Curve)?;
                return Ok(Self { key_type, size, curve: Some(curve) });
            }
            _ => return Err(EntryError::Type),
        };
        Ok(Self { key_type, size, curve: None })
    }
}

impl KeySpec {
    /// Returns the mechanism that generates such keys.
    pub fn mechanism(&self) -> Mechanism {
        Mechanism::plain(match self.key_type {
            KeyType::Rsa => MechanismType::RSA_PKCS_KEY_PAIR_GEN,
            KeyType::Ec => MechanismType::EC_KEY_PAIR_GEN,
            KeyType::EcEdwards => MechanismType::EC_EDWARDS_KEY_PAIR_GEN,
            KeyType::EcMontgomery => MechanismType::EC_MONTGOMERY_KEY_PAIR_GEN,
            KeyType::Aes => MechanismType::AES_KEY_GEN,
            _ => MechanismType::GENERIC_SECRET_KEY_GEN,
        })
    }

    /// Returns the attributes that [`Self::mechanism`] needs in the template of the public or secret key.
    pub fn parameters(&self) -> Attributes {
        let size = u64::from(self.size);
        match &self.curve {
            Some(curve) => Attributes::new().with(A::EC_PARAMS, &curve[..]),
            None if self.key_type.is_secret() => Attributes::new().with(A::VALUE_LEN, size),
            None => Attributes::new().with(A::MODULUS_BITS, size).with(A::PUBLIC_EXPONENT, &EXPONENT[..]),
        }
    }

    /// Returns whether a key has this type, size and curve.
    pub(crate) fn fits(&self, key_type: KeyType, size: u32, attributes: &Attributes) -> bool {
        (key_type, size) == (self.key_type, self.size)
            && attributes.bytes(A::EC_PARAMS) == self.curve.as_deref()
    }
}

impl KeyMaterial {
    /// Parses a SubjectPublicKeyInfo.
    pub fn public(info: &[u8]) -> Result<Self> {
        let (key_type, attributes) = from_public_key_info(info)?;
        Self::new(ObjectClass::PublicKey, key_type, attributes)
    }

    /// Generates a private key in this process.
    pub fn generate(spec: &KeySpec) -> Result<Self> {
        let pair = generate_pair(&spec.mechanism(), &spec.parameters())?;
        Ok(Self {
            class: ObjectClass::PrivateKey,
            key_type: spec.key_type,
            attributes: pair.private,
            key: pair.key,
        })
    }

    pub(crate) fn private(pkcs8: &[u8]) -> Result<Self> {
        let (key_type, attributes, key) = parse_pkcs8(pkcs8)?;
        Ok(Self { class: ObjectClass::PrivateKey, key_type, attributes, key })
    }

    /// Reads the file of a secret key, which has its bytes or their hexadecimal digits. The length decides.
    /// Returns `None` if no form has the length of `spec`.
    pub(crate) fn secret(spec: &KeySpec, file: &[u8]) -> Option<Self> {
        let text = strongroom_text::decode(file).unwrap_or_default();
        let digits = Zeroizing::new(text.split_whitespace().collect::<String>());

        let raw =
            [Some(file), file.strip_suffix(b"\n"), file.strip_suffix(b"\r\n")].map(|raw| raw.map(Blob::from));
        let line = Blob::from(text.trim_end_matches(['\r', '\n']).as_bytes());
        let decoded = parse_hex(digits.strip_prefix("0x").unwrap_or(&digits)).map(Blob::from);
        let mut meanings = raw.into_iter().chain([Some(line), decoded]).flatten();

        let value = meanings.find(|value| value.len() == spec.size as usize)?;
        Self::new(ObjectClass::SecretKey, spec.key_type, Attributes::new().with(A::VALUE, value)).ok()
    }

    fn new(class: ObjectClass, key_type: KeyType, attributes: Attributes) -> Result<Self> {
        Ok(Self { key: Key::from_attributes(class, key_type, &attributes)?, class, key_type, attributes })
    }

    /// Returns the SubjectPublicKeyInfo, unless this is a secret key.
    pub fn public_key_info(&self) -> Option<Vec<u8>> {
        self.key.public_key_info().ok()
    }
}
