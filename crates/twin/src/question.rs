//! The questions: each is one thing that a call can contain.

use std::fmt;

use strongroom_model::{AttributeType, Hash, MechanismType, Shape, Value};

use crate::names::{self, named, short};
use crate::{Curve, Kind};

/// A question about a [`Subject`](crate::Subject).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Question {
    /// A situation or a property, such as `multi-part`.
    Word(Word),
    /// `no LABEL`: a template lacks the attribute.
    Without(AttributeType),
    /// `SIGN=true`.
    Flag(AttributeType, bool),
    /// `LABEL`: a template has the attribute, or the application reads it.
    Attribute(AttributeType),
    /// `same ID`: another object of the class has this value already.
    Same(AttributeType),
    /// `public:WRAP=true & DECRYPT=true`. [`Self::both`] puts them in order.
    Both(Setting, Setting),
    /// `2048`: the bits of a modulus or prime, or the bytes of a secret key.
    Size(u64),
    /// `p256`.
    Curve(Curve),
    /// `tag=96`.
    Number(Measure, u64),
    /// `hash=SHA256`, in the parameters of OAEP, PSS or a KDF.
    Hash(Hash),
    /// `key=aes`: the key of an HMAC.
    Key(Kind),
    /// `target=ec-private`: the key that is wrapped or unwrapped.
    Target(Kind),
    /// `AES_GCM`, in the list of mechanisms.
    Mechanism(MechanismType),
}

named! {
    /// A question without a value. Those of one subject stand together, since the reader checks them by
    /// range.
    Word {
        Plain = "plain", All = "all", Others = "others",
        Cryptoki = "cryptoki", Manufacturer = "manufacturer", Model = "model", Firmware = "firmware",
        MaxSessions = "max-sessions", MaxRwSessions = "max-rw-sessions", Hardware = "hardware",
        Removable = "removable", PinPad = "pin-pad", Rng = "rng", DualOperations = "dual-operations",
        LoggedOut = "logged-out", ReadOnly = "read-only", Callback = "callback", DuringSearch = "during-search",
        DuringDigest = "during-digest", NotSerial = "not-serial", Idle = "idle", Twice = "twice", NoObject = "no-object",
        Prohibited = "prohibited", RawPoint = "raw-point", HmacType = "hmac-type",
        MultiPart = "multi-part", MaxData = "max-data", TooLong = "too-long", OtherMgf = "other-mgf", Label = "label",
        NoSource = "no-source", NoSalt = "salt=0", ShortSalt = "salt=short", LongSalt = "salt=long", Aad = "aad",
        ZeroIv = "zero-iv", OwnIv = "own-iv", GeneratesIv = "generates-iv", Parameters = "parameters",
        Prehash = "prehash", Context = "context", NoKdf = "no-kdf", DerPoint = "der-point", NoUsage = "no-usage",
        Damaged = "damaged", TooShort = "too-short", Unextractable = "unextractable",
    }
}

named! {
    /// What a number in a question measures. Tags and counters have bits; the other lengths have bytes.
    Measure {
        Exponent = "exponent", ParameterSet = "parameter-set", Length = "length", KeyLength = "key-length",
        Iv = "iv", Tag = "tag", Counter = "counter",
    }
}

/// A boolean attribute with its value, in one of a call's templates.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Setting {
    /// True for the public key's template in `C_GenerateKeyPair`.
    pub is_public: bool,
    /// A file has 10,000 questions, so their size counts.
    attribute: u32,
    /// The value.
    pub value: bool,
}

impl Question {
    /// The simplest form of a call. A device that refuses it refuses all others.
    pub const PLAIN: Self = Self::Word(Word::Plain);

    /// Returns the question that an attribute of a template asks.
    pub fn of(attribute: AttributeType, value: &Value) -> Self {
        match value {
            Value::Bool(value) => Self::Flag(attribute, *value),
            _ => Self::Attribute(attribute),
        }
    }

    /// Returns the question about two settings at once.
    pub fn both(one: Setting, other: Setting) -> Self {
        Self::Both(one.min(other), one.max(other))
    }

    /// Returns the question whether key material with this protection can be read.
    pub fn protection(sensitive: bool, extractable: bool) -> Self {
        Self::both(
            Setting::new(AttributeType::SENSITIVE, sensitive),
            Setting::new(AttributeType::EXTRACTABLE, extractable),
        )
    }

    /// Returns the first format of the file that has this question.
    pub(crate) fn format(self) -> u32 {
        match self {
            Self::Word(Word::HmacType) => 2,
            Self::Word(Word::MaxRwSessions | Word::Removable | Word::PinPad) => 3,
            _ => 1,
        }
    }

