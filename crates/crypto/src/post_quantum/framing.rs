//! Message framing for ML-DSA and SLH-DSA (FIPS 204 section 5, FIPS 205 section 10).
//!
//! Framing means putting a prefix before the message or its digest, and both algorithms sign the result. The
//! prefix consists of these fields:
//!
//! 1. a domain separator byte: 0 if the message follows, or 1 if its digest follows
//! 2. the length of the context string in one byte, and the context string
//! 3. for a digest, the DER object identifier of the hash function

use std::borrow::Cow;

use strongroom_model::algorithm_sizes::{MAX_CONTEXT, MU};
use strongroom_model::{
    Algorithm, Blob, Error, Hash, Hedge, Mechanism, MechanismSpec, MechanismType, Params, Result, ReturnCode,
    SignContext,
};

use crate::Key;
use crate::digest::{digest, oid, shake_oid};
use crate::ffi::shake::{Shake, Sponge};
use crate::operations::family::{Operation, bad_params};
use crate::operations::one_shot::{self, Input};
use crate::operations::stream::Multipart;

/// The validated parameters of a signature, which determine how its message is framed.
pub(crate) struct Framing<'a> {
    context: &'a [u8],
    /// Whether the signature is randomized (hedged) or deterministic.
    pub(crate) hedge: Hedge,
    pub(crate) form: Form,
}

/// What the caller passes as input, and what is signed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Form {
    /// The caller passes the message, and the message itself is signed.
    Pure,
    /// The caller passes the message, and the mechanism signs its digest.
    HashedByMechanism(Prehash),
    /// The caller passes the digest of the message, and that digest is signed.
    HashedByCaller(Prehash),
    /// The caller passes mu, ML-DSA's hash of the public key and the framed message.
    Mu,
}

/// A hash function whose digests can be signed. MD5 and SHA-1 are excluded, because the standards don't allow
/// hashes with known collisions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Prehash {
    Hash(Hash),
    /// SHAKE128 with 256 bits of output, or SHAKE256 with 512 bits.
    Shake(Shake),
}

impl<'a> Framing<'a> {
    /// Validates the parameters of an ML-DSA or SLH-DSA mechanism.
    ///
    /// # Errors
    /// `MECHANISM_PARAM_INVALID` if the parameters don't fit the mechanism.
    pub(crate) fn new(spec: &MechanismSpec, params: &'a Params) -> Result<Self> {
        let (hedge, context, hash) = match params {
            Params::None => (Hedge::Preferred, &[][..], None),
            Params::Context(SignContext { hedge, context, hash }) => (*hedge, context.as_slice(), *hash),
            _ => return Err(invalid_params(spec, "takes CK_SIGN_ADDITIONAL_CONTEXT")),
        };
        if context.len() > MAX_CONTEXT {
            return Err(invalid_params(spec, "takes a context of at most 255 bytes"));
        }

        let form = Form::new(spec, hash)?;
        if form == Form::Mu && !context.is_empty() {
            return Err(invalid_params(spec, "takes no context: mu already includes it"));
        }
        Ok(Self { context, hedge, form })
    }

    /// Returns the bytes that precede the message or its digest in the signed data.
    pub(crate) fn prefix(&self) -> Vec<u8> {
        let (separator, oid) = match self.form {
            Form::Pure | Form::Mu => (0, &[][..]),
            Form::HashedByMechanism(prehash) | Form::HashedByCaller(prehash) => (1, prehash.oid()),
        };

        // The cast is lossless, because `new` limits the context to 255 bytes.
        let context_len = self.context.len() as u8;
        [&[separator, context_len][..], self.context, oid].concat()
    }

    /// Returns the data that follows the prefix: the message, or its digest, which is computed if necessary.
    ///
    /// # Errors
    /// `DATA_LEN_RANGE` if the caller's digest or mu has the wrong length.
    pub(crate) fn content<'d>(&self, input: Input<'d>) -> Result<Cow<'d, [u8]>> {
        let expected_len = match (self.form, input) {
            (Form::Pure, _) => return Ok(input.bytes().into()),
            (Form::HashedByMechanism(prehash), Input::Message(message)) => {
                return Ok(prehash.digest(message)?.into());
            }
            // The input is already a digest. With `HashedByMechanism`, that happens in a multi-part
            // operation, which hashes the message as it arrives.
            (Form::HashedByMechanism(prehash) | Form::HashedByCaller(prehash), _) => prehash.len(),
            (Form::Mu, _) => MU,
        };

        let bytes = input.bytes();
        if bytes.len() != expected_len {
            return Err(Error::new(
                ReturnCode::DATA_LEN_RANGE,
                format!("the data to sign or verify must have {expected_len} bytes, not {}", bytes.len()),
            ));
        }
        Ok(bytes.into())
    }
}

