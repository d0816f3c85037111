//! Checks templates, and adapts them so that the cluster creates what the device would.

use strongroom_model::{
    AttributeType as A, Attributes, KeyType, ObjectClass, ReturnCode, Usage, without_leading_zeros,
};

use crate::{
    Answer, Curve, Kind, Measure, Origin, Question, Refusal, Setting, Storage, Subject, Twin, Word, point,
};

/// [`Subject::Set`] or [`Subject::Copy`].
pub type Change = fn(Kind) -> Subject;

impl Twin {
    /// Checks the templates of one call that creates objects. `holds` gets a template's position, and says
    /// whether [`Word::LoggedOut`], [`Word::ReadOnly`] or [`Question::Same`] applies to it.
    pub fn check_creation(
        &self,
        origin: Origin,
        templates: &[(Kind, &mut Attributes)],
        holds: impl Fn(usize, Question) -> bool,
    ) -> Vec<Refusal> {
        let mut refusals = Vec::new();
        for (at, (kind, template)) in templates.iter().enumerate() {
            let subject = Subject::Template(storage(template), origin, *kind);
            let applies = |refusal: &Refusal| match refusal.question {
                // Another mechanism than the usual one may generate such keys. `check_mechanism` refuses
                // that.
                Question::PLAIN
                    if origin == Origin::Generate && refusal.code == ReturnCode::MECHANISM_INVALID =>
                {
                    !self.device.is_probed()
                }
                Question::PLAIN => {
                    !(is_hmac(template) && self.device.accepts(refusal.subject, Word::HmacType))
                }
                Question::Word(Word::HmacType) => is_hmac(template),
                Question::Without(attribute) => !template.contains(attribute),
                Question::Flag(attribute, value) => template.bool(attribute) == Some(value),
                Question::Attribute(attribute) => template.contains(attribute),
                Question::Word(form @ (Word::DerPoint | Word::RawPoint)) => {
                    template.bytes(A::EC_POINT).map(point::form) == Some(form)
                }
                other => holds(at, other),
            };
            let tables =
                [Storage::Any, Storage::Token].map(|storage| Subject::Template(storage, origin, *kind));
            let in_effect = |refusal: &Refusal| self.refusal(subject, refusal.question) == Some(*refusal);
            refusals.extend(
                tables.into_iter().flat_map(|table| self.refusals(table)).filter(in_effect).filter(applies),
            );
            let subject = Subject::Size(origin, *kind);
            refusals.extend(
                self.size_questions(subject, *kind, template)
                    .filter_map(|question| self.refusal(subject, question)),
            );
        }
        for (at, (kind, _)) in templates.iter().enumerate() {
            let has = |setting: Setting| {
                templates[setting.position(at + 1)].1.bool(setting.attribute()) == Some(setting.value)
            };
            refusals.extend(self.refusals(Subject::Together(origin, *kind)).filter(|refusal| {
                match refusal.question {
                    Question::Both(one, other) => has(one) && has(other),
                    _ => Some(self.device.permissions(origin, *kind))
                        .is_some_and(|all| all.len() > 1 && all.into_iter().all(has)),
                }
            }));
        }
        refusals
    }

    /// Removes the attributes that the device ignores or only `standard` refuses, and adds the device's
    /// defaults. `inherited` is the template that the unwrapping or base key imposes, which overrides
    /// defaults.
    pub fn adapt_creation(
        &self,
        origin: Origin,
        kind: Kind,
        template: &mut Attributes,
        inherited: &Attributes,
    ) {
        let storage = storage(template);
        let subject = Subject::Template(storage, origin, kind);
        let defaults = Subject::Default(storage, origin, kind);
        remove_if(template, |attribute, question| {
            let reading = Question::Attribute(attribute);
            let lacks = |default: Option<&Answer>| default.and_then(Answer::code).is_some();
            match (self.device.effective(subject, question), self.standard.get(subject, question)) {
                (Some(Answer::Ok | Answer::Ignored), Some(Answer::Refused(_))) => {
                    // `SIGN=false` restricts no public key, and `SENSITIVE=true` no certificate.
                    let is_moot = !kind.has_secret() || matches!(question, Question::Flag(_, false));
                    !self.must_keep(question) || (is_moot && lacks(self.standard.get(defaults, reading)))
                }
                // An attribute that the device never shows may still take effect there.
                (Some(Answer::Ignored), Some(Answer::Ok)) => {
                    !self.must_keep(question) && !lacks(self.device.effective(defaults, reading))
                }
                _ => false,
            }
        });
        let accepts = |form: Word| self.device.effective(subject, form.into()) == Some(&Answer::Ok);
        if let Some(given) = template.bytes(A::EC_POINT).filter(|given| accepts(point::form(given)))
            && let Some(form) = [point::form(given), Word::DerPoint, Word::RawPoint]
                .into_iter()
                .find(|form| self.standard.accepts(subject, *form))
        {
            template.set(A::EC_POINT, point::convert(given, form));
        }
        // The cluster allows a login for each use only with private objects.
        let needs_private = template.bool(A::ALWAYS_AUTHENTICATE) == Some(true);
        for &attribute in A::ALL {
            let question = Question::Attribute(attribute);
            if !template.contains(attribute)
                && !inherited.contains(attribute)
                && (attribute != A::PRIVATE || !needs_private)
                && let Some(&Answer::Bool(value)) = self.device.effective(defaults, question)
                && self.standard.get(defaults, question) == Some(&Answer::Bool(!value))
                && self.standard.accepts(subject, Question::Flag(attribute, value))
                && !self.must_keep(Question::Flag(attribute, !value))
            {
                template.set(attribute, value);
            }
        }
    }