    /// Reads a question as [`fmt::Display`] writes it.
    pub fn parse(text: &str) -> Option<Self> {
        let text = text.trim();
        if let Some(word) = Word::parse(text) {
            return Some(word.into());
        }
        if let Some((one, other)) = text.split_once('&') {
            return Some(Self::both(Setting::parse(one)?, Setting::parse(other)?));
        }
        if let Some((name, value)) = text.split_once('=') {
            return Self::parse_assignment(name.trim(), value.trim());
        }
        match text.split_once(' ') {
            Some(("no", name)) => names::attribute(name).map(Self::Without),
            Some(("same", name)) => names::attribute(name).map(Self::Same),
            _ => (text.parse().ok().map(Self::Size))
                .or_else(|| Curve::parse(text).map(Self::Curve))
                .or_else(|| names::attribute(text).map(Self::Attribute))
                .or_else(|| names::mechanism(text).map(Self::Mechanism))
                .or_else(|| Curve::from_standard_name(text).map(Self::Curve)),
        }
    }

    fn parse_assignment(name: &str, value: &str) -> Option<Self> {
        match (name, Measure::parse(name)) {
            (_, Some(measure)) => Some(Self::Number(measure, value.parse().ok()?)),
            ("hash", _) => Hash::from_mechanism(names::mechanism(value)?).map(Self::Hash),
            ("key", _) => Kind::parse(value).map(Self::Key),
            ("target", _) => Kind::parse(value).map(Self::Target),
            _ => {
                let attribute =
                    names::attribute(name).filter(|attribute| attribute.shape() == Some(Shape::Bool))?;
                let value = value.strip_prefix("CK_").unwrap_or(value).to_ascii_lowercase();
                Some(Self::Flag(attribute, value.parse().ok()?))
            }
        }
    }
}

impl Setting {
    /// Creates a setting of the only template, or of the private key's.
    pub(crate) fn new(attribute: AttributeType, value: bool) -> Self {
        let attribute = attribute.0.try_into().expect("an attribute's type fits in Windows's CK_ULONG");
        Self { is_public: false, attribute, value }
    }

    /// Returns the attribute.
    pub fn attribute(self) -> AttributeType {
        AttributeType(self.attribute.into())
    }

    /// Returns which of a call's templates has the setting.
    pub fn position(self, templates: usize) -> usize {
        if self.is_public { 0 } else { templates - 1 }
    }

    fn parse(text: &str) -> Option<Self> {
        let of_public = text.trim().strip_prefix("public:");
        let (name, value) = of_public.unwrap_or(text).split_once('=')?;
        let Question::Flag(attribute, value) = Question::parse_assignment(name.trim(), value.trim())? else {
            return None;
        };
        Some(Self { is_public: of_public.is_some(), ..Self::new(attribute, value) })
    }
}

impl From<Word> for Question {
    fn from(word: Word) -> Self {
        Self::Word(word)
    }
}

impl fmt::Display for Question {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Word(word) => word.fmt(f),
            Self::Without(attribute) => write!(f, "no {}", short(attribute)),
            Self::Flag(attribute, value) => write!(f, "{}={value}", short(attribute)),
            Self::Attribute(attribute) => short(attribute).fmt(f),
            Self::Same(attribute) => write!(f, "same {}", short(attribute)),
            Self::Both(one, other) => write!(f, "{one} & {other}"),
            Self::Size(size) => size.fmt(f),
            Self::Curve(curve) => curve.fmt(f),
            Self::Number(measure, number) => write!(f, "{measure}={number}"),
            Self::Hash(hash) => write!(f, "hash={}", short(names::digest_mechanism(*hash))),
            Self::Key(kind) => write!(f, "key={kind}"),
            Self::Target(kind) => write!(f, "target={kind}"),
            Self::Mechanism(mechanism) => short(mechanism).fmt(f),
        }
    }
}

impl fmt::Display for Setting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{}{}",
            if self.is_public { "public:" } else { "" },
            Question::Flag(self.attribute(), self.value)
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A new question needs a new format, or an older module would call it a mistake instead of newer.
    #[test]
    fn released_formats_get_no_further_questions() {
        let formats: Vec<_> = Word::ALL.iter().map(|word| Question::from(*word).format()).collect();

        assert_eq!(formats.iter().filter(|format| **format <= 2).count(), 45);
        assert_eq!(formats.into_iter().max(), Some(crate::FORMAT));
    }

    #[test]
    fn setting_keeps_a_vendor_defined_attribute() {
        let attribute = AttributeType(0x8000_1234);
        assert_eq!(Setting::new(attribute, true).attribute(), attribute);
    }
}
