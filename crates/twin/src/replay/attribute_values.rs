//! Adapts the results of `C_GetAttributeValue` to those of the device that a [`Twin`] imitates.
//!
//! The cluster responds first. The twin then hides the attributes that the device doesn't have, and
//! substitutes the values that are the same on all of the device's objects of a kind.

use strongroom_model::{
    AttributeType as A, Attributes, Blob, KeyType, MECHANISMS, ObjectClass, ReturnCode, Value,
};

use crate::{Answer, Keyword, Kind, Origin, Question, Rejection, Storage, Subject, Twin, point};

/// How this process created an object. The module has to remember this, because the cluster doesn't store it.
#[derive(Clone, Debug)]
pub struct Provenance {
    /// Whether the object was generated, imported, unwrapped or derived.
    pub origin: Origin,
    /// The attributes that the application has set explicitly.
    pub given: Vec<A>,
}

/// An object whose attributes an application reads.
#[derive(Debug)]
pub struct Object {
    kind: Kind,
    /// The object's values for [`Self::SELECTORS`].
    selectors: Attributes,
    /// `None` if the object wasn't created by this process, as far as the module knows.
    provenance: Option<Provenance>,
}

/// What the device returns for an attribute, if that differs from what the cluster returned.
#[derive(Debug)]
pub enum Reading {
    /// The device returns this value.
    Value(Value),
    /// The device returns an error.
    Rejected(Rejection),
}

impl Object {
    /// The attributes that determine which answers apply to an object.
    pub const SELECTORS: [A; 6] = [A::CLASS, A::KEY_TYPE, A::TOKEN, A::LOCAL, A::SENSITIVE, A::EXTRACTABLE];

    /// Describes an object by its values for [`Self::SELECTORS`]. Returns `None` if its class is missing or
    /// unknown.
    pub fn new(selectors: Attributes, provenance: Option<Provenance>) -> Option<Self> {
        let class = ObjectClass::from_ck(selectors.ulong(A::CLASS)?)?;
        let key_type = selectors.ulong(A::KEY_TYPE).and_then(KeyType::from_ck);
        Some(Self { kind: Kind::new(class, key_type), selectors, provenance })
    }

    /// Returns how the object was created. Without a provenance, `CKA_LOCAL` is the only evidence.
    fn origin(&self) -> Origin {
        match &self.provenance {
            Some(provenance) => provenance.origin,
            None if self.has_flag(A::LOCAL) => Origin::Generate,
            None => Origin::Create,
        }
    }

    fn storage(&self) -> Storage {
        Storage::from_attributes(&self.selectors)
    }

    /// Returns the subject whose table has the default values of the object's attributes.
    fn default_subject(&self) -> Subject {
        Subject::Default(self.storage(), self.origin(), self.kind)
    }

    fn has_flag(&self, flag: A) -> bool {
        self.selectors.bool(flag) == Some(true)
    }

    /// Returns whether the application set an attribute, or `None` if that is unknown.
    fn was_given(&self, attribute: A) -> Option<bool> {
        self.provenance.as_ref().map(|provenance| provenance.given.contains(&attribute))
    }
}

impl Twin {
    /// Returns what the device would return for an attribute. `actual` is the cluster's result, and `None`
    /// means that this result applies unchanged.
    pub fn read(&self, object: &Object, attribute: A, actual: Result<&Value, ReturnCode>) -> Option<Reading> {
        if object.kind.has_secret() && attribute.is_key_material() {
            return self.read_key_material(object, actual);
        }

        let subject = object.default_subject();
        let question = Question::Attribute(attribute);
        let answer = self.device.effective(subject, question)?;

        // If the device agrees with the `standard` profile, the cluster's result is already right. Flags are
        // an exception, because a flag such as `CKA_ALWAYS_SENSITIVE` depends on others that the twin adapts.
        let agrees_with_standard = self.standard.get(subject, question) == Some(answer);
        if agrees_with_standard && !matches!(answer, Answer::Bool(_)) {
            return None;
        }
        if actual.is_ok_and(|value| self.stores_given_value(object, attribute, value)) {
            return None;
        }

        match answer {
            Answer::Rejected(_) => self.reject_reading(subject, question, actual),
            _ => self.device_value(object, attribute, answer, actual).map(Reading::Value),
        }
    }

    /// Returns the device's rejection if it wouldn't reveal this key material. A twin can only withhold key
    /// material, and never supplies any.
    fn read_key_material(&self, object: &Object, actual: Result<&Value, ReturnCode>) -> Option<Reading> {
        // The object doesn't have the attribute at all, so the answers about protection don't apply.
        if actual == Err(ReturnCode::ATTRIBUTE_TYPE_INVALID) {
            return None;
        }

        let subject = Subject::Secret(object.storage(), object.origin(), object.kind);
        let question = Question::protection(object.has_flag(A::SENSITIVE), object.has_flag(A::EXTRACTABLE));
        self.reject_reading(subject, question, actual)
    }

