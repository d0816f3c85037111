//! The subjects about which `strongroom probe` asks a device its [`Question`]s. Each subject is one table in
//! the resulting twin file.

use std::fmt;
use std::ops::RangeInclusive;

use strongroom_model::function::{Operation, Scope};
use strongroom_model::{AttributeType, Attributes, Function, MechanismType, Shape};

use crate::names::{self, named, short_name};
use crate::{Answer, Keyword, Kind, Measure, Question};

/// What a group of questions is about. Each variant shows an example of its spelling in a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Subject {
    /// `token`: the properties that the module, the slot and the token report.
    Token,
    /// `mechanisms`: the device's list of mechanisms.
    Mechanisms,
    /// `C_SeedRandom`: calls of one function.
    Function(Function),
    /// `size generate rsa`: the sizes and curves of new keys. A generated pair is identified by the kind of
    /// its public key, whose template sets the size.
    Size(Origin, Kind),
    /// `sign ECDSA`: the use of a mechanism for one operation.
    Use(Operation, MechanismType),
    /// `generate ec-private`: the template of a new object.
    Template(Storage, Origin, Kind),
    /// `together generate ec-private`: combinations of attributes that the device accepts individually.
    Together(Origin, Kind),
    /// `default generate ec-private`: the attributes of an object that is created from a minimal template.
    Default(Storage, Origin, Kind),
    /// `secret generate aes`: reading key material.
    Secret(Storage, Origin, Kind),
    /// `set aes`: changing attributes with `C_SetAttributeValue`.
    Set(Kind),
    /// `copy aes`: copying an object with `C_CopyObject`.
    Copy(Kind),
}

/// The objects that a table applies to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Storage {
    /// Session objects and token objects.
    Any,
    /// Only token objects. For them, this table takes precedence over the table for [`Self::Any`].
    Token,
}

named! {
    /// How an object is created.
    Origin { Generate = "generate", Create = "create", Unwrap = "unwrap", Derive = "derive", }
}

impl Subject {
    /// Parses a subject in the form that [`fmt::Display`] writes.
    pub fn parse(text: &str) -> Option<Self> {
        // No subject has more than four words, so a fifth is enough to reject the text.
        let words: Vec<_> = text.split_whitespace().take(5).collect();

        match &words[..] {
            ["token"] => Some(Self::Token),
            ["mechanisms"] => Some(Self::Mechanisms),
            [name] => Function::named(name).filter(|function| involves_slot(*function)).map(Self::Function),
            ["size", "generate", kind] => {
                // A key pair may be named without a suffix, as in `rsa`. With any suffix or none, the subject
                // is the public key, whose template determines the size.
                let kind = Kind::parse(kind).or_else(|| Kind::parse(&format!("{kind}-public")))?;
                Some(Self::Size(Origin::Generate, kind.generated()[0]))
            }
            ["size", origin, kind] => Some(Self::Size(Origin::parse(origin)?, Kind::parse(kind)?)),
            ["together", origin, kind] => Some(Self::Together(Origin::parse(origin)?, Kind::parse(kind)?)),
            ["default", rest @ ..] => Self::parse_object(rest, Self::Default),
            ["secret", rest @ ..] => Self::parse_object(rest, Self::Secret),
            ["set", kind] => Kind::parse(kind).map(Self::Set),
            ["copy", kind] => Kind::parse(kind).map(Self::Copy),
            // `unwrap AES_GCM` is the use of a mechanism, whereas `unwrap aes` is a template.
            [operation, name] if Kind::parse(name).is_none() => {
                Some(Self::Use(Operation::parse(operation)?, names::parse_mechanism(name)?))
            }
            words => Self::parse_object(words, Self::Template),
        }
    }

    /// Parses `[token] ORIGIN KIND` into the fields of `variant`.
    fn parse_object(words: &[&str], variant: fn(Storage, Origin, Kind) -> Self) -> Option<Self> {
        let (storage, origin, kind) = match words {
            [origin, kind] => (Storage::Any, origin, kind),
            ["token", origin, kind] => (Storage::Token, origin, kind),
            _ => return None,
        };
        Some(variant(storage, Origin::parse(origin)?, Kind::parse(kind)?))
    }

    /// Returns the corresponding subject for all objects, if this subject applies only to token objects.
    pub(crate) fn for_all_objects(self) -> Option<Self> {
        match self {
            Self::Template(Storage::Token, origin, kind) => Some(Self::Template(Storage::Any, origin, kind)),
            Self::Default(Storage::Token, origin, kind) => Some(Self::Default(Storage::Any, origin, kind)),
            Self::Secret(Storage::Token, origin, kind) => Some(Self::Secret(Storage::Any, origin, kind)),
            _ => None,
        }
    }

    /// Returns whether a question can appear in this subject's table. The parser rejects other questions,
    /// because a line without any effect would mislead its author.
    pub(crate) fn supports_question(self, question: Question) -> bool {
        match self {
            Self::Token => is_keyword_in(question, Keyword::Cryptoki..=Keyword::DualOperations),
            Self::Mechanisms => {
                matches!(question, Question::Mechanism(_) | Question::Keyword(Keyword::Others))
            }
            Self::Function(_) => {
                question == Question::PLAIN || is_keyword_in(question, Keyword::LoggedOut..=Keyword::NoObject)
            }
            Self::Size(..) => is_about_key_size(question),
            Self::Use(..) => is_about_operation(question),
            Self::Template(..) => is_about_template(question) || is_about_creation(question),
            Self::Together(..) => matches!(question, Question::Both(..) | Question::Keyword(Keyword::All)),
            Self::Default(..) => matches!(question, Question::Attribute(_)),
            Self::Secret(..) => is_about_protection(question),
            Self::Set(_) | Self::Copy(_) => {
                is_about_template(question) || question == Keyword::Prohibited.into()
            }
        }
    }

