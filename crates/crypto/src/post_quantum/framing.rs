//! The prefix of messages that ML-DSA and SLH-DSA sign: a domain separator, the context and, for signatures of a digest, its hash
//! (FIPS 204 section 5, FIPS 205 section 10).

use std::borrow::Cow;

use strongroom_model::algorithm_sizes::{MAX_CONTEXT, MU};
use strongroom_model::{
    Algorithm, Blob, Error, Hash, Hedge, Mechanism, MechanismSpec, MechanismType, Params, Result, ReturnCode,
    SignContext,
};

use crate::Key;
use crate::digest::{digest, oid, shake_oid};
use crate::ffi::shake::{Shake, Sponge};
use crate::operations::family::Job;
use crate::operations::one_shot::{self, Input};
use crate::operations::stream::Running;

/// The prefix of a message, and its form.
pub(crate) struct Framing<'a> {
    context: &'a [u8],
    pub(crate) hedge: Hedge,
    pub(crate) form: Form,
}

/// The signed data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Form {
    /// The message.
    Pure,
    /// The message's digest, which is computed here.
    Hashed(Prehash),
    /// The message's digest, which the caller computed.
    OfDigest(Prehash),
    /// mu, which the caller computed (ML-DSA).
    Mu,
}

/// A hash of messages. The standards allow no hash with known collisions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Prehash {
    Hash(Hash),
    /// 256 bits of SHAKE128, 512 of SHAKE256.
    Shake(Shake),
}

impl<'a> Framing<'a> {
    /// Reads a mechanism and its parameters.
    ///
    /// # Errors
    /// `MECHANISM_PARAM_INVALID`.
    pub(crate) fn of(spec: &MechanismSpec, params: &'a Params) -> Result<Self> {
        let refused =
            |why: &str| Err(Error::new(ReturnCode::MECHANISM_PARAM_INVALID, format!("{} {why}", spec.name)));
        let (hedge, context, hash) = match params {
            Params::None => (Hedge::Preferred, &[][..], None),
            Params::Context(SignContext { hedge, context, hash }) => (*hedge, context.as_slice(), *hash),
            _ => return refused("takes CK_SIGN_ADDITIONAL_CONTEXT"),
        };
        if context.len() > MAX_CONTEXT {
            return refused("takes a context of at most 255 bytes");
        }
        let form = match (spec.algorithm, hash) {
            (Algorithm::MlDsaOfDigest | Algorithm::SlhDsaOfDigest, Some(hash)) => match Prehash::of(hash) {
                Some(prehash) => Form::OfDigest(prehash),
                None => return refused("doesn't sign digests of that hash"),
            },
            (Algorithm::MlDsaOfDigest | Algorithm::SlhDsaOfDigest, None) => {
                return refused("takes CK_HASH_SIGN_ADDITIONAL_CONTEXT");
            }
            (_, Some(_)) => {
                return refused("takes no hash: it signs the message, or has the hash in its name");
            }
            (Algorithm::HashMlDsa | Algorithm::HashSlhDsa, None) => Form::Hashed(Prehash::named(spec)?),
            (Algorithm::MlDsaMu, None) if context.is_empty() => Form::Mu,
            (Algorithm::MlDsaMu, None) => return refused("takes no context: mu already includes it"),
            (_, None) => Form::Pure,
        };
        Ok(Self { context, hedge, form })
    }

    /// Returns the prefix of the message or its digest.
    pub(crate) fn prefix(&self) -> Vec<u8> {
        let (separator, oid) = match self.form {
            Form::Pure | Form::Mu => (0, &[][..]),
            Form::Hashed(prehash) | Form::OfDigest(prehash) => (1, prehash.oid()),
        };
        // It's at most 255.
        let len = self.context.len() as u8;
        [&[separator, len][..], self.context, oid].concat()
    }

