//! Keys on Weierstrass curves, with ECDSA and ECDH.

mod curve;
mod explicit;
mod hybrid;

use std::borrow::Cow;
use std::fmt;
use std::sync::Arc;

use p256::pkcs8::der::asn1::OctetStringRef;
use p256::pkcs8::der::{Decode, Encode};
use strongroom_model::{AttributeType, Attributes, Blob, Error, Params, Result, ReturnCode, leniency};

pub use curve::Curve;
pub(crate) use curve::CurveName;

use crate::ffi::bignum::Number;
use crate::ffi::ec::{EcKey, Point};
use crate::operations::family::{AlgorithmFamily, KeyGeneration, Operation, bad_params, check_no_params};
use crate::operations::one_shot::Input;
use crate::operations::stream::StreamKind;
use crate::{Key, KeyPair, kdf};

/// A private key on a Weierstrass curve.
#[derive(Clone)]
pub struct EcPrivate {
    curve: &'static Curve,
    key: Arc<EcKey>,
}

/// A public key on a Weierstrass curve.
#[derive(Clone)]
pub struct EcPublic {
    curve: &'static Curve,
    key: Arc<EcKey>,
}

impl fmt::Debug for EcPrivate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "EcPrivate({})", self.curve.name)
    }
}

impl fmt::Debug for EcPublic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "EcPublic({})", self.curve.name)
    }
}

impl EcPrivate {
    pub(crate) fn from_attributes(attributes: &Attributes) -> Result<Self> {
        let curve = Curve::from_attributes(attributes)?;
        Self::new(curve, required_private_value(attributes)?)
    }

    /// Creates a key from its big-endian private value.
    pub(crate) fn new(curve: &'static Curve, value: &[u8]) -> Result<Self> {
        // This coarse limit leaves space for leading zeros. AWS-LC checks the exact range of the value below.
        if value.len() > 2 * curve.group.field_len() {
            return Err(value_out_of_range(curve));
        }

        let value = Number::from_bytes(value)?;
        let key = EcKey::from_private(curve.group, &value).map_err(|_| value_out_of_range(curve))?;
        Ok(Self { curve, key: Arc::new(key) })
    }

    pub(crate) fn generate(curve: &'static Curve) -> Result<Self> {
        Ok(Self { curve, key: Arc::new(EcKey::generate(curve.group)?) })
    }

    /// Returns the curve that the key is on.
    pub fn curve(&self) -> &'static Curve {
        self.curve
    }

    /// Returns the private value, padded to the length of the order.
    pub(crate) fn value(&self) -> Result<Blob> {
        Ok(self.key.private_value()?)
    }

    /// Returns the public point in uncompressed form.
    pub(crate) fn public_point(&self) -> Result<Vec<u8>> {
        Ok(self.key.public_point()?)
    }

    /// Computes the ECDH secret with a peer's public point. Fails with `error_code` if the point is invalid.
    fn agree(&self, public: &[u8], error_code: ReturnCode) -> Result<Blob> {
        let peer = parse_point(self.curve, public, error_code)?;
        self.key.agree(&peer).map_err(|_| Error::new(error_code, "the peer's public point can't be used"))
    }
}

impl EcPublic {
    pub(crate) fn from_attributes(attributes: &Attributes) -> Result<Self> {
        let curve = Curve::from_attributes(attributes)?;
        Self::new(curve, required_point(attributes)?, ReturnCode::ATTRIBUTE_VALUE_INVALID)
    }

    /// Creates a key from an encoded point. Fails with `error_code` if the point is invalid.
    pub(crate) fn new(curve: &'static Curve, point: &[u8], error_code: ReturnCode) -> Result<Self> {
        let key = EcKey::from_public(&parse_point(curve, point, error_code)?)?;
        Ok(Self { curve, key: Arc::new(key) })
    }

    /// Returns the curve that the key is on.
    pub fn curve(&self) -> &'static Curve {
        self.curve
    }

    /// Returns the public point in uncompressed form.
    pub(crate) fn public_point(&self) -> Result<Vec<u8>> {
        Ok(self.key.public_point()?)
    }
}

/// The algorithm family for ECDSA, ECDH, ECDH-based key wrapping and key generation on Weierstrass curves.
/// The ECDH mechanisms also accept keys on Montgomery curves.
pub(crate) struct Ec;

