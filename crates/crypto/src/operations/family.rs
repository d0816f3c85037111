//! The interface between the crate's entry points, such as [`crate::sign`], and the algorithms.
//!
//! Each PKCS#11 mechanism belongs to an [`AlgorithmFamily`], such as RSA or AES. An entry point builds an
//! [`Operation`] or a [`KeyGeneration`], which looks up the mechanism's row in the mechanism table
//! ([`strongroom_model::MECHANISMS`]) and its family. The entry point then calls the family's method.

use std::sync::Arc;

use strongroom_model::{
    Attributes, Blob, Error, Family, Mechanism, MechanismSpec, Params, Result, ReturnCode,
};

use crate::curves::{ec, edwards, montgomery};
use crate::operations::stream::{self, Multipart, StreamKind};
use crate::post_quantum::{hashbased, mldsa, mlkem, slhdsa};
use crate::symmetric::secret::{SecretKey, Secrets};
use crate::symmetric::{aes, chacha, des};
use crate::{Input, Key, KeyPair, dh, dsa, kdf, mac, rsa};

/// The empty list of allowed lengths, with which an unwrapped or decrypted value may have any length.
pub(crate) const ANY_LEN: &[usize] = &[];

/// Returns the family that implements a mechanism, or `None` if the mechanism doesn't support `purpose`,
/// which is a `CKF_*` flag.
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

/// A group of related mechanisms, such as all RSA mechanisms.
///
/// A family overrides the methods for the operations that it supports. The entry points first check that the
/// mechanism table lists the operation for the mechanism, so most of the failing defaults are only fallbacks.
pub(crate) trait AlgorithmFamily: Sync {
    /// Creates a signature or a MAC.
    fn sign(&self, op: &Operation<'_>, _input: Input<'_>) -> Result<Blob> {
        Err(op.wrong_key())
    }

    /// Verifies a signature or a MAC.
    fn verify(&self, op: &Operation<'_>, _input: Input<'_>, _signature: &[u8]) -> Result<()> {
        Err(op.wrong_key())
    }

    /// Verifies a signature with message recovery, and returns the signed data.
    fn recover(&self, op: &Operation<'_>, _signature: &[u8]) -> Result<Blob> {
        Err(op.wrong_key())
    }

    /// Encrypts all data in a single part.
    fn encrypt(&self, op: &Operation<'_>, _data: &[u8]) -> Result<Blob> {
        Err(op.wrong_key())
    }

    /// Decrypts all data in a single part.
    fn decrypt(&self, op: &Operation<'_>, _data: &[u8]) -> Result<Blob> {
        Err(op.wrong_key())
    }

    /// Encrypts like [`Self::encrypt`], but may reuse the buffer of `data` for the result.
    fn encrypt_owned(&self, op: &Operation<'_>, data: Blob) -> Result<Blob> {
        self.encrypt(op, &data)
    }

    /// Decrypts like [`Self::decrypt`], but may reuse the buffer of `data` for the result.
    fn decrypt_owned(&self, op: &Operation<'_>, data: Blob) -> Result<Blob> {
        self.decrypt(op, &data)
    }

    /// Wraps the value of a secret key or the encoding of a private key.
    fn wrap(&self, op: &Operation<'_>, _plain: &[u8]) -> Result<Blob> {
        Err(op.wrong_key())
    }

    /// Unwraps a key. `allowed_lens` lists the lengths in bytes that the key may have, or is [`ANY_LEN`].
    fn unwrap(&self, op: &Operation<'_>, _wrapped: &[u8], _allowed_lens: &[usize]) -> Result<Blob> {
        Err(op.wrong_key())
    }

    /// Derives a secret of `len` bytes, or of the mechanism's full output length if `len` is `None`.
    fn derive(&self, op: &Operation<'_>, _len: Option<usize>) -> Result<Blob> {
        Err(op.wrong_key())
    }

    /// Derives all outputs of a mechanism. By default, the only output is the secret of [`Self::derive`].
    fn derive_all(&self, op: &Operation<'_>, request: &DerivationRequest<'_>) -> Result<Derived> {
        self.derive(op, request.len).map(Derived::from_key)
    }

    /// Generates a shared secret, and encapsulates it in a ciphertext.
    fn encapsulate(&self, op: &Operation<'_>) -> Result<Encapsulated> {
        Err(op.wrong_key())
    }

    /// Returns the secret that a ciphertext encapsulates.
    fn decapsulate(&self, op: &Operation<'_>, _ciphertext: &[u8]) -> Result<Blob> {
        Err(op.wrong_key())
    }

    /// Generates a key pair with the size or the domain parameters of the public key's template.
    fn generate_pair(&self, keygen: &KeyGeneration<'_>, _public_template: &Attributes) -> Result<KeyPair> {
        Err(cannot_generate(keygen.spec))
    }

