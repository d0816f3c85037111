//! Finite-field Diffie-Hellman (PKCS#11 3.2 section 6.4), in two variants. X9.42 keys state the order of
//! their group in `CKA_SUBPRIME`, and PKCS #3 keys (`KeyType::Dh`) don't.

mod group;
mod parameters;
mod primes;
#[cfg(test)]
mod tests;

use std::fmt;
use std::sync::Arc;

use strongroom_model::{
    Algorithm, AttributeType, Attributes, Blob, Error, KeyType, Params, Result, ReturnCode,
};

pub(crate) use group::Group;

use crate::ffi::bignum::Number;
use crate::operations::family::{
    AlgorithmFamily, KeyGeneration, Operation, Parameters, bad_params, check_no_params, wrong_params,
};
use crate::{Key, KeyPair, kdf};

/// A Diffie-Hellman private key.
#[derive(Clone)]
pub struct DhPrivate {
    group: Arc<Group>,
    value: Arc<Number>,
}

/// A Diffie-Hellman public key.
#[derive(Clone)]
pub struct DhPublic {
    group: Arc<Group>,
    value: Arc<Number>,
}

impl fmt::Debug for DhPrivate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "DhPrivate({:?}, {} bits)", self.group.key_type, self.bits())
    }
}

impl fmt::Debug for DhPublic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "DhPublic({:?}, {} bits)", self.group.key_type, self.bits())
    }
}

impl DhPrivate {
    pub(crate) fn from_attributes(key_type: KeyType, attributes: &Attributes) -> Result<Self> {
        let group = Group::from_attributes(key_type, attributes, ReturnCode::ATTRIBUTE_VALUE_INVALID)?;
        let value = parse_value(attributes)?;

        // If the order of the group is unknown, the prime is the best available upper bound.
        let limit = group.order.as_ref().unwrap_or(&group.prime);
        if value.bits() == 0 || value >= *limit {
            return Err(Error::new(
                ReturnCode::ATTRIBUTE_VALUE_INVALID,
                "a Diffie-Hellman private value must be more than 0 and less than the order of the group",
            ));
        }
        Ok(Self { group: Arc::new(group), value: Arc::new(value) })
    }

    /// Returns the length of the prime in bits.
    pub(crate) fn bits(&self) -> u32 {
        self.group.prime.bits()
    }

    /// Computes the matching public key.
    pub(crate) fn public(&self) -> Result<DhPublic> {
        let value = self.group.base.mod_exp(&self.value, &self.group.prime)?;
        Ok(DhPublic { group: Arc::clone(&self.group), value: Arc::new(value) })
    }

    /// Returns the group's attributes and `VALUE`, and for a PKCS #3 key also `VALUE_BITS`.
    pub(crate) fn attributes(&self) -> Attributes {
        let attributes = self.group.attributes().with(AttributeType::VALUE, self.value.to_bytes());
        if self.group.key_type == KeyType::Dh {
            attributes.with(AttributeType::VALUE_BITS, u64::from(self.value.bits()))
        } else {
            attributes
        }
    }

    /// Computes the shared secret with a peer's public value. The secret is padded to the length of the
    /// prime.
    fn agree(&self, public: &[u8]) -> Result<Blob> {
        // This coarse limit leaves space for leading zeros. The exact range is checked after parsing.
        if public.len() > 2 * self.group.prime_len() {
            return Err(invalid_peer_value());
        }
        let public = Number::from_bytes(public)?;
        if !self.group.is_valid_public_value(&public)? {
            return Err(invalid_peer_value());
        }

        // If the group's order is unknown, a peer value of small order passes the check above, and can yield
        // a secret of 1. A secret of 0 or 1 is predictable, so it's rejected.
        let secret = public.mod_exp(&self.value, &self.group.prime)?;
        if secret.bits() < 2 {
            return Err(invalid_peer_value());
        }
        Ok(secret.to_padded(self.group.prime_len())?)
    }
}

