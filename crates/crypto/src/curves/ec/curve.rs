//! The supported Weierstrass curves. `CKA_EC_PARAMS` identifies a curve in one of three ways: by its OID, by
//! its name in a PrintableString, or by its explicit parameters.

use std::fmt;

use p256::pkcs8::der::asn1::{AnyRef, ObjectIdentifier, PrintableStringRef};
use p256::pkcs8::der::{Decode, Encode};
use p256::pkcs8::spki::AlgorithmIdentifierRef;
use strongroom_model::{AttributeType, Attributes, Error, Result, ReturnCode};

use super::explicit;
use crate::ffi::custom_curves;
use crate::ffi::ec::Group;

/// A named curve in short Weierstrass form.
pub struct Curve {
    /// The name that messages use for the curve, such as "P-256".
    pub name: &'static str,
    /// The size of the curve's order in bits.
    pub bits: u32,
    pub(crate) oid: ObjectIdentifier,
    /// Other names that `CKA_EC_PARAMS` may use for the curve.
    aliases: &'static [&'static str],
    pub(crate) group: Group,
}

#[rustfmt::skip]
static CURVES: [Curve; 20] = [
    curve("P-192", 192, "1.2.840.10045.3.1.1", &["prime192v1", "secp192r1"], Group::CustomCurve(&custom_curves::P192)),
    curve("P-224", 224, "1.3.132.0.33", &["secp224r1"], Group::P224),
    curve("P-256", 256, "1.2.840.10045.3.1.7", &["prime256v1", "secp256r1"], Group::P256),
    curve("P-384", 384, "1.3.132.0.34", &["secp384r1"], Group::P384),
    curve("P-521", 521, "1.3.132.0.35", &["secp521r1"], Group::P521),
    curve("secp256k1", 256, "1.3.132.0.10", &[], Group::Secp256k1),
    curve("brainpoolP160r1", 160, "1.3.36.3.3.2.8.1.1.1", &[], Group::CustomCurve(&custom_curves::BRAINPOOL_P160R1)),
    curve("brainpoolP160t1", 160, "1.3.36.3.3.2.8.1.1.2", &[], Group::CustomCurve(&custom_curves::BRAINPOOL_P160T1)),
    curve("brainpoolP192r1", 192, "1.3.36.3.3.2.8.1.1.3", &[], Group::CustomCurve(&custom_curves::BRAINPOOL_P192R1)),
    curve("brainpoolP192t1", 192, "1.3.36.3.3.2.8.1.1.4", &[], Group::CustomCurve(&custom_curves::BRAINPOOL_P192T1)),
    curve("brainpoolP224r1", 224, "1.3.36.3.3.2.8.1.1.5", &[], Group::CustomCurve(&custom_curves::BRAINPOOL_P224R1)),
    curve("brainpoolP224t1", 224, "1.3.36.3.3.2.8.1.1.6", &[], Group::CustomCurve(&custom_curves::BRAINPOOL_P224T1)),
    curve("brainpoolP256r1", 256, "1.3.36.3.3.2.8.1.1.7", &[], Group::CustomCurve(&custom_curves::BRAINPOOL_P256R1)),
    curve("brainpoolP256t1", 256, "1.3.36.3.3.2.8.1.1.8", &[], Group::CustomCurve(&custom_curves::BRAINPOOL_P256T1)),
    curve("brainpoolP320r1", 320, "1.3.36.3.3.2.8.1.1.9", &[], Group::CustomCurve(&custom_curves::BRAINPOOL_P320R1)),
    curve("brainpoolP320t1", 320, "1.3.36.3.3.2.8.1.1.10", &[], Group::CustomCurve(&custom_curves::BRAINPOOL_P320T1)),
    curve("brainpoolP384r1", 384, "1.3.36.3.3.2.8.1.1.11", &[], Group::CustomCurve(&custom_curves::BRAINPOOL_P384R1)),
    curve("brainpoolP384t1", 384, "1.3.36.3.3.2.8.1.1.12", &[], Group::CustomCurve(&custom_curves::BRAINPOOL_P384T1)),
    curve("brainpoolP512r1", 512, "1.3.36.3.3.2.8.1.1.13", &[], Group::CustomCurve(&custom_curves::BRAINPOOL_P512R1)),
    curve("brainpoolP512t1", 512, "1.3.36.3.3.2.8.1.1.14", &[], Group::CustomCurve(&custom_curves::BRAINPOOL_P512T1)),
];

const fn curve(
    name: &'static str,
    bits: u32,
    oid: &'static str,
    aliases: &'static [&'static str],
    group: Group,
) -> Curve {
    Curve { name, bits, oid: ObjectIdentifier::new_unwrap(oid), aliases, group }
}

impl fmt::Debug for Curve {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name)
    }
}