    /// Generates the value of a secret key.
    fn generate_secret(&self, keygen: &KeyGeneration<'_>, _value_len: usize) -> Result<Blob> {
        Err(cannot_generate(keygen.spec))
    }

    /// Generates the value of a secret key, along with any other outputs of the mechanism. `len` may be
    /// `None` only for mechanisms that determine the length themselves.
    fn generate_all(&self, keygen: &KeyGeneration<'_>, len: Option<usize>) -> Result<Derived> {
        let len = len.ok_or_else(|| {
            Error::new(ReturnCode::TEMPLATE_INCOMPLETE, "CKA_VALUE_LEN is missing from the template")
        })?;
        self.generate_secret(keygen, len).map(Derived::from_key)
    }

    /// Generates domain parameters with the sizes of the template.
    fn generate_parameters(&self, keygen: &KeyGeneration<'_>, _template: &Attributes) -> Result<Parameters> {
        Err(cannot_generate(keygen.spec))
    }

    /// Validates the key and the parameters of a multi-part operation, before any data arrives.
    fn check_stream(&self, _kind: StreamKind, op: &Operation<'_>) -> Result<()> {
        Err(op.wrong_key())
    }

    /// Starts a multi-part operation. By default, a signature mechanism with a hash hashes each part as it
    /// arrives, and any other mechanism buffers the parts until the operation finishes.
    fn open_stream(&self, kind: StreamKind, op: &Operation<'_>) -> Result<Box<dyn Multipart>> {
        self.check_stream(kind, op)?;

        Ok(match (kind, op.spec.hash) {
            (StreamKind::Sign | StreamKind::Verify, Some(hash)) => stream::hashing(op, hash),
            _ => stream::buffered(kind, op, self.max_buffered_len(op.spec)),
        })
    }

    /// Returns how many bytes a multi-part operation may buffer, for a mechanism that needs all data at once.
    fn max_buffered_len(&self, _spec: &MechanismSpec) -> usize {
        stream::MAX_BUFFERED_LEN
    }
}

/// The result of an encapsulation.
pub struct Encapsulated {
    /// The ciphertext for the owner of the private key. It isn't secret.
    pub ciphertext: Blob,
    /// The shared secret.
    pub secret: Blob,
}

/// The inputs of a key derivation, apart from the base key and the mechanism.
#[derive(Clone, Copy, Debug, Default)]
pub struct DerivationRequest<'a> {
    /// The length of the new key in bytes, or `None` for the mechanism's full output length.
    pub len: Option<usize>,
    /// The keys that the mechanism's parameters refer to, in the order of [`Params::keys`].
    pub other_keys: &'a [Arc<Key>],
    /// The lengths in bytes of the additional keys that a derivation of NIST SP 800-108 creates.
    pub additional_key_lens: &'a [usize],
    /// For each input key, whether the user may read its value anyway. The first entry is for the base key,
    /// and the remaining entries are for `other_keys`.
    ///
    /// A key whose entry is `false` or missing is protected. A derived key must then not contain just a few
    /// of its bytes, because an attacker could guess the key piece by piece (docs/reference/attacks.md, A13).
    pub readable: &'a [bool],
}

impl DerivationRequest<'_> {
    /// Returns whether the base key must be protected from being guessed piece by piece.
    pub(crate) fn protects_base_key(&self) -> bool {
        self.readable.first() != Some(&true)
    }

    /// Returns whether `other_keys[index]` must be protected from being guessed piece by piece.
    pub(crate) fn protects_other_key(&self, index: usize) -> bool {
        self.readable.get(1 + index) != Some(&true)
    }
}

/// The outputs of a key derivation or of a secret key generation.
#[derive(Debug, Default)]
pub struct Derived {
    /// The values of the new keys, in the order that the mechanism defines. Empty if the mechanism creates no
    /// key.
    pub keys: Vec<Blob>,
    /// The data to return to the application: a protocol version, initialization vectors, or a PRF's output.
    pub output: Blob,
}

impl Derived {
    /// Returns the result of a mechanism whose only output is one key.
    pub(crate) fn from_key(key: Blob) -> Self {
        Self { keys: vec![key], output: Blob::new() }
    }
}

/// Generated domain parameters for Diffie-Hellman or DSA.
#[derive(Debug)]
pub struct Parameters {
    /// `PRIME` and `BASE`, and for X9.42 and DSA also `SUBPRIME`.
    pub attributes: Attributes,
    /// The public seed from which the primes were generated, or empty if the mechanism uses no seed.
    pub seed: Blob,
}

/// The key and the mechanism of one operation, with the family that implements the mechanism.
pub(crate) struct Operation<'a> {
    pub(crate) key: &'a Key,
    pub(crate) spec: &'static MechanismSpec,
    pub(crate) params: &'a Params,
    pub(crate) family: &'static dyn AlgorithmFamily,
}

