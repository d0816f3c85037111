//! `CertificateAuthorityConfiguration`, and the authority's CSR.

use der::{Decode, Tag};
use serde::{Deserialize, Serialize};
use strongroom_aws::choices;

use crate::asn1::{
    AttributeTypeAndValue, BasicConstraints, Extension, SubjectPublicKeyInfo, constructed, wrapped,
};
use crate::csr::CertificationRequestInfo;
use crate::names::Name;
use crate::oid::{self, Oid};
use crate::subject::{GeneralName, Subject, optional_members};
use crate::usage::KeyUsage;
use crate::{KeyAlgorithm, PkiError, Result, SigningAlgorithm, Unsigned};

const MEMBER: &str = "CertificateAuthorityConfiguration";

choices! {
    /// The place of an authority in its hierarchy.
    AuthorityType {
        /// It signs its own certificate.
        Root = "ROOT",
        /// Another authority signs its certificate.
        Subordinate = "SUBORDINATE",
    }

    /// A kind of information about an authority (RFC 5280 section 4.2.2.2, RFC 6487, RFC 8182).
    AccessMethodType {
        Repository = "CA_REPOSITORY",
        Manifest = "RESOURCE_PKI_MANIFEST",
        Notification = "RESOURCE_PKI_NOTIFY",
    }
}

/// The algorithms of an authority, and the content of its CSR.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Configuration {
    /// The type and size of its key.
    pub key_algorithm: KeyAlgorithm,
    /// The algorithm that signs its CSR, its CRLs and its OCSP responses.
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
    /// Checks everything that needs no key.
    ///
    /// # Errors
    /// `InvalidArgs` if the algorithms don't suit each other, or the subject or an extension can't be
    /// encoded.
    pub fn check(&self) -> Result<()> {
        self.key_algorithm.check_signs(self.signing_algorithm, &format!("{MEMBER}.SigningAlgorithm"))?;
        self.name()?;
        self.extensions().map(drop)
    }

    /// Creates the authority's CSR for the SubjectPublicKeyInfo of its key.
    ///
    /// # Errors
    /// Those of [`Self::check`].
    pub fn request(&self, public_key_info: &[u8]) -> Result<Unsigned> {
        let wanted = AttributeTypeAndValue {
            oid: oid::EXTENSION_REQUEST,
            value: wrapped(Tag::Set, &self.extensions()?)?,
        };
        let info = CertificationRequestInfo {
            version: 0,
            subject: self.name()?.encoded,
            key: SubjectPublicKeyInfo::from_der(public_key_info)?,
            attributes: Some(wrapped(constructed(0), &wanted)?),
        };
        Unsigned::new(&info, self.signing_algorithm.signing()?, public_key_info)
    }

    fn name(&self) -> Result<Name> {
        self.subject.required_name(&format!("{MEMBER}.Subject"))
    }

    fn extensions(&self) -> Result<Vec<Extension>> {
        let constraints = BasicConstraints { is_authority: true, path_length: None };
        let mut all = vec![Extension::new(oid::BASIC_CONSTRAINTS, true, &constraints)?];
        let Some(given) = &self.csr_extensions else { return Ok(all) };
        all.extend(given.key_usage.as_ref().and_then(KeyUsage::extension).transpose()?);
        let mut places = Vec::new();
        for (index, place) in given.subject_information_access.iter().flatten().enumerate() {
            let member = format!("{MEMBER}.CsrExtensions.SubjectInformationAccess[{index}]");
            let oid = place.access_method.oid(&format!("{member}.AccessMethod"))?;
            places.push(AttributeTypeAndValue {
                oid,
                value: place.access_location.encode(&format!("{member}.AccessLocation"))?,
            });
        }
        if !places.is_empty() {
            all.push(Extension::new(oid::SUBJECT_ACCESS, false, &places)?);
        }
        Ok(all)
    }
}

impl AccessMethod {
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
