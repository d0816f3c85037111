//! SLH-DSA keys and signatures (FIPS 205; PKCS#11 3.2 section 6.69). AWS-LC has no SLH-DSA, so the `slh-dsa`
//! crate implements it, through `strongroom-slhdsa`.
//!
//! Signing is slow. It takes up to several seconds with the parameter sets for small signatures, whose names
//! end in `s`. The fast sets, whose names end in `f`, take about a tenth of that time.
//!
//! A private key consists of four fields of n bytes each: SK.seed, SK.prf, PK.seed and PK.root. The last two
//! are the public key, and PK.root is computed from the seeds. The parameter set determines n.

use std::fmt;
use std::sync::Arc;

use strongroom_model::{
    AttributeType, Attributes, Blob, Error, Hedge, MechanismSpec, Result, ReturnCode, ck, limits,
};
use strongroom_slhdsa::{Set, Signer, Verifier};

use crate::operations::family::{AlgorithmFamily, KeyGeneration, Operation, check_no_params};
use crate::operations::one_shot::Input;
use crate::operations::stream::{self, Multipart, StreamKind};
use crate::post_quantum::framing::{Form, Framing, Prehash, shake_stream};
use crate::post_quantum::large_stack::with_large_stack;
use crate::post_quantum::parameter_set::{self, ParameterSet};
use crate::{Key, KeyPair, random};

/// Implements [`ParameterSet`] from a table. Each row has a set's `CKP_*` constant, its name in FIPS 205, and
/// its object identifier (RFC 9909 section 3).
macro_rules! impl_parameter_set {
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

impl_parameter_set! {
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

/// An SLH-DSA private key.
#[derive(Clone)]
pub struct SlhDsaPrivate {
    key: Arc<dyn Signer>,
    set: Set,
    /// The public key: PK.seed followed by PK.root.
    public: Arc<[u8]>,
}

/// An SLH-DSA public key.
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
            return Err(Error::new(ReturnCode::TEMPLATE_INCONSISTENT, "an SLH-DSA key has no CKA_SEED"));
        }

        let value = attributes.bytes(AttributeType::VALUE).ok_or_else(|| {
            Error::new(ReturnCode::TEMPLATE_INCOMPLETE, "an SLH-DSA private key needs CKA_VALUE")
        })?;
        Self::new(parameter_set::from_attributes(attributes)?, value)
    }

    /// Creates a private key from its four concatenated fields. Fails unless PK.root matches the root that is
    /// computed from the seeds.
    pub(crate) fn new(set: Set, value: &[u8]) -> Result<Self> {
        let n = set.security_parameter();
        if value.len() != 4 * n {
            return Err(parameter_set::invalid_private(set));
        }

        let key = Self::from_seeds(set, &value[..3 * n])?;
        if key.public[..] == value[2 * n..] { Ok(key) } else { Err(parameter_set::invalid_private(set)) }
    }

    /// Derives a private key from the concatenation of SK.seed, SK.prf and PK.seed.
    fn from_seeds(set: Set, seeds: &[u8]) -> Result<Self> {
        let n = set.security_parameter();
        let key = with_large_stack(|| set.derive_key([&seeds[..n], &seeds[n..2 * n], &seeds[2 * n..]]))?;
        let public = key.value()[2 * n..].into();
        Ok(Self { key, set, public })
    }

    pub(crate) fn set(&self) -> Set {
        self.set
    }

    /// Returns the encoded private key, as `CKA_VALUE` holds it.
    pub(crate) fn value(&self) -> Blob {
        self.key.value()
    }

    /// Returns the encoded public key.
    pub(crate) fn public_value(&self) -> &[u8] {
        &self.public
    }
}

impl SlhDsaPublic {
    pub(crate) fn from_attributes(attributes: &Attributes) -> Result<Self> {
        Self::new(parameter_set::from_attributes(attributes)?, parameter_set::public_value(attributes)?)
    }

    pub(crate) fn new(set: Set, value: &[u8]) -> Result<Self> {
        let key = set.parse_public_key(value).ok_or_else(|| parameter_set::invalid_public(set))?;
        Ok(Self { key, set, value: value.into() })
    }

    pub(crate) fn set(&self) -> Set {
        self.set
    }

    /// Returns the encoded public key.
    pub(crate) fn value(&self) -> &[u8] {
        &self.value
    }
}

/// The family of SLH-DSA signatures and key generation.
pub(crate) struct SlhDsa;

impl AlgorithmFamily for SlhDsa {
    fn sign(&self, op: &Operation<'_>, input: Input<'_>) -> Result<Blob> {
        let Key::SlhDsaPrivate(key) = op.key else { return Err(op.wrong_key()) };
        let framing = Framing::new(op.spec, op.params)?;
        let content = framing.content(input)?;

        let randomness = match framing.hedge {
            Hedge::Preferred | Hedge::Required => Some(random::blob(key.set.security_parameter())),
            Hedge::Deterministic => None,
        };
        let prefix = framing.prefix();
        with_large_stack(|| key.key.sign(&[&prefix, &content], randomness.as_ref().map(Blob::as_slice)))
    }

    fn verify(&self, op: &Operation<'_>, input: Input<'_>, signature: &[u8]) -> Result<()> {
        let Key::SlhDsaPublic(key) = op.key else { return Err(op.wrong_key()) };
        let framing = Framing::new(op.spec, op.params)?;
        let content = framing.content(input)?;
        parameter_set::check_signature_len(key.set, key.set.signature_len(), signature)?;

        let prefix = framing.prefix();
        let is_valid = with_large_stack(|| key.key.verify(&[&prefix, &content], signature))?;
        if is_valid { Ok(()) } else { Err(ReturnCode::SIGNATURE_INVALID.into()) }
    }

    fn generate_pair(&self, keygen: &KeyGeneration<'_>, public_template: &Attributes) -> Result<KeyPair> {
        check_no_params(keygen.params)?;
        let set: Set = parameter_set::from_attributes(public_template)?;

        let key = SlhDsaPrivate::from_seeds(set, &random::blob(3 * set.security_parameter()))?;
        let value = key.public_value().to_vec();
        let public_key = SlhDsaPublic::new(set, &value)?;

        Ok(KeyPair {
            public: parameter_set::public_attributes(set, value),
            private: parameter_set::private_attributes(set, None, key.value()),
            key: Key::SlhDsaPrivate(key),
            public_key: Key::SlhDsaPublic(public_key),
        })
    }

    fn check_stream(&self, kind: StreamKind, op: &Operation<'_>) -> Result<()> {
        match (kind, op.key) {
            (StreamKind::Sign, Key::SlhDsaPrivate(_)) | (StreamKind::Verify, Key::SlhDsaPublic(_)) => {
                Framing::new(op.spec, op.params).map(|_| ())
            }
            _ => Err(op.wrong_key()),
        }
    }

    fn open_stream(&self, kind: StreamKind, op: &Operation<'_>) -> Result<Box<dyn Multipart>> {
        self.check_stream(kind, op)?;
        match Framing::new(op.spec, op.params)?.form {
            Form::HashedByMechanism(Prehash::Hash(hash)) => Ok(stream::hashing(op, hash)),
            Form::HashedByMechanism(Prehash::Shake(shake)) => shake_stream(op, shake),
            _ => Ok(stream::buffered(kind, op, self.max_buffered_len(op.spec))),
        }
    }

    /// Allows buffering the whole message. Signing hashes the message twice, so the message can't be hashed
    /// as it arrives.
    fn max_buffered_len(&self, _spec: &MechanismSpec) -> usize {
        limits::MAX_DATA
    }
}
