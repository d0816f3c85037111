//! The subjects of questions. Each is a table in the file.

use std::fmt;

use strongroom_model::function::{Operation, Scope};
use strongroom_model::{AttributeType, Function, MechanismType, Shape};

use crate::names::{self, named, short};
use crate::{Answer, Kind, Measure, Question, Word};

/// What a group of questions is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Subject {
    /// `token`: what the module, the slot and the token say about themselves.
    Token,
    /// `mechanisms`: their list.
    Mechanisms,
    /// `C_SeedRandom`: a function.
    Function(Function),
    /// `size generate rsa`. A generated pair has the kind of its public key, whose template sets the size.
    Size(Origin, Kind),
    /// `sign ECDSA`.
    Use(Operation, MechanismType),
    /// `generate ec-private`: the template of a new object.
    Template(Storage, Origin, Kind),
    /// `together generate ec-private`: attributes that the device accepts one by one.
    Together(Origin, Kind),
    /// `default generate ec-private`: the attributes of an object from the smallest template.
    Default(Storage, Origin, Kind),
    /// `secret generate aes`: reading key material.
    Secret(Storage, Origin, Kind),
    /// `set aes`: `C_SetAttributeValue`.
    Set(Kind),
    /// `copy aes`: `C_CopyObject`.
    Copy(Kind),
}

/// The objects that a table applies to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Storage {
    /// All objects.
    Any,
    /// Token objects. For them, these answers take precedence.
    Token,
}

named! {
    /// The way in which an object comes into being.
    Origin { Generate = "generate", Create = "create", Unwrap = "unwrap", Derive = "derive", }
}

impl Subject {
    /// Reads a subject as [`fmt::Display`] writes it.
    pub fn parse(text: &str) -> Option<Self> {
        let object = |words: &[&str]| match words {
            [origin, kind] => Some((Storage::Any, Origin::parse(origin)?, Kind::parse(kind)?)),
            ["token", origin, kind] => Some((Storage::Token, Origin::parse(origin)?, Kind::parse(kind)?)),
            _ => None,
        };
        let with = |new: fn(_, _, _) -> Self, words| {
            object(words).map(|(storage, origin, kind)| new(storage, origin, kind))
        };
        let words: Vec<_> = text.split_whitespace().take(5).collect();
        match &words[..] {
            ["token"] => Some(Self::Token),
            ["mechanisms"] => Some(Self::Mechanisms),
            [name] => {
                let function = Function::named(name)?;
                // A twin belongs to a slot.
                let has_slot = function.scope() != Scope::Module || function == Function::C_WaitForSlotEvent;
                has_slot.then_some(Self::Function(function))
            }
            ["size", "generate", kind] => {
                let kind = Kind::parse(kind).or_else(|| Kind::parse(&format!("{kind}-public")))?;
                Some(Self::Size(Origin::Generate, kind.generated()[0]))
            }
            ["size", origin, kind] => Some(Self::Size(Origin::parse(origin)?, Kind::parse(kind)?)),
            ["together", origin, kind] => Some(Self::Together(Origin::parse(origin)?, Kind::parse(kind)?)),
            ["default", rest @ ..] => with(Self::Default, rest),
            ["secret", rest @ ..] => with(Self::Secret, rest),
            ["set", kind] => Kind::parse(kind).map(Self::Set),
            ["copy", kind] => Kind::parse(kind).map(Self::Copy),
            [operation, name] if Kind::parse(name).is_none() => {
                Some(Self::Use(Operation::parse(operation)?, names::mechanism(name)?))
            }
            words => with(Self::Template, words),
        }
    }

    /// Returns the table for all objects, if this is one for token objects.
    pub(crate) fn general(self) -> Option<Self> {
        match self {
            Self::Template(Storage::Token, origin, kind) => Some(Self::Template(Storage::Any, origin, kind)),
            Self::Default(Storage::Token, origin, kind) => Some(Self::Default(Storage::Any, origin, kind)),
            Self::Secret(Storage::Token, origin, kind) => Some(Self::Secret(Storage::Any, origin, kind)),
            _ => None,
        }
    }

