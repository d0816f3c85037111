//! Secret keys: AES and DES keys, keys for ChaCha20 and Poly1305, generic secrets, and secrets for one HMAC.

use std::fmt;

use strongroom_model::{
    AttributeType, Attributes, Blob, Error, Hash, KeyType, MechanismSpec, MechanismType, Params, Result,
    ReturnCode, leniency, limits,
};

use crate::operations::family::{AlgorithmFamily, Order, no_params};
use crate::symmetric::{aes, des};
use crate::{digest, random};

/// Generic secrets.
pub(crate) struct Secrets;

impl AlgorithmFamily for Secrets {
    fn generate_secret(&self, order: &Order<'_>, value_len: usize) -> Result<Blob> {
        no_params(order.params)?;
        let sizes = order.spec.min_key..=order.spec.max_key;
        order.check_len(value_len, sizes.contains(&(value_len as u64)))?;
        Ok(random::blob(value_len))
    }
}

/// A secret key.
#[derive(Clone)]
pub struct SecretKey {
    /// The type of the key.
    pub key_type: KeyType,
    /// The value of the key.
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
        let fits = match key_type {
            KeyType::Aes => matches!(value.len(), 16 | 24 | 32),
            KeyType::AesXts => matches!(value.len(), 32 | 64),
            KeyType::Des => value.len() == 8,
            KeyType::Des2 => value.len() == 16,
            KeyType::Des3 => value.len() == 24,
            KeyType::ChaCha20 | KeyType::Poly1305 => value.len() == 32,
            _ => (1..=limits::MAX_SECRET).contains(&value.len()),
        };
        if !fits {
            return Err(Error::new(
                ReturnCode::ATTRIBUTE_VALUE_INVALID,
                format!("{key_type:?} keys can't have {} bytes", value.len()),
            ));
        }
        let flaw = match key_type {
            KeyType::AesXts if !aes::is_xts_key(value) => Some("its two keys are the same"),
            KeyType::Des | KeyType::Des2 | KeyType::Des3
                if !des::has_odd_parity(value) && !leniency::is_enabled() =>
            {
                Some("its bytes must have odd parity")
            }
            _ => None,
        };
        if let Some(flaw) = flaw {
            return Err(Error::new(
                ReturnCode::ATTRIBUTE_VALUE_INVALID,
                format!("invalid {key_type:?} key: {flaw}"),
            ));
        }
        if attributes.ulong(AttributeType::VALUE_LEN).is_some_and(|len| len != value.len() as u64) {
            return Err(Error::new(
                ReturnCode::ATTRIBUTE_VALUE_INVALID,
                "CKA_VALUE_LEN isn't the length of CKA_VALUE",
            ));
        }
        Ok(Self { key_type, value: Blob::from(value) })
    }

    /// Returns whether the mechanism accepts the key's type.
    pub(crate) fn serves(&self, spec: &MechanismSpec) -> bool {
        let of_type = spec.key_type.is_some_and(|wanted| self.key_type.serves(wanted));
        // A key for one HMAC works only with that one.
        of_type && !matches!(self.key_type, KeyType::Hmac(hash) if spec.hash != Some(hash))
    }

    /// Returns the check value: the first bytes of the encrypted zero block for AES and DES, else of the value's SHA-1.
    pub(crate) fn check_value(&self) -> Result<[u8; 3]> {
        let (ecb, block) = match self.key_type {
            KeyType::Aes => (MechanismType::AES_ECB, &[0; 16][..]),
            KeyType::Des => (MechanismType::DES_ECB, &[0; 8][..]),
            KeyType::Des2 | KeyType::Des3 => (MechanismType::DES3_ECB, &[0; 8][..]),
            _ => return Ok(first_three(&digest::digest(Hash::Sha1, &[&self.value]))),
        };
        let spec = ecb.spec().ok_or(ReturnCode::MECHANISM_INVALID)?;
        Ok(first_three(&aes::encrypt(&self.value, spec, &Params::None, block)?))
    }
}

pub(crate) fn first_three(bytes: &[u8]) -> [u8; 3] {
    [bytes[0], bytes[1], bytes[2]]
}