impl AlgorithmFamily for Ec {
    /// Signs a digest of any length. ECDSA truncates the digest to the bit length of the order (FIPS 186-5
    /// section 6.4.1).
    fn sign(&self, op: &Operation<'_>, input: Input<'_>) -> Result<Blob> {
        let Key::EcPrivate(key) = op.key else { return Err(op.wrong_key()) };
        Ok(key.key.sign(&digest_to_sign(op, input)?)?)
    }

    /// Verifies a signature that consists of r followed by s. The two halves must have the same length, but
    /// may be shorter than the curve's order (PKCS#11 3.2 section 6.3.1).
    fn verify(&self, op: &Operation<'_>, input: Input<'_>, signature: &[u8]) -> Result<()> {
        let Key::EcPublic(key) = op.key else { return Err(op.wrong_key()) };
        let digest = digest_to_sign(op, input)?;

        let max_len = 2 * key.curve.group.field_len();
        if signature.is_empty() || signature.len() % 2 == 1 || signature.len() > max_len {
            return Err(Error::new(
                ReturnCode::SIGNATURE_LEN_RANGE,
                format!("a signature on {} has {max_len} bytes", key.curve.name),
            ));
        }

        let (r, s) = signature.split_at(signature.len() / 2);
        let is_valid = key.key.verify(&digest, Number::from_bytes(r)?, Number::from_bytes(s)?);
        if is_valid { Ok(()) } else { Err(ReturnCode::SIGNATURE_INVALID.into()) }
    }

    /// Derives a secret with ECDH on a Weierstrass or Montgomery curve, either with a KDF or with `CKD_NULL`
    /// (PKCS#11 3.2 section 6.3, "Elliptic Curve Diffie-Hellman key derivation").
    fn derive(&self, op: &Operation<'_>, len: Option<usize>) -> Result<Blob> {
        let Params::Ecdh { kdf, shared: shared_data, public: peer } = op.params else {
            return Err(bad_params("ECDH needs CK_ECDH1_DERIVE_PARAMS"));
        };

        let error_code = ReturnCode::MECHANISM_PARAM_INVALID;
        let (secret, curve_name) = match op.key {
            Key::EcPrivate(key) => (key.agree(peer, error_code)?, key.curve.name),
            Key::MontgomeryPrivate(key) => (key.agree(peer, error_code)?, key.curve().name),
            _ => return Err(op.wrong_key()),
        };
        if let Some(kdf) = kdf {
            return kdf::from_shared_secret(*kdf, &secret, shared_data, len);
        }

        if !shared_data.is_empty() {
            return Err(bad_params("CKD_NULL takes no shared data"));
        }
        let Some(len) = len else { return Ok(secret) };
        kdf::truncate_shared_secret(&secret, len).ok_or_else(|| {
            Error::new(
                ReturnCode::KEY_SIZE_RANGE,
                format!("ECDH on {curve_name} without KDF yields 1 to {} bytes, not {len}", secret.len()),
            )
        })
    }

    fn wrap(&self, op: &Operation<'_>, plain: &[u8]) -> Result<Blob> {
        hybrid::wrap(op, plain)
    }

    fn unwrap(&self, op: &Operation<'_>, wrapped: &[u8], _allowed_lens: &[usize]) -> Result<Blob> {
        hybrid::unwrap(op, wrapped)
    }

    fn generate_pair(&self, keygen: &KeyGeneration<'_>, public_template: &Attributes) -> Result<KeyPair> {
        check_no_params(keygen.params)?;
        let curve = Curve::from_attributes(public_template)?;
        let params = ec_params(public_template);

        // `CKM_EC_KEY_PAIR_GEN_W_EXTRA_BITS` also uses this generator. Its extra bits (FIPS 186-5 appendix
        // A.2) serve to reduce the bias of the private value, and AWS-LC's rejection sampling has no bias.
        let key = EcPrivate::generate(curve)?;
        let point = key.public_point()?;

        Ok(KeyPair {
            public: Attributes::new()
                .with(AttributeType::EC_PARAMS, params)
                .with(AttributeType::EC_POINT, octet_string(&point)),
            private: Attributes::new()
                .with(AttributeType::EC_PARAMS, params)
                .with(AttributeType::VALUE, key.value()?),
            public_key: Key::EcPublic(EcPublic::new(curve, &point, ReturnCode::FUNCTION_FAILED)?),
            key: Key::EcPrivate(key),
        })
    }

