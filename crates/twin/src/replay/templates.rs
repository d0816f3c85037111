//! Checks templates against the answers of the device that a [`Twin`] imitates, and adapts them so that the
//! cluster creates the same object as the device would.
//!
//! The cluster has the `standard` profile, so `self.standard` predicts what the cluster accepts.

use strongroom_model::{
    AttributeType as A, Attributes, KeyType, ObjectClass, ReturnCode, Usage, without_leading_zeros,
};

use crate::{
    Answer, Curve, Keyword, Kind, Measure, Origin, Question, Rejection, Setting, Storage, Subject, Twin,
    point,
};

/// The constructor of the subject for a change to an existing object: [`Subject::Set`] or [`Subject::Copy`].
pub type Change = fn(Kind) -> Subject;

impl Twin {
    /// Returns the rejections that apply to the templates of a call that creates objects.
    ///
    /// `applies` decides whether the call matches a question that depends on more than the templates:
    /// [`Keyword::LoggedOut`], [`Keyword::ReadOnly`] or [`Question::Same`]. Its first argument is the index
    /// of the template.
    pub fn check_creation(
        &self,
        origin: Origin,
        templates: &[(Kind, &mut Attributes)],
        applies: impl Fn(usize, Question) -> bool,
    ) -> Vec<Rejection> {
        let mut rejections = Vec::new();

        for (index, (kind, template)) in templates.iter().enumerate() {
            for rejection in self.template_rejections(Storage::from_attributes(template), origin, *kind) {
                let is_match = self.matches_template(rejection, origin, template);
                if is_match.unwrap_or_else(|| applies(index, rejection.question)) {
                    rejections.push(rejection);
                }
            }

            let subject = Subject::Size(origin, *kind);
            let questions = self.size_questions(subject, *kind, template);
            rejections.extend(questions.filter_map(|question| self.rejection(subject, question)));
        }

        // A private key's combinations can also involve the public key's template, which precedes its own.
        // Each kind is therefore checked against all templates up to its own.
        for (index, &(kind, _)) in templates.iter().enumerate() {
            for rejection in self.rejections(Subject::Together(origin, kind)) {
                if self.has_combination(rejection.question, origin, kind, &templates[..=index]) {
                    rejections.push(rejection);
                }
            }
        }

        rejections
    }

    /// Adapts the template of a new object. Removes the attributes that the device ignores or that only the
    /// `standard` profile rejects, and adds the device's defaults.
    ///
    /// `inherited` is the template that the unwrapping key or base key imposes. It takes precedence over the
    /// defaults.
    pub fn adapt_creation(
        &self,
        origin: Origin,
        kind: Kind,
        template: &mut Attributes,
        inherited: &Attributes,
    ) {
        let storage = Storage::from_attributes(template);
        let object = NewObject {
            kind,
            template_subject: Subject::Template(storage, origin, kind),
            default_subject: Subject::Default(storage, origin, kind),
        };

        remove_if(template, |attribute, question| self.must_drop(&object, attribute, question));
        self.convert_point(&object, template);
        self.add_defaults(&object, template, inherited);
    }

    /// Returns the rejections that apply to the template of a change or a copy, and removes the attributes
    /// that the device ignores.
    pub fn adapt_change(&self, change: Change, kind: Kind, template: &mut Attributes) -> Vec<Rejection> {
        let subject = self.change_subject(change, kind);
        let is_for_other_key_type = subject != change(kind);
        let mut rejections = Vec::from_iter(self.rejection(subject, Keyword::Plain));

        remove_if(template, |attribute, question| {
            // The table is borrowed from another key type, whose answers about usages don't apply to this
            // type. The attribute is neither rejected nor removed.
            if is_for_other_key_type && Usage::ATTRIBUTES.contains(&attribute) {
                return false;
            }

            rejections.extend(self.rejection(subject, question));
            self.device.get(subject, question) == Some(&Answer::Ignored) && !self.must_keep(question)
        });

        rejections
    }

    /// Returns the subject whose table applies to changing or copying objects of `kind`.
    ///
    /// The probe tries only one key type of each class, because each of these questions needs a new key. In a
    /// file from the probe, the table of that type therefore applies to the whole class.
    pub fn change_subject(&self, change: Change, kind: Kind) -> Subject {
        let subject = change(kind);
        if !self.device.table(subject).is_empty() || !self.device.is_probed() {
            return subject;
        }

        Kind::all()
            .filter(|other| other.class == kind.class)
            .map(change)
            .find(|other| !self.device.table(*other).is_empty())
            .unwrap_or(subject)
    }

