//! Decodes, compares and formats the distinguished names and alternative names in CSRs and certificates (RFC
//! 5280 sections 4.1.2.4 and 4.2.1.6).

use std::borrow::Cow;
use std::fmt::{self, Write};

use der::{Any, Decode, Encode, Tag, Tagged};
use strongroom_aws::quoted;
use strongroom_model::hex;

use crate::asn1::{AttributeTypeAndValue, Extension, constructed, elements, find_extension, primitive};
use crate::oid::{self, Oid};

// The tags that distinguish the forms of a GeneralName.
pub(crate) const OTHER_NAME: Tag = constructed(0);
pub(crate) const EMAIL: Tag = primitive(1);
pub(crate) const DNS: Tag = primitive(2);
const X400: Tag = constructed(3);
pub(crate) const DIRECTORY: Tag = constructed(4);
pub(crate) const EDI_PARTY: Tag = constructed(5);
pub(crate) const URI: Tag = primitive(6);
pub(crate) const IP: Tag = primitive(7);
pub(crate) const REGISTERED_ID: Tag = primitive(8);

/// The attribute types that have a short name in the string form of a distinguished name (RFC 4514 section
/// 3).
static KEYWORDS: [(Oid, &str); 9] = [
    (oid::COMMON_NAME, "CN"),
    (oid::LOCALITY, "L"),
    (oid::STATE, "ST"),
    (oid::ORGANIZATION, "O"),
    (oid::ORGANIZATIONAL_UNIT, "OU"),
    (oid::COUNTRY, "C"),
    (oid::known!("2.5.4.9"), "STREET"),
    (oid::DOMAIN_COMPONENT, "DC"),
    (oid::known!("0.9.2342.19200300.100.1.1"), "UID"),
];

/// A distinguished name.
#[derive(Debug, Clone)]
pub(crate) struct Name {
    /// The name's original encoding.
    pub(crate) encoded: Any,
    /// The relative distinguished names (RDNs), each of which is a non-empty set of attributes.
    rdns: Vec<Vec<AttributeTypeAndValue>>,
}

impl Name {
    pub(crate) fn read(encoded: Any) -> der::Result<Self> {
        let sets: Vec<Any> = elements(&encoded, Tag::Sequence)?;
        let rdns: Vec<Vec<AttributeTypeAndValue>> =
            sets.iter().map(|set| elements(set, Tag::Set)).collect::<der::Result<_>>()?;

        if rdns.iter().any(Vec::is_empty) {
            return Err(Tag::Set.length_error().into());
        }
        if let Some(corrupt) = rdns.iter().flatten().find(|attribute| is_corrupt_string(&attribute.value)) {
            return Err(corrupt.value.tag().value_error().into());
        }
        Ok(Self { encoded, rdns })
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.rdns.is_empty()
    }

    /// Returns the name in quotes and shortened, for an error message.
    pub(crate) fn quoted(&self) -> String {
        quoted(&self.to_string())
    }

    /// Returns the values of all `emailAddress` attributes.
    pub(crate) fn email_addresses(&self) -> impl Iterator<Item = Cow<'_, str>> {
        let addresses = self.rdns.iter().flatten().filter(|attribute| attribute.oid == oid::EMAIL_ADDRESS);
        addresses.map(|attribute| decode_string(&attribute.value).unwrap_or_default())
    }

    /// Returns a canonical form that ignores letter case, extra whitespace and ASN.1 string types (RFC 5280
    /// section 7.1).
    ///
    /// The RDNs are encoded in order, with length prefixes. A name is therefore within a directory subtree
    /// exactly if its canonical form starts with the subtree's, which is how name constraints are checked.
    pub(crate) fn comparable(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        for rdn in &self.rdns {
            let mut attributes: Vec<_> = rdn.iter().map(canonical_attribute).collect();
            attributes.sort_unstable();

            bytes.extend(attributes.len().to_be_bytes());
            for field in attributes.iter().flatten() {
                bytes.extend(field.len().to_be_bytes());
                bytes.extend(field);
            }
        }
        bytes
    }
}

/// Formats the name according to RFC 4514, which starts with the last RDN.
impl fmt::Display for Name {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (rdn_index, rdn) in self.rdns.iter().rev().enumerate() {
            if rdn_index > 0 {
                out.write_char(',')?;
            }

            for (attribute_index, attribute) in rdn.iter().enumerate() {
                if attribute_index > 0 {
                    out.write_char('+')?;
                }
                write_attribute(attribute, out)?;
            }
        }
        Ok(())
    }
}

/// A name in the SubjectAltName extension.
#[derive(Debug, Clone)]
pub(crate) enum AlternativeName {
    Email(String),
    Dns(String),
    Directory(Name),
    Uri(String),
    /// An IPv4 address of 4 bytes, or an IPv6 address of 16 bytes.
    Ip(Vec<u8>),
    /// Any other form, to which this crate applies no name constraints.
    Other,
}

