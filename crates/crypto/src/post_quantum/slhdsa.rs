//! SLH-DSA (FIPS 205; PKCS#11 3.2 section 6.69): keys, and signatures of messages and digests. AWS-LC doesn't have it, so the
//! crate `slh-dsa` computes it.
//!
//! It's slow: a signature takes up to some seconds with a parameter set for short signatures (`s`), and a tenth of that with the
//! other ones.

use std::fmt;
use std::sync::Arc;

use strongroom_model::{
    AttributeType, Attributes, Blob, Error, Hedge, MechanismSpec, Result, ReturnCode, ck, limits,
};
use strongroom_slhdsa::{Set, Signer, Verifier};

use crate::operations::family::{AlgorithmFamily, Job, Order, no_params};
use crate::operations::one_shot::Input;
use crate::operations::stream::{self, Running, StreamKind};
use crate::post_quantum::framing::{Form, Framing, Prehash, shaken};
use crate::post_quantum::large_stack::with_large_stack;
use crate::post_quantum::parameter_set::{self, ParameterSet};
use crate::{Key, KeyPair, random};

/// Defines the names of the parameter sets, one in each row: `CKP_*`, the standard's name, and the object identifier (RFC 9909
/// section 3).
macro_rules! names {
    ($($set:ident = $number:ident, $name:literal, $oid:literal;)*) => {
        impl ParameterSet for Set {
            const ALL: &'static [Self] = Set::ALL;
            const FAMILY: &'static str = "SLH-DSA";

            fn number(self) -> u64 {
                match self {
                    $(Self::$set => ck::$number,)*
                }
            }

            fn name(self) -> &'static str {
                match self {
                    $(Self::$set => $name,)*
                }
            }

            fn oid(self) -> &'static str {
                match self {
                    $(Self::$set => $oid,)*
                }
            }
        }
    };
}

names! {
    Sha2_128s = CKP_SLH_DSA_SHA2_128S, "SLH-DSA-SHA2-128s", "2.16.840.1.101.3.4.3.20";
    Shake128s = CKP_SLH_DSA_SHAKE_128S, "SLH-DSA-SHAKE-128s", "2.16.840.1.101.3.4.3.26";
    Sha2_128f = CKP_SLH_DSA_SHA2_128F, "SLH-DSA-SHA2-128f", "2.16.840.1.101.3.4.3.21";
    Shake128f = CKP_SLH_DSA_SHAKE_128F, "SLH-DSA-SHAKE-128f", "2.16.840.1.101.3.4.3.27";
    Sha2_192s = CKP_SLH_DSA_SHA2_192S, "SLH-DSA-SHA2-192s", "2.16.840.1.101.3.4.3.22";
    Shake192s = CKP_SLH_DSA_SHAKE_192S, "SLH-DSA-SHAKE-192s", "2.16.840.1.101.3.4.3.28";
    Sha2_192f = CKP_SLH_DSA_SHA2_192F, "SLH-DSA-SHA2-192f", "2.16.840.1.101.3.4.3.23";
    Shake192f = CKP_SLH_DSA_SHAKE_192F, "SLH-DSA-SHAKE-192f", "2.16.840.1.101.3.4.3.29";
    Sha2_256s = CKP_SLH_DSA_SHA2_256S, "SLH-DSA-SHA2-256s", "2.16.840.1.101.3.4.3.24";
    Shake256s = CKP_SLH_DSA_SHAKE_256S, "SLH-DSA-SHAKE-256s", "2.16.840.1.101.3.4.3.30";
    Sha2_256f = CKP_SLH_DSA_SHA2_256F, "SLH-DSA-SHA2-256f", "2.16.840.1.101.3.4.3.25";
    Shake256f = CKP_SLH_DSA_SHAKE_256F, "SLH-DSA-SHAKE-256f", "2.16.840.1.101.3.4.3.31";
}

/// A private key.
#[derive(Clone)]
pub struct SlhDsaPrivate {
    key: Arc<dyn Signer>,
    set: Set,
    /// PK.seed and PK.root.
    public: Arc<[u8]>,
}

/// A public key.
#[derive(Clone)]
pub struct SlhDsaPublic {
    key: Arc<dyn Verifier>,
    set: Set,
    value: Arc<[u8]>,
}

impl fmt::Debug for SlhDsaPrivate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SlhDsaPrivate({})", self.set.name())
    }
}

impl fmt::Debug for SlhDsaPublic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SlhDsaPublic({})", self.set.name())
    }
}

impl SlhDsaPrivate {
    pub(crate) fn from_attributes(attributes: &Attributes) -> Result<Self> {
        if attributes.contains(AttributeType::SEED) {
            return Err(Error::new(ReturnCode::TEMPLATE_INCONSISTENT, "a key of SLH-DSA has no CKA_SEED"));
        }
        let value = attributes.bytes(AttributeType::VALUE).ok_or_else(|| {
            Error::new(ReturnCode::TEMPLATE_INCOMPLETE, "a private key of SLH-DSA needs CKA_VALUE")
        })?;
        Self::new(parameter_set::of(attributes)?, value)
    }

