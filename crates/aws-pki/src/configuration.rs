//! The `CertificateAuthorityConfiguration` of a CA, and the CSR that is generated from it.

use der::{Decode, Tag};
use serde::{Deserialize, Serialize};
use strongroom_aws::choices;

use crate::asn1::{
    AttributeTypeAndValue, BasicConstraints, Extension, SubjectPublicKeyInfo, constructed, wrapped,
};
use crate::csr::{CSR_VERSION_1, CertificationRequestInfo};
use crate::names::Name;
use crate::oid::{self, Oid};
use crate::subject::{GeneralName, Subject, optional_members};
use crate::usage::KeyUsage;
use crate::{KeyAlgorithm, PkiError, Result, SigningAlgorithm, Unsigned};

/// The request member that holds the configuration, for error messages.
const MEMBER: &str = "CertificateAuthorityConfiguration";

choices! {
    /// The position of a CA in its hierarchy.
    AuthorityType {
        /// A CA that signs its own certificate.
        Root = "ROOT",
        /// A CA whose certificate is signed by another CA.
        Subordinate = "SUBORDINATE",
    }

    /// An access method in the SubjectInfoAccess extension (RFC 5280 section 4.2.2.2, RFC 6487, RFC 8182).
    AccessMethodType {
        Repository = "CA_REPOSITORY",
        Manifest = "RESOURCE_PKI_MANIFEST",
        Notification = "RESOURCE_PKI_NOTIFY",
    }
}

/// The algorithms of a CA, and the content of its CSR.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Configuration {
    /// The type and size of the CA's key.
    pub key_algorithm: KeyAlgorithm,
    /// The algorithm with which the CA signs its CSR, its CRLs and its OCSP responses.
    pub signing_algorithm: SigningAlgorithm,
    subject: Subject,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    csr_extensions: Option<CsrExtensions>,
}

optional_members! {
    CsrExtensions {
        key_usage: KeyUsage,
        subject_information_access: Vec<AccessDescription>,
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct AccessDescription {
    access_method: AccessMethod,
    access_location: GeneralName,
}

optional_members! {
    AccessMethod {
        custom_object_identifier: String,
        access_method_type: AccessMethodType,
    }
}

impl Configuration {
    /// Validates the configuration. This needs no key, so it can run before the CA's key is generated.
    ///
    /// # Errors
    /// Returns [`PkiError::InvalidArgs`] if the two algorithms don't match, or if the subject or an extension
    /// can't be encoded.
    pub fn check(&self) -> Result<()> {
        self.key_algorithm.check_can_sign(self.signing_algorithm, &format!("{MEMBER}.SigningAlgorithm"))?;
        // The results are discarded. Encoding them is what validates the subject and the extensions.
        self.subject_name()?;
        self.extensions()?;
        Ok(())
    }

    /// Creates the CA's CSR. `public_key_info` is the CA's SubjectPublicKeyInfo in DER.
    ///
    /// # Errors
    /// Returns [`PkiError::InvalidArgs`] if the subject or an extension can't be encoded.
    pub fn request(&self, public_key_info: &[u8]) -> Result<Unsigned> {
        let extension_request = AttributeTypeAndValue {
            oid: oid::EXTENSION_REQUEST,
            value: wrapped(Tag::Set, &self.extensions()?)?,
        };
        let info = CertificationRequestInfo {
            version: CSR_VERSION_1,
            subject: self.subject_name()?.encoded,
            key: SubjectPublicKeyInfo::from_der(public_key_info)?,
            attributes: Some(wrapped(constructed(0), &extension_request)?),
        };

        Unsigned::new(&info, self.signing_algorithm.signing()?, public_key_info)
    }

    fn subject_name(&self) -> Result<Name> {
        self.subject.required_name(&format!("{MEMBER}.Subject"))
    }

    /// Returns the extensions that the CSR requests: BasicConstraints for a CA, and those in `CsrExtensions`.
    fn extensions(&self) -> Result<Vec<Extension>> {
        let constraints = BasicConstraints { is_authority: true, path_length: None };
        let mut extensions = vec![Extension::critical(oid::BASIC_CONSTRAINTS, &constraints)?];
        let Some(configured) = &self.csr_extensions else { return Ok(extensions) };

        if let Some(key_usage) = &configured.key_usage {
            extensions.extend(key_usage.extension()?);
        }

        let mut descriptions = Vec::new();
        for (index, description) in configured.subject_information_access.iter().flatten().enumerate() {
            let member = format!("{MEMBER}.CsrExtensions.SubjectInformationAccess[{index}]");
            descriptions.push(AttributeTypeAndValue {
                oid: description.access_method.oid(&format!("{member}.AccessMethod"))?,
                value: description.access_location.encode(&format!("{member}.AccessLocation"))?,
            });
        }
        if !descriptions.is_empty() {
            extensions.push(Extension::non_critical(oid::SUBJECT_INFO_ACCESS, &descriptions)?);
        }
        Ok(extensions)
    }
}

impl AccessMethod {
    /// Returns the method's identifier. `member` is the method's path in the request, for error messages.
    fn oid(&self, member: &str) -> Result<Oid> {
        match (self.access_method_type, &self.custom_object_identifier) {
            (Some(AccessMethodType::Repository), None) => Ok(oid::known!("1.3.6.1.5.5.7.48.5")),
            (Some(AccessMethodType::Manifest), None) => Ok(oid::known!("1.3.6.1.5.5.7.48.10")),
            (Some(AccessMethodType::Notification), None) => Ok(oid::known!("1.3.6.1.5.5.7.48.13")),
            (None, Some(text)) => Oid::read(text, &format!("{member}.CustomObjectIdentifier")),
            _ => Err(PkiError::InvalidArgs(format!(
                "{member} must have either AccessMethodType or CustomObjectIdentifier: give exactly one of them."
            ))),
        }
    }
}
