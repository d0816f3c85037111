//! The Edwards and Montgomery curves (RFC 7748, RFC 8032 and RFC 8410). This crate calls them byte curves,
//! because their keys are byte strings of a fixed length rather than numbers and coordinates.

use p256::pkcs8::der::asn1::{BitStringRef, ObjectIdentifier, OctetStringRef};
use p256::pkcs8::der::{Decode, Encode};
use strongroom_model::{AttributeType, Attributes, Blob, Error, KeyType, Result, ReturnCode};

use crate::curves::ec::{CurveName, octet_string, required_private_value};

/// The form of a curve's equation, which determines what its keys are used for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CurveForm {
    /// An Edwards curve, for EdDSA signatures.
    Edwards,
    /// A Montgomery curve, for key agreement.
    Montgomery,
}

impl CurveForm {
    pub(crate) const fn key_type(self) -> KeyType {
        match self {
            Self::Edwards => KeyType::EcEdwards,
            Self::Montgomery => KeyType::EcMontgomery,
        }
    }
}

/// An Edwards or Montgomery curve.
#[derive(Debug)]
pub struct ByteCurve {
    /// The name of the algorithm that uses the curve, such as "Ed25519" or "X448".
    pub name: &'static str,
    /// The size of the field in bits.
    pub bits: u32,
    /// The length of a key in bytes. Private and public keys have the same length.
    pub(crate) key_len: usize,
    pub(crate) form: CurveForm,
    /// The object identifier of RFC 8410.
    pub(crate) oid: ObjectIdentifier,
    /// Other object identifiers that `CKA_EC_PARAMS` may use for the curve.
    other_oids: &'static [ObjectIdentifier],
    /// Other names that `CKA_EC_PARAMS` may use for the curve.
    other_names: &'static [&'static str],
}

static CURVES: [ByteCurve; 4] = [
    ByteCurve {
        name: "Ed25519",
        bits: 255,
        key_len: 32,
        form: CurveForm::Edwards,
        oid: ObjectIdentifier::new_unwrap("1.3.101.112"),
        other_oids: &[ObjectIdentifier::new_unwrap("1.3.6.1.4.1.11591.15.1")],
        other_names: &["edwards25519", "id-Ed25519"],
    },
    ByteCurve {
        name: "Ed448",
        bits: 448,
        key_len: 57,
        form: CurveForm::Edwards,
        oid: ObjectIdentifier::new_unwrap("1.3.101.113"),
        other_oids: &[],
        other_names: &["edwards448", "id-Ed448"],
    },
    ByteCurve {
        name: "X25519",
        bits: 255,
        key_len: 32,
        form: CurveForm::Montgomery,
        oid: ObjectIdentifier::new_unwrap("1.3.101.110"),
        other_oids: &[ObjectIdentifier::new_unwrap("1.3.6.1.4.1.3029.1.5.1")],
        other_names: &["curve25519", "id-X25519"],
    },
    ByteCurve {
        name: "X448",
        bits: 448,
        key_len: 56,
        form: CurveForm::Montgomery,
        oid: ObjectIdentifier::new_unwrap("1.3.101.111"),
        other_oids: &[],
        other_names: &["curve448", "id-X448"],
    },
];

impl ByteCurve {
    /// Returns the curve that `CKA_EC_PARAMS` names by OID or by PrintableString (PKCS#11 3.2 section 6.3.5).
    ///
    /// # Errors
    ///
    /// - `TEMPLATE_INCOMPLETE` if the attribute is missing
    /// - `DOMAIN_PARAMS_INVALID` if the attribute is neither an OID nor a name
    /// - `CURVE_NOT_SUPPORTED` if the curve is unknown or doesn't have the given `form`
    pub(crate) fn from_attributes(form: CurveForm, attributes: &Attributes) -> Result<&'static Self> {
        let name = CurveName::from_attributes(attributes)?;
        let curve = CURVES.iter().find(|curve| curve.form == form && curve.is_identified_by(name));