    /// Returns the data after the prefix: the message or its digest, which is computed if necessary.
    ///
    /// # Errors
    /// `DATA_LEN_RANGE` for a digest with another length than the hash's.
    pub(crate) fn content<'d>(&self, input: Input<'d>) -> Result<Cow<'d, [u8]>> {
        let (prehash, bytes) = match (self.form, input) {
            (Form::Pure, input) => return Ok(input.bytes().into()),
            (Form::Hashed(prehash), Input::Message(message)) => return Ok(prehash.digest(message)?.into()),
            (Form::Hashed(prehash), Input::Digest(bytes)) => (prehash.len(), bytes),
            (Form::OfDigest(prehash), input) => (prehash.len(), input.bytes()),
            (Form::Mu, input) => (MU, input.bytes()),
        };
        if bytes.len() == prehash {
            return Ok(bytes.into());
        }
        Err(Error::new(
            ReturnCode::DATA_LEN_RANGE,
            format!("what is signed here has {prehash} bytes, not {}", bytes.len()),
        ))
    }
}

impl Prehash {
    fn of(hash: Hash) -> Option<Self> {
        match hash {
            Hash::Md5 | Hash::Sha1 => None,
            _ => Some(Self::Hash(hash)),
        }
    }

    /// Returns the hash in a mechanism's name.
    fn named(spec: &MechanismSpec) -> Result<Self> {
        match (spec.kind, spec.hash) {
            (_, Some(hash)) => Self::of(hash),
            (MechanismType::HASH_ML_DSA_SHAKE128 | MechanismType::HASH_SLH_DSA_SHAKE128, None) => {
                Some(Self::Shake(Shake::Shake128))
            }
            (MechanismType::HASH_ML_DSA_SHAKE256 | MechanismType::HASH_SLH_DSA_SHAKE256, None) => {
                Some(Self::Shake(Shake::Shake256))
            }
            _ => None,
        }
        .ok_or_else(|| ReturnCode::MECHANISM_INVALID.into())
    }

    /// Returns the length of the digest in bytes.
    const fn len(self) -> usize {
        match self {
            Self::Hash(hash) => hash.len(),
            Self::Shake(Shake::Shake128) => 32,
            Self::Shake(Shake::Shake256) => 64,
        }
    }

    /// Returns the object identifier in DER.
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
                let mut sponge = Sponge::new(shake)?;
                sponge.update(message)?;
                let mut out = vec![0; self.len()];
                sponge.finish(&mut out)?;
                Ok(out)
            }
        }
    }
}

/// Begins a signature of data that SHAKE hashes.
///
/// # Errors
/// `FUNCTION_FAILED` if AWS-LC fails.
pub(crate) fn shaken(job: &Job<'_>, shake: Shake) -> Result<Box<dyn Running>> {
    Ok(Box::new(Shaken {
        sponge: Sponge::new(shake)?,
        len: Prehash::Shake(shake).len(),
        key: job.key.clone(),
        mechanism: job.mechanism(),
    }))
}

struct Shaken {
    sponge: Sponge,
    len: usize,
    key: Key,
    mechanism: Mechanism,
}

impl Shaken {
    fn digest(self) -> Result<(Vec<u8>, Key, Mechanism)> {
        let mut digest = vec![0; self.len];
        self.sponge.finish(&mut digest)?;
        Ok((digest, self.key, self.mechanism))
    }
}

impl Running for Shaken {
    fn update(&mut self, data: &[u8]) -> Result<Blob> {
        self.sponge.update(data)?;
        Ok(Blob::new())
    }

    fn finish(self: Box<Self>) -> Result<Blob> {
        let (digest, key, mechanism) = self.digest()?;
        one_shot::sign(&key, &mechanism, Input::Digest(&digest))
    }

    fn verify(self: Box<Self>, signature: &[u8]) -> Result<()> {
        let (digest, key, mechanism) = self.digest()?;
        one_shot::verify(&key, &mechanism, Input::Digest(&digest), signature)
    }
}