/// The OID or the name by which `CKA_EC_PARAMS` identifies a curve.
#[derive(Clone, Copy)]
pub(crate) enum CurveName<'a> {
    Oid(ObjectIdentifier),
    Name(&'a str),
}

impl<'a> CurveName<'a> {
    /// Parses the OID or the name in `CKA_EC_PARAMS`. Fails for explicit parameters.
    pub(crate) fn from_attributes(attributes: &'a Attributes) -> Result<Self> {
        let params = attributes.bytes(AttributeType::EC_PARAMS).ok_or_else(|| {
            Error::new(ReturnCode::TEMPLATE_INCOMPLETE, "a key on an elliptic curve needs CKA_EC_PARAMS")
        })?;

        if let Ok(oid) = ObjectIdentifier::from_der(params) {
            return Ok(Self::Oid(oid));
        }

        // Parse the name twice. `PrintableStringRef` validates it, and `AnyRef` returns its bytes with the
        // lifetime of `params`.
        if PrintableStringRef::from_der(params).is_ok()
            && let Ok(string) = AnyRef::from_der(params)
            && let Ok(name) = str::from_utf8(string.value())
        {
            return Ok(Self::Name(name));
        }

        Err(Error::new(
            ReturnCode::DOMAIN_PARAMS_INVALID,
            "CKA_EC_PARAMS must be the DER encoding of a known curve's OID, numbers, or name as a PrintableString",
        ))
    }
}

impl fmt::Display for CurveName<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Oid(oid) => write!(f, "{oid}"),
            Self::Name(name) => f.write_str(name),
        }
    }
}

impl Curve {
    /// Returns the curve that `CKA_EC_PARAMS` identifies by OID, by name in a PrintableString, or by explicit
    /// parameters (PKCS#11 3.2 section 6.3.3).
    ///
    /// # Errors
    ///
    /// `TEMPLATE_INCOMPLETE`, `CURVE_NOT_SUPPORTED` or `DOMAIN_PARAMS_INVALID`.
    pub fn from_attributes(attributes: &Attributes) -> Result<&'static Self> {
        if let Some(curve) = attributes.bytes(AttributeType::EC_PARAMS).and_then(Self::from_explicit) {
            return Ok(curve);
        }

        match CurveName::from_attributes(attributes)? {
            CurveName::Oid(oid) => Self::from_oid(oid),
            CurveName::Name(name) => Self::from_name(name),
        }
    }

    /// Returns the curve that the parameters of an AlgorithmIdentifier specify, by OID or explicitly.
    ///
    /// # Errors
    ///
    /// `CURVE_NOT_SUPPORTED` if the parameters are missing or describe an unknown curve.
    pub(crate) fn from_parameters(parameters: Option<AnyRef<'_>>) -> Result<&'static Self> {
        if let Some(parameters) = parameters {
            if let Ok(oid) = parameters.decode_as::<ObjectIdentifier>() {
                return Self::from_oid(oid);
            }
            if let Ok(der) = parameters.to_der()
                && let Some(curve) = Self::from_explicit(&der)
            {
                return Ok(curve);
            }
        }

        Err(Error::new(ReturnCode::CURVE_NOT_SUPPORTED, "the key's curve is missing or unknown"))
    }

    fn from_explicit(der: &[u8]) -> Option<&'static Self> {
        explicit::find(der, &CURVES)
    }

    pub(crate) fn from_oid(oid: ObjectIdentifier) -> Result<&'static Self> {
        CURVES.iter().find(|curve| curve.oid == oid).ok_or_else(|| unsupported(CurveName::Oid(oid)))
    }

    pub(crate) fn from_name(name: &str) -> Result<&'static Self> {
        CURVES.iter().find(|curve| curve.has_name(name)).ok_or_else(|| unsupported(CurveName::Name(name)))
    }

    fn has_name(&self, name: &str) -> bool {
        [self.name].iter().chain(self.aliases).any(|known| known.eq_ignore_ascii_case(name))
    }

    /// Returns the default value of `CKA_EC_PARAMS`: the DER encoding of the curve's OID.
    pub fn params(&self) -> Vec<u8> {
        // The fallback is unreachable: the length of a parsed OID is bounded, so encoding it can't fail.
        self.oid.to_der().unwrap_or_default()
    }

    /// Returns the algorithm identifier of keys on this curve, for PKCS#8 and SubjectPublicKeyInfo.
    pub(crate) fn algorithm_identifier(&self) -> AlgorithmIdentifierRef<'_> {
        AlgorithmIdentifierRef {
            oid: p256::elliptic_curve::ALGORITHM_OID,
            parameters: Some(AnyRef::from(&self.oid)),
        }
    }
}

fn unsupported(name: CurveName<'_>) -> Error {
    Error::new(
        ReturnCode::CURVE_NOT_SUPPORTED,
        format!("the curve {name} isn't supported: use P-192 to P-521, secp256k1 or a Brainpool curve"),
    )
}
