//! ML-DSA keys and signatures (FIPS 204; PKCS#11 3.2 section 6.67).
//!
//! Every signature is computed from mu, a hash of `MU` bytes over the public key, a prefix (see [`Framing`])
//! and the message. A multi-part operation can therefore hash each part as it arrives, without buffering.
//!
//! AWS-LC creates only hedged (randomized) signatures, so the `ml-dsa` crate creates the deterministic ones.

use std::fmt;
use std::sync::Arc;

use ml_dsa::{ExpandedSigningKey, MlDsa44, MlDsa65, MlDsa87, MlDsaParams, Signature, SigningKey};
use strongroom_model::algorithm_sizes::MU;
use strongroom_model::{Attributes, Blob, Error, Hedge, Mechanism, Result, ReturnCode, ck};
use zeroize::Zeroizing;

use crate::ffi::pqdsa::{MlDsaKey, MlDsaSet, SEED_LEN};
use crate::ffi::shake::{Shake, Sponge};
use crate::operations::family::{AlgorithmFamily, KeyGeneration, Operation, check_no_params};
use crate::operations::one_shot::Input;
use crate::operations::stream::{self, Multipart, StreamKind};
use crate::post_quantum::framing::{Form, Framing, Prehash, shake_stream};
use crate::post_quantum::large_stack::with_large_stack;
use crate::post_quantum::parameter_set::{self, ParameterSet};
use crate::{Key, KeyPair, random};

/// The hash of a public key, which FIPS 204 calls tr. It's the first input of mu.
type KeyHash = [u8; 64];

impl ParameterSet for MlDsaSet {
    const ALL: &'static [Self] = &[Self::MlDsa44, Self::MlDsa65, Self::MlDsa87];
    const FAMILY: &'static str = "ML-DSA";

    fn number(self) -> u64 {
        match self {
            Self::MlDsa44 => ck::CKP_ML_DSA_44,
            Self::MlDsa65 => ck::CKP_ML_DSA_65,
            Self::MlDsa87 => ck::CKP_ML_DSA_87,
        }
    }

    fn name(self) -> &'static str {
        match self {
            Self::MlDsa44 => "ML-DSA-44",
            Self::MlDsa65 => "ML-DSA-65",
            Self::MlDsa87 => "ML-DSA-87",
        }
    }

    /// Returns `id-ml-dsa-44`, `id-ml-dsa-65` or `id-ml-dsa-87` (RFC 9881 section 2).
    fn oid(self) -> &'static str {
        match self {
            Self::MlDsa44 => "2.16.840.1.101.3.4.3.17",
            Self::MlDsa65 => "2.16.840.1.101.3.4.3.18",
            Self::MlDsa87 => "2.16.840.1.101.3.4.3.19",
        }
    }
}

/// An ML-DSA private key.
#[derive(Clone)]
pub struct MlDsaPrivate {
    key: Arc<MlDsaKey>,
    /// The seed that the key was derived from, or `None` if the key was imported in expanded form only.
    seed: Option<Blob>,
    key_hash: KeyHash,
}

/// An ML-DSA public key.
#[derive(Clone)]
pub struct MlDsaPublic {
    key: Arc<MlDsaKey>,
    key_hash: KeyHash,
}

impl fmt::Debug for MlDsaPrivate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "MlDsaPrivate({})", self.key.set().name())
    }
}

impl fmt::Debug for MlDsaPublic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "MlDsaPublic({})", self.key.set().name())
    }
}

impl MlDsaPrivate {
    pub(crate) fn from_attributes(attributes: &Attributes) -> Result<Self> {
        let parts = parameter_set::private_parts(attributes);
        Self::new(parameter_set::from_attributes(attributes)?, parts.seed, parts.expanded)
    }

    /// Creates a private key from its seed, its expanded form, or both. If both are given, they must match.
    pub(crate) fn new(set: MlDsaSet, seed: Option<&[u8]>, expanded: Option<&[u8]>) -> Result<Self> {
        if let Some(seed) = seed {
            let key =
                Self::from_seed(set, &Zeroizing::new(parameter_set::parse_seed::<SEED_LEN>(set, seed)?))?;
            if let Some(expanded) = expanded {
                parameter_set::check_matches_seed(set, &key.value()?, expanded)?;
            }
            return Ok(key);
        }

        let expanded = expanded.ok_or_else(|| parameter_set::missing_private_key(set))?;
        let key = MlDsaKey::from_private(set, expanded).map_err(|_| parameter_set::invalid_private(set))?;
        Ok(Self { key_hash: public_key_hash(&key.public()?)?, key: Arc::new(key), seed: None })
    }

    fn from_seed(set: MlDsaSet, seed: &[u8; SEED_LEN]) -> Result<Self> {
        let key = MlDsaKey::from_seed(set, seed)?;
        let key_hash = public_key_hash(&key.public()?)?;
        Ok(Self { key_hash, key: Arc::new(key), seed: Some(Blob::from(seed.as_slice())) })
    }

