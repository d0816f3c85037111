//! The names in CSRs and certificates (RFC 5280 sections 4.1.2.4 and 4.2.1.6).

use std::borrow::Cow;
use std::fmt::{self, Write};

use der::{Any, Decode, Encode, Tag, Tagged};

use crate::asn1::{AttributeTypeAndValue, Extension, constructed, elements, find, primitive};
use crate::oid::{self, Oid};

// The tags of a GeneralName.
pub(crate) const OTHER_NAME: Tag = constructed(0);
pub(crate) const EMAIL: Tag = primitive(1);
pub(crate) const DNS: Tag = primitive(2);
const X400: Tag = constructed(3);
pub(crate) const DIRECTORY: Tag = constructed(4);
pub(crate) const EDI_PARTY: Tag = constructed(5);
pub(crate) const URI: Tag = primitive(6);
pub(crate) const IP: Tag = primitive(7);
pub(crate) const REGISTERED_ID: Tag = primitive(8);

/// The attributes that have a keyword (RFC 4514 section 3).
static KEYWORDS: [(Oid, &str); 9] = [
    (oid::COMMON_NAME, "CN"),
    (oid::LOCALITY, "L"),
    (oid::STATE, "ST"),
    (oid::ORGANIZATION, "O"),
    (oid::UNIT, "OU"),
    (oid::COUNTRY, "C"),
    (oid::known!("2.5.4.9"), "STREET"),
    (oid::DOMAIN_COMPONENT, "DC"),
    (oid::known!("0.9.2342.19200300.100.1.1"), "UID"),
];

/// A distinguished name.
#[derive(Debug, Clone)]
pub(crate) struct Name {
    /// The name as it came.
    pub(crate) encoded: Any,
    parts: Vec<Vec<AttributeTypeAndValue>>,
}

impl Name {
    pub(crate) fn read(encoded: Any) -> der::Result<Self> {
        let sets: Vec<Any> = elements(&encoded, Tag::Sequence)?;
        let parts = sets
            .iter()
            .map(|set| elements(set, Tag::Set))
            .collect::<der::Result<Vec<Vec<AttributeTypeAndValue>>>>()?;
        if parts.iter().any(Vec::is_empty) {
            return Err(Tag::Set.length_error().into());
        }
        if let Some(damaged) = parts.iter().flatten().find(|attribute| is_damaged(&attribute.value)) {
            return Err(damaged.value.tag().value_error().into());
        }
        Ok(Self { encoded, parts })
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.parts.is_empty()
    }

    /// Returns the values of the attribute emailAddress.
    pub(crate) fn email_addresses(&self) -> impl Iterator<Item = Cow<'_, str>> {
        let addresses = self.parts.iter().flatten().filter(|attribute| attribute.oid == oid::EMAIL_ADDRESS);
        addresses.map(|attribute| text(&attribute.value).unwrap_or_default())
    }

    /// Returns bytes that are the same for names that match, whatever their case, blanks and types of text
    /// (RFC 5280 section 7.1). They begin with those of each name above this one.
    pub(crate) fn comparable(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        for part in &self.parts {
            let mut attributes: Vec<_> = part.iter().map(comparable).collect();
            attributes.sort_unstable();
            bytes.extend(attributes.len().to_be_bytes());
            for piece in attributes.iter().flatten() {
                bytes.extend(piece.len().to_be_bytes());
                bytes.extend(piece);
            }
        }
        bytes
    }
}

/// The format of RFC 4514, which begins with the last part.
impl fmt::Display for Name {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, part) in self.parts.iter().rev().enumerate() {
            for (place, attribute) in part.iter().enumerate() {
                match (index, place) {
                    (0, 0) => {}
                    (_, 0) => out.write_char(',')?,
                    _ => out.write_char('+')?,
                }
                write_attribute(attribute, out)?;
            }
        }
        Ok(())
    }
}