    /// Returns the device's rejection of a question, unless the cluster has already returned the same code.
    fn reject_reading(
        &self,
        subject: Subject,
        question: Question,
        actual: Result<&Value, ReturnCode>,
    ) -> Option<Reading> {
        self.rejection(subject, question)
            .filter(|rejection| actual != Err(rejection.code))
            .map(Reading::Rejected)
    }

    /// Returns the value that corresponds to the device's `answer`, or `None` if the twin can't supply one.
    fn device_value(
        &self,
        object: &Object,
        attribute: A,
        answer: &Answer,
        actual: Result<&Value, ReturnCode>,
    ) -> Option<Value> {
        let is_missing = actual == Err(ReturnCode::ATTRIBUTE_TYPE_INVALID);

        let value = match (answer, actual) {
            (Answer::Empty, _) => Blob::new().into(),
            (&Answer::Number(number), _) => number.into(),
            (&Answer::Bool(value), _)
                if is_missing || self.overrides_history_flag(object, attribute, value) =>
            {
                value.into()
            }
            (Answer::Raw, Ok(Value::Bytes(actual))) => point::convert(actual, Keyword::RawPoint).into(),
            (Answer::Der, Ok(Value::Bytes(actual))) => point::convert(actual, Keyword::DerPoint).into(),
            // The cluster's list is empty for an unrestricted key, but the device returns a list even then.
            // The twin fills `CKA_ALLOWED_MECHANISMS` with every mechanism that can use the key.
            (Answer::Present, Ok(Value::Mechanisms(allowed))) if allowed.is_empty() => {
                Value::Mechanisms(self.mechanisms_for(object.kind))
            }
            _ => return None,
        };
        Some(value)
    }

    /// Returns the numbers of the device's mechanisms that accept keys of this kind.
    fn mechanisms_for(&self, kind: Kind) -> Vec<u64> {
        MECHANISMS
            .iter()
            .filter(|spec| kind.key_type.is_some_and(|key_type| spec.takes(key_type)))
            .filter(|spec| self.rejection(Subject::Mechanisms, Question::Mechanism(spec.kind)).is_none())
            .map(|spec| spec.kind.0)
            .collect()
    }

    /// Returns whether the application set `value` and the device would have stored it, so that the device's
    /// default doesn't apply.
    fn stores_given_value(&self, object: &Object, attribute: A, value: &Value) -> bool {
        // If it's unknown who set the attribute, any value that isn't empty is assumed to come from an
        // application.
        let was_given = object.was_given(attribute).unwrap_or(!is_empty(value));
        if !was_given {
            return false;
        }

        let question = Question::for_attribute(attribute, value);
        let creation = Subject::Template(object.storage(), object.origin(), object.kind);
        self.device_accepts(creation, question)
            || self.device_accepts(self.change_subject(Subject::Set, object.kind), question)
    }

    /// Returns whether the device's `value` replaces the cluster's for a flag that describes a key's history,
    /// such as `CKA_LOCAL`. Templates can't set these flags, so the twin can only change how they are read.
    fn overrides_history_flag(&self, object: &Object, attribute: A, value: bool) -> bool {
        // Reporting a flag such as `CKA_NEVER_EXTRACTABLE` as true could make an exposed key look safe, so
        // the twin only does that with `--weak-defaults`.
        if value && !self.weak_defaults {
            return false;
        }

        match attribute {
            A::LOCAL => true,
            A::ALWAYS_SENSITIVE => self.has_device_default(object, A::SENSITIVE),
            A::NEVER_EXTRACTABLE => self.has_device_default(object, A::EXTRACTABLE),
            _ => false,
        }
    }

    /// Returns whether an object's `flag` has the device's default value, and wasn't set by the application.
    fn has_device_default(&self, object: &Object, flag: A) -> bool {
        let default = self.device.effective(object.default_subject(), Question::Attribute(flag));
        object.was_given(flag) != Some(true) && default == Some(&Answer::Bool(object.has_flag(flag)))
    }
}

fn is_empty(value: &Value) -> bool {
    match value {
        Value::Bytes(bytes) => bytes.is_empty(),
        Value::Mechanisms(mechanisms) => mechanisms.is_empty(),
        Value::Template(template) => template.is_empty(),
        Value::Bool(_) | Value::Ulong(_) => false,
    }
}
