//! The questions that `strongroom probe` asks a PKCS#11 device.
//!
//! Each question names one feature of a call, such as an attribute in a template. A twin, which imitates the
//! device, looks for that feature in an application's calls.

use std::fmt;

use strongroom_model::{AttributeType, Hash, MechanismType, Shape, Value};

use crate::names::{self, named, short_name};
use crate::{Curve, Kind};

/// A question about a [`Subject`](crate::Subject). Each variant shows an example of its spelling in a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Question {
    /// `multi-part`: a situation or a property that needs no value.
    Keyword(Keyword),
    /// `no LABEL`: a template omits the attribute.
    Without(AttributeType),
    /// `SIGN=true`: a template sets a boolean attribute to this value.
    Flag(AttributeType, bool),
    /// `LABEL`: a template has the attribute, or the application reads it.
    Attribute(AttributeType),
    /// `same ID`: another object of the same class already has the attribute's value.
    Same(AttributeType),
    /// `public:WRAP=true & DECRYPT=true`: a call has two settings at once. Create this variant with
    /// [`Self::both`], which sorts the settings.
    Both(Setting, Setting),
    /// `2048`: the bits of a modulus or prime, or the bytes of a secret key.
    Size(u64),
    /// `p256`: the curve of a key.
    Curve(Curve),
    /// `tag=96`: a numeric parameter or a length.
    Number(Measure, u64),
    /// `hash=SHA256`: the hash in the parameters of OAEP, PSS or a KDF.
    Hash(Hash),
    /// `key=aes`: the kind of the key with which an HMAC is computed.
    Key(Kind),
    /// `target=ec-private`: the kind of the key that is wrapped or unwrapped.
    Target(Kind),
    /// `AES_GCM`: an entry in the device's list of mechanisms.
    Mechanism(MechanismType),
}

named! {
    /// A question that consists of a single keyword. `docs/reference/twins.md` explains each.
    ///
    /// The keywords of one subject must stay adjacent, because `Subject::supports_question` tests them by
    /// range.
    Keyword {
        Plain = "plain", All = "all", Others = "others",

        // Properties of the token
        Cryptoki = "cryptoki", Manufacturer = "manufacturer", Model = "model", Firmware = "firmware",
        MaxSessions = "max-sessions", MaxRwSessions = "max-rw-sessions", Hardware = "hardware",
        Removable = "removable", PinPad = "pin-pad", Rng = "rng", DualOperations = "dual-operations",

        // Situations in which a function is called
        LoggedOut = "logged-out", ReadOnly = "read-only", Callback = "callback",
        DuringSearch = "during-search", DuringDigest = "during-digest", NotSerial = "not-serial",
        Idle = "idle", Twice = "twice", NoObject = "no-object",

        // Templates
        Prohibited = "prohibited", RawPoint = "raw-point", HmacType = "hmac-type",

        // Uses of a mechanism
        MultiPart = "multi-part", MaxData = "max-data", TooLong = "too-long", OtherMgf = "other-mgf",
        Label = "label", NoSource = "no-source", NoSalt = "salt=0", ShortSalt = "salt=short",
        LongSalt = "salt=long", Aad = "aad", ZeroIv = "zero-iv", OwnIv = "own-iv",
        GeneratesIv = "generates-iv", Parameters = "parameters", Prehash = "prehash", Context = "context",
        NoKdf = "no-kdf", DerPoint = "der-point", NoUsage = "no-usage", Damaged = "damaged",
        TooShort = "too-short", Unextractable = "unextractable",
    }
}

named! {
    /// What the number in a question measures. Tags and counters are measured in bits, and other lengths in
    /// bytes.
    Measure {
        Exponent = "exponent", ParameterSet = "parameter-set", Length = "length", KeyLength = "key-length",
        Iv = "iv", Tag = "tag", Counter = "counter",
    }
}

/// A boolean attribute with its value, in one of a call's templates.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Setting {
    /// Whether the setting is in the public key's template of `C_GenerateKeyPair`.
    pub is_public: bool,
    /// The attribute's type. It's narrowed to 32 bits to keep [`Question`] small, because a file has about
    /// 10,000 questions.
    attribute: u32,
    /// The value that the template gives the attribute.
    pub value: bool,
}

impl Question {
    /// The simplest form of a call. A device that rejects this form is assumed to reject all others, too.
    pub const PLAIN: Self = Self::Keyword(Keyword::Plain);

    /// Returns the question that asks whether a template can have this attribute. The value is part of the
    /// question only if it's a boolean.
    pub fn for_attribute(attribute: AttributeType, value: &Value) -> Self {
        match value {
            Value::Bool(value) => Self::Flag(attribute, *value),
            _ => Self::Attribute(attribute),
        }
    }

    /// Returns the question about two settings at once. Their order doesn't matter.
    pub fn both(first: Setting, second: Setting) -> Self {
        Self::Both(first.min(second), first.max(second))
    }

    /// Returns the question that asks whether the value of a key with these two flags can be read.
    pub fn protection(sensitive: bool, extractable: bool) -> Self {
        Self::both(
            Setting::new(AttributeType::SENSITIVE, sensitive),
            Setting::new(AttributeType::EXTRACTABLE, extractable),
        )
    }

    /// Returns the version of the file format that introduced this question.
    pub(crate) fn format(self) -> u32 {
        match self {
            Self::Keyword(Keyword::HmacType) => 2,
            Self::Keyword(Keyword::MaxRwSessions | Keyword::Removable | Keyword::PinPad) => 3,
            _ => 1,
        }
    }

