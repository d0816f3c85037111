//! Attribute handling that ML-KEM, ML-DSA and SLH-DSA share (PKCS#11 3.2 sections 6.67 to 6.69).
//!
//! `CKA_PARAMETER_SET` selects a parameter set by number, and `CKA_VALUE` holds the key as plain bytes. For
//! an ML-KEM or ML-DSA private key, that value is the expanded key, and `CKA_SEED` may hold the short seed
//! from which it was derived.

use p256::pkcs8::der::asn1::ObjectIdentifier;
use strongroom_model::{AttributeType, Attributes, Blob, Error, Result, ReturnCode};
use subtle::ConstantTimeEq;

use crate::encoding::seeded::Parts;

/// A parameter set of a post-quantum algorithm, such as ML-DSA-65.
pub(crate) trait ParameterSet: Copy + PartialEq + 'static {
    /// All parameter sets of the algorithm.
    const ALL: &'static [Self];
    /// The name of the algorithm, such as "ML-DSA".
    const FAMILY: &'static str;

    /// Returns the set's `CKP_*` number.
    fn number(self) -> u64;

    /// Returns the set's name in its FIPS standard.
    fn name(self) -> &'static str;

    /// Returns the dotted object identifier of the set's keys. For a signature algorithm, the same identifier
    /// also names its signatures without prehashing.
    fn oid(self) -> &'static str;

    /// Looks up a parameter set by its object identifier.
    fn from_oid(oid: ObjectIdentifier) -> Option<Self> {
        Self::ALL.iter().copied().find(|set| ObjectIdentifier::new(set.oid()).is_ok_and(|own| own == oid))
    }
}

/// Returns the parameter set that `CKA_PARAMETER_SET` names.
///
/// # Errors
/// `TEMPLATE_INCOMPLETE` if the attribute is missing, and `PARAMETER_SET_NOT_SUPPORTED` for an unknown
/// number.
pub(crate) fn from_attributes<S: ParameterSet>(attributes: &Attributes) -> Result<S> {
    let number = attributes.ulong(AttributeType::PARAMETER_SET).ok_or_else(|| {
        Error::new(
            ReturnCode::TEMPLATE_INCOMPLETE,
            format!("CKA_PARAMETER_SET is missing: {} needs it", S::FAMILY),
        )
    })?;

    S::ALL.iter().copied().find(|set| set.number() == number).ok_or_else(|| {
        let names: Vec<_> = S::ALL.iter().map(|set| format!("{} ({})", set.number(), set.name())).collect();
        Error::new(
            ReturnCode::PARAMETER_SET_NOT_SUPPORTED,
            format!("{} has no parameter set {number}: use {}", S::FAMILY, names.join(", ")),
        )
    })
}

/// Returns `CKA_VALUE` of a public key.
///
/// # Errors
/// `TEMPLATE_INCOMPLETE` if the attribute is missing.
pub(crate) fn public_value(attributes: &Attributes) -> Result<&[u8]> {
    attributes
        .bytes(AttributeType::VALUE)
        .ok_or_else(|| Error::new(ReturnCode::TEMPLATE_INCOMPLETE, "a public key needs CKA_VALUE"))
}

/// Returns `CKA_SEED` and `CKA_VALUE` of a private key. An empty attribute counts as missing, because some
/// clients always send both attributes and leave one empty.
pub(crate) fn private_parts(attributes: &Attributes) -> Parts<'_> {
    let seed = attributes.bytes(AttributeType::SEED).filter(|bytes| !bytes.is_empty());
    let expanded = attributes.bytes(AttributeType::VALUE).filter(|bytes| !bytes.is_empty());
    Parts { seed, expanded }
}

/// Copies a seed into an array. The caller must wipe the result.
///
/// # Errors
/// `ATTRIBUTE_VALUE_INVALID` unless the seed has `N` bytes.
pub(crate) fn parse_seed<const N: usize>(set: impl ParameterSet, bytes: &[u8]) -> Result<[u8; N]> {
    bytes.try_into().map_err(|_| {
        Error::new(
            ReturnCode::ATTRIBUTE_VALUE_INVALID,
            format!("CKA_SEED of {} has {N} bytes, not {}", set.name(), bytes.len()),
        )
    })
}

/// Checks in constant time that an `imported` expanded key equals the key that was `derived` from the seed.
///
/// # Errors
/// `ATTRIBUTE_VALUE_INVALID` if the keys differ.
pub(crate) fn check_matches_seed(set: impl ParameterSet, derived: &[u8], imported: &[u8]) -> Result<()> {
    if derived.ct_eq(imported).into() {
        return Ok(());
    }
    Err(Error::new(
        ReturnCode::ATTRIBUTE_VALUE_INVALID,
        format!("CKA_VALUE isn't the {} private key that CKA_SEED gives", set.name()),
    ))
}

/// Fails with `SIGNATURE_LEN_RANGE` unless the signature has `expected` bytes. `set` serves only for the
/// error message.
pub(crate) fn check_signature_len(set: impl ParameterSet, expected: usize, signature: &[u8]) -> Result<()> {
    if signature.len() == expected {
        return Ok(());
    }
    Err(Error::new(
        ReturnCode::SIGNATURE_LEN_RANGE,
        format!("a signature of {} has {expected} bytes, not {}", set.name(), signature.len()),
    ))
}

pub(crate) fn missing_private_key(set: impl ParameterSet) -> Error {
    let message = format!("a private key of {} needs CKA_SEED, CKA_VALUE or both", set.name());
    Error::new(ReturnCode::TEMPLATE_INCOMPLETE, message)
}

pub(crate) fn invalid_private(set: impl ParameterSet) -> Error {
    Error::new(
        ReturnCode::ATTRIBUTE_VALUE_INVALID,
        format!("CKA_VALUE isn't a private key of {}", set.name()),
    )
}

pub(crate) fn invalid_public(set: impl ParameterSet) -> Error {
    Error::new(ReturnCode::ATTRIBUTE_VALUE_INVALID, format!("CKA_VALUE isn't a public key of {}", set.name()))
}

pub(crate) fn public_attributes(set: impl ParameterSet, value: Vec<u8>) -> Attributes {
    Attributes::new().with(AttributeType::PARAMETER_SET, set.number()).with(AttributeType::VALUE, value)
}

pub(crate) fn private_attributes(set: impl ParameterSet, seed: Option<&Blob>, value: Blob) -> Attributes {
    let mut attributes =
        Attributes::new().with(AttributeType::PARAMETER_SET, set.number()).with(AttributeType::VALUE, value);
    if let Some(seed) = seed {
        attributes.set(AttributeType::SEED, seed.clone());
    }
    attributes
}