    pub(crate) fn set(&self) -> MlDsaSet {
        self.key.set()
    }

    /// Returns the key's seed, or `None` if the key was imported in expanded form only.
    pub(crate) fn seed(&self) -> Option<&Blob> {
        self.seed.as_ref()
    }

    /// Returns the expanded private key.
    pub(crate) fn value(&self) -> Result<Blob> {
        Ok(self.key.private()?)
    }

    /// Returns the encoded public key.
    pub(crate) fn public_value(&self) -> Result<Vec<u8>> {
        Ok(self.key.public()?)
    }

    /// Returns `PARAMETER_SET`, `VALUE` and, if the key has a seed, `SEED`.
    pub(crate) fn attributes(&self) -> Result<Attributes> {
        Ok(parameter_set::private_attributes(self.set(), self.seed(), self.value()?))
    }

    fn sign(&self, mu: &[u8; MU], hedge: Hedge) -> Result<Blob> {
        if hedge != Hedge::Deterministic {
            return Ok(self.key.sign(mu)?);
        }

        match self.set() {
            MlDsaSet::MlDsa44 => self.sign_on_large_stack::<MlDsa44>(mu),
            MlDsaSet::MlDsa65 => self.sign_on_large_stack::<MlDsa65>(mu),
            MlDsaSet::MlDsa87 => self.sign_on_large_stack::<MlDsa87>(mu),
        }
    }

    /// Creates a deterministic signature on a thread with a large stack. The signature is also encoded there,
    /// so that its large decoded form never reaches the caller's stack.
    fn sign_on_large_stack<P: MlDsaParams>(&self, mu: &[u8; MU]) -> Result<Blob> {
        with_large_stack(|| {
            let signature = self.sign_deterministic::<P>(mu)?;
            Ok(Blob::from(signature.encode().as_slice()))
        })?
    }

    /// Signs with the `ml-dsa` crate. The crate's key is rebuilt for each signature, from the seed if there
    /// is one, and otherwise from the expanded key.
    fn sign_deterministic<P: MlDsaParams>(&self, mu: &[u8; MU]) -> Result<Signature<P>> {
        if let Some(seed) = &self.seed
            && let Ok(seed) = seed.as_slice().try_into()
        {
            return Ok(SigningKey::<P>::from_seed(seed).expanded_key().sign_mu_deterministic(&(*mu).into()));
        }

        let expanded = self.key.private()?;
        let expanded =
            expanded.as_slice().try_into().map_err(|_| parameter_set::invalid_private(self.set()))?;
        // `from_expanded` can panic on an invalid key. That can't happen here, because AWS-LC validated this
        // key when it was parsed.
        #[expect(deprecated, reason = "PKCS#11 has keys without seeds")]
        let key = ExpandedSigningKey::<P>::from_expanded(expanded);
        Ok(key.sign_mu_deterministic(&(*mu).into()))
    }
}

impl MlDsaPublic {
    pub(crate) fn from_attributes(attributes: &Attributes) -> Result<Self> {
        Self::new(parameter_set::from_attributes(attributes)?, parameter_set::public_value(attributes)?)
    }

    pub(crate) fn new(set: MlDsaSet, value: &[u8]) -> Result<Self> {
        let key = MlDsaKey::from_public(set, value).map_err(|_| parameter_set::invalid_public(set))?;
        Ok(Self { key_hash: public_key_hash(value)?, key: Arc::new(key) })
    }

    pub(crate) fn set(&self) -> MlDsaSet {
        self.key.set()
    }

    /// Returns the encoded public key.
    pub(crate) fn value(&self) -> Result<Vec<u8>> {
        Ok(self.key.public()?)
    }

    fn verify(&self, mu: &[u8; MU], signature: &[u8]) -> Result<()> {
        parameter_set::check_signature_len(self.set(), self.set().signature_len(), signature)?;
        if self.key.verify(mu, signature) { Ok(()) } else { Err(ReturnCode::SIGNATURE_INVALID.into()) }
    }
}

/// The family of ML-DSA signatures and key generation.
pub(crate) struct MlDsa;

impl AlgorithmFamily for MlDsa {
    fn sign(&self, op: &Operation<'_>, input: Input<'_>) -> Result<Blob> {
        let Key::MlDsaPrivate(key) = op.key else { return Err(op.wrong_key()) };
        let framing = Framing::new(op.spec, op.params)?;
        key.sign(&compute_mu(&key.key_hash, &framing, input)?, framing.hedge)
    }

    fn verify(&self, op: &Operation<'_>, input: Input<'_>, signature: &[u8]) -> Result<()> {
        let Key::MlDsaPublic(key) = op.key else { return Err(op.wrong_key()) };
        let framing = Framing::new(op.spec, op.params)?;
        key.verify(&compute_mu(&key.key_hash, &framing, input)?, signature)
    }

