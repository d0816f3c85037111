//! Encodes the Private CA API's name structures, `ASN1Subject` and `GeneralName`, as DER.
//!
//! Throughout this file, `member` is a value's path in the request, which is used in error messages.

use std::net::IpAddr;

use der::asn1::{Ia5StringRef, PrintableStringRef};
use der::{Any, Encode, Tag};
use serde::{Deserialize, Serialize};
use strongroom_aws::quoted;

use crate::asn1::{AttributeTypeAndValue, constructed, wrapped};
use crate::names::{self, Name};
use crate::oid::{self, Oid};
use crate::{PkiError, Result};

/// Defines an API structure whose members are all optional. An absent member is also omitted when the
/// structure is stored or returned.
macro_rules! optional_members {
    ($(#[$meta:meta])* $name:ident { $($(#[$about:meta])* $member:ident: $kind:ty,)+ }) => {
        $(#[$meta])*
        #[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
        #[serde(rename_all = "PascalCase")]
        pub(crate) struct $name {
            $($(#[$about])* #[serde(default, skip_serializing_if = "Option::is_none")] $member: Option<$kind>,)+
        }
    };
}
pub(crate) use optional_members;

optional_members! {
    /// A distinguished name, which the API calls `ASN1Subject`.
    Subject {
        country: String,
        organization: String,
        organizational_unit: String,
        distinguished_name_qualifier: String,
        state: String,
        common_name: String,
        serial_number: String,
        locality: String,
        title: String,
        surname: String,
        given_name: String,
        initials: String,
        pseudonym: String,
        generation_qualifier: String,
        custom_attributes: Vec<CustomAttribute>,
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct CustomAttribute {
    object_identifier: String,
    value: String,
}

optional_members! {
    /// An alternative name or an access location. Exactly one member must be set.
    GeneralName {
        other_name: OtherName,
        rfc822_name: String,
        dns_name: String,
        directory_name: Subject,
        edi_party_name: EdiPartyName,
        uniform_resource_identifier: String,
        ip_address: String,
        registered_id: String,
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct OtherName {
    type_id: String,
    value: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct EdiPartyName {
    party_name: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    name_assigner: Option<String>,
}

impl Subject {
    /// Encodes the subject. Empty strings count as absent, so the resulting name can be empty.
    pub(crate) fn name(&self, member: &str) -> Result<Name> {
        let mut rdns = Vec::new();
        for (oid, value) in self.standard_attributes() {
            if let Some(value) = value.as_deref().filter(|value| !value.is_empty()) {
                rdns.push(encode_rdn(oid, value, member)?);
            }
        }

        let custom = self.custom_attributes.as_deref().unwrap_or_default();
        if !custom.is_empty() && !rdns.is_empty() {
            return Err(PkiError::InvalidArgs(format!(
                "{member} has CustomAttributes and other members, which exclude each other: give all as CustomAttributes, \
                 such as 2.5.4.3 for CommonName."
            )));
        }
        for (index, attribute) in custom.iter().enumerate() {
            let member = format!("{member}.CustomAttributes[{index}]");
            let oid = Oid::read(&attribute.object_identifier, &format!("{member}.ObjectIdentifier"))?;
            rdns.push(encode_rdn(oid, &attribute.value, &format!("{member}.Value"))?);
        }

        Ok(Name::read(Any::encode_from(&rdns)?)?)
    }

    /// Returns the attributes other than `CustomAttributes`, in the order in which AWS puts them into
    /// certificates (<https://docs.aws.amazon.com/privateca/latest/userguide/PCACertInstall.html>).
    fn standard_attributes(&self) -> [(Oid, &Option<String>); 14] {
        [
            (oid::COUNTRY, &self.country),
            (oid::ORGANIZATION, &self.organization),
            (oid::ORGANIZATIONAL_UNIT, &self.organizational_unit),
            (oid::DN_QUALIFIER, &self.distinguished_name_qualifier),
            (oid::STATE, &self.state),
            (oid::COMMON_NAME, &self.common_name),
            (oid::SERIAL_NUMBER, &self.serial_number),
            (oid::LOCALITY, &self.locality),
            (oid::known!("2.5.4.12"), &self.title),
            (oid::known!("2.5.4.4"), &self.surname),
            (oid::known!("2.5.4.42"), &self.given_name),
            (oid::known!("2.5.4.43"), &self.initials),
            (oid::known!("2.5.4.65"), &self.pseudonym),
            (oid::known!("2.5.4.44"), &self.generation_qualifier),
        ]
    }

    /// Like [`Self::name`], but rejects an empty name.
    pub(crate) fn required_name(&self, member: &str) -> Result<Name> {
        let name = self.name(member)?;
        if name.is_empty() {
            return Err(PkiError::InvalidArgs(format!(
                "{member} is empty: give it a CommonName or another member."
            )));
        }
        Ok(name)
    }
}

impl GeneralName {
    /// Encodes the name. Fails unless exactly one of its forms is set.
    pub(crate) fn encode(&self, member: &str) -> Result<Any> {
        let path = |form: &str| format!("{member}.{form}");
        let forms = [
            self.other_name.as_ref().map(|name| name.encode(&path("OtherName.TypeId"))),
            self.rfc822_name.as_ref().map(|name| encode_ascii(names::EMAIL, name, &path("Rfc822Name"))),
            self.dns_name.as_ref().map(|name| encode_ascii(names::DNS, name, &path("DnsName"))),
            self.directory_name.as_ref().map(|name| encode_directory_name(name, &path("DirectoryName"))),
            self.edi_party_name.as_ref().map(EdiPartyName::encode),
            self.uniform_resource_identifier
                .as_ref()
                .map(|uri| encode_ascii(names::URI, uri, &path("UniformResourceIdentifier"))),
            self.ip_address.as_ref().map(|address| encode_ip_address(address, &path("IpAddress"))),
            self.registered_id.as_ref().map(|id| encode_registered_id(id, &path("RegisteredId"))),
        ];

        let mut present: Vec<_> = forms.into_iter().flatten().collect();
        if present.len() != 1 {
            return Err(PkiError::InvalidArgs(format!(
                "{member} must have exactly one member, such as DnsName, and has {}: give each name an entry of its own.",
                present.len()
            )));
        }
        present.remove(0)
    }
}

impl OtherName {
    fn encode(&self, member: &str) -> Result<Any> {
        let name = AttributeTypeAndValue {
            oid: Oid::read(&self.type_id, member)?,
            value: wrapped(constructed(0), &self.value)?,
        };
        // The tag is implicit, so it replaces the tag of the SEQUENCE instead of wrapping it.
        Ok(Any::new(names::OTHER_NAME, Any::encode_from(&name)?.value())?)
    }
}

impl EdiPartyName {
    fn encode(&self) -> Result<Any> {
        let mut content = Vec::new();
        if let Some(assigner) = &self.name_assigner {
            content.extend(wrapped(constructed(0), assigner)?.to_der()?);
        }
        content.extend(wrapped(constructed(1), &self.party_name)?.to_der()?);
        Ok(Any::new(names::EDI_PARTY, content)?)
    }
}

/// Encodes a string under `tag`. The string must be non-empty and consist of printable ASCII characters.
pub(crate) fn encode_ascii(tag: Tag, text: &str, member: &str) -> Result<Any> {
    if text.is_empty() {
        return Err(PkiError::InvalidArgs(format!("{member} is empty: give it a value, or remove it.")));
    }
    if !text.is_ascii() || text.contains(char::is_control) {
        return Err(PkiError::InvalidArgs(format!(
            "{member} must have printable ASCII characters only, and is {}: write an international domain in Punycode (xn--).",
            quoted(text)
        )));
    }

    Ok(Any::new(tag, text.as_bytes())?)
}

/// Encodes a relative distinguished name with one attribute, in the string type that RFC 5280 appendix A.1
/// prescribes for the attribute.
fn encode_rdn(oid: Oid, text: &str, member: &str) -> Result<Any> {
    let (tag, is_valid) = if [oid::COUNTRY, oid::SERIAL_NUMBER, oid::DN_QUALIFIER].contains(&oid) {
        (Tag::PrintableString, PrintableStringRef::new(text).is_ok())
    } else if [oid::EMAIL_ADDRESS, oid::DOMAIN_COMPONENT].contains(&oid) {
        (Tag::Ia5String, Ia5StringRef::new(text).is_ok())
    } else {
        (Tag::Utf8String, true)
    };

    if !is_valid {
        return Err(PkiError::InvalidArgs(format!(
            "{member} is {}, but the attribute {oid} takes only the characters of the type {tag}: remove the others.",
            quoted(text)
        )));
    }

    Ok(wrapped(Tag::Set, &AttributeTypeAndValue { oid, value: Any::new(tag, text.as_bytes())? })?)
}

fn encode_directory_name(name: &Subject, member: &str) -> Result<Any> {
    Ok(wrapped(names::DIRECTORY, &name.required_name(member)?.encoded)?)
}

fn encode_registered_id(id: &str, member: &str) -> Result<Any> {
    Ok(Any::new(names::REGISTERED_ID, Oid::read(id, member)?.0.into_owned())?)
}

fn encode_ip_address(address: &str, member: &str) -> Result<Any> {
    match address.parse() {
        Ok(IpAddr::V4(address)) => Ok(Any::new(names::IP, address.octets())?),
        Ok(IpAddr::V6(address)) => Ok(Any::new(names::IP, address.octets())?),
        Err(_) => Err(PkiError::InvalidArgs(format!(
            "{member} must be one address, such as 192.0.2.1 or 2001:db8::1, and is {}.",
            quoted(address)
        ))),
    }
}
