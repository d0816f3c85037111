//! ML-KEM (FIPS 203; PKCS#11 3.2 section 6.68): keys, encapsulation and decapsulation.

use std::fmt;
use std::sync::Arc;

use strongroom_model::{Attributes, Blob, Error, Result, ReturnCode, ck};
use zeroize::Zeroizing;

use crate::ffi::kem::{MlKemKey, MlKemSet, SEED_LEN};
use crate::operations::family::{AlgorithmFamily, Encapsulated, KeyGeneration, Operation, check_no_params};
use crate::post_quantum::parameter_set::{self, ParameterSet};
use crate::{Key, KeyPair, random};

impl ParameterSet for MlKemSet {
    const ALL: &'static [Self] = &[Self::MlKem512, Self::MlKem768, Self::MlKem1024];
    const FAMILY: &'static str = "ML-KEM";

    fn number(self) -> u64 {
        match self {
            Self::MlKem512 => ck::CKP_ML_KEM_512,
            Self::MlKem768 => ck::CKP_ML_KEM_768,
            Self::MlKem1024 => ck::CKP_ML_KEM_1024,
        }
    }

    fn name(self) -> &'static str {
        match self {
            Self::MlKem512 => "ML-KEM-512",
            Self::MlKem768 => "ML-KEM-768",
            Self::MlKem1024 => "ML-KEM-1024",
        }
    }

    /// Returns `id-alg-ml-kem-512`, `id-alg-ml-kem-768` or `id-alg-ml-kem-1024` (RFC 9935 section 3).
    fn oid(self) -> &'static str {
        match self {
            Self::MlKem512 => "2.16.840.1.101.3.4.4.1",
            Self::MlKem768 => "2.16.840.1.101.3.4.4.2",
            Self::MlKem1024 => "2.16.840.1.101.3.4.4.3",
        }
    }
}

/// An ML-KEM private key, which FIPS 203 calls the decapsulation key.
#[derive(Clone)]
pub struct MlKemPrivate {
    key: Arc<MlKemKey>,
    /// The seed that the key was derived from (FIPS 203's d followed by z), or `None` if the key was imported
    /// in expanded form only.
    seed: Option<Blob>,
}

/// An ML-KEM public key, which FIPS 203 calls the encapsulation key.
#[derive(Clone)]
pub struct MlKemPublic {
    key: Arc<MlKemKey>,
}

impl fmt::Debug for MlKemPrivate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "MlKemPrivate({})", self.key.set().name())
    }
}

impl fmt::Debug for MlKemPublic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "MlKemPublic({})", self.key.set().name())
    }
}

impl MlKemPrivate {
    pub(crate) fn from_attributes(attributes: &Attributes) -> Result<Self> {
        let parts = parameter_set::private_parts(attributes);
        Self::new(parameter_set::from_attributes(attributes)?, parts.seed, parts.expanded)
    }

    /// Creates a private key from its seed, its expanded form, or both. If both are given, they must match.
    pub(crate) fn new(set: MlKemSet, seed: Option<&[u8]>, expanded: Option<&[u8]>) -> Result<Self> {
        if let Some(seed) = seed {
            let key =
                Self::from_seed(set, &Zeroizing::new(parameter_set::parse_seed::<SEED_LEN>(set, seed)?))?;
            if let Some(expanded) = expanded {
                parameter_set::check_matches_seed(set, &key.value()?, expanded)?;
            }
            return Ok(key);
        }

        let expanded = expanded.ok_or_else(|| parameter_set::missing_private_key(set))?;
        let key = MlKemKey::from_private(set, expanded).map_err(|_| parameter_set::invalid_private(set))?;
        Ok(Self { key: Arc::new(key), seed: None })
    }

    fn from_seed(set: MlKemSet, seed: &[u8; SEED_LEN]) -> Result<Self> {
        let key = MlKemKey::from_seed(set, seed)?;
        Ok(Self { key: Arc::new(key), seed: Some(Blob::from(seed.as_slice())) })
    }

    pub(crate) fn set(&self) -> MlKemSet {
        self.key.set()
    }

    /// Returns the key's seed, or `None` if the key was imported in expanded form only.
    pub(crate) fn seed(&self) -> Option<&Blob> {
        self.seed.as_ref()
    }

    /// Returns the expanded decapsulation key.
    pub(crate) fn value(&self) -> Result<Blob> {
        Ok(self.key.private()?)
    }

    /// Returns the encapsulation key.
    pub(crate) fn public_value(&self) -> Result<Vec<u8>> {
        Ok(self.key.public()?)
    }

    /// Returns `PARAMETER_SET`, `VALUE` and, if the key has a seed, `SEED`.
    pub(crate) fn attributes(&self) -> Result<Attributes> {
        Ok(parameter_set::private_attributes(self.set(), self.seed(), self.value()?))
    }
}

impl MlKemPublic {
    pub(crate) fn from_attributes(attributes: &Attributes) -> Result<Self> {
        Self::new(parameter_set::from_attributes(attributes)?, parameter_set::public_value(attributes)?)
    }

    pub(crate) fn new(set: MlKemSet, value: &[u8]) -> Result<Self> {
        let key = MlKemKey::from_public(set, value).map_err(|_| parameter_set::invalid_public(set))?;
        Ok(Self { key: Arc::new(key) })
    }

    pub(crate) fn set(&self) -> MlKemSet {
        self.key.set()
    }

    /// Returns the encapsulation key.
    pub(crate) fn value(&self) -> Result<Vec<u8>> {
        Ok(self.key.public()?)
    }
}

/// The family of ML-KEM encapsulation and key generation.
pub(crate) struct MlKem;

impl AlgorithmFamily for MlKem {
    fn encapsulate(&self, op: &Operation<'_>) -> Result<Encapsulated> {
        op.check_no_params()?;
        let Key::MlKemPublic(key) = op.key else { return Err(op.wrong_key()) };
        Ok(key.key.encapsulate()?)
    }

    fn decapsulate(&self, op: &Operation<'_>, ciphertext: &[u8]) -> Result<Blob> {
        op.check_no_params()?;
        let Key::MlKemPrivate(key) = op.key else { return Err(op.wrong_key()) };

        let expected = key.set().ciphertext_len();
        if ciphertext.len() != expected {
            return Err(Error::new(
                ReturnCode::WRAPPED_KEY_LEN_RANGE,
                format!(
                    "a ciphertext of {} has {expected} bytes, not {}",
                    key.set().name(),
                    ciphertext.len()
                ),
            ));
        }

        Ok(key.key.decapsulate(ciphertext)?)
    }

    fn generate_pair(&self, keygen: &KeyGeneration<'_>, public_template: &Attributes) -> Result<KeyPair> {
        check_no_params(keygen.params)?;
        let set: MlKemSet = parameter_set::from_attributes(public_template)?;

        let key = MlKemPrivate::from_seed(set, &Zeroizing::new(random::bytes()))?;
        let value = key.public_value()?;
        let public_key = MlKemPublic::new(set, &value)?;

        Ok(KeyPair {
            public: parameter_set::public_attributes(set, value),
            private: key.attributes()?,
            key: Key::MlKemPrivate(key),
            public_key: Key::MlKemPublic(public_key),
        })
    }
}
