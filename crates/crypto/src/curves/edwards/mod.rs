//! EdDSA (RFC 8032): Ed25519 and Ed448, each in its pure, context and prehash variants.
//!
//! AWS-LC implements Ed25519. It has no Ed448, so the `ed448-goldilocks` crate implements that curve.

mod point;

use std::borrow::Cow;
use std::fmt;
use std::sync::Arc;

use ed448_goldilocks::shake::Shake256;
use ed448_goldilocks::shake::digest::Update;
use ed448_goldilocks::{PreHasherXof, Signature, SigningKey, VerifyingKey};
use strongroom_model::algorithm_sizes::MAX_CONTEXT;
use strongroom_model::{Attributes, Blob, Error, Hash, Params, Result, ReturnCode, limits};

use crate::curves::byte_curve::{self, ByteCurve, CurveForm};
use crate::curves::ec::{ec_params, required_point};
use crate::ffi::curve25519::{self, Ed25519, Scheme};
use crate::operations::family::{AlgorithmFamily, KeyGeneration, Operation, bad_params, check_no_params};
use crate::operations::one_shot::Input;
use crate::operations::stream::{self, Multipart, StreamKind};
use crate::{Key, KeyPair, digest, random};

/// The length of an Ed448 signature in bytes.
const ED448_SIGNATURE_LEN: usize = 114;

/// A private key on an Edwards curve.
#[derive(Clone)]
pub struct EdwardsPrivate {
    curve: &'static ByteCurve,
    key: Arc<PrivateKey>,
}

enum PrivateKey {
    Ed25519(Ed25519),
    // The key is boxed, so that moving the enum leaves no unwiped copies of the key behind.
    Ed448(Box<SigningKey>),
}

/// A public key on an Edwards curve.
#[derive(Clone)]
pub struct EdwardsPublic {
    curve: &'static ByteCurve,
    key: Arc<PublicKey>,
}

enum PublicKey {
    Ed25519([u8; curve25519::KEY_LEN]),
    Ed448(Box<VerifyingKey>),
}

impl fmt::Debug for EdwardsPrivate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "EdwardsPrivate({})", self.curve.name)
    }
}

impl fmt::Debug for EdwardsPublic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "EdwardsPublic({})", self.curve.name)
    }
}

impl EdwardsPrivate {
    pub(crate) fn from_attributes(attributes: &Attributes) -> Result<Self> {
        let curve = ByteCurve::from_attributes(CurveForm::Edwards, attributes)?;
        Self::new(curve, curve.extract_private_key(attributes)?)
    }

    /// Creates a private key from its raw bytes. Every value of the correct length is a valid key.
    fn new(curve: &'static ByteCurve, value: &[u8]) -> Result<Self> {
        // The length selects the algorithm: an Ed25519 key has 32 bytes, and an Ed448 key has 57.
        let key = match <&[u8; curve25519::KEY_LEN]>::try_from(value) {
            Ok(seed) => PrivateKey::Ed25519(Ed25519::from_seed(seed)),
            Err(_) => PrivateKey::Ed448(Box::new(SigningKey::try_from(value).map_err(|error| {
                Error::new(ReturnCode::ATTRIBUTE_VALUE_INVALID, format!("this isn't an Ed448 key: {error}"))
            })?)),
        };
        Ok(Self { curve, key: Arc::new(key) })
    }

    /// Returns the curve that the key is on.
    pub fn curve(&self) -> &'static ByteCurve {
        self.curve
    }

    /// Returns the raw private key, as `CKA_VALUE` holds it.
    pub(crate) fn value(&self) -> Blob {
        match &*self.key {
            PrivateKey::Ed25519(key) => Blob::from(key.seed()),
            PrivateKey::Ed448(key) => Blob::from(&key.as_bytes()[..]),
        }
    }

    /// Returns the public key in the encoding of RFC 8032.
    pub(crate) fn public_bytes(&self) -> Vec<u8> {
        match &*self.key {
            PrivateKey::Ed25519(key) => key.public().to_vec(),
            PrivateKey::Ed448(key) => key.verifying_key().to_bytes().to_vec(),
        }
    }

    fn sign(&self, params: EddsaParams<'_>, input: Input<'_>) -> Result<Blob> {
        match &*self.key {
            PrivateKey::Ed25519(key) => {
                let (scheme, message) = params.ed25519_input(input)?;
                Ok(Blob::from(&key.sign(scheme, &message)?[..]))
            }
            PrivateKey::Ed448(key) => {
                let message = params.ed448_message(input)?;
                let signature = if params.prehash {
                    key.sign_prehashed::<PreHasherXof<Shake256>>(Some(params.context), shake256(message))
                } else {
                    key.sign_ctx(params.context, message)
                };

                let signature = signature
                    .map_err(|_| Error::new(ReturnCode::FUNCTION_FAILED, "Ed448 made no signature"))?;
                Ok(Blob::from(&signature.to_bytes()[..]))
            }
        }
    }
}