    /// Parses a question in the form that [`fmt::Display`] writes.
    pub fn parse(text: &str) -> Option<Self> {
        let text = text.trim();
        if let Some(keyword) = Keyword::parse(text) {
            return Some(keyword.into());
        }

        if let Some((first, second)) = text.split_once('&') {
            return Some(Self::both(Setting::parse(first)?, Setting::parse(second)?));
        }
        if let Some((name, value)) = text.split_once('=') {
            return Self::parse_assignment(name.trim(), value.trim());
        }

        match text.split_once(' ') {
            Some(("no", name)) => names::parse_attribute(name).map(Self::Without),
            Some(("same", name)) => names::parse_attribute(name).map(Self::Same),
            _ => Self::parse_bare_value(text),
        }
    }

    /// Parses a key size, or the name of a curve, an attribute or a mechanism.
    fn parse_bare_value(text: &str) -> Option<Self> {
        if let Ok(size) = text.parse() {
            return Some(Self::Size(size));
        }

        Curve::parse(text)
            .map(Self::Curve)
            .or_else(|| names::parse_attribute(text).map(Self::Attribute))
            .or_else(|| names::parse_mechanism(text).map(Self::Mechanism))
            .or_else(|| Curve::from_standard_name(text).map(Self::Curve))
    }

    /// Parses the two sides of a question of the form `NAME=VALUE`.
    fn parse_assignment(name: &str, value: &str) -> Option<Self> {
        if let Some(measure) = Measure::parse(name) {
            return Some(Self::Number(measure, value.parse().ok()?));
        }

        match name {
            "hash" => Hash::from_mechanism(names::parse_mechanism(value)?).map(Self::Hash),
            "key" => Kind::parse(value).map(Self::Key),
            "target" => Kind::parse(value).map(Self::Target),
            _ => parse_flag(name, value).map(|(attribute, value)| Self::Flag(attribute, value)),
        }
    }
}

impl Setting {
    /// Creates a setting for a call's only template or, in a key pair, for the private key's template.
    pub(crate) fn new(attribute: AttributeType, value: bool) -> Self {
        let attribute = attribute.0.try_into().expect("an attribute's type fits in Windows's CK_ULONG");
        Self { is_public: false, attribute, value }
    }

    /// Returns the type of the attribute.
    pub fn attribute(self) -> AttributeType {
        AttributeType(self.attribute.into())
    }

    /// Returns the index of the setting's template in a call with `template_count` templates. In a key pair,
    /// the public key's template comes first.
    pub fn template_index(self, template_count: usize) -> usize {
        if self.is_public { 0 } else { template_count - 1 }
    }

    /// Parses a setting such as `DECRYPT=true` or `public:WRAP=true`.
    fn parse(text: &str) -> Option<Self> {
        let (is_public, assignment) = match text.trim().strip_prefix("public:") {
            Some(assignment) => (true, assignment),
            None => (false, text),
        };

        let (name, value) = assignment.split_once('=')?;
        let (attribute, value) = parse_flag(name.trim(), value.trim())?;
        Some(Self { is_public, ..Self::new(attribute, value) })
    }
}

impl From<Keyword> for Question {
    fn from(keyword: Keyword) -> Self {
        Self::Keyword(keyword)
    }
}

impl fmt::Display for Question {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Keyword(keyword) => keyword.fmt(f),
            Self::Without(attribute) => write!(f, "no {}", short_name(attribute)),
            Self::Flag(attribute, value) => write!(f, "{}={value}", short_name(attribute)),
            Self::Attribute(attribute) => short_name(attribute).fmt(f),
            Self::Same(attribute) => write!(f, "same {}", short_name(attribute)),
            Self::Both(first, second) => write!(f, "{first} & {second}"),
            Self::Size(size) => size.fmt(f),
            Self::Curve(curve) => curve.fmt(f),
            Self::Number(measure, number) => write!(f, "{measure}={number}"),
            Self::Hash(hash) => write!(f, "hash={}", short_name(names::digest_mechanism(*hash))),
            Self::Key(kind) => write!(f, "key={kind}"),
            Self::Target(kind) => write!(f, "target={kind}"),
            Self::Mechanism(mechanism) => short_name(mechanism).fmt(f),
        }
    }
}

impl fmt::Display for Setting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let prefix = if self.is_public { "public:" } else { "" };
        write!(f, "{prefix}{}", Question::Flag(self.attribute(), self.value))
    }
}

/// Parses a boolean attribute and its value, which may also be spelled `CK_TRUE` or `CK_FALSE`.
fn parse_flag(name: &str, value: &str) -> Option<(AttributeType, bool)> {
    let attribute =
        names::parse_attribute(name).filter(|attribute| attribute.shape() == Some(Shape::Bool))?;
    let value = value.strip_prefix("CK_").unwrap_or(value).to_ascii_lowercase();
    Some((attribute, value.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A new question needs a new format, or an older module would call it a mistake instead of newer.
    #[test]
    fn released_formats_get_no_further_questions() {
        let formats: Vec<_> = Keyword::ALL.iter().map(|keyword| Question::from(*keyword).format()).collect();

        assert_eq!(formats.iter().filter(|format| **format <= 2).count(), 45);
        assert_eq!(formats.into_iter().max(), Some(crate::FORMAT));
    }

    #[test]
    fn setting_keeps_a_vendor_defined_attribute() {
        let attribute = AttributeType(0x8000_1234);
        assert_eq!(Setting::new(attribute, true).attribute(), attribute);
    }
}
