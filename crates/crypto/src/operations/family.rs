//! Families of algorithms, and the operations that they support.

use std::sync::Arc;

use strongroom_model::{
    Attributes, Blob, Error, Family, Mechanism, MechanismSpec, Params, Result, ReturnCode,
};

use crate::curves::{ec, edwards, montgomery};
use crate::operations::stream::{self, Running, StreamKind};
use crate::post_quantum::{hashbased, mldsa, mlkem, slhdsa};
use crate::symmetric::secret::{SecretKey, Secrets};
use crate::symmetric::{aes, chacha, des};
use crate::{Input, Key, KeyPair, dh, dsa, kdf, mac, rsa};

/// Returns the implementation of a mechanism's family, if the mechanism has the purpose (`CKF_*`).
fn family_for(spec: &MechanismSpec, purpose: u64) -> Option<&'static dyn AlgorithmFamily> {
    if !spec.purposes.contains(purpose) {
        return None;
    }
    Some(match spec.algorithm.family() {
        Family::Rsa => &rsa::Rsa,
        Family::Ec => &ec::Ec,
        Family::Edwards => &edwards::Edwards,
        Family::Montgomery => &montgomery::Montgomery,
        Family::Aes => &aes::Aes,
        Family::Des => &des::Des,
        Family::ChaCha => &chacha::ChaCha,
        Family::Mac => &mac::Mac,
        Family::MlKem => &mlkem::MlKem,
        Family::MlDsa => &mldsa::MlDsa,
        Family::SlhDsa => &slhdsa::SlhDsa,
        Family::HashBased => &hashbased::HashBased,
        Family::Dh => &dh::Dh,
        Family::Dsa => &dsa::Dsa,
        Family::Kdf => &kdf::Kdf,
        Family::Secrets => &Secrets,
        Family::None => return None,
    })
}

/// The operations of a family, which overrides those that it supports. The mechanism table has the purposes of each mechanism, so
/// the other ones aren't called.
pub(crate) trait AlgorithmFamily: Sync {
    /// Signs, or computes a MAC.
    fn sign(&self, job: &Job<'_>, _input: Input<'_>) -> Result<Blob> {
        Err(job.wrong_key())
    }

    /// Verifies a signature or a MAC.
    fn verify(&self, job: &Job<'_>, _input: Input<'_>, _signature: &[u8]) -> Result<()> {
        Err(job.wrong_key())
    }

    /// Returns the signed data from a signature with recovery.
    fn recover(&self, job: &Job<'_>, _signature: &[u8]) -> Result<Blob> {
        Err(job.wrong_key())
    }

    /// Encrypts.
    fn encrypt(&self, job: &Job<'_>, _data: &[u8]) -> Result<Blob> {
        Err(job.wrong_key())
    }

    /// Decrypts.
    fn decrypt(&self, job: &Job<'_>, _data: &[u8]) -> Result<Blob> {
        Err(job.wrong_key())
    }

    /// Encrypts, and may reuse the buffer.
    fn encrypt_owned(&self, job: &Job<'_>, data: Blob) -> Result<Blob> {
        self.encrypt(job, &data)
    }

    /// Decrypts, and may reuse the buffer.
    fn decrypt_owned(&self, job: &Job<'_>, data: Blob) -> Result<Blob> {
        self.decrypt(job, &data)
    }

    /// Wraps the value of a secret key or the encoding of a private key.
    fn wrap(&self, job: &Job<'_>, _plain: &[u8]) -> Result<Blob> {
        Err(job.wrong_key())
    }

    /// Unwraps a key. `lengths` has the possible lengths of the key; if it's empty, all are possible.
    fn unwrap(&self, job: &Job<'_>, _wrapped: &[u8], _lengths: &[usize]) -> Result<Blob> {
        Err(job.wrong_key())
    }

    /// Derives a secret of `len` bytes, or of all bytes that the mechanism returns.
    fn derive(&self, job: &Job<'_>, _len: Option<usize>) -> Result<Blob> {
        Err(job.wrong_key())
    }