    /// Returns the rejections that are in effect for the template of a new object. For token objects, an
    /// entry in their own table overrides the entry in the table for all objects.
    fn template_rejections(
        &self,
        storage: Storage,
        origin: Origin,
        kind: Kind,
    ) -> impl Iterator<Item = Rejection> {
        let subject = Subject::Template(storage, origin, kind);
        [Storage::Any, Storage::Token]
            .into_iter()
            .flat_map(move |storage| self.rejections(Subject::Template(storage, origin, kind)))
            .filter(move |rejection| self.rejection(subject, rejection.question) == Some(*rejection))
    }

    /// Returns whether a template matches the question of a rejection, or `None` if that depends on more than
    /// the template.
    fn matches_template(&self, rejection: Rejection, origin: Origin, template: &Attributes) -> Option<bool> {
        let is_match = match rejection.question {
            // The probe tries only the usual mechanism for generating such keys, but the device may have
            // another. So a probed rejection is left to `check_mechanism`, which knows the call's mechanism.
            // In a handwritten file, the rejection applies to every mechanism.
            Question::PLAIN
                if origin == Origin::Generate && rejection.code == ReturnCode::MECHANISM_INVALID =>
            {
                !self.device.is_probed()
            }
            // `plain` matches every template, except one with an HMAC key type if the device accepts those
            // despite rejecting generic secrets.
            Question::PLAIN => {
                !(is_hmac(template) && self.device.accepts(rejection.subject, Keyword::HmacType))
            }
            Question::Keyword(Keyword::HmacType) => is_hmac(template),
            Question::Without(attribute) => !template.contains(attribute),
            Question::Flag(attribute, value) => template.bool(attribute) == Some(value),
            Question::Attribute(attribute) => template.contains(attribute),
            Question::Keyword(form @ (Keyword::DerPoint | Keyword::RawPoint)) => {
                template.bytes(A::EC_POINT).map(point::form) == Some(form)
            }
            _ => return None,
        };
        Some(is_match)
    }

    /// Returns whether the templates contain all settings of a question about [`Subject::Together`].
    fn has_combination(
        &self,
        question: Question,
        origin: Origin,
        kind: Kind,
        templates: &[(Kind, &mut Attributes)],
    ) -> bool {
        if let Question::Both(first, second) = question {
            return has_setting(templates, first) && has_setting(templates, second);
        }

        // The only other question is `all`, which combines every permissive setting that works on its own.
        let settings = self.device.permissive_settings(origin, kind);
        settings.len() > 1 && settings.into_iter().all(|setting| has_setting(templates, setting))
    }

    /// Returns whether an attribute must be removed from the template of a new object.
    fn must_drop(&self, object: &NewObject, attribute: A, question: Question) -> bool {
        let device_answer = self.device.effective(object.template_subject, question);
        let standard_answer = self.standard.get(object.template_subject, question);
        let read_question = Question::Attribute(attribute);

        match (device_answer, standard_answer) {
            // The cluster would reject an attribute that the device accepts, so it's dropped unless it
            // protects the object.
            (Some(Answer::Ok | Answer::Ignored), Some(Answer::Rejected(_))) => {
                // Even a restriction can be dropped if the cluster's object doesn't have that attribute, as
                // with `SIGN=false` on a public key, or `SENSITIVE=true` on a certificate.
                let may_be_moot = !object.kind.has_secret() || matches!(question, Question::Flag(_, false));
                !self.must_keep(question)
                    || (may_be_moot && is_error(self.standard.get(object.default_subject, read_question)))
            }
            // The device ignores the attribute, so it's dropped. But the probe also records `ignored` if it
            // couldn't read the attribute back. Such an attribute may still take effect, so it's kept.
            (Some(Answer::Ignored), Some(Answer::Ok)) => {
                !self.must_keep(question)
                    && !is_error(self.device.effective(object.default_subject, read_question))
            }
            _ => false,
        }
    }

    /// Converts `CKA_EC_POINT` from a form that the device accepts to a form that the cluster accepts.
    fn convert_point(&self, object: &NewObject, template: &mut Attributes) {
        let Some(given) = template.bytes(A::EC_POINT) else { return };
        let given_form = point::form(given);
        if !self.device_accepts(object.template_subject, given_form.into()) {
            return;
        }

        let accepted_form = [given_form, Keyword::DerPoint, Keyword::RawPoint]
            .into_iter()
            .find(|form| self.standard.accepts(object.template_subject, *form));
        if let Some(form) = accepted_form {
            template.set(A::EC_POINT, point::convert(given, form));
        }
    }

