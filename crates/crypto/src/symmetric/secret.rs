//! Secret keys of all types: cipher keys, MAC keys and generic secrets.

use std::fmt;

use strongroom_model::{
    AttributeType, Attributes, Blob, Error, KeyType, MechanismSpec, MechanismType, Params, Result,
    ReturnCode, leniency, limits,
};

use crate::operations::family::{AlgorithmFamily, KeyGeneration, check_no_params};
use crate::symmetric::{aes, des};
use crate::{digest, random};

/// The family of mechanisms that generate a secret key from plain random bytes.
pub(crate) struct Secrets;

impl AlgorithmFamily for Secrets {
    fn generate_secret(&self, keygen: &KeyGeneration<'_>, value_len: usize) -> Result<Blob> {
        check_no_params(keygen.params)?;
        keygen.check_len_in_table(value_len)?;
        Ok(random::blob(value_len))
    }
}

/// A symmetric key or a generic secret. Its `Debug` output omits the value.
#[derive(Clone)]
pub struct SecretKey {
    /// The key's `CKA_KEY_TYPE`, which determines the mechanisms that accept the key.
    pub key_type: KeyType,
    /// The key's `CKA_VALUE`, which is wiped on drop.
    pub value: Blob,
}

impl fmt::Debug for SecretKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SecretKey({:?}, {} bytes)", self.key_type, self.value.len())
    }
}

impl SecretKey {
    pub(crate) fn from_attributes(key_type: KeyType, attributes: &Attributes) -> Result<Self> {
        let value = attributes
            .bytes(AttributeType::VALUE)
            .ok_or_else(|| Error::new(ReturnCode::TEMPLATE_INCOMPLETE, "a secret key needs CKA_VALUE"))?;
        validate_value(key_type, value)?;

        if attributes.ulong(AttributeType::VALUE_LEN).is_some_and(|len| len != value.len() as u64) {
            return Err(invalid_value("CKA_VALUE_LEN isn't the length of CKA_VALUE"));
        }
        Ok(Self { key_type, value: Blob::from(value) })
    }

    /// Returns whether the mechanism accepts the key's type.
    pub(crate) fn is_accepted_by(&self, spec: &MechanismSpec) -> bool {
        // A key type such as `CKK_SHA256_HMAC` restricts the key to one hash, so a mechanism with another
        // hash or without a hash is rejected.
        if let KeyType::Hmac(hash) = self.key_type
            && spec.hash != Some(hash)
        {
            return false;
        }

        spec.key_type.is_some_and(|required| self.key_type.serves(required))
    }

    /// Returns `CKA_CHECK_VALUE`. For AES and DES keys, it's the first three bytes of an encrypted block of
    /// zeros. For all other keys, it's the first three bytes of the value's SHA-1.
    pub(crate) fn check_value(&self) -> Result<[u8; 3]> {
        let (ecb, zeros) = match self.key_type {
            KeyType::Aes => (MechanismType::AES_ECB, &[0; 16][..]),
            KeyType::Des => (MechanismType::DES_ECB, &[0; 8][..]),
            KeyType::Des2 | KeyType::Des3 => (MechanismType::DES3_ECB, &[0; 8][..]),
            _ => return Ok(digest::sha1_check_value(&self.value)),
        };

        // `aes::encrypt` also implements the ECB mechanisms of DES.
        let spec = ecb.spec().ok_or(ReturnCode::MECHANISM_INVALID)?;
        let block = aes::encrypt(&self.value, spec, &Params::None, zeros)?;
        Ok([block[0], block[1], block[2]])
    }
}

/// Checks that a value has the length and the structure that its key type requires.
fn validate_value(key_type: KeyType, value: &[u8]) -> Result<()> {
    let has_valid_len = match key_type {
        KeyType::Aes => matches!(value.len(), 16 | 24 | 32),
        KeyType::AesXts => matches!(value.len(), 32 | 64),
        KeyType::Des => value.len() == 8,
        KeyType::Des2 => value.len() == 16,
        KeyType::Des3 => value.len() == 24,
        KeyType::ChaCha20 | KeyType::Poly1305 => value.len() == 32,
        _ => (1..=limits::MAX_SECRET).contains(&value.len()),
    };
    if !has_valid_len {
        return Err(invalid_value(format!("{key_type:?} keys can't have {} bytes", value.len())));
    }

    let problem = match key_type {
        KeyType::AesXts if !aes::is_xts_key(value) => "its two keys are the same",
        // For compatibility, SoftHSM mode (`leniency`) accepts DES keys with any parity.
        KeyType::Des | KeyType::Des2 | KeyType::Des3
            if !des::has_odd_parity(value) && !leniency::is_enabled() =>
        {
            "its bytes must have odd parity"
        }
        _ => return Ok(()),
    };
    Err(invalid_value(format!("invalid {key_type:?} key: {problem}")))
}

fn invalid_value(message: impl Into<String>) -> Error {
    Error::new(ReturnCode::ATTRIBUTE_VALUE_INVALID, message)
}
