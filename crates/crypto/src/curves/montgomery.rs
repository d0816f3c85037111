//! Key agreement with X25519 and X448 (RFC 7748).
//!
//! AWS-LC implements X25519. It has no X448, so the `x448` crate implements that curve.

use std::fmt;
use std::sync::Arc;

use strongroom_model::{Attributes, Blob, Error, Result, ReturnCode};
use subtle::ConstantTimeEq;
use zeroize::Zeroizing;

use crate::curves::byte_curve::{self, ByteCurve, CurveForm};
use crate::curves::ec::{self, ec_params, required_point};
use crate::ffi::curve25519::{self, x25519, x25519_public};
use crate::operations::family::{AlgorithmFamily, KeyGeneration, Operation, check_no_params};
use crate::{Key, KeyPair, random};

/// The length of X448 keys and shared secrets in bytes.
const X448_KEY_LEN: usize = 56;

/// A private key on a Montgomery curve.
#[derive(Clone)]
pub struct MontgomeryPrivate {
    curve: &'static ByteCurve,
    /// The raw private key, without clamping.
    value: Arc<Blob>,
    public: Arc<[u8]>,
}

/// A public key on a Montgomery curve.
#[derive(Clone)]
pub struct MontgomeryPublic {
    curve: &'static ByteCurve,
    bytes: Arc<[u8]>,
}

impl fmt::Debug for MontgomeryPrivate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "MontgomeryPrivate({})", self.curve.name)
    }
}

impl fmt::Debug for MontgomeryPublic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "MontgomeryPublic({})", self.curve.name)
    }
}

impl MontgomeryPrivate {
    pub(crate) fn from_attributes(attributes: &Attributes) -> Result<Self> {
        let curve = ByteCurve::from_attributes(CurveForm::Montgomery, attributes)?;
        Self::new(curve, Blob::from(curve.extract_private_key(attributes)?))
    }

    /// Creates a private key from its raw bytes. Every value of the correct length is a valid key, because
    /// the value is clamped before each use.
    fn new(curve: &'static ByteCurve, value: Blob) -> Result<Self> {
        // The length selects the algorithm: an X25519 key has 32 bytes, and an X448 key has 56.
        let public = match <&[u8; curve25519::KEY_LEN]>::try_from(&value[..]) {
            Ok(value) => x25519_public(value).into(),
            Err(_) => x448(&value, &x448::X448_BASEPOINT_BYTES)
                .map(|public| public[..].into())
                .ok_or(ReturnCode::ATTRIBUTE_VALUE_INVALID)?,
        };
        Ok(Self { curve, value: Arc::new(value), public })
    }

    pub(crate) fn generate(curve: &'static ByteCurve) -> Result<Self> {
        Self::new(curve, random::blob(curve.key_len))
    }

    /// Returns the curve that the key is on.
    pub fn curve(&self) -> &'static ByteCurve {
        self.curve
    }

    /// Returns the raw private key, as `CKA_VALUE` holds it.
    pub(crate) fn value(&self) -> Blob {
        (*self.value).clone()
    }

    /// Returns the public key in the encoding of RFC 7748.
    pub(crate) fn public_bytes(&self) -> &[u8] {
        &self.public
    }

    /// Computes the shared secret with a peer's public key. Fails with `error_code` if that key is invalid.
    ///
    /// A public key of small order is invalid, because it yields a secret of zeros for every private key (RFC
    /// 7748 section 6).
    pub(crate) fn agree(&self, public: &[u8], error_code: ReturnCode) -> Result<Blob> {
        let public = self.curve.extract_public_key(public, error_code)?;

        // The conversions to arrays of 32 bytes succeed for X25519 keys, and fail for X448 keys.
        let secret = match (self.value[..].try_into(), public.try_into()) {
            (Ok(value), Ok(public)) => x25519(value, public).ok(),
            _ => x448(&self.value, public),
        };
        secret.ok_or_else(|| Error::new(error_code, "the peer's public key is of small order"))
    }
}

impl MontgomeryPublic {
    pub(crate) fn from_attributes(attributes: &Attributes) -> Result<Self> {
        let curve = ByteCurve::from_attributes(CurveForm::Montgomery, attributes)?;
        Self::new(curve, required_point(attributes)?)
    }

    /// Creates a public key, and rejects points of small order. Every other value is a valid key, on the
    /// curve or on its twist.
    pub(crate) fn new(curve: &'static ByteCurve, bytes: &[u8]) -> Result<Self> {
        let bytes = curve.extract_public_key(bytes, ReturnCode::ATTRIBUTE_VALUE_INVALID)?;

        // Agreement with a point of small order fails for every private key, so a trial agreement with a
        // dummy key detects such a point. The resulting secret is discarded.
        let dummy =
            MontgomeryPrivate { curve, value: Arc::new(Blob::zeroed(curve.key_len)), public: [].into() };
        dummy.agree(bytes, ReturnCode::ATTRIBUTE_VALUE_INVALID)?;

        Ok(Self { curve, bytes: bytes.into() })
    }

    /// Returns the curve that the key is on.
    pub fn curve(&self) -> &'static ByteCurve {
        self.curve
    }

    /// Returns the public key in the encoding of RFC 7748.
    pub(crate) fn bytes(&self) -> &[u8] {
        &self.bytes
    }
}

/// Computes the X448 function. Returns `None` if the public key has a small order or the wrong length.
fn x448(value: &[u8], public: &[u8]) -> Option<Blob> {
    let value: Zeroizing<[u8; X448_KEY_LEN]> = Zeroizing::new(value.try_into().ok()?);
    let secret = Zeroizing::new(x448::x448(*value, public.try_into().ok()?)?);

    // The `x448` crate has already rejected points of small order. The secret is checked for zeros anyway, so
    // that this guarantee doesn't depend on the crate.
    if bool::from(secret[..].ct_eq(&[0; X448_KEY_LEN][..])) {
        return None;
    }
    Some(Blob::from(&secret[..]))
}

/// The algorithm family for key generation on Montgomery curves. Key agreement and key wrapping use the same
/// mechanisms as on Weierstrass curves, so the [`ec`] module implements both.
pub(crate) struct Montgomery;

impl AlgorithmFamily for Montgomery {
    fn derive(&self, op: &Operation<'_>, len: Option<usize>) -> Result<Blob> {
        ec::Ec.derive(op, len)
    }

    fn generate_pair(&self, keygen: &KeyGeneration<'_>, public_template: &Attributes) -> Result<KeyPair> {
        check_no_params(keygen.params)?;
        let curve = ByteCurve::from_attributes(CurveForm::Montgomery, public_template)?;
        let params = ec_params(public_template);
        let key = MontgomeryPrivate::generate(curve)?;

        Ok(KeyPair {
            public: byte_curve::public_attributes(params, key.public_bytes()),
            private: byte_curve::private_attributes(params, &key.value),
            public_key: Key::MontgomeryPublic(MontgomeryPublic { curve, bytes: Arc::clone(&key.public) }),
            key: Key::MontgomeryPrivate(key),
        })
    }
}