    /// Creates a private key from SK.seed, SK.prf, PK.seed and PK.root. PK.root must belong to the others.
    pub(crate) fn new(set: Set, value: &[u8]) -> Result<Self> {
        let n = set.security();
        if value.len() != 4 * n {
            return Err(parameter_set::invalid_private(set));
        }
        let key = Self::grown(set, &value[..3 * n])?;
        if key.public[..] == value[2 * n..] { Ok(key) } else { Err(parameter_set::invalid_private(set)) }
    }

    /// Creates a private key. `seeds` has SK.seed, SK.prf and PK.seed.
    fn grown(set: Set, seeds: &[u8]) -> Result<Self> {
        let n = set.security();
        let key = with_large_stack(|| set.grow([&seeds[..n], &seeds[n..2 * n], &seeds[2 * n..]]))?;
        let public = key.value()[2 * n..].into();
        Ok(Self { key, set, public })
    }

    /// Returns the parameter set.
    pub(crate) fn set(&self) -> Set {
        self.set
    }

    /// Returns the private key.
    pub(crate) fn value(&self) -> Blob {
        self.key.value()
    }

    /// Returns the public key.
    pub(crate) fn public_value(&self) -> &[u8] {
        &self.public
    }
}

impl SlhDsaPublic {
    pub(crate) fn from_attributes(attributes: &Attributes) -> Result<Self> {
        Self::new(parameter_set::of(attributes)?, parameter_set::public_part(attributes)?)
    }

    pub(crate) fn new(set: Set, value: &[u8]) -> Result<Self> {
        let key = set.public(value).ok_or_else(|| parameter_set::invalid_public(set))?;
        Ok(Self { key, set, value: value.into() })
    }

    /// Returns the parameter set.
    pub(crate) fn set(&self) -> Set {
        self.set
    }

    /// Returns the public key.
    pub(crate) fn value(&self) -> &[u8] {
        &self.value
    }
}

/// Signatures, and keys for them.
pub(crate) struct SlhDsa;

impl AlgorithmFamily for SlhDsa {
    fn sign(&self, job: &Job<'_>, input: Input<'_>) -> Result<Blob> {
        let Key::SlhDsaPrivate(key) = job.key else { return Err(job.wrong_key()) };
        let framing = Framing::of(job.spec, job.params)?;
        let content = framing.content(input)?;
        let randomness = match framing.hedge {
            Hedge::Preferred | Hedge::Required => Some(random::blob(key.set.security())),
            Hedge::Deterministic => None,
        };
        let prefix = framing.prefix();
        with_large_stack(|| key.key.sign(&[&prefix, &content], randomness.as_ref().map(Blob::as_slice)))
    }

    fn verify(&self, job: &Job<'_>, input: Input<'_>, signature: &[u8]) -> Result<()> {
        let Key::SlhDsaPublic(key) = job.key else { return Err(job.wrong_key()) };
        let framing = Framing::of(job.spec, job.params)?;
        let content = framing.content(input)?;
        let expected = key.set.signature_len();
        if signature.len() != expected {
            return Err(Error::new(
                ReturnCode::SIGNATURE_LEN_RANGE,
                format!("a signature of {} has {expected} bytes, not {}", key.set.name(), signature.len()),
            ));
        }
        let prefix = framing.prefix();
        if with_large_stack(|| key.key.verify(&[&prefix, &content], signature))? {
            Ok(())
        } else {
            Err(ReturnCode::SIGNATURE_INVALID.into())
        }
    }

    fn generate_pair(&self, order: &Order<'_>, public_template: &Attributes) -> Result<KeyPair> {
        no_params(order.params)?;
        let set: Set = parameter_set::of(public_template)?;
        let key = SlhDsaPrivate::grown(set, &random::blob(3 * set.security()))?;
        let value = key.public_value().to_vec();
        let public_key = SlhDsaPublic::new(set, &value)?;
        Ok(KeyPair {
            public: parameter_set::public_attributes(set, value),
            private: parameter_set::private_attributes(set, None, key.value()),
            key: Key::SlhDsaPrivate(key),
            public_key: Key::SlhDsaPublic(public_key),
        })
    }

    fn check(&self, kind: StreamKind, job: &Job<'_>) -> Result<()> {
        match (kind, job.key) {
            (StreamKind::Sign, Key::SlhDsaPrivate(_)) | (StreamKind::Verify, Key::SlhDsaPublic(_)) => {
                Framing::of(job.spec, job.params).map(|_| ())
            }
            _ => Err(job.wrong_key()),
        }
    }

    fn open(&self, kind: StreamKind, job: &Job<'_>) -> Result<Box<dyn Running>> {
        self.check(kind, job)?;
        match Framing::of(job.spec, job.params)?.form {
            Form::Hashed(Prehash::Hash(hash)) => Ok(stream::hashed(job, hash)),
            Form::Hashed(Prehash::Shake(shake)) => shaken(job, shake),
            _ => Ok(stream::gathered(kind, job, self.most(job.spec))),
        }
    }

    /// Signing reads the message twice, so all of it is kept.
    fn most(&self, _spec: &MechanismSpec) -> usize {
        limits::MAX_DATA
    }
}