        curve.ok_or_else(|| {
            let supported = match form {
                CurveForm::Edwards => "Ed25519 or Ed448",
                CurveForm::Montgomery => "X25519 or X448",
            };
            Error::new(
                ReturnCode::CURVE_NOT_SUPPORTED,
                format!("{form:?} keys can't be on the curve {name}: use {supported}"),
            )
        })
    }

    /// Looks up a curve by the object identifier that RFC 8410 assigns to it. `other_oids` aren't searched.
    pub(crate) fn from_oid(oid: ObjectIdentifier) -> Option<&'static Self> {
        CURVES.iter().find(|curve| curve.oid == oid)
    }

    pub(crate) fn from_name(name: &str) -> Option<&'static Self> {
        CURVES.iter().find(|curve| curve.has_name(name))
    }

    fn is_identified_by(&self, name: CurveName<'_>) -> bool {
        match name {
            CurveName::Oid(oid) => self.oid == oid || self.other_oids.contains(&oid),
            CurveName::Name(name) => self.has_name(name),
        }
    }

    fn has_name(&self, name: &str) -> bool {
        [self.name].iter().chain(self.other_names).any(|known| known.eq_ignore_ascii_case(name))
    }

    /// Returns the default value of `CKA_EC_PARAMS`: the DER encoding of the curve's OID.
    pub(crate) fn params(&self) -> Vec<u8> {
        // The fallback is unreachable: the length of a parsed OID is bounded, so encoding it can't fail.
        self.oid.to_der().unwrap_or_default()
    }

    /// Extracts a public key from raw bytes, a DER OCTET STRING or a DER BIT STRING, because clients use all
    /// three encodings. Input that has exactly the length of a key is treated as raw.
    ///
    /// Fails with `error_code` if the extracted key has the wrong length.
    pub(crate) fn extract_public_key<'a>(&self, bytes: &'a [u8], error_code: ReturnCode) -> Result<&'a [u8]> {
        let key = if bytes.len() == self.key_len { Some(bytes) } else { der_string_content(bytes) };
        key.filter(|key| key.len() == self.key_len).ok_or_else(|| {
            Error::new(error_code, format!("a public key for {} has {} bytes", self.name, self.key_len))
        })
    }

    /// Extracts a private key from `CKA_VALUE`, which holds raw bytes or, as in PKCS#8, a DER OCTET STRING
    /// (RFC 8410).
    pub(crate) fn extract_private_key<'a>(&self, attributes: &'a Attributes) -> Result<&'a [u8]> {
        let bytes = required_private_value(attributes)?;
        let key = match <&OctetStringRef>::from_der(bytes) {
            // A raw key can be valid DER by chance, so the value is unwrapped only if its length isn't that
            // of a raw key.
            Ok(string) if bytes.len() != self.key_len => string.as_bytes(),
            _ => bytes,
        };

        if key.len() != self.key_len {
            return Err(Error::new(
                ReturnCode::ATTRIBUTE_VALUE_INVALID,
                format!("a private key for {} has {} bytes, not {}", self.name, self.key_len, bytes.len()),
            ));
        }
        Ok(key)
    }
}

/// Returns the attributes of a public key. `CKA_EC_POINT` wraps the key in a DER OCTET STRING, because all
/// clients can read that form. PKCS#11 3.0 and most PKCS#11 modules use the same form.
pub(crate) fn public_attributes(params: &[u8], key: &[u8]) -> Attributes {
    Attributes::new().with(AttributeType::EC_PARAMS, params).with(AttributeType::EC_POINT, octet_string(key))
}

pub(crate) fn private_attributes(params: &[u8], key: &[u8]) -> Attributes {
    Attributes::new().with(AttributeType::EC_PARAMS, params).with(AttributeType::VALUE, Blob::from(key))
}

/// Removes the DER OCTET STRING around the value of `CKA_EC_POINT`. Returns any other value unchanged.
pub fn bare_point(point: &[u8]) -> &[u8] {
    <&OctetStringRef>::from_der(point).map_or(point, OctetStringRef::as_bytes)
}

/// Returns the content of a DER OCTET STRING or BIT STRING.
fn der_string_content(der: &[u8]) -> Option<&[u8]> {
    match <&OctetStringRef>::from_der(der) {
        Ok(string) => Some(string.as_bytes()),
        Err(_) => BitStringRef::from_der(der).ok()?.as_bytes(),
    }
}