    /// Adds the device's default for each unset flag whose default differs from the cluster's.
    fn add_defaults(&self, object: &NewObject, template: &mut Attributes, inherited: &Attributes) {
        // The cluster allows `CKA_ALWAYS_AUTHENTICATE` only on private objects, so the device's default for
        // `CKA_PRIVATE` isn't applied to such a template.
        let must_be_private = template.bool(A::ALWAYS_AUTHENTICATE) == Some(true);

        for &attribute in A::ALL {
            let is_set = template.contains(attribute) || inherited.contains(attribute);
            if is_set || (attribute == A::PRIVATE && must_be_private) {
                continue;
            }

            let question = Question::Attribute(attribute);
            if let Some(&Answer::Bool(value)) = self.device.effective(object.default_subject, question)
                && self.standard.get(object.default_subject, question) == Some(&Answer::Bool(!value))
                && self.standard.accepts(object.template_subject, Question::Flag(attribute, value))
                && !self.must_keep(Question::Flag(attribute, !value))
            {
                template.set(attribute, value);
            }
        }
    }

    /// Returns the questions about the size, curve, public exponent and parameter set in a template.
    fn size_questions(
        &self,
        subject: Subject,
        kind: Kind,
        template: &Attributes,
    ) -> impl Iterator<Item = Question> {
        let curve = Curve::ALL.iter().find(|curve| template.bytes(A::EC_PARAMS) == Some(curve.der()));
        let questions = [
            key_size(kind, template).and_then(|size| self.nearest_size_question(subject, size)),
            curve.copied().map(Question::Curve),
            public_exponent(template).map(|exponent| Question::Number(Measure::Exponent, exponent)),
            template.ulong(A::PARAMETER_SET).map(|set| Question::Number(Measure::ParameterSet, set)),
        ];
        questions.into_iter().flatten()
    }

    /// Returns the question about the listed size that is nearest to `size`. A file lists only some sizes,
    /// and the answer for each also covers the sizes around it.
    ///
    /// The sizes in the `standard` profile's table count as listed, too. Otherwise, a handwritten file that
    /// rejects a single size would reject all sizes.
    fn nearest_size_question(&self, subject: Subject, size: u64) -> Option<Question> {
        if self.standard.table(subject).is_empty() {
            return Some(Question::Size(size));
        }

        let entries = self.device.table(subject).iter().chain(self.standard.table(subject));
        let listed_sizes = entries.filter_map(|entry| match entry.question {
            Question::Size(listed) => Some(listed),
            _ => None,
        });
        listed_sizes.min_by_key(|listed| listed.abs_diff(size)).map(Question::Size)
    }
}

/// An object that is about to be created, with the subjects whose tables apply to it.
struct NewObject {
    kind: Kind,
    /// The [`Subject::Template`] whose table says which attributes the object's template can have.
    template_subject: Subject,
    /// The [`Subject::Default`] whose table has the default values of the object's attributes.
    default_subject: Subject,
}

fn is_error(answer: Option<&Answer>) -> bool {
    answer.and_then(Answer::code).is_some()
}

fn is_hmac(template: &Attributes) -> bool {
    matches!(template.ulong(A::KEY_TYPE).and_then(KeyType::from_ck), Some(KeyType::Hmac(_)))
}

fn has_setting(templates: &[(Kind, &mut Attributes)], setting: Setting) -> bool {
    let (_, template) = &templates[setting.template_index(templates.len())];
    template.bool(setting.attribute()) == Some(setting.value)
}

/// Returns the size that a template specifies: the bytes of a secret key, or the bits of a modulus or prime.
fn key_size(kind: Kind, template: &Attributes) -> Option<u64> {
    if kind.class == ObjectClass::SecretKey {
        let value_len = template.bytes(A::VALUE).map(|value| value.len() as u64);
        return value_len.or(template.ulong(A::VALUE_LEN));
    }

    if kind.key_type == Some(KeyType::Rsa) {
        return integer_bits(template, A::MODULUS).or(template.ulong(A::MODULUS_BITS));
    }
    integer_bits(template, A::PRIME)
}

/// Returns the size of a big integer in bits, rounded up to whole bytes.
fn integer_bits(template: &Attributes, attribute: A) -> Option<u64> {
    let integer = without_leading_zeros(template.bytes(attribute)?);
    Some(integer.len() as u64 * 8)
}

/// Returns a template's RSA public exponent, if it fits into 64 bits.
fn public_exponent(template: &Attributes) -> Option<u64> {
    let bytes = without_leading_zeros(template.bytes(A::PUBLIC_EXPONENT)?);
    if bytes.len() > size_of::<u64>() {
        return None;
    }

    Some(bytes.iter().fold(0, |number, byte| number << 8 | u64::from(*byte)))
}

/// Removes the attributes for which `predicate` is true. The predicate receives each attribute's type, and
/// the question that matches the attribute with its value.
fn remove_if(template: &mut Attributes, mut predicate: impl FnMut(A, Question) -> bool) {
    let mut removed = Vec::new();
    for (attribute, value) in template.iter() {
        if predicate(attribute, Question::for_attribute(attribute, value)) {
            removed.push(attribute);
        }
    }

    template.extract(|attribute| removed.contains(&attribute));
}