    fn check_stream(&self, kind: StreamKind, op: &Operation<'_>) -> Result<()> {
        match (kind, op.key) {
            (StreamKind::Sign, Key::EcPrivate(_)) | (StreamKind::Verify, Key::EcPublic(_)) => {
                op.check_no_params()
            }
            _ => Err(op.wrong_key()),
        }
    }
}

/// Returns the digest that an ECDSA or DSA mechanism signs, and rejects any mechanism parameters. A mechanism
/// without a hash treats its input as the digest.
pub(crate) fn digest_to_sign<'a>(op: &Operation<'_>, input: Input<'a>) -> Result<Cow<'a, [u8]>> {
    op.check_no_params()?;
    if let Some(hash) = op.spec.hash {
        return input.to_digest(hash);
    }

    // An empty digest is rejected, unless `leniency` is enabled to imitate SoftHSM.
    let digest = input.bytes();
    if digest.is_empty() && !leniency::is_enabled() {
        return Err(Error::new(ReturnCode::DATA_LEN_RANGE, "there is no digest to sign"));
    }
    Ok(digest.into())
}

/// Returns a template's `CKA_EC_PARAMS`, or an empty slice if it's missing. Generated keys copy this value,
/// so that they identify their curve in the same way as the template does.
pub(super) fn ec_params(template: &Attributes) -> &[u8] {
    template.bytes(AttributeType::EC_PARAMS).unwrap_or_default()
}

pub(super) fn required_private_value(attributes: &Attributes) -> Result<&[u8]> {
    attributes.bytes(AttributeType::VALUE).ok_or_else(|| {
        Error::new(ReturnCode::TEMPLATE_INCOMPLETE, "a private key on an elliptic curve needs CKA_VALUE")
    })
}

pub(super) fn required_point(attributes: &Attributes) -> Result<&[u8]> {
    attributes.bytes(AttributeType::EC_POINT).ok_or_else(|| {
        Error::new(ReturnCode::TEMPLATE_INCOMPLETE, "a public key on an elliptic curve needs CKA_EC_POINT")
    })
}

/// Wraps a point or a key in a DER OCTET STRING, which is the format of `CKA_EC_POINT`.
pub(crate) fn octet_string(bytes: &[u8]) -> Vec<u8> {
    // The fallback is unreachable: encoding fails only for input that is far longer than any point or key.
    OctetStringRef::new(bytes).and_then(|string| string.to_der()).unwrap_or_default()
}

/// Parses a SEC 1 point that is compressed or uncompressed, and either raw or in a DER OCTET STRING. The
/// length of the input distinguishes these four forms. Fails with `error_code` if the point is invalid.
fn parse_point(curve: &Curve, bytes: &[u8], error_code: ReturnCode) -> Result<Point> {
    let invalid = |problem: String| Error::new(error_code, format!("the public point {problem}"));
    let compressed_len = 1 + curve.group.field_len();
    let uncompressed_len = 1 + 2 * curve.group.field_len();

    let point = if bytes.len() == compressed_len || bytes.len() == uncompressed_len {
        bytes
    } else {
        <&OctetStringRef>::from_der(bytes)
            .map_err(|_| invalid(format!("has a format or length that isn't valid for {}", curve.name)))?
            .as_bytes()
    };

    // The first byte is 2 or 3 for a compressed point, and 4 for an uncompressed point. The form is checked
    // here, because AWS-LC would also accept hybrid points and the point at infinity.
    let has_valid_form = match point.first() {
        Some(2 | 3) => point.len() == compressed_len,
        Some(4) => point.len() == uncompressed_len,
        _ => false,
    };
    if !has_valid_form {
        return Err(invalid(format!("is neither compressed nor uncompressed, or isn't for {}", curve.name)));
    }

    Point::from_bytes(curve.group, point).map_err(|_| invalid(format!("isn't on {}", curve.name)))
}

fn value_out_of_range(curve: &Curve) -> Error {
    Error::new(
        ReturnCode::ATTRIBUTE_VALUE_INVALID,
        format!("the private value must be more than 0 and less than the order of {}", curve.name),
    )
}
