//! The ASN.1 structures that certificates, CSRs, CRLs and OCSP messages share (RFC 5280 section 4.1).
//!
//! The types of the `x509-cert` crate aren't used here, because they normalize the order of a name's
//! attributes, and support only a subset of object identifiers. These types preserve a client's bytes.

use std::collections::HashSet;
use std::time::Duration;

use der::asn1::{BitString, BitStringRef, Ia5String, OctetString};
use der::{Any, AnyRef, DateTime, Decode, Encode, Reader, Sequence, SliceReader, Tag, TagNumber, Tagged};
use strongroom_crypto::digest::digest;
use strongroom_model::Hash;
use x509_cert::ext::pkix::name::{DistributionPointName, GeneralName};
use x509_cert::time::Time;

use crate::oid::Oid;

#[derive(Debug, Clone, PartialEq, Eq, Sequence)]
pub(crate) struct AlgorithmIdentifier {
    pub(crate) oid: Oid,
    pub(crate) parameters: Option<Any>,
}

impl AlgorithmIdentifier {
    /// Returns whether the algorithm's parameters are absent or NULL.
    pub(crate) fn has_no_parameters(&self) -> bool {
        self.parameters.as_ref().is_none_or(Any::is_null)
    }
}

/// RSASSA-PSS-params (RFC 4055 section 3.1).
#[derive(Sequence)]
pub(crate) struct RsassaPssParams {
    #[asn1(context_specific = "0", optional = "true")]
    pub(crate) hash: Option<AlgorithmIdentifier>,
    #[asn1(context_specific = "1", optional = "true")]
    pub(crate) mask: Option<AlgorithmIdentifier>,
    #[asn1(context_specific = "2", optional = "true")]
    pub(crate) salt: Option<u32>,
    #[asn1(context_specific = "3", optional = "true")]
    pub(crate) trailer: Option<u8>,
}

#[derive(Debug, Clone, PartialEq, Eq, Sequence)]
pub(crate) struct SubjectPublicKeyInfo {
    pub(crate) algorithm: AlgorithmIdentifier,
    pub(crate) key: BitString,
}

impl SubjectPublicKeyInfo {
    /// Hashes the key bits without the algorithm. With SHA-1, the result is the key identifier of RFC 5280
    /// section 4.2.1.2.
    pub(crate) fn hash(&self, hash: Hash) -> Vec<u8> {
        digest(hash, &[self.key.raw_bytes()])
    }
}

/// The signed envelope of a certificate, a CSR, a CRL or a BasicOCSPResponse.
#[derive(Sequence)]
pub(crate) struct Signed<'a> {
    pub(crate) content: AnyRef<'a>,
    pub(crate) algorithm: AlgorithmIdentifier,
    pub(crate) signature: BitStringRef<'a>,
}

/// An X.509 extension, whose value is still encoded.
#[derive(Debug, Clone, Sequence)]
pub(crate) struct Extension {
    pub(crate) oid: Oid,
    #[asn1(default = "Default::default")]
    pub(crate) critical: bool,
    pub(crate) value: OctetString,
}

impl Extension {
    pub(crate) fn new(oid: Oid, critical: bool, value: &impl Encode) -> der::Result<Self> {
        Ok(Self { oid, critical, value: OctetString::new(value.to_der()?)? })
    }

    pub(crate) fn critical(oid: Oid, value: &impl Encode) -> der::Result<Self> {
        Self::new(oid, true, value)
    }

    pub(crate) fn non_critical(oid: Oid, value: &impl Encode) -> der::Result<Self> {
        Self::new(oid, false, value)
    }

    /// Decodes the extension's value.
    pub(crate) fn read<'a, T: Decode<'a, Error = der::Error>>(&'a self) -> der::Result<T> {
        T::from_der(self.value.as_bytes())
    }
}

/// Returns the first extension with this identifier.
pub(crate) fn find_extension<'a>(extensions: &'a [Extension], oid: &Oid) -> Option<&'a Extension> {
    extensions.iter().find(|extension| extension.oid == *oid)
}

/// Returns the identifier of an extension that occurs more than once, if there is such an extension.
pub(crate) fn duplicate_extension(extensions: &[Extension]) -> Option<&Oid> {
    let mut seen = HashSet::new();
    extensions.iter().map(|extension| &extension.oid).find(|oid| !seen.insert(*oid))
}

/// The value of the BasicConstraints extension.
#[derive(Debug, Clone, Copy, Sequence)]
pub(crate) struct BasicConstraints {
    /// The `cA` flag: whether the certificate belongs to a CA.
    #[asn1(default = "Default::default")]
    pub(crate) is_authority: bool,
    pub(crate) path_length: Option<u64>,
}

/// An object identifier with a value. This type also stands for Attribute, AccessDescription,
/// PolicyQualifierInfo and OtherName, which have the same encoding.
#[derive(Debug, Clone, Sequence)]
pub(crate) struct AttributeTypeAndValue {
    pub(crate) oid: Oid,
    pub(crate) value: Any,
}

/// Decodes the elements of a SET or SEQUENCE, in their encoded order. Fails if `list` doesn't have `tag`.
pub(crate) fn elements<'a, T: Decode<'a, Error = der::Error>>(
    list: &'a Any,
    tag: Tag,
) -> der::Result<Vec<T>> {
    list.tag().assert_eq(tag)?;

    let mut reader = SliceReader::new(list.value())?;
    let mut elements = Vec::new();
    while !reader.is_finished() {
        elements.push(reader.decode()?);
    }
    Ok(elements)
}

/// Returns the context-specific tag `[number]` for a constructed value.
pub(crate) const fn constructed(number: u32) -> Tag {
    Tag::ContextSpecific { constructed: true, number: TagNumber(number) }
}

/// Returns the context-specific tag `[number]` for a primitive value.
pub(crate) const fn primitive(number: u32) -> Tag {
    Tag::ContextSpecific { constructed: false, number: TagNumber(number) }
}

/// Encodes `value`, and makes the result the content of an outer value with `tag`.
pub(crate) fn wrapped(tag: Tag, value: &impl Encode) -> der::Result<Any> {
    Any::new(tag, value.to_der()?)
}

/// Returns the DistributionPointName that refers to the CRL at `url`.
pub(crate) fn distribution_point(url: &str) -> der::Result<DistributionPointName> {
    Ok(DistributionPointName::FullName(vec![GeneralName::UniformResourceIdentifier(Ia5String::new(url)?)]))
}

/// Converts seconds since 1970 to the nearest time that DER can encode.
pub(crate) fn date(seconds: i64) -> DateTime {
    DateTime::from_unix_duration(Duration::from_secs(seconds.max(0).unsigned_abs()))
        .unwrap_or(DateTime::INFINITY)
}

/// Converts a time to seconds since 1970.
pub(crate) fn unix_seconds(time: Time) -> i64 {
    time.to_unix_duration().as_secs().cast_signed()
}
