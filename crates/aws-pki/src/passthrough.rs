//! The `ApiPassthrough` member of `IssueCertificate`, which supplies a subject and extensions for a
//! certificate.

use base64ct::{Base64, Encoding};
use der::asn1::OctetString;
use der::{AnyRef, Decode, Sequence, Tag};
use serde::Deserialize;

use crate::asn1::{AttributeTypeAndValue, Extension, find_extension};
use crate::extensions::check_decodable;
use crate::names::Name;
use crate::oid::{self, Oid};
use crate::subject::{GeneralName, Subject, encode_ascii};
use crate::usage::{KeyUsage, Purpose};
use crate::{PkiError, Result};

/// The request member that holds the extensions, for error messages.
const EXTENSIONS: &str = "ApiPassthrough.Extensions";
/// The policy qualifier for a certification practice statement (`id-qt-cps`).
const CPS_QUALIFIER: Oid = oid::known!("1.3.6.1.5.5.7.2.1");

/// The subject and the extensions that a call supplies. They are used only if the certificate's
/// [`Template`](crate::Template) allows API passthrough.
#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct ApiPassthrough {
    #[serde(default)]
    extensions: Extensions,
    subject: Option<Subject>,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct Extensions {
    certificate_policies: Vec<Policy>,
    extended_key_usage: Vec<ExtendedKeyUsage>,
    key_usage: Option<KeyUsage>,
    subject_alternative_names: Vec<GeneralName>,
    custom_extensions: Vec<CustomExtension>,
}

#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Policy {
    cert_policy_id: String,
    #[serde(default)]
    policy_qualifiers: Vec<PolicyQualifier>,
}

/// A policy qualifier. Its `PolicyQualifierId` member isn't kept, because the model allows only `CPS`.
#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct PolicyQualifier {
    qualifier: Qualifier,
}

#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Qualifier {
    cps_uri: String,
}

/// The ASN.1 form of a certificate policy (RFC 5280 section 4.2.1.4).
#[derive(Sequence)]
struct PolicyInformation {
    oid: Oid,
    qualifiers: Option<Vec<AttributeTypeAndValue>>,
}

#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct ExtendedKeyUsage {
    extended_key_usage_type: Option<Purpose>,
    extended_key_usage_object_identifier: Option<String>,
}

#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct CustomExtension {
    object_identifier: String,
    value: String,
    #[serde(default)]
    critical: bool,
}

impl ApiPassthrough {
    /// Encodes the subject. Returns `None` if the subject is absent or empty.
    pub(crate) fn subject(&self) -> Result<Option<Name>> {
        let name = self.subject.as_ref().map(|subject| subject.name("ApiPassthrough.Subject")).transpose()?;
        Ok(name.filter(|name| !name.is_empty()))
    }

    /// Encodes the extensions. Fails if an extension would occur twice.
    pub(crate) fn extensions(&self) -> Result<Vec<Extension>> {
        let mut extensions = self.extensions.encode_standard()?;

        let custom =
            encode_list(&self.extensions.custom_extensions, "CustomExtensions", CustomExtension::encode)?;
        for (index, extension) in custom.into_iter().enumerate() {
            if find_extension(&extensions, &extension.oid).is_some() {
                return Err(PkiError::InvalidArgs(format!(
                    "{EXTENSIONS}.CustomExtensions[{index}] repeats the extension {}, which {EXTENSIONS} already has: give each \
                     extension once.",
                    extension.oid
                )));
            }
            extensions.push(extension);
        }
        Ok(extensions)
    }
}