    /// Checks the template of a change or a copy, and removes the attributes that the device ignores.
    pub fn adapt_change(&self, change: Change, kind: Kind, template: &mut Attributes) -> Vec<Refusal> {
        let subject = self.change_subject(change, kind);
        let mut refusals = Vec::from_iter(self.refusal(subject, Word::Plain));
        remove_if(template, |attribute, question| {
            // The usages of one key type say nothing about those of another.
            if subject != change(kind) && Usage::ATTRIBUTES.contains(&attribute) {
                return false;
            }
            refusals.extend(self.refusal(subject, question));
            self.device.get(subject, question) == Some(&Answer::Ignored) && !self.must_keep(question)
        });
        refusals
    }

    /// Returns the table for changes of a kind. Each question needs a new key, so the probe asks one type of
    /// each class.
    pub fn change_subject(&self, change: Change, kind: Kind) -> Subject {
        let relatives = Kind::all().filter(|other| other.class == kind.class && self.device.is_probed());
        let mut subjects = [kind].into_iter().chain(relatives).map(change);
        subjects.find(|subject| !self.device.table(*subject).is_empty()).unwrap_or(change(kind))
    }

    fn size_questions(
        &self,
        subject: Subject,
        kind: Kind,
        template: &Attributes,
    ) -> impl Iterator<Item = Question> {
        let integer = |attribute| template.bytes(attribute).map(without_leading_zeros);
        let size = match kind.key_type {
            _ if kind.class == ObjectClass::SecretKey => {
                template.bytes(A::VALUE).map(|value| value.len() as u64).or(template.ulong(A::VALUE_LEN))
            }
            Some(KeyType::Rsa) => integer(A::MODULUS)
                .map(|modulus| modulus.len() as u64 * 8)
                .or(template.ulong(A::MODULUS_BITS)),
            _ => integer(A::PRIME).map(|prime| prime.len() as u64 * 8),
        };
        let exponent = integer(A::PUBLIC_EXPONENT).filter(|bytes| bytes.len() <= 8);
        let exponent =
            exponent.map(|bytes| bytes.iter().fold(0, |number, byte| number << 8 | u64::from(*byte)));
        let curve = Curve::ALL.iter().find(|curve| template.bytes(A::EC_PARAMS) == Some(curve.der()));
        let questions = [
            size.and_then(|size| self.nearest_size(subject, size)),
            curve.copied().map(Question::Curve),
            exponent.map(|exponent| Question::Number(Measure::Exponent, exponent)),
            template.ulong(A::PARAMETER_SET).map(|set| Question::Number(Measure::ParameterSet, set)),
        ];
        questions.into_iter().flatten()
    }

    /// Returns the nearest size that has an answer. Those of `standard` count, so that a handwritten file
    /// that refuses one size doesn't refuse all.
    fn nearest_size(&self, subject: Subject, size: u64) -> Option<Question> {
        if self.standard.table(subject).is_empty() {
            return Some(Question::Size(size));
        }
        let entries = self.device.table(subject).iter().chain(self.standard.table(subject));
        let sizes = entries
            .filter_map(|entry| if let Question::Size(asked) = entry.question { Some(asked) } else { None });
        sizes.min_by_key(|asked| asked.abs_diff(size)).map(Question::Size)
    }
}

pub(super) fn storage(attributes: &Attributes) -> Storage {
    if attributes.bool(A::TOKEN) == Some(true) { Storage::Token } else { Storage::Any }
}

fn is_hmac(template: &Attributes) -> bool {
    matches!(template.ulong(A::KEY_TYPE).and_then(KeyType::from_ck), Some(KeyType::Hmac(_)))
}

fn remove_if(template: &mut Attributes, mut is_removed: impl FnMut(A, Question) -> bool) {
    let removed: Vec<_> = template
        .iter()
        .filter(|(attribute, value)| is_removed(*attribute, Question::of(*attribute, value)))
        .map(|(attribute, _)| attribute)
        .collect();
    template.extract(|attribute| removed.contains(&attribute));
}
