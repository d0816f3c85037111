//! `ApiPassthrough`: the subject and the extensions that a call adds to a certificate.

use base64ct::{Base64, Encoding};
use der::asn1::OctetString;
use der::{AnyRef, Decode, Sequence, Tag};
use serde::Deserialize;

use crate::asn1::{AttributeTypeAndValue, Extension, find};
use crate::extensions::check_readable;
use crate::names::Name;
use crate::oid::{self, Oid};
use crate::subject::{GeneralName, Subject, ascii};
use crate::usage::{KeyUsage, Purpose};
use crate::{PkiError, Result};

const EXTENSIONS: &str = "ApiPassthrough.Extensions";

/// The subject and the extensions that a call adds to a certificate, if its template lets them pass.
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

/// Its `PolicyQualifierId` can only be `CPS`.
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

/// RFC 5280 section 4.2.1.4.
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
    /// Returns the subject, unless it's absent or empty.
    pub(crate) fn subject(&self) -> Result<Option<Name>> {
        let name = self.subject.as_ref().map(|subject| subject.name("ApiPassthrough.Subject")).transpose()?;
        Ok(name.filter(|name| !name.is_empty()))
    }

    /// Encodes the extensions. None of them occurs twice.
    pub(crate) fn extensions(&self) -> Result<Vec<Extension>> {
        let given = &self.extensions;
        let mut all = Vec::new();
        let names = each(&given.subject_alternative_names, "SubjectAlternativeNames", GeneralName::encode)?;
        if !names.is_empty() {
            all.push(Extension::new(oid::ALTERNATIVE_NAMES, false, &names)?);
        }
        all.extend(given.key_usage.as_ref().and_then(KeyUsage::extension).transpose()?);
        let purposes = each(&given.extended_key_usage, "ExtendedKeyUsage", ExtendedKeyUsage::oid)?;
        if !purposes.is_empty() {
            // Clients refuse time stamps from a certificate whose extension isn't critical (RFC 3161 section
            // 2.3).
            let is_critical = purposes == [Purpose::TimeStamps.oid()];
            all.push(Extension::new(oid::EXTENDED_KEY_USAGE, is_critical, &purposes)?);
        }
        let policies = each(&given.certificate_policies, "CertificatePolicies", Policy::encode)?;
        if let Some(index) =
            (1..policies.len()).find(|at| policies[..*at].iter().any(|p| p.oid == policies[*at].oid))
        {
            return Err(PkiError::InvalidArgs(format!(
                "{EXTENSIONS}.CertificatePolicies[{index}] repeats the policy {}: give each policy once.",
                policies[index].oid
            )));
        }
        if !policies.is_empty() {
            all.push(Extension::new(oid::POLICIES, false, &policies)?);
        }
        let custom = each(&given.custom_extensions, "CustomExtensions", CustomExtension::encode)?;
        for (index, extension) in custom.into_iter().enumerate() {
            if find(&all, &extension.oid).is_some() {
                return Err(PkiError::InvalidArgs(format!(
                    "{EXTENSIONS}.CustomExtensions[{index}] repeats the extension {}, which {EXTENSIONS} already has: give each \
                     extension once.",
                    extension.oid
                )));
            }
            all.push(extension);
        }
        Ok(all)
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
        for (index, given) in self.policy_qualifiers.iter().enumerate() {
            let member = format!("{member}.PolicyQualifiers[{index}].Qualifier.CpsUri");
            let value = ascii(Tag::Ia5String, &given.qualifier.cps_uri, &member)?;
            qualifiers.push(AttributeTypeAndValue { oid: oid::known!("1.3.6.1.5.5.7.2.1"), value });
        }
        Ok(PolicyInformation {
            oid: Oid::read(&self.cert_policy_id, &format!("{member}.CertPolicyId"))?,
            qualifiers: (!qualifiers.is_empty()).then_some(qualifiers),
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
        check_readable(&extension).map_err(|why| PkiError::InvalidArgs(format!("{member}.Value {why}.")))?;
        Ok(extension)
    }
}

/// Encodes each entry of a list in `Extensions`. The function also gets the name of the entry.
fn each<T, U>(list: &[T], name: &str, encode: impl Fn(&T, &str) -> Result<U>) -> Result<Vec<U>> {
    list.iter()
        .enumerate()
        .map(|(index, entry)| encode(entry, &format!("{EXTENSIONS}.{name}[{index}]")))
        .collect()
}
