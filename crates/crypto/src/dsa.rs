//! DSA (FIPS 186-4; PKCS#11 3.2 section 6.2), for legacy applications.

use std::fmt;
use std::sync::Arc;

use strongroom_model::{Algorithm, AttributeType, Attributes, Blob, Error, KeyType, Result, ReturnCode};

use crate::curves::ec::digest_to_sign;
use crate::dh::{Group, parse_value};
use crate::ffi::bignum::Number;
use crate::ffi::dsa as ffi;
use crate::operations::family::{AlgorithmFamily, KeyGeneration, Operation, check_no_params};
use crate::operations::stream::StreamKind;
use crate::{Input, Key, KeyPair};

/// A DSA private key.
#[derive(Clone)]
pub struct DsaPrivate {
    /// The public components. The AWS-LC key inside this field also holds the private value, and can sign.
    public: DsaPublic,
    /// The private value x.
    value: Arc<Number>,
}

/// A DSA public key.
#[derive(Clone)]
pub struct DsaPublic {
    group: Arc<Group>,
    /// The public value y.
    value: Arc<Number>,
    /// The key in AWS-LC's form. Inside a [`DsaPrivate`], it also holds the private value.
    key: Arc<ffi::Key>,
}

impl fmt::Debug for DsaPrivate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "DsaPrivate({} bits)", self.bits())
    }
}

impl fmt::Debug for DsaPublic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "DsaPublic({} bits)", self.bits())
    }
}

impl DsaPrivate {
    pub(crate) fn from_attributes(attributes: &Attributes) -> Result<Self> {
        let group = Group::from_attributes(KeyType::Dsa, attributes, ReturnCode::ATTRIBUTE_VALUE_INVALID)?;
        let value = parse_value(attributes)?;

        if value.bits() == 0 || group.order.as_ref().is_none_or(|order| value >= *order) {
            return Err(Error::new(
                ReturnCode::ATTRIBUTE_VALUE_INVALID,
                "a DSA private value must be more than 0 and less than the subprime",
            ));
        }
        Self::new(group, value)
    }

    fn new(group: Group, value: Number) -> Result<Self> {
        let public = group.base.mod_exp(&value, &group.prime)?;
        Ok(Self { public: DsaPublic::new(group, public, Some(&value))?, value: Arc::new(value) })
    }

    /// Returns the length of the prime in bits.
    pub(crate) fn bits(&self) -> u32 {
        self.public.bits()
    }

    /// Returns the public value y in big-endian order.
    pub(crate) fn public_value(&self) -> Blob {
        self.public.value()
    }

    /// Returns the attributes of the key material.
    pub(crate) fn attributes(&self) -> Attributes {
        self.public.group.attributes().with(AttributeType::VALUE, self.value.to_bytes())
    }
}

impl DsaPublic {
    pub(crate) fn from_attributes(attributes: &Attributes) -> Result<Self> {
        let group = Group::from_attributes(KeyType::Dsa, attributes, ReturnCode::ATTRIBUTE_VALUE_INVALID)?;
        let value = parse_value(attributes)?;

        if !group.is_valid_public_value(&value)? {
            return Err(Error::new(
                ReturnCode::ATTRIBUTE_VALUE_INVALID,
                "a DSA public value must be from 2 to p - 2, and in the subgroup",
            ));
        }
        Self::new(group, value, None)
    }

    /// Creates a key from its public value. `private` is the private value if the key will be part of a
    /// [`DsaPrivate`].
    fn new(group: Group, value: Number, private: Option<&Number>) -> Result<Self> {
        let order = group.order.as_ref().ok_or(ReturnCode::DOMAIN_PARAMS_INVALID)?;
        let ffi_group = ffi::Group { prime: &group.prime, order, base: &group.base };
        let key = Arc::new(ffi::Key::new(ffi_group, &value, private)?);
        Ok(Self { group: Arc::new(group), value: Arc::new(value), key })
    }

    /// Returns the length of the prime in bits.
    pub(crate) fn bits(&self) -> u32 {
        self.group.prime.bits()
    }

    /// Returns the public value y in big-endian order.
    pub(crate) fn value(&self) -> Blob {
        self.value.to_bytes()
    }

    /// Returns the attributes of the key material.
    pub(crate) fn attributes(&self) -> Attributes {
        self.group.attributes().with(AttributeType::VALUE, self.value())
    }
}

/// The family of DSA signatures and key generation.
pub(crate) struct Dsa;

impl AlgorithmFamily for Dsa {
    /// Signs a digest of any length. DSA truncates the digest to the bit length of the subprime.
    fn sign(&self, op: &Operation<'_>, input: Input<'_>) -> Result<Blob> {
        let Key::DsaPrivate(key) = op.key else { return Err(op.wrong_key()) };
        Ok(key.public.key.sign(&digest_to_sign(op, input)?)?)
    }

    fn verify(&self, op: &Operation<'_>, input: Input<'_>, signature: &[u8]) -> Result<()> {
        let Key::DsaPublic(key) = op.key else { return Err(op.wrong_key()) };
        let digest = digest_to_sign(op, input)?;

        let expected_len = 2 * key.key.order_len();
        if signature.len() != expected_len {
            return Err(Error::new(
                ReturnCode::SIGNATURE_LEN_RANGE,
                format!("the key's signatures have {expected_len} bytes, not {}", signature.len()),
            ));
        }

        let (r, s) = signature.split_at(expected_len / 2);
        let is_valid = key.key.verify(&digest, Number::from_bytes(r)?, Number::from_bytes(s)?);
        if is_valid { Ok(()) } else { Err(ReturnCode::SIGNATURE_INVALID.into()) }
    }

    fn check_stream(&self, kind: StreamKind, op: &Operation<'_>) -> Result<()> {
        match (kind, op.key, op.spec.algorithm) {
            (StreamKind::Sign, Key::DsaPrivate(_), Algorithm::Dsa)
            | (StreamKind::Verify, Key::DsaPublic(_), Algorithm::Dsa) => check_no_params(op.params),
            _ => Err(op.wrong_key()),
        }
    }

    fn generate_pair(&self, keygen: &KeyGeneration<'_>, public_template: &Attributes) -> Result<KeyPair> {
        check_no_params(keygen.params)?;
        let group = Group::from_attributes(KeyType::Dsa, public_template, ReturnCode::DOMAIN_PARAMS_INVALID)?;

        let value = group.generate_private_value(None)?;
        let key = DsaPrivate::new(group, value)?;
        // A clone of `key.public` would contain the private value inside its AWS-LC key, so the public key is
        // rebuilt from its attributes.
        let public_key = DsaPublic::from_attributes(&key.public.attributes())?;

        Ok(KeyPair {
            public: public_key.attributes(),
            private: key.attributes(),
            key: Key::DsaPrivate(key),
            public_key: Key::DsaPublic(public_key),
        })
    }
}