impl Form {
    /// Returns the form of a mechanism. `hash` is the hash that the parameters name. It's required for the
    /// mechanisms that take a precomputed digest, and rejected for all others.
    fn new(spec: &MechanismSpec, hash: Option<Hash>) -> Result<Self> {
        if matches!(spec.algorithm, Algorithm::MlDsaOfDigest | Algorithm::SlhDsaOfDigest) {
            let hash = hash.ok_or_else(|| invalid_params(spec, "takes CK_HASH_SIGN_ADDITIONAL_CONTEXT"))?;
            let prehash = Prehash::from_hash(hash)
                .ok_or_else(|| invalid_params(spec, "doesn't sign digests of that hash"))?;
            return Ok(Self::HashedByCaller(prehash));
        }

        if hash.is_some() {
            return Err(invalid_params(
                spec,
                "takes no hash: it signs the message, or has the hash in its name",
            ));
        }
        Ok(match spec.algorithm {
            Algorithm::HashMlDsa | Algorithm::HashSlhDsa => {
                Self::HashedByMechanism(Prehash::from_mechanism(spec).ok_or(ReturnCode::MECHANISM_INVALID)?)
            }
            Algorithm::MlDsaMu => Self::Mu,
            _ => Self::Pure,
        })
    }
}

impl Prehash {
    fn from_hash(hash: Hash) -> Option<Self> {
        match hash {
            Hash::Md5 | Hash::Sha1 => None,
            _ => Some(Self::Hash(hash)),
        }
    }

    /// Returns the hash that is built into a mechanism such as `CKM_HASH_ML_DSA_SHA256`.
    fn from_mechanism(spec: &MechanismSpec) -> Option<Self> {
        if let Some(hash) = spec.hash {
            return Self::from_hash(hash);
        }

        // The mechanism table can't list SHAKE as a hash, so those mechanisms are matched individually.
        match spec.kind {
            MechanismType::HASH_ML_DSA_SHAKE128 | MechanismType::HASH_SLH_DSA_SHAKE128 => {
                Some(Self::Shake(Shake::Shake128))
            }
            MechanismType::HASH_ML_DSA_SHAKE256 | MechanismType::HASH_SLH_DSA_SHAKE256 => {
                Some(Self::Shake(Shake::Shake256))
            }
            _ => None,
        }
    }

    /// Returns the length of the digest in bytes.
    const fn len(self) -> usize {
        match self {
            Self::Hash(hash) => hash.len(),
            Self::Shake(Shake::Shake128) => 32,
            Self::Shake(Shake::Shake256) => 64,
        }
    }

    /// Returns the DER encoding of the hash's object identifier.
    fn oid(self) -> &'static [u8] {
        match self {
            Self::Hash(hash) => oid(hash),
            Self::Shake(shake) => shake_oid(shake),
        }
    }

    fn digest(self, message: &[u8]) -> Result<Vec<u8>> {
        match self {
            Self::Hash(hash) => Ok(digest(hash, &[message])),
            Self::Shake(shake) => {
                let mut out = vec![0; self.len()];
                shake.hash_into(&[message], &mut out)?;
                Ok(out)
            }
        }
    }
}

fn invalid_params(spec: &MechanismSpec, problem: &str) -> Error {
    bad_params(format!("{} {problem}", spec.name))
}

/// Starts a multi-part signature or verification that hashes each part with SHAKE as it arrives.
///
/// # Errors
/// `FUNCTION_FAILED` if AWS-LC fails.
pub(crate) fn shake_stream(op: &Operation<'_>, shake: Shake) -> Result<Box<dyn Multipart>> {
    Ok(Box::new(ShakeStream {
        sponge: Sponge::new(shake)?,
        digest_len: Prehash::Shake(shake).len(),
        key: op.key.clone(),
        mechanism: op.mechanism(),
    }))
}

/// Hashes the parts with SHAKE, and passes the digest to the single-part operation.
struct ShakeStream {
    sponge: Sponge,
    digest_len: usize,
    key: Key,
    mechanism: Mechanism,
}

impl Multipart for ShakeStream {
    fn update(&mut self, data: &[u8]) -> Result<Blob> {
        self.sponge.update(data)?;
        Ok(Blob::new())
    }

    fn finish(self: Box<Self>) -> Result<Blob> {
        let mut digest = vec![0; self.digest_len];
        self.sponge.finish(&mut digest)?;
        one_shot::sign(&self.key, &self.mechanism, Input::Digest(&digest))
    }

    fn verify(self: Box<Self>, signature: &[u8]) -> Result<()> {
        let mut digest = vec![0; self.digest_len];
        self.sponge.finish(&mut digest)?;
        one_shot::verify(&self.key, &self.mechanism, Input::Digest(&digest), signature)
    }
}