    /// Derives all results of a mechanism. By default that's one secret.
    fn derive_all(&self, job: &Job<'_>, wanted: &Wanted<'_>) -> Result<Derived> {
        self.derive(job, wanted.len).map(Derived::of)
    }

    /// Generates a secret, and encapsulates it in a ciphertext.
    fn encapsulate(&self, job: &Job<'_>) -> Result<Encapsulated> {
        Err(job.wrong_key())
    }

    /// Returns the secret that a ciphertext encapsulates.
    fn decapsulate(&self, job: &Job<'_>, _ciphertext: &[u8]) -> Result<Blob> {
        Err(job.wrong_key())
    }

    /// Generates a key pair.
    fn generate_pair(&self, order: &Order<'_>, _public_template: &Attributes) -> Result<KeyPair> {
        Err(order.makes_none())
    }

    /// Generates the value of a secret key.
    fn generate_secret(&self, order: &Order<'_>, _value_len: usize) -> Result<Blob> {
        Err(order.makes_none())
    }

    /// Generates the value of a secret key and the mechanism's other results. Some mechanisms determine the length.
    fn generate_all(&self, order: &Order<'_>, len: Option<usize>) -> Result<Derived> {
        let len = len.ok_or_else(|| {
            Error::new(ReturnCode::TEMPLATE_INCOMPLETE, "CKA_VALUE_LEN is missing from the template")
        })?;
        self.generate_secret(order, len).map(Derived::of)
    }

    /// Generates domain parameters.
    fn generate_parameters(&self, order: &Order<'_>, _template: &Attributes) -> Result<Parameters> {
        Err(order.makes_none())
    }

    /// Checks the key and the parameters of an operation before there's data.
    fn check(&self, _kind: StreamKind, job: &Job<'_>) -> Result<()> {
        Err(job.wrong_key())
    }

    /// Begins an operation with data in parts. By default the data is hashed if the mechanism has a hash, or else kept until the
    /// end.
    fn open(&self, kind: StreamKind, job: &Job<'_>) -> Result<Box<dyn Running>> {
        self.check(kind, job)?;
        Ok(match (kind, job.spec.hash) {
            (StreamKind::Sign | StreamKind::Verify, Some(hash)) => stream::hashed(job, hash),
            _ => stream::gathered(kind, job, self.most(job.spec)),
        })
    }

    /// Returns how many bytes of data are kept for a mechanism that needs all data at once.
    fn most(&self, _spec: &MechanismSpec) -> usize {
        stream::MAX_GATHERED
    }
}

/// The result of an encapsulation.
pub struct Encapsulated {
    /// The ciphertext for the owner of the private key. It isn't secret.
    pub ciphertext: Blob,
    /// The shared secret.
    pub secret: Blob,
}

/// The requested results of a derivation.
#[derive(Clone, Copy, Debug, Default)]
pub struct Wanted<'a> {
    /// The new key's length in bytes; `None` for as many as the mechanism returns.
    pub len: Option<usize>,
    /// The keys that the parameters name ([`Params::keys`]), in that order.
    pub others: &'a [Arc<Key>],
    /// The lengths of further keys (NIST SP 800-108).
    pub further: &'a [usize],
    /// Whether anybody may read each key: first the base key, then those in `others`. Keys with `false`, and keys without a value
    /// here, are protected from being guessed piece by piece (docs/reference/attacks.md, A13).
    pub readable: &'a [bool],
}

impl Wanted<'_> {
    /// Returns whether the key at this place is protected from being guessed: 0 is the base key.
    pub(crate) fn protects(&self, place: usize) -> bool {
        self.readable.get(place) != Some(&true)
    }
}

/// The results of a derivation or a generation.
#[derive(Debug, Default)]
pub struct Derived {
    /// The values of the new keys, in the mechanism's order. Empty if the mechanism only returns `written`.
    pub keys: Vec<Blob>,
    /// Data that the caller gets: a version, initialisation vectors, or a PRF's output.
    pub written: Blob,
}

impl Derived {
    pub(crate) fn of(key: Blob) -> Self {
        Self { keys: vec![key], written: Blob::new() }
    }
}