/// A name in the extension SubjectAltName.
#[derive(Debug, Clone)]
pub(crate) enum AlternativeName {
    Email(String),
    Dns(String),
    Directory(Name),
    Uri(String),
    /// 4 or 16 bytes.
    Ip(Vec<u8>),
    /// A form that has no name constraints.
    Other,
}

impl AlternativeName {
    /// Returns the names in a list of extensions.
    pub(crate) fn all_in(extensions: &[Extension]) -> der::Result<Vec<Self>> {
        find(extensions, &oid::ALTERNATIVE_NAMES).map_or(Ok(Vec::new()), Self::list)
    }

    /// Reads the extension. AWS doesn't check the names, so this refuses only what clients can't decode.
    pub(crate) fn list(extension: &Extension) -> der::Result<Vec<Self>> {
        extension.read::<Vec<Any>>()?.iter().map(Self::read).collect()
    }

    pub(crate) fn read(name: &Any) -> der::Result<Self> {
        let ascii = || match str::from_utf8(name.value()) {
            Ok(text) if text.is_ascii() => Ok(text.to_owned()),
            _ => Err(der::Error::from(Tag::Ia5String.value_error())),
        };
        match name.tag() {
            EMAIL => ascii().map(Self::Email),
            DNS => ascii().map(Self::Dns),
            URI => ascii().map(Self::Uri),
            DIRECTORY => Name::read(Any::from_der(name.value())?).map(Self::Directory),
            IP if matches!(name.value().len(), 4 | 16) => Ok(Self::Ip(name.value().to_vec())),
            OTHER_NAME | X400 | EDI_PARTY | REGISTERED_ID => Ok(Self::Other),
            other => Err(other.value_error().into()),
        }
    }
}

/// Decodes the value of an attribute, if it's a text.
fn text(value: &Any) -> Option<Cow<'_, str>> {
    let bytes = value.value();
    match value.tag() {
        Tag::Utf8String | Tag::PrintableString | Tag::Ia5String => str::from_utf8(bytes).ok().map(Cow::from),
        // Programs write Latin 1 into this type.
        Tag::TeletexString => Some(bytes.iter().copied().map(char::from).collect()),
        Tag::BmpString => {
            let (units, []) = bytes.as_chunks::<2>() else { return None };
            char::decode_utf16(units.iter().map(|unit| u16::from_be_bytes(*unit))).map(Result::ok).collect()
        }
        _ => None,
    }
}

fn is_damaged(value: &Any) -> bool {
    matches!(value.tag(), Tag::Utf8String | Tag::PrintableString | Tag::Ia5String | Tag::BmpString)
        && text(value).is_none()
}

fn comparable(attribute: &AttributeTypeAndValue) -> [Vec<u8>; 2] {
    let value = match text(&attribute.value) {
        Some(text) => text.to_lowercase().split_whitespace().collect::<Vec<_>>().join(" ").into_bytes(),
        // No text in UTF-8 begins with this byte.
        None => [vec![0xff], attribute.value.to_der().unwrap_or_default()].concat(),
    };
    [attribute.oid.0.to_vec(), value]
}

fn write_attribute(attribute: &AttributeTypeAndValue, out: &mut fmt::Formatter<'_>) -> fmt::Result {
    let keyword = KEYWORDS.iter().find(|(oid, _)| *oid == attribute.oid);
    let (Some((_, keyword)), Some(text)) = (keyword, text(&attribute.value)) else {
        write!(out, "{}=#", attribute.oid)?;
        return attribute
            .value
            .to_der()
            .unwrap_or_default()
            .iter()
            .try_for_each(|byte| write!(out, "{byte:02x}"));
    };
    write!(out, "{keyword}=")?;
    for (at, character) in text.char_indices() {
        match character {
            '"' | '+' | ',' | ';' | '<' | '>' | '\\' => write!(out, "\\{character}")?,
            '#' if at == 0 => out.write_str("\\#")?,
            ' ' if at == 0 || at + 1 == text.len() => out.write_str("\\ ")?,
            control if control.is_ascii_control() => write!(out, "\\{:02x}", u32::from(control))?,
            other => out.write_char(other)?,
        }
    }
    Ok(())
}