impl DhPublic {
    pub(crate) fn from_attributes(key_type: KeyType, attributes: &Attributes) -> Result<Self> {
        let group = Group::from_attributes(key_type, attributes, ReturnCode::ATTRIBUTE_VALUE_INVALID)?;
        let value = parse_value(attributes)?;

        if !group.is_valid_public_value(&value)? {
            return Err(Error::new(
                ReturnCode::ATTRIBUTE_VALUE_INVALID,
                "a Diffie-Hellman public value must be from 2 to p - 2, and in the subgroup",
            ));
        }
        Ok(Self { group: Arc::new(group), value: Arc::new(value) })
    }

    /// Returns the length of the prime in bits.
    pub(crate) fn bits(&self) -> u32 {
        self.group.prime.bits()
    }

    /// Returns the group's attributes and `VALUE`.
    pub(crate) fn attributes(&self) -> Attributes {
        self.group.attributes().with(AttributeType::VALUE, self.value.to_bytes())
    }
}

/// Parses `CKA_VALUE` of a Diffie-Hellman or DSA key.
pub(crate) fn parse_value(attributes: &Attributes) -> Result<Number> {
    group::parse_number(attributes, AttributeType::VALUE, ReturnCode::ATTRIBUTE_VALUE_INVALID)
}

fn invalid_peer_value() -> Error {
    bad_params(
        "the peer's public value doesn't belong to this group: it must be from 2 to p - 2, and in the \
         subgroup",
    )
}

/// The family of Diffie-Hellman key agreement and key generation. It also generates domain parameters for
/// DSA.
pub(crate) struct Dh;

impl AlgorithmFamily for Dh {
    fn derive(&self, op: &Operation<'_>, len: Option<usize>) -> Result<Blob> {
        let Key::DhPrivate(key) = op.key else { return Err(op.wrong_key()) };
        let (kdf, shared_info, peer) = match (op.spec.algorithm, op.params) {
            (Algorithm::DhDerive, Params::Data(public)) => (None, &[][..], public),
            (Algorithm::X942Derive, Params::X942 { kdf, shared, public }) => {
                (*kdf, shared.as_slice(), public)
            }
            _ => return Err(wrong_params(op.spec.name)),
        };

        let secret = key.agree(peer)?;
        if let Some(kdf) = kdf {
            return kdf::from_shared_secret(kdf, &secret, shared_info, len);
        }

        let Some(len) = len else { return Ok(secret) };
        kdf::truncate_shared_secret(&secret, len).ok_or_else(|| {
            let message = format!("this group yields 1 to {} bytes, not {len}", secret.len());
            Error::new(ReturnCode::KEY_SIZE_RANGE, message)
        })
    }

    fn generate_pair(&self, keygen: &KeyGeneration<'_>, public_template: &Attributes) -> Result<KeyPair> {
        check_no_params(keygen.params)?;
        let key_type = keygen.spec.key_type.ok_or(ReturnCode::MECHANISM_INVALID)?;
        let group = Group::from_attributes(key_type, public_template, ReturnCode::DOMAIN_PARAMS_INVALID)?;
        let value_bits = public_template.ulong(AttributeType::VALUE_BITS).map(u32::try_from).transpose();
        let value_bits = value_bits.map_err(|_| ReturnCode::ATTRIBUTE_VALUE_INVALID)?;

        let value = group.generate_private_value(value_bits)?;
        let key = DhPrivate { group: Arc::new(group), value: Arc::new(value) };
        let public = key.public()?;

        Ok(KeyPair {
            public: public.attributes(),
            private: key.attributes(),
            key: Key::DhPrivate(key),
            public_key: Key::DhPublic(public),
        })
    }

    fn generate_parameters(&self, keygen: &KeyGeneration<'_>, template: &Attributes) -> Result<Parameters> {
        parameters::generate(keygen, template)
    }
}