/// Domain parameters.
#[derive(Debug)]
pub struct Parameters {
    /// `PRIME`, `BASE`, and for X9.42 and DSA `SUBPRIME`.
    pub attributes: Attributes,
    /// The seed that they were generated from, if any. It isn't secret.
    pub seed: Blob,
}

/// An operation with a key.
pub(crate) struct Job<'a> {
    pub(crate) key: &'a Key,
    pub(crate) spec: &'static MechanismSpec,
    pub(crate) params: &'a Params,
    pub(crate) family: &'static dyn AlgorithmFamily,
}

impl<'a> Job<'a> {
    /// Creates an operation for one of the mechanism's purposes (`CKF_*`).
    ///
    /// # Errors
    /// `MECHANISM_INVALID` if the mechanism doesn't have the purpose.
    pub(crate) fn new(key: &'a Key, mechanism: &'a Mechanism, purpose: u64) -> Result<Self> {
        let spec = spec(mechanism)?;
        let family = family_for(spec, purpose).ok_or_else(|| {
            Error::new(ReturnCode::MECHANISM_INVALID, format!("{} doesn't support this operation", spec.name))
        })?;
        Ok(Self { key, spec, params: &mechanism.params, family })
    }

    /// Returns the key, if it's a secret key that the mechanism accepts.
    pub(crate) fn secret(&self) -> Result<&'a SecretKey> {
        match self.key {
            Key::Secret(key) if key.serves(self.spec) => Ok(key),
            _ => Err(self.wrong_key()),
        }
    }

    /// Checks that there are no parameters.
    pub(crate) fn no_params(&self) -> Result<()> {
        no_params(self.params)
    }

    /// Returns a copy of the mechanism.
    pub(crate) fn mechanism(&self) -> Mechanism {
        Mechanism { kind: self.spec.kind, params: self.params.clone() }
    }

    /// Returns the error for a mechanism that doesn't accept the key.
    pub(crate) fn wrong_key(&self) -> Error {
        let Self { spec, key, .. } = self;
        Error::new(ReturnCode::KEY_TYPE_INCONSISTENT, format!("{} doesn't accept the key {key:?}", spec.name))
    }
}

/// A key that will be generated.
pub(crate) struct Order<'a> {
    pub(crate) spec: &'static MechanismSpec,
    pub(crate) params: &'a Params,
    pub(crate) family: &'static dyn AlgorithmFamily,
}

impl<'a> Order<'a> {
    /// Checks that the mechanism has the purpose.
    pub(crate) fn new(mechanism: &'a Mechanism, purpose: u64) -> Result<Self> {
        let spec = spec(mechanism)?;
        let family = family_for(spec, purpose).ok_or_else(|| {
            Error::new(ReturnCode::MECHANISM_INVALID, format!("{} doesn't generate such keys", spec.name))
        })?;
        Ok(Self { spec, params: &mechanism.params, family })
    }

    fn makes_none(&self) -> Error {
        Error::new(ReturnCode::MECHANISM_INVALID, format!("{} doesn't generate such keys", self.spec.name))
    }

    /// Checks that the mechanism's row allows a length.
    pub(crate) fn check_len(&self, value_len: usize, fits: bool) -> Result<()> {
        if fits {
            return Ok(());
        }
        Err(Error::new(
            ReturnCode::KEY_SIZE_RANGE,
            format!("{} doesn't generate keys of {value_len} bytes", self.spec.name),
        ))
    }
}

/// Returns the mechanism's row.
fn spec(mechanism: &Mechanism) -> Result<&'static MechanismSpec> {
    let unknown =
        || Error::new(ReturnCode::MECHANISM_INVALID, format!("unknown mechanism {}", mechanism.kind));
    mechanism.kind.spec().ok_or_else(unknown)
}

pub(crate) fn no_params(params: &Params) -> Result<()> {
    if *params == Params::None {
        return Ok(());
    }
    Err(Error::new(ReturnCode::MECHANISM_PARAM_INVALID, "the mechanism takes no parameters"))
}