impl<'a> Operation<'a> {
    /// Looks up a mechanism for `purpose`, which is a `CKF_*` flag.
    ///
    /// # Errors
    /// `MECHANISM_INVALID` if the mechanism is unknown or doesn't support the purpose.
    pub(crate) fn new(key: &'a Key, mechanism: &'a Mechanism, purpose: u64) -> Result<Self> {
        let spec = find_spec(mechanism)?;
        let family = family_for(spec, purpose).ok_or_else(|| {
            Error::new(ReturnCode::MECHANISM_INVALID, format!("{} doesn't support this operation", spec.name))
        })?;
        Ok(Self { key, spec, params: &mechanism.params, family })
    }

    /// Returns the key as a secret key. Fails unless it's a secret key of a type that the mechanism accepts.
    pub(crate) fn secret(&self) -> Result<&'a SecretKey> {
        match self.key {
            Key::Secret(key) if key.is_accepted_by(self.spec) => Ok(key),
            _ => Err(self.wrong_key()),
        }
    }

    /// Checks that the caller has passed no mechanism parameters.
    pub(crate) fn check_no_params(&self) -> Result<()> {
        check_no_params(self.params)
    }

    /// Returns an owned copy of the mechanism and its parameters, for a multi-part operation to keep.
    pub(crate) fn mechanism(&self) -> Mechanism {
        Mechanism { kind: self.spec.kind, params: self.params.clone() }
    }

    /// Returns the error for a mechanism that doesn't accept the key.
    pub(crate) fn wrong_key(&self) -> Error {
        let Self { spec, key, .. } = self;
        Error::new(ReturnCode::KEY_TYPE_INCONSISTENT, format!("{} doesn't accept the key {key:?}", spec.name))
    }
}

/// The mechanism of one key or parameter generation, with the family that implements the mechanism.
pub(crate) struct KeyGeneration<'a> {
    pub(crate) spec: &'static MechanismSpec,
    pub(crate) params: &'a Params,
    pub(crate) family: &'static dyn AlgorithmFamily,
}

impl<'a> KeyGeneration<'a> {
    /// Looks up a mechanism for `purpose`, which is a `CKF_*` flag.
    ///
    /// # Errors
    /// `MECHANISM_INVALID` if the mechanism is unknown or doesn't support the purpose.
    pub(crate) fn new(mechanism: &'a Mechanism, purpose: u64) -> Result<Self> {
        let spec = find_spec(mechanism)?;
        let family = family_for(spec, purpose).ok_or_else(|| cannot_generate(spec))?;
        Ok(Self { spec, params: &mechanism.params, family })
    }

    /// Fails with `KEY_SIZE_RANGE` unless `is_supported`. The caller decides which lengths are supported, and
    /// `value_len` serves only for the error message.
    pub(crate) fn check_len(&self, value_len: usize, is_supported: bool) -> Result<()> {
        if is_supported {
            return Ok(());
        }
        Err(Error::new(
            ReturnCode::KEY_SIZE_RANGE,
            format!("{} doesn't generate keys of {value_len} bytes", self.spec.name),
        ))
    }

    /// Checks that `value_len` is within the key sizes that the mechanism table lists for the mechanism.
    pub(crate) fn check_len_in_table(&self, value_len: usize) -> Result<()> {
        let sizes = self.spec.min_key..=self.spec.max_key;
        self.check_len(value_len, sizes.contains(&(value_len as u64)))
    }
}

/// Returns the mechanism's row of the mechanism table.
fn find_spec(mechanism: &Mechanism) -> Result<&'static MechanismSpec> {
    mechanism.kind.spec().ok_or_else(|| {
        Error::new(ReturnCode::MECHANISM_INVALID, format!("unknown mechanism {}", mechanism.kind))
    })
}

fn cannot_generate(spec: &MechanismSpec) -> Error {
    Error::new(ReturnCode::MECHANISM_INVALID, format!("{} doesn't generate such keys", spec.name))
}

/// Checks that the caller has passed no mechanism parameters.
pub(crate) fn check_no_params(params: &Params) -> Result<()> {
    if *params == Params::None {
        return Ok(());
    }
    Err(bad_params("the mechanism takes no parameters"))
}

/// Returns a `MECHANISM_PARAM_INVALID` error with a specific message.
pub(crate) fn bad_params(message: impl Into<String>) -> Error {
    Error::new(ReturnCode::MECHANISM_PARAM_INVALID, message)
}

/// Returns a `MECHANISM_PARAM_INVALID` error with a generic message, for the mechanism called `name`.
pub(crate) fn wrong_params(name: &str) -> Error {
    bad_params(format!("{name} takes different parameters"))
}