    /// Returns whether `answer` has the right type for one of this subject's questions.
    pub(crate) fn supports_answer(self, question: Question, answer: &Answer) -> bool {
        match question {
            Question::Keyword(Keyword::Cryptoki | Keyword::Firmware) => matches!(answer, Answer::Version(..)),
            Question::Keyword(Keyword::Manufacturer | Keyword::Model) => matches!(answer, Answer::Text(_)),
            Question::Keyword(Keyword::MaxSessions | Keyword::MaxRwSessions | Keyword::MaxData) => {
                matches!(answer, Answer::Number(_))
            }
            Question::Keyword(Keyword::GeneratesIv) => matches!(answer, Answer::Bool(_)),
            _ if self == Self::Token => matches!(answer, Answer::Bool(_)),
            Question::Attribute(attribute) if matches!(self, Self::Default(..)) => {
                can_describe_default(attribute, answer)
            }
            _ => match answer {
                Answer::Ok | Answer::Rejected(_) => true,
                Answer::Ignored => matches!(question, Question::Flag(..) | Question::Attribute(_)),
                Answer::RejectedAfterInit(_) => matches!(self, Self::Use(..)),
                Answer::Mechanism(_) => matches!(question, Question::Mechanism(_)),
                _ => false,
            },
        }
    }
}

impl Origin {
    /// Returns the kinds of the objects that one call creates, in the order of its templates.
    pub fn kinds(self, kind: Kind) -> Vec<Kind> {
        if self == Self::Generate { kind.generated() } else { vec![kind] }
    }
}

impl Storage {
    /// Returns the most specific storage that applies to an object with these attributes.
    pub(crate) fn from_attributes(attributes: &Attributes) -> Self {
        if attributes.bool(AttributeType::TOKEN) == Some(true) { Self::Token } else { Self::Any }
    }

    /// Returns the text that precedes the origin in the name of a subject.
    fn prefix(self) -> &'static str {
        match self {
            Self::Any => "",
            Self::Token => "token ",
        }
    }
}

impl fmt::Display for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::Token => f.write_str("token"),
            Self::Mechanisms => f.write_str("mechanisms"),
            Self::Function(function) => function.fmt(f),
            Self::Size(Origin::Generate, kind) => {
                write!(f, "size generate {}", kind.to_string().trim_end_matches("-public"))
            }
            Self::Size(origin, kind) => write!(f, "size {origin} {kind}"),
            Self::Use(operation, mechanism) => write!(f, "{operation} {}", short_name(mechanism)),
            Self::Template(storage, origin, kind) => write!(f, "{}{origin} {kind}", storage.prefix()),
            Self::Together(origin, kind) => write!(f, "together {origin} {kind}"),
            Self::Default(storage, origin, kind) => write!(f, "default {}{origin} {kind}", storage.prefix()),
            Self::Secret(storage, origin, kind) => write!(f, "secret {}{origin} {kind}", storage.prefix()),
            Self::Set(kind) => write!(f, "set {kind}"),
            Self::Copy(kind) => write!(f, "copy {kind}"),
        }
    }
}

/// Returns whether a function concerns a slot. A twin imitates the device in one slot, so it can't affect the
/// functions of the whole module.
fn involves_slot(function: Function) -> bool {
    function.scope() != Scope::Module || function == Function::C_WaitForSlotEvent
}

fn is_keyword_in(question: Question, range: RangeInclusive<Keyword>) -> bool {
    matches!(question, Question::Keyword(keyword) if range.contains(&keyword))
}

fn is_about_key_size(question: Question) -> bool {
    matches!(
        question,
        Question::Size(_)
            | Question::Curve(_)
            | Question::Number(Measure::Exponent | Measure::ParameterSet, _)
    )
}

fn is_about_operation(question: Question) -> bool {
    match question {
        Question::PLAIN | Question::Hash(_) | Question::Key(_) | Question::Target(_) => true,
        Question::Number(..) => !is_about_key_size(question),
        _ => is_keyword_in(question, Keyword::MultiPart..=Keyword::Unextractable),
    }
}

/// Returns whether a question can apply to every template: for creating, changing or copying an object.
fn is_about_template(question: Question) -> bool {
    match question {
        Question::PLAIN | Question::Flag(..) => true,
        // A question about a boolean attribute must state the value.
        Question::Attribute(attribute) => attribute.shape() != Some(Shape::Bool),
        _ => false,
    }
}

/// Returns whether a question applies only to the templates of new objects.
fn is_about_creation(question: Question) -> bool {
    matches!(
        question,
        Question::Without(_)
            | Question::Same(AttributeType::LABEL | AttributeType::ID)
            | Question::Keyword(Keyword::LoggedOut | Keyword::ReadOnly | Keyword::HmacType)
            | Question::Keyword(Keyword::DerPoint | Keyword::RawPoint)
    )
}

/// Returns whether a question has the form of [`Question::protection`].
fn is_about_protection(question: Question) -> bool {
    let Question::Both(first, second) = question else { return false };
    question == Question::protection(first.value, second.value)
}

/// Returns whether `answer` is a possible result of reading `attribute`.
fn can_describe_default(attribute: AttributeType, answer: &Answer) -> bool {
    match answer {
        Answer::Bool(_) => attribute.shape() == Some(Shape::Bool),
        Answer::Number(_) => attribute.shape() == Some(Shape::Ulong),
        Answer::Der | Answer::Raw => attribute == AttributeType::EC_POINT,
        Answer::Empty | Answer::Present | Answer::Rejected(_) => true,
        _ => false,
    }
}