impl EdwardsPublic {
    pub(crate) fn from_attributes(attributes: &Attributes) -> Result<Self> {
        let curve = ByteCurve::from_attributes(CurveForm::Edwards, attributes)?;
        Self::new(curve, required_point(attributes)?)
    }

    /// Creates a public key. Rejects a point that isn't on the curve or isn't canonically encoded (RFC 8032).
    /// Also rejects a point of small order, because signatures for such a key can be forged.
    fn new(curve: &'static ByteCurve, bytes: &[u8]) -> Result<Self> {
        let error_code = ReturnCode::ATTRIBUTE_VALUE_INVALID;
        let bytes = curve.extract_public_key(bytes, error_code)?;

        // The length selects the algorithm: an Ed25519 key has 32 bytes, and an Ed448 key has 57.
        let key = match <[u8; curve25519::KEY_LEN]>::try_from(bytes) {
            Ok(bytes) if point::is_valid_ed25519_key(&bytes)? => Some(PublicKey::Ed25519(bytes)),
            Ok(_) => None,
            Err(_) => point::parse_ed448_key(bytes).map(|key| PublicKey::Ed448(Box::new(key))),
        };
        let key = key.ok_or_else(|| {
            Error::new(error_code, format!("the public key isn't a valid point of {}", curve.name))
        })?;

        Ok(Self { curve, key: Arc::new(key) })
    }

    /// Returns the curve that the key is on.
    pub fn curve(&self) -> &'static ByteCurve {
        self.curve
    }

    /// Returns the public key in the encoding of RFC 8032.
    pub(crate) fn bytes(&self) -> &[u8] {
        match &*self.key {
            PublicKey::Ed25519(bytes) => bytes,
            PublicKey::Ed448(key) => key.as_bytes(),
        }
    }

    fn verify(&self, params: EddsaParams<'_>, input: Input<'_>, signature: &[u8]) -> Result<()> {
        let is_valid = match &*self.key {
            PublicKey::Ed25519(key) => {
                let signature = signature.try_into().map_err(|_| self.wrong_signature_len(signature))?;
                let (scheme, message) = params.ed25519_input(input)?;
                curve25519::verify(key, scheme, &message, signature)
            }
            PublicKey::Ed448(key) => {
                if signature.len() != ED448_SIGNATURE_LEN {
                    return Err(self.wrong_signature_len(signature));
                }
                params.verify_ed448(key, params.ed448_message(input)?, signature)
            }
        };
        if is_valid { Ok(()) } else { Err(ReturnCode::SIGNATURE_INVALID.into()) }
    }

    fn wrong_signature_len(&self, signature: &[u8]) -> Error {
        let expected = 2 * self.curve.key_len;
        Error::new(
            ReturnCode::SIGNATURE_LEN_RANGE,
            format!("an {} signature has {expected} bytes, not {}", self.curve.name, signature.len()),
        )
    }
}

/// The family of EdDSA signatures and key generation on Edwards curves.
pub(crate) struct Edwards;

impl AlgorithmFamily for Edwards {
    fn sign(&self, op: &Operation<'_>, input: Input<'_>) -> Result<Blob> {
        let Key::EdwardsPrivate(key) = op.key else { return Err(op.wrong_key()) };
        key.sign(EddsaParams::new(op.params)?, input)
    }

    fn verify(&self, op: &Operation<'_>, input: Input<'_>, signature: &[u8]) -> Result<()> {
        let Key::EdwardsPublic(key) = op.key else { return Err(op.wrong_key()) };
        key.verify(EddsaParams::new(op.params)?, input, signature)
    }

    fn generate_pair(&self, keygen: &KeyGeneration<'_>, public_template: &Attributes) -> Result<KeyPair> {
        check_no_params(keygen.params)?;
        let curve = ByteCurve::from_attributes(CurveForm::Edwards, public_template)?;
        let params = ec_params(public_template);

        let value = random::blob(curve.key_len);
        let key = EdwardsPrivate::new(curve, &value)?;
        let public = key.public_bytes();

        Ok(KeyPair {
            public: byte_curve::public_attributes(params, &public),
            private: byte_curve::private_attributes(params, &value),
            public_key: Key::EdwardsPublic(EdwardsPublic::new(curve, &public)?),
            key: Key::EdwardsPrivate(key),
        })
    }

    fn check_stream(&self, kind: StreamKind, op: &Operation<'_>) -> Result<()> {
        curve_and_params(kind, op).map(|_| ())
    }

