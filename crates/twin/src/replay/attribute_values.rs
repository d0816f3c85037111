//! `C_GetAttributeValue`: hides the attributes that the device lacks, and supplies its constant ones.

use strongroom_model::{
    AttributeType as A, Attributes, Blob, KeyType, MECHANISMS, ObjectClass, ReturnCode, Value,
};

use super::templates::storage;
use crate::{Answer, Kind, Origin, Question, Refusal, Subject, Twin, Word, point};

/// How this process has created an object. The cluster doesn't keep that.
#[derive(Clone, Debug)]
pub struct Provenance {
    /// The function.
    pub origin: Origin,
    /// The attributes that the application has set.
    pub given: Vec<A>,
}

/// An object whose attributes are read.
#[derive(Debug)]
pub struct Object {
    kind: Kind,
    facts: Attributes,
    provenance: Option<Provenance>,
}

/// What the device returns for an attribute, where that differs from the cluster's answer.
#[derive(Debug)]
pub enum Reading {
    /// Another value.
    Value(Value),
    /// No value.
    Refused(Refusal),
}

impl Object {
    /// The attributes that select an object's answers.
    pub const FACTS: [A; 6] = [A::CLASS, A::KEY_TYPE, A::TOKEN, A::LOCAL, A::SENSITIVE, A::EXTRACTABLE];

    /// Describes an object by those [`Self::FACTS`] that it has.
    pub fn new(facts: Attributes, provenance: Option<Provenance>) -> Option<Self> {
        let class = ObjectClass::from_ck(facts.ulong(A::CLASS)?)?;
        Some(Self {
            kind: Kind::new(class, facts.ulong(A::KEY_TYPE).and_then(KeyType::from_ck)),
            facts,
            provenance,
        })
    }

    fn origin(&self) -> Origin {
        let likely = if self.has(A::LOCAL) { Origin::Generate } else { Origin::Create };
        self.provenance.as_ref().map_or(likely, |provenance| provenance.origin)
    }

    fn has(&self, flag: A) -> bool {
        self.facts.bool(flag) == Some(true)
    }

    fn was_given(&self, attribute: A) -> Option<bool> {
        self.provenance.as_ref().map(|provenance| provenance.given.contains(&attribute))
    }
}

impl Twin {
    /// Returns the device's answer for an attribute, or `None` if the cluster's stands.
    pub fn read(&self, object: &Object, attribute: A, actual: Result<&Value, ReturnCode>) -> Option<Reading> {
        let storage = storage(&object.facts);
        let origin = object.origin();
        let kind = object.kind;
        let subject = Subject::Default(storage, origin, kind);
        let question = Question::Attribute(attribute);
        let refuse = |subject, question| {
            self.refusal(subject, question)
                .filter(|refusal| actual != Err(refusal.code))
                .map(Reading::Refused)
        };
        let is_missing = actual == Err(ReturnCode::ATTRIBUTE_TYPE_INVALID);
        if kind.has_secret() && attribute.is_key_material() {
            let protection = Question::protection(object.has(A::SENSITIVE), object.has(A::EXTRACTABLE));
            return refuse(Subject::Secret(storage, origin, kind), protection).filter(|_| !is_missing);
        }
        let answer = self.device.effective(subject, question)?;
        let usual = self.standard.get(subject, question);
        let is_usual = Some(answer) == usual && !matches!(answer, Answer::Bool(_));
        if is_usual || actual.is_ok_and(|value| self.keeps(object, attribute, value)) {
            return None;
        }
        let value = match (answer, actual) {
            (Answer::Refused(_), _) => return refuse(subject, question),
            (Answer::Empty, _) => Blob::new().into(),
            (Answer::Number(number), _) => (*number).into(),
            (Answer::Bool(value), _) if is_missing || self.reports(object, subject, attribute, *value) => {
                (*value).into()
            }
            (Answer::Raw, Ok(Value::Bytes(actual))) => point::convert(actual, Word::RawPoint).into(),
            (Answer::Der, Ok(Value::Bytes(actual))) => point::convert(actual, Word::DerPoint).into(),
            // Such a device lists all that an unrestricted key can do.
            (Answer::Present, Ok(Value::Mechanisms(allowed))) if allowed.is_empty() => {
                let fitting = MECHANISMS
                    .iter()
                    .filter(|spec| kind.key_type.is_some_and(|key_type| spec.takes(key_type)));
                let listed = fitting.filter(|spec| {
                    self.refusal(Subject::Mechanisms, Question::Mechanism(spec.kind)).is_none()
                });
                Value::Mechanisms(listed.map(|spec| spec.kind.0).collect())
            }
            _ => return None,
        };
        Some(Reading::Value(value))
    }

    /// Reports whether the device would show a value because the application has set it.
    fn keeps(&self, object: &Object, attribute: A, value: &Value) -> bool {
        let is_empty = match value {
            Value::Bytes(bytes) => bytes.is_empty(),
            Value::Mechanisms(mechanisms) => mechanisms.is_empty(),
            Value::Template(template) => template.is_empty(),
            Value::Bool(_) | Value::Ulong(_) => false,
        };
        let accepts =
            |subject| self.device.effective(subject, Question::of(attribute, value)) == Some(&Answer::Ok);
        object.was_given(attribute).unwrap_or(!is_empty)
            && (accepts(Subject::Template(storage(&object.facts), object.origin(), object.kind))
                || accepts(self.change_subject(Subject::Set, object.kind)))
    }

    /// Reports whether the twin shows the device's value of a flag about a key's history, which no template
    /// can set.
    fn reports(&self, object: &Object, defaults: Subject, attribute: A, value: bool) -> bool {
        let has_default = |flag| {
            object.was_given(flag) != Some(true)
                && self.device.effective(defaults, Question::Attribute(flag))
                    == Some(&Answer::Bool(object.has(flag)))
        };
        let applies = match attribute {
            A::LOCAL => true,
            A::ALWAYS_SENSITIVE => has_default(A::SENSITIVE),
            A::NEVER_EXTRACTABLE => has_default(A::EXTRACTABLE),
            _ => false,
        };
        // A true value could vouch for a key that has been exposed.
        applies && (!value || self.weak_defaults)
    }
}