    /// Reports whether a twin understands this question here. A line without an effect would mislead its
    /// author.
    pub(crate) fn has(self, question: Question) -> bool {
        use Question as Q;
        let among = |first, last| matches!(question, Q::Word(word) if (first..=last).contains(&word));
        let is_in_template = match question {
            Q::Attribute(attribute) => attribute.shape() != Some(Shape::Bool),
            _ => matches!(question, Q::Flag(..) | Q::PLAIN),
        };
        let is_size = matches!(
            question,
            Q::Size(_) | Q::Curve(_) | Q::Number(Measure::Exponent | Measure::ParameterSet, _)
        );
        match self {
            Self::Token => among(Word::Cryptoki, Word::DualOperations),
            Self::Mechanisms => matches!(question, Q::Mechanism(_) | Q::Word(Word::Others)),
            Self::Function(_) => question == Q::PLAIN || among(Word::LoggedOut, Word::NoObject),
            Self::Size(..) => is_size,
            Self::Use(..) => {
                among(Word::MultiPart, Word::Unextractable)
                    || (!is_size
                        && matches!(
                            question,
                            Q::PLAIN | Q::Number(..) | Q::Hash(_) | Q::Key(_) | Q::Target(_)
                        ))
            }
            Self::Template(..) => {
                is_in_template
                    || matches!(
                        question,
                        Q::Without(_)
                            | Q::Same(AttributeType::LABEL | AttributeType::ID)
                            | Q::Word(
                                Word::LoggedOut
                                    | Word::ReadOnly
                                    | Word::DerPoint
                                    | Word::RawPoint
                                    | Word::HmacType
                            )
                    )
            }
            Self::Together(..) => matches!(question, Q::Both(..) | Q::Word(Word::All)),
            Self::Default(..) => matches!(question, Q::Attribute(_)),
            Self::Secret(..) => {
                matches!(question, Q::Both(one, other) if question == Q::protection(one.value, other.value))
            }
            Self::Set(_) | Self::Copy(_) => is_in_template || question == Word::Prohibited.into(),
        }
    }

    /// Reports whether one of this subject's questions can have this answer.
    pub(crate) fn allows(self, question: Question, answer: &Answer) -> bool {
        use {Answer as A, Question as Q};
        match (self, question) {
            (_, Q::Word(Word::Cryptoki | Word::Firmware)) => matches!(answer, A::Version(..)),
            (_, Q::Word(Word::Manufacturer | Word::Model)) => matches!(answer, A::Text(_)),
            (_, Q::Word(Word::MaxSessions | Word::MaxRwSessions | Word::MaxData)) => {
                matches!(answer, A::Number(_))
            }
            (Self::Token, _) | (_, Q::Word(Word::GeneratesIv)) => matches!(answer, A::Bool(_)),
            (Self::Default(..), Q::Attribute(attribute)) => match answer {
                A::Bool(_) => attribute.shape() == Some(Shape::Bool),
                A::Number(_) => attribute.shape() == Some(Shape::Ulong),
                A::Der | A::Raw => attribute == AttributeType::EC_POINT,
                _ => matches!(answer, A::Empty | A::Present | A::Refused(_)),
            },
            _ => match answer {
                A::Ignored => matches!(question, Q::Flag(..) | Q::Attribute(_)),
                A::Later(_) => matches!(self, Self::Use(..)),
                A::Mechanism(_) => matches!(question, Q::Mechanism(_)),
                _ => matches!(answer, A::Ok | A::Refused(_)),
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

impl fmt::Display for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let token = |storage| if storage == Storage::Token { "token " } else { "" };
        match *self {
            Self::Token => f.write_str("token"),
            Self::Mechanisms => f.write_str("mechanisms"),
            Self::Function(function) => function.fmt(f),
            Self::Size(Origin::Generate, kind) => {
                write!(f, "size generate {}", kind.to_string().trim_end_matches("-public"))
            }
            Self::Size(origin, kind) => write!(f, "size {origin} {kind}"),
            Self::Use(operation, mechanism) => write!(f, "{operation} {}", short(mechanism)),
            Self::Template(storage, origin, kind) => write!(f, "{}{origin} {kind}", token(storage)),
            Self::Together(origin, kind) => write!(f, "together {origin} {kind}"),
            Self::Default(storage, origin, kind) => write!(f, "default {}{origin} {kind}", token(storage)),
            Self::Secret(storage, origin, kind) => write!(f, "secret {}{origin} {kind}", token(storage)),
            Self::Set(kind) => write!(f, "set {kind}"),
            Self::Copy(kind) => write!(f, "copy {kind}"),
        }
    }
}
