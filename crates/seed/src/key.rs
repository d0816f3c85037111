//! The key that an entry of a seed file declares. [`KeySpec`] describes a key's type and size, and
//! [`KeyMaterial`] holds an actual key.

use std::str::FromStr;

use strongroom_crypto::{Key, from_public_key_info, generate_pair, named_curve, parse_pkcs8};
use strongroom_model::algorithm_sizes::MIN_RSA_BITS;
use strongroom_model::limits::MAX_SECRET;
use strongroom_model::{
    AttributeType as A, Attributes, Blob, KeyType, Mechanism, MechanismType, ObjectClass, Result, parse_hex,
};
use zeroize::Zeroizing;

use crate::key_file::binary_candidates;

/// The maximum size of an RSA key, in bits.
const MAX_RSA_BITS: u32 = 8192;
/// The public exponent of generated RSA keys: 65537, in big-endian byte order.
const RSA_PUBLIC_EXPONENT: [u8; 3] = [1, 0, 1];

/// A key type with its size or curve, parsed from a string such as `rsa:2048` or `ec:secp256r1`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeySpec {
    pub(crate) key_type: KeyType,
    /// The size of the key: in bytes for secret keys, and in bits for all other keys.
    pub(crate) size: u32,
    /// The value of `CKA_EC_PARAMS`, for a key on an elliptic curve.
    curve: Option<Vec<u8>>,
}

/// An error from parsing a [`KeySpec`].
#[derive(Debug, thiserror::Error)]
#[allow(missing_docs, reason = "the message of each variant describes it")]
pub enum KeySpecError {
    #[error("the type must be rsa:BITS, ec:CURVE, aes:BYTES or generic:BYTES")]
    UnknownType,
    #[error(
        "the type rsa needs an even number of bits from {MIN_RSA_BITS} to {MAX_RSA_BITS}, as in rsa:2048"
    )]
    RsaSize,
    #[error("the type ec needs a known curve, as in ec:secp256r1 or ec:ed25519")]
    UnknownCurve,
    #[error("the type aes needs a length in bytes: aes:16, aes:24 or aes:32")]
    AesSize,
    #[error("the type generic needs 1 to {MAX_SECRET} bytes, as in generic:32")]
    GenericSize,
}

/// An unencrypted private, public or secret key, both parsed and as PKCS#11 attributes.
pub struct KeyMaterial {
    pub(crate) class: ObjectClass,
    pub(crate) key_type: KeyType,
    pub(crate) attributes: Attributes,
    pub(crate) key: Key,
}

impl FromStr for KeySpec {
    type Err = KeySpecError;

    fn from_str(text: &str) -> std::result::Result<Self, KeySpecError> {
        let (family, size_or_curve) = text.split_once(':').unwrap_or((text, ""));
        let size_or_curve = size_or_curve.trim();
        // The size is in bits for RSA, and in bytes for secret keys. A missing or malformed size becomes 0,
        // which each of these types rejects with its own message.
        let size: u32 = size_or_curve.parse().unwrap_or_default();

        let key_type = match family.trim().to_ascii_lowercase().as_str() {
            // RSA key generation accepts only an even number of bits.
            "rsa" if (MIN_RSA_BITS..=MAX_RSA_BITS).contains(&size) && size.is_multiple_of(2) => KeyType::Rsa,
            "rsa" => return Err(KeySpecError::RsaSize),
            "aes" if [16, 24, 32].contains(&size) => KeyType::Aes,
            "aes" => return Err(KeySpecError::AesSize),
            "generic" if (1..=MAX_SECRET).contains(&(size as usize)) => KeyType::GenericSecret,
            "generic" => return Err(KeySpecError::GenericSize),
            "ec" => {
                let (key_type, size, curve) = named_curve(size_or_curve).ok_or(KeySpecError::UnknownCurve)?;
                return Ok(Self { key_type, size, curve: Some(curve) });
            }
            _ => return Err(KeySpecError::UnknownType),
        };
        Ok(Self { key_type, size, curve: None })
    }
}

impl KeySpec {
    /// Returns the mechanism that generates a key of this type.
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
            None => Attributes::new()
                .with(A::MODULUS_BITS, size)
                .with(A::PUBLIC_EXPONENT, &RSA_PUBLIC_EXPONENT[..]),
        }
    }

    /// Returns whether a key has the specified type, size and curve. `size` is in bytes for a secret key, and
    /// in bits for any other key.
    pub(crate) fn matches(&self, key_type: KeyType, size: u32, attributes: &Attributes) -> bool {
        key_type == self.key_type
            && size == self.size
            && attributes.bytes(A::EC_PARAMS) == self.curve.as_deref()
    }
}

impl KeyMaterial {
    /// Parses a public key from a DER-encoded SubjectPublicKeyInfo.
    pub fn from_spki(public_key_info: &[u8]) -> Result<Self> {
        let (key_type, attributes) = from_public_key_info(public_key_info)?;
        Self::from_attributes(ObjectClass::PublicKey, key_type, attributes)
    }

    /// Generates a private key in this process rather than on the token. Fails if `spec` is that of a secret
    /// key.
    pub fn generate(spec: &KeySpec) -> Result<Self> {
        let pair = generate_pair(&spec.mechanism(), &spec.parameters())?;
        Ok(Self {
            class: ObjectClass::PrivateKey,
            key_type: spec.key_type,
            attributes: pair.private,
            key: pair.key,
        })
    }

    /// Parses a private key from unencrypted, DER-encoded PKCS#8.
    pub(crate) fn from_pkcs8(pkcs8: &[u8]) -> Result<Self> {
        let (key_type, attributes, key) = parse_pkcs8(pkcs8)?;
        Ok(Self { class: ObjectClass::PrivateKey, key_type, attributes, key })
    }

    /// Parses a secret key from a file that contains raw bytes, a line of text, or hexadecimal digits.
    ///
    /// The first interpretation that has the size in `spec` is used. Returns `None` if none has that size, or
    /// if that value isn't a valid key of the type in `spec`.
    pub(crate) fn from_secret_file(spec: &KeySpec, content: &[u8]) -> Option<Self> {
        // A binary file isn't text. It then yields empty text candidates, which no key size matches.
        let text = strongroom_text::decode(content).unwrap_or_default();
        let line = text.trim_end_matches(['\r', '\n']).as_bytes();
        let digits = Zeroizing::new(text.split_whitespace().collect::<String>());
        let from_hex = parse_hex(digits.strip_prefix("0x").unwrap_or(&digits)).map(Blob::from);

        let mut candidates = binary_candidates(content).chain([line]).chain(from_hex.as_deref());
        let value = candidates.find(|value| value.len() == spec.size as usize)?;

        let attributes = Attributes::new().with(A::VALUE, Blob::from(value));
        Self::from_attributes(ObjectClass::SecretKey, spec.key_type, attributes).ok()
    }

    fn from_attributes(class: ObjectClass, key_type: KeyType, attributes: Attributes) -> Result<Self> {
        let key = Key::from_attributes(class, key_type, &attributes)?;
        Ok(Self { class, key_type, attributes, key })
    }

    /// Returns the key's SubjectPublicKeyInfo, or `None` for a secret key or if the encoding fails.
    pub fn public_key_info(&self) -> Option<Vec<u8>> {
        self.key.public_key_info().ok()
    }

    /// Returns the attributes that pass the key's type and value to `C_CreateObject`.
    pub(crate) fn import_attributes(&self) -> Attributes {
        self.attributes.clone().with(A::KEY_TYPE, self.key_type.to_ck())
    }
}