impl Extensions {
    /// Encodes all extensions except those in `CustomExtensions`.
    fn encode_standard(&self) -> Result<Vec<Extension>> {
        let mut extensions = Vec::new();

        let names =
            encode_list(&self.subject_alternative_names, "SubjectAlternativeNames", GeneralName::encode)?;
        if !names.is_empty() {
            extensions.push(Extension::non_critical(oid::SUBJECT_ALT_NAME, &names)?);
        }

        if let Some(key_usage) = &self.key_usage {
            extensions.extend(key_usage.extension()?);
        }

        let purposes = encode_list(&self.extended_key_usage, "ExtendedKeyUsage", ExtendedKeyUsage::oid)?;
        if !purposes.is_empty() {
            // Make the extension critical if time stamping is the only purpose. Clients accept time stamps
            // only from such a certificate (RFC 3161 section 2.3).
            let is_critical = purposes == [Purpose::TimeStamping.oid()];
            extensions.push(Extension::new(oid::EXTENDED_KEY_USAGE, is_critical, &purposes)?);
        }

        let policies = encode_list(&self.certificate_policies, "CertificatePolicies", Policy::encode)?;
        check_unique_policies(&policies)?;
        if !policies.is_empty() {
            extensions.push(Extension::non_critical(oid::CERTIFICATE_POLICIES, &policies)?);
        }
        Ok(extensions)
    }
}

impl ExtendedKeyUsage {
    fn oid(&self, member: &str) -> Result<Oid> {
        match (self.extended_key_usage_type, &self.extended_key_usage_object_identifier) {
            (Some(purpose), None) => Ok(purpose.oid()),
            (None, Some(text)) => Oid::read(text, &format!("{member}.ExtendedKeyUsageObjectIdentifier")),
            _ => Err(PkiError::InvalidArgs(format!(
                "{member} must have either ExtendedKeyUsageType or ExtendedKeyUsageObjectIdentifier: give each usage an entry \
                 of its own."
            ))),
        }
    }
}

impl Policy {
    fn encode(&self, member: &str) -> Result<PolicyInformation> {
        let mut qualifiers = Vec::new();
        for (index, entry) in self.policy_qualifiers.iter().enumerate() {
            let member = format!("{member}.PolicyQualifiers[{index}].Qualifier.CpsUri");
            let value = encode_ascii(Tag::Ia5String, &entry.qualifier.cps_uri, &member)?;
            qualifiers.push(AttributeTypeAndValue { oid: CPS_QUALIFIER, value });
        }

        Ok(PolicyInformation {
            oid: Oid::read(&self.cert_policy_id, &format!("{member}.CertPolicyId"))?,
            qualifiers: if qualifiers.is_empty() { None } else { Some(qualifiers) },
        })
    }
}

impl CustomExtension {
    fn encode(&self, member: &str) -> Result<Extension> {
        let oid = Oid::read(&self.object_identifier, &format!("{member}.ObjectIdentifier"))?;
        let Some(value) = Base64::decode_vec(&self.value).ok().filter(|der| AnyRef::from_der(der).is_ok())
        else {
            return Err(PkiError::InvalidArgs(format!(
                "{member}.Value must be one Base64-encoded DER value: BQA= is NULL, and DAJoaQ== the text \"hi\"."
            )));
        };

        let extension = Extension { oid, critical: self.critical, value: OctetString::new(value)? };
        check_decodable(&extension)
            .map_err(|error| PkiError::InvalidArgs(format!("{member}.Value {error}.")))?;
        Ok(extension)
    }
}

fn check_unique_policies(policies: &[PolicyInformation]) -> Result<()> {
    for (index, policy) in policies.iter().enumerate() {
        if policies[..index].iter().any(|earlier| earlier.oid == policy.oid) {
            return Err(PkiError::InvalidArgs(format!(
                "{EXTENSIONS}.CertificatePolicies[{index}] repeats the policy {}: give each policy once.",
                policy.oid
            )));
        }
    }
    Ok(())
}

/// Encodes each entry of the list `Extensions.{name}`. The second argument of `encode` is the entry's path in
/// the request, for error messages.
fn encode_list<T, U>(list: &[T], name: &str, encode: impl Fn(&T, &str) -> Result<U>) -> Result<Vec<U>> {
    list.iter()
        .enumerate()
        .map(|(index, entry)| encode(entry, &format!("{EXTENSIONS}.{name}[{index}]")))
        .collect()
}
