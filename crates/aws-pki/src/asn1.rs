//! The structures that certificates, CSRs, CRLs and OCSP share (RFC 5280 section 4.1).
//!
//! Those of the crate `x509-cert` sort the parts of a name, and refuse some object identifiers. These keep a
//! client's bytes.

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
    /// Returns whether its parameters are absent or NULL.
    pub(crate) fn is_plain(&self) -> bool {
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
    /// Returns the hash of the key alone. With SHA-1, that is its identifier (RFC 5280 section 4.2.1.2).
    pub(crate) fn hash(&self, hash: Hash) -> Vec<u8> {
        digest(hash, &[self.key.raw_bytes()])
    }
}

/// A certificate, a CSR, a CRL or a BasicOCSPResponse.
#[derive(Sequence)]
pub(crate) struct Signed<'a> {
    pub(crate) content: AnyRef<'a>,
    pub(crate) algorithm: AlgorithmIdentifier,
    pub(crate) signature: BitStringRef<'a>,
}

/// An extension.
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

    pub(crate) fn read<'a, T: Decode<'a, Error = der::Error>>(&'a self) -> der::Result<T> {
        T::from_der(self.value.as_bytes())
    }
}

/// Returns the extension with an identifier.
pub(crate) fn find<'a>(extensions: &'a [Extension], oid: &Oid) -> Option<&'a Extension> {
    extensions.iter().find(|extension| extension.oid == *oid)
}

/// Returns an identifier that occurs twice.
pub(crate) fn repeated(extensions: &[Extension]) -> Option<&Oid> {
    let mut seen = HashSet::new();
    extensions.iter().map(|extension| &extension.oid).find(|oid| !seen.insert(*oid))
}

/// The value of the extension BasicConstraints.
#[derive(Debug, Clone, Copy, Sequence)]
pub(crate) struct BasicConstraints {
    #[asn1(default = "Default::default")]
    pub(crate) is_authority: bool,
    pub(crate) path_length: Option<u64>,
}

/// An OID with a value. Attribute, AccessDescription, PolicyQualifierInfo and OtherName have the same
/// encoding, and use this type too.
#[derive(Debug, Clone, Sequence)]
pub(crate) struct AttributeTypeAndValue {
    pub(crate) oid: Oid,
    pub(crate) value: Any,
}

/// Returns the elements of a set or a sequence, in their order.
pub(crate) fn elements<'a, T: Decode<'a, Error = der::Error>>(
    list: &'a Any,
    tag: Tag,
) -> der::Result<Vec<T>> {
    list.tag().assert_eq(tag)?;
    let mut reader = SliceReader::new(list.value())?;
    let mut all = Vec::new();
    while !reader.is_finished() {
        all.push(reader.decode()?);
    }
    Ok(all)
}

/// Returns the tag `[number]` of a value that has other values in it.
pub(crate) const fn constructed(number: u32) -> Tag {
    Tag::ContextSpecific { constructed: true, number: TagNumber(number) }
}

/// Returns the tag `[number]` of a simple value.
pub(crate) const fn primitive(number: u32) -> Tag {
    Tag::ContextSpecific { constructed: false, number: TagNumber(number) }
}

/// Puts a value into another with a tag.
pub(crate) fn wrapped(tag: Tag, value: &impl Encode) -> der::Result<Any> {
    Any::new(tag, value.to_der()?)
}

/// Returns the name of a CRL at a URL.
pub(crate) fn distribution_point(url: &str) -> der::Result<DistributionPointName> {
    Ok(DistributionPointName::FullName(vec![GeneralName::UniformResourceIdentifier(Ia5String::new(url)?)]))
}

/// Converts seconds since 1970 to the nearest time that can be encoded.
pub(crate) fn date(seconds: i64) -> DateTime {
    DateTime::from_unix_duration(Duration::from_secs(seconds.max(0).unsigned_abs()))
        .unwrap_or(DateTime::INFINITY)
}

/// Converts a time to seconds since 1970.
pub(crate) fn seconds(time: Time) -> i64 {
    time.to_unix_duration().as_secs().cast_signed()
}