    fn open_stream(&self, kind: StreamKind, op: &Operation<'_>) -> Result<Box<dyn Multipart>> {
        let (curve, params) = curve_and_params(kind, op)?;
        let is_ed25519ph = params.prehash && curve.key_len == curve25519::KEY_LEN;
        if is_ed25519ph {
            return Ok(stream::hashing(op, Hash::Sha512));
        }

        // The pure variants hash the message twice, and Ed448ph is computed from the message rather than from
        // its digest, so the stream must buffer the whole message.
        Ok(stream::buffered(kind, op, limits::MAX_DATA))
    }
}

/// Validates the key and the parameters of a multi-part operation, and returns the key's curve with the
/// parameters.
fn curve_and_params<'a>(
    kind: StreamKind,
    op: &Operation<'a>,
) -> Result<(&'static ByteCurve, EddsaParams<'a>)> {
    let curve = match (kind, op.key) {
        (StreamKind::Sign, Key::EdwardsPrivate(key)) => key.curve,
        (StreamKind::Verify, Key::EdwardsPublic(key)) => key.curve,
        _ => return Err(op.wrong_key()),
    };
    Ok((curve, EddsaParams::new(op.params)?))
}

/// The validated `CK_EDDSA_PARAMS`, which select the variant of EdDSA (PKCS#11 3.2 section 6.3.14).
#[derive(Clone, Copy)]
struct EddsaParams<'a> {
    prehash: bool,
    context: &'a [u8],
}

impl<'a> EddsaParams<'a> {
    /// Validates the mechanism's parameters.
    ///
    /// Missing parameters select the pure variant of either curve. For Ed448, that is more lenient than
    /// PKCS#11, which requires parameters with an empty context.
    fn new(params: &'a Params) -> Result<Self> {
        match params {
            Params::None => Ok(Self { prehash: false, context: &[] }),
            Params::Eddsa { context, .. } if context.len() > MAX_CONTEXT => {
                Err(bad_params("a context has up to 255 bytes"))
            }
            Params::Eddsa { prehash, context } => Ok(Self { prehash: *prehash, context }),
            _ => Err(bad_params("CKM_EDDSA takes CK_EDDSA_PARAMS")),
        }
    }

    /// Returns the variant of Ed25519 and the data that it signs: the message, or its SHA-512 for Ed25519ph.
    fn ed25519_input(self, input: Input<'a>) -> Result<(Scheme<'a>, Cow<'a, [u8]>)> {
        if !self.prehash {
            // Ed25519ctx needs a non-empty context (RFC 8032 section 8.3), so an empty one selects pure
            // Ed25519.
            let scheme = if self.context.is_empty() { Scheme::Pure } else { Scheme::Context(self.context) };
            return Ok((scheme, input.bytes().into()));
        }

        let digest = match input {
            Input::Message(message) => digest::digest(Hash::Sha512, &[message]).into(),
            Input::Digest(digest) if digest.len() == curve25519::PREHASH_LEN => digest.into(),
            Input::Digest(digest) => {
                return Err(Error::new(
                    ReturnCode::DATA_LEN_RANGE,
                    format!("Ed25519ph signs a SHA-512 of 64 bytes, not {}", digest.len()),
                ));
            }
        };
        Ok((Scheme::Prehash(self.context), digest))
    }

    /// Returns the message that Ed448 signs. Fails for a precomputed digest with Ed448ph.
    fn ed448_message(self, input: Input<'a>) -> Result<&'a [u8]> {
        match input {
            Input::Digest(_) if self.prehash => {
                Err(Error::new(ReturnCode::DATA_INVALID, "Ed448ph takes the message, not its digest"))
            }
            _ => Ok(input.bytes()),
        }
    }

    fn verify_ed448(self, key: &VerifyingKey, message: &[u8], signature: &[u8]) -> bool {
        // R is the first half of the signature, and the low seven bits of its last byte must be zero (RFC
        // 8032 section 5.2.3). The bits are checked here, because parsing the signature ignores them.
        let last_byte_of_r = signature.get(ED448_SIGNATURE_LEN / 2 - 1);
        if last_byte_of_r.is_none_or(|byte| byte & 0x7f != 0) {
            return false;
        }

        // An invalid point R or a scalar S above the order needs no separate check, because parsing or
        // verification rejects both.
        let Ok(signature) = Signature::from_slice(signature) else { return false };
        let verified = if self.prehash {
            key.verify_prehashed::<PreHasherXof<Shake256>>(&signature, Some(self.context), shake256(message))
        } else {
            key.verify_ctx(&signature, self.context, message)
        };
        verified.is_ok()
    }
}

/// Returns a SHAKE256 state that has absorbed the message, for Ed448ph. `ed448-goldilocks` reads the 64 bytes
/// of the digest from that state.
fn shake256(message: &[u8]) -> PreHasherXof<Shake256> {
    PreHasherXof::new(Shake256::default().chain(message))
}