impl AlternativeName {
    /// Returns the names in the SubjectAltName among `extensions`, or an empty list if that extension is
    /// absent.
    pub(crate) fn all_in(extensions: &[Extension]) -> der::Result<Vec<Self>> {
        find_extension(extensions, &oid::SUBJECT_ALT_NAME).map_or(Ok(Vec::new()), Self::list)
    }

    /// Decodes a SubjectAltName extension. AWS doesn't validate the names, so this function rejects only
    /// names that clients can't decode.
    pub(crate) fn list(extension: &Extension) -> der::Result<Vec<Self>> {
        extension.read::<Vec<Any>>()?.iter().map(Self::read).collect()
    }

    pub(crate) fn read(name: &Any) -> der::Result<Self> {
        let bytes = name.value();
        match name.tag() {
            EMAIL => decode_ascii(bytes).map(Self::Email),
            DNS => decode_ascii(bytes).map(Self::Dns),
            URI => decode_ascii(bytes).map(Self::Uri),
            DIRECTORY => Name::read(Any::from_der(bytes)?).map(Self::Directory),
            IP if matches!(bytes.len(), 4 | 16) => Ok(Self::Ip(bytes.to_vec())),
            OTHER_NAME | X400 | EDI_PARTY | REGISTERED_ID => Ok(Self::Other),
            tag => Err(tag.value_error().into()),
        }
    }
}

fn decode_ascii(bytes: &[u8]) -> der::Result<String> {
    match str::from_utf8(bytes) {
        Ok(text) if text.is_ascii() => Ok(text.to_owned()),
        _ => Err(Tag::Ia5String.value_error().into()),
    }
}

/// Decodes an attribute's value. Returns `None` if the value isn't a valid string.
fn decode_string(value: &Any) -> Option<Cow<'_, str>> {
    let bytes = value.value();
    match value.tag() {
        Tag::Utf8String | Tag::PrintableString | Tag::Ia5String => str::from_utf8(bytes).ok().map(Cow::from),
        // In practice, a TeletexString contains Latin-1.
        Tag::TeletexString => Some(bytes.iter().copied().map(char::from).collect()),
        Tag::BmpString => {
            let (units, []) = bytes.as_chunks::<2>() else { return None };
            char::decode_utf16(units.iter().map(|unit| u16::from_be_bytes(*unit))).map(Result::ok).collect()
        }
        _ => None,
    }
}

/// Returns whether a value has a string type, but bytes that aren't valid in the type's encoding.
fn is_corrupt_string(value: &Any) -> bool {
    matches!(value.tag(), Tag::Utf8String | Tag::PrintableString | Tag::Ia5String | Tag::BmpString)
        && decode_string(value).is_none()
}

/// Returns an attribute's type and value in the form that [`Name::comparable`] uses.
fn canonical_attribute(attribute: &AttributeTypeAndValue) -> [Vec<u8>; 2] {
    let value = match decode_string(&attribute.value) {
        Some(text) => text.to_lowercase().split_whitespace().collect::<Vec<_>>().join(" ").into_bytes(),
        // The value isn't a string. Prefix its DER with 0xff, which never occurs in UTF-8, so that it can't
        // equal a string.
        None => [vec![0xff], attribute.value.to_der().unwrap_or_default()].concat(),
    };
    [attribute.oid.0.to_vec(), value]
}

/// Writes `KEYWORD=text`, or `OID=#hex` if the attribute has no keyword or its value isn't a string.
fn write_attribute(attribute: &AttributeTypeAndValue, out: &mut fmt::Formatter<'_>) -> fmt::Result {
    if let Some((_, keyword)) = KEYWORDS.iter().find(|(oid, _)| *oid == attribute.oid)
        && let Some(text) = decode_string(&attribute.value)
    {
        write!(out, "{keyword}=")?;
        return write_escaped(&text, out);
    }

    write!(out, "{}=#{}", attribute.oid, hex(&attribute.value.to_der().unwrap_or_default()))
}

/// Writes an attribute's value with the escapes of RFC 4514 section 2.4.
fn write_escaped(text: &str, out: &mut fmt::Formatter<'_>) -> fmt::Result {
    for (offset, character) in text.char_indices() {
        match character {
            '"' | '+' | ',' | ';' | '<' | '>' | '\\' => write!(out, "\\{character}")?,
            '#' if offset == 0 => out.write_str("\\#")?,
            ' ' if offset == 0 || offset + 1 == text.len() => out.write_str("\\ ")?,
            _ if character.is_ascii_control() => write!(out, "\\{:02x}", u32::from(character))?,
            _ => out.write_char(character)?,
        }
    }
    Ok(())
}