    fn generate_pair(&self, keygen: &KeyGeneration<'_>, public_template: &Attributes) -> Result<KeyPair> {
        check_no_params(keygen.params)?;
        let set: MlDsaSet = parameter_set::from_attributes(public_template)?;

        let key = MlDsaPrivate::from_seed(set, &Zeroizing::new(random::bytes()))?;
        let value = key.public_value()?;
        let public_key = MlDsaPublic::new(set, &value)?;

        Ok(KeyPair {
            public: parameter_set::public_attributes(set, value),
            private: key.attributes()?,
            key: Key::MlDsaPrivate(key),
            public_key: Key::MlDsaPublic(public_key),
        })
    }

    fn check_stream(&self, kind: StreamKind, op: &Operation<'_>) -> Result<()> {
        match (kind, op.key) {
            (StreamKind::Sign, Key::MlDsaPrivate(_)) | (StreamKind::Verify, Key::MlDsaPublic(_)) => {
                Framing::new(op.spec, op.params).map(|_| ())
            }
            _ => Err(op.wrong_key()),
        }
    }

    fn open_stream(&self, kind: StreamKind, op: &Operation<'_>) -> Result<Box<dyn Multipart>> {
        self.check_stream(kind, op)?;
        let framing = Framing::new(op.spec, op.params)?;

        match framing.form {
            Form::Pure => Ok(Box::new(MuStream::open(op, &framing)?)),
            Form::HashedByMechanism(Prehash::Hash(hash)) => Ok(stream::hashing(op, hash)),
            Form::HashedByMechanism(Prehash::Shake(shake)) => shake_stream(op, shake),
            // The input is a digest, or ML-DSA's 64-byte message representative (mu). No supported digest is
            // longer, so a buffer of `MU` bytes holds either.
            Form::HashedByCaller(_) | Form::Mu => Ok(stream::buffered(kind, op, MU)),
        }
    }
}

fn public_key_hash(public: &[u8]) -> Result<KeyHash> {
    let mut hash = [0; 64];
    Shake::Shake256.hash_into(&[public], &mut hash)?;
    Ok(hash)
}

/// Computes mu for a single-part operation. If the caller has passed mu itself, returns that value.
fn compute_mu(key_hash: &KeyHash, framing: &Framing<'_>, input: Input<'_>) -> Result<[u8; MU]> {
    let content = framing.content(input)?;
    if framing.form == Form::Mu {
        return content.as_ref().try_into().map_err(|_| ReturnCode::DATA_LEN_RANGE.into());
    }

    let mut sponge = start_mu(key_hash, framing)?;
    sponge.update(&content)?;
    finish_mu(sponge)
}

/// Starts computing mu, by hashing everything that precedes the message or its digest.
fn start_mu(key_hash: &KeyHash, framing: &Framing<'_>) -> Result<Sponge> {
    let mut sponge = Sponge::new(Shake::Shake256)?;
    sponge.update(key_hash)?;
    sponge.update(&framing.prefix())?;
    Ok(sponge)
}

fn finish_mu(sponge: Sponge) -> Result<[u8; MU]> {
    let mut mu = [0; MU];
    sponge.finish(&mut mu)?;
    Ok(mu)
}

/// A multi-part operation of pure ML-DSA, which hashes each part of the message into mu.
struct MuStream {
    sponge: Sponge,
    key: Key,
    hedge: Hedge,
    /// The mechanism, which is kept only for error messages.
    mechanism: Mechanism,
}

impl MuStream {
    fn open(op: &Operation<'_>, framing: &Framing<'_>) -> Result<Self> {
        let key_hash = match op.key {
            Key::MlDsaPrivate(key) => &key.key_hash,
            Key::MlDsaPublic(key) => &key.key_hash,
            _ => return Err(op.wrong_key()),
        };

        Ok(Self {
            sponge: start_mu(key_hash, framing)?,
            key: op.key.clone(),
            hedge: framing.hedge,
            mechanism: op.mechanism(),
        })
    }

    fn wrong_key(mechanism: &Mechanism) -> Error {
        Error::new(
            ReturnCode::KEY_TYPE_INCONSISTENT,
            format!("{} needs the other key of the pair", mechanism.kind),
        )
    }
}

impl Multipart for MuStream {
    fn update(&mut self, data: &[u8]) -> Result<Blob> {
        self.sponge.update(data)?;
        Ok(Blob::new())
    }

    fn finish(self: Box<Self>) -> Result<Blob> {
        let Self { sponge, key, hedge, mechanism } = *self;
        match key {
            Key::MlDsaPrivate(key) => key.sign(&finish_mu(sponge)?, hedge),
            _ => Err(Self::wrong_key(&mechanism)),
        }
    }

    fn verify(self: Box<Self>, signature: &[u8]) -> Result<()> {
        let Self { sponge, key, mechanism, .. } = *self;
        match key {
            Key::MlDsaPublic(key) => key.verify(&finish_mu(sponge)?, signature),
            _ => Err(Self::wrong_key(&mechanism)),
        }
    }
}
