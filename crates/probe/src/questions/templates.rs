//! Questions about new objects: their sizes, their defaults, and each attribute of their templates.

use strongroom_model::{
    AttributeType as A, Blob, Hash, KeyType, MechanismType, ObjectClass, Shape, Usage, Value,
};
use strongroom_twin::{Answer, Kind, Operation, Origin, Question, Setting, Storage, Subject, Word, point};

use crate::ffi::Rv;
use crate::material::{Material, sizes};
use crate::objects::Recipe;
use crate::prober::{Prober, SPARE_LABEL};

#[rustfmt::skip]
const FLAGS: [A; 24] = [
    A::TOKEN, A::PRIVATE, A::MODIFIABLE, A::COPYABLE, A::DESTROYABLE, A::TRUSTED, A::LOCAL, A::SENSITIVE,
    A::EXTRACTABLE, A::ALWAYS_SENSITIVE, A::NEVER_EXTRACTABLE, A::WRAP_WITH_TRUSTED, A::ALWAYS_AUTHENTICATE,
    A::ENCRYPT, A::DECRYPT, A::SIGN, A::VERIFY, A::SIGN_RECOVER, A::VERIFY_RECOVER, A::WRAP, A::UNWRAP,
    A::DERIVE, A::ENCAPSULATE, A::DECAPSULATE,
];
/// The attributes that the device computes, or that determine a key's size.
#[rustfmt::skip]
const OF_KEYS: [A; 15] = [
    A::VALUE, A::VALUE_LEN, A::VALUE_BITS, A::MODULUS, A::MODULUS_BITS, A::PUBLIC_EXPONENT, A::EC_PARAMS,
    A::EC_POINT, A::PRIME, A::BASE, A::PARAMETER_SET, A::CHECK_VALUE, A::PUBLIC_KEY_INFO,
    A::KEY_GEN_MECHANISM, A::DERIVE_TEMPLATE,
];
const OF_OTHERS: [A; 7] = [
    A::VALUE,
    A::CHECK_VALUE,
    A::PUBLIC_KEY_INFO,
    A::URL,
    A::JAVA_MIDP_SECURITY_DOMAIN,
    A::NAME_HASH_ALGORITHM,
    A::PRIME_BITS,
];
/// The numbers that depend on the key, so that a twin can't repeat them.
const SIZES: [A; 5] = [A::VALUE_LEN, A::VALUE_BITS, A::MODULUS_BITS, A::PRIME_BITS, A::PARAMETER_SET];
const ECDH: Subject = Subject::Use(Operation::Derive, MechanismType::ECDH1_DERIVE);

pub(super) fn ask(prober: &mut Prober<'_>, origin: Origin, kind: Kind) {
    let subject = Subject::Template(Storage::Any, origin, kind);
    let Some(recipe) = prober.recipe(origin, kind) else {
        return ask_hmac_type(prober, subject, origin, kind);
    };
    ask_defaults(prober, Storage::Any, &recipe);
    for size in sizes(origin, kind).into_iter().filter(|_| recipe.position == 0) {
        prober.ask(Subject::Size(origin, kind), size, |prober| {
            let resized = prober.resized(&recipe, size)?;
            prober.try_recipe(&resized)
        });
    }
    if let Some(given) = recipe.template().bytes(A::EC_POINT) {
        for form in [Word::DerPoint, Word::RawPoint] {
            prober.ask(subject, form, |prober| {
                prober.try_recipe(&recipe.with(A::EC_POINT, point::convert(given, form)))
            });
        }
    }
    let is_common = matches!(
        kind.key_type,
        None | Some(KeyType::Aes | KeyType::GenericSecret | KeyType::Ec | KeyType::Rsa | KeyType::EcEdwards)
    );
    if prober.options.quick && !is_common {
        return;
    }
    let is_new = matches!(kind.key_type, Some(KeyType::MlDsa | KeyType::MlKem | KeyType::SlhDsa));
    let mut values = settable(prober, &recipe);
    values.extend(redundant(prober, &recipe));
    values.retain(|(attribute, _)| {
        attribute.shape() == Some(Shape::Bool) || !recipe.template().contains(*attribute)
    });
    for (attribute, value) in &values {
        // A device seldom refuses its own default, or accepts an attribute that it doesn't have.
        let is_telling = match prober
            .answers
            .get(Subject::Default(Storage::Any, origin, kind), Question::Attribute(*attribute))
        {
            Some(Answer::Bool(default)) => *value != Value::Bool(*default),
            default => default.and_then(Answer::code).is_none(),
        };
        // `ask_together` combines the usages that are accepted one by one.
        let is_usage = Usage::ATTRIBUTES.contains(attribute) && *value == Value::Bool(true);
        if is_telling || (!prober.options.quick && (is_usage || !is_new)) {
            ask_value(prober, subject, &recipe, *attribute, value);
        }
    }
    ask_required(prober, subject, &recipe);
    if matches!(origin, Origin::Generate | Origin::Create) {
        prober.ask(subject, Word::ReadOnly, |prober| prober.read_only(|prober| prober.try_recipe(&recipe)));
    }
    ask_secret(prober, Storage::Any, &recipe);
    if prober.options.quick {
        return;
    }
    if recipe.position + 1 == recipe.templates.len() {
        ask_together(prober, &recipe);
    }
    if is_common && matches!(origin, Origin::Generate | Origin::Create) {
        ask_stored(prober, &recipe, &values);
    }
}

/// Returns the optional attributes with the values to try. None of them can make an object stay on the
/// device.
pub(super) fn settable(prober: &mut Prober<'_>, recipe: &Recipe) -> Vec<(A, Value)> {
    // A device can store one kind, and have no attribute that shows it.
    let subject = Subject::Template(Storage::Any, recipe.origin, recipe.kind);
    let vanishes = |prober: &mut Prober<'_>| {
        // This may need keys, which must not be in the other session.
        prober.creation(recipe.origin, recipe.kind)?;
        Some(prober.end_with_session(|prober| prober.try_recipe(recipe) == Some(Answer::Ok)))
    };
    let may_be_indestructible = !prober.is_stored(recipe.template())
        && prober.during(subject, Question::Flag(A::DESTROYABLE, false), vanishes) == Some(true);
    let flags =
        FLAGS.into_iter().flat_map(|flag| [(flag, true), (flag, false)]).filter(|setting| match setting {
            (A::TOKEN, true) => prober.options.token_objects,
            (A::DESTROYABLE, false) => may_be_indestructible,
            _ => true,
        });
    let others = optional(recipe.kind)
        .into_iter()
        .map(|attribute| (attribute, prober.material.sample(attribute, recipe.kind)));
    flags.map(|(flag, value)| (flag, value.into())).chain(others).collect()
}

/// Answers whether a call has succeeded, and whether its object shows the value.
pub(super) fn kept(prober: &mut Prober<'_>, object: Rv<u64>, attribute: A, value: &Value) -> Answer {
    let Ok(object) = object else { return Answer::from_result(&object) };
    let is_kept = prober.call(|session| session.get(object, attribute)).is_ok_and(|shown| match value {
        Value::Bool(value) => shown.first().is_some_and(|byte| (*byte != 0) == *value),
        Value::Ulong(value) => shown == value.to_ne_bytes(),
        Value::Bytes(value) if !value.is_empty() => shown == value[..],
        _ => !shown.is_empty(),
    });
    if is_kept { Answer::Ok } else { Answer::Ignored }
}

fn optional(kind: Kind) -> Vec<A> {
    let own: &[A] = match kind.class {
        ObjectClass::Certificate => &[
            A::ISSUER,
            A::SERIAL_NUMBER,
            A::CERTIFICATE_CATEGORY,
            A::HASH_OF_SUBJECT_PUBLIC_KEY,
            A::HASH_OF_ISSUER_PUBLIC_KEY,
        ],
        ObjectClass::Data => &[A::APPLICATION, A::OBJECT_ID],
        ObjectClass::DomainParameters => &[],
        _ => &[A::ALLOWED_MECHANISMS, A::WRAP_TEMPLATE, A::UNWRAP_TEMPLATE],
    };
    [&[A::LABEL, A::ID, A::SUBJECT, A::START_DATE, A::END_DATE], own].concat()
}

/// Returns the attributes that only repeat a key's size. Applications often add them, and devices disagree
/// about that.
fn redundant(prober: &Prober<'_>, recipe: &Recipe) -> Vec<(A, Value)> {
    let first = &recipe.templates[0];
    let repeated = [A::MODULUS_BITS, A::PUBLIC_EXPONENT, A::EC_PARAMS, A::PARAMETER_SET].into_iter();
    let mut values: Vec<_> =
        repeated.filter_map(|attribute| Some((attribute, first.get(attribute)?.clone()))).collect();
    values
        .extend(first.bytes(A::MODULUS).map(|modulus| (A::MODULUS_BITS, (modulus.len() as u64 * 8).into())));
    if recipe.kind.class == ObjectClass::SecretKey {
        let usual = prober.material.sample(A::VALUE_LEN, recipe.kind);
        values.push((A::VALUE_LEN, first.bytes(A::VALUE).map_or(usual, |value| (value.len() as u64).into())));
    }
    values
}

fn ask_value(prober: &mut Prober<'_>, subject: Subject, recipe: &Recipe, attribute: A, value: &Value) {
    prober.ask(subject, Question::for_attribute(attribute, value), |prober| {
        with_second_sample(prober, recipe.kind, attribute, value, |prober, value| {
            let object = prober.make(&recipe.with(attribute, value.clone()))?;
            Some(kept(prober, object, attribute, value))
        })
    });
}

/// Answers a question about an attribute. A twin refuses all values of a refused attribute, so a refusal
/// counts only if another value is refused, too.
pub(super) fn with_second_sample(
    prober: &mut Prober<'_>,
    kind: Kind,
    attribute: A,
    value: &Value,
    answer: impl Fn(&mut Prober<'_>, &Value) -> Option<Answer>,
) -> Option<Answer> {
    let first = answer(prober, value)?;
    let sample = first.code().and_then(|_| Material::second_sample(attribute, kind));
    let second = sample.and_then(|sample| answer(prober, &sample));
    Some(second.filter(|second| second.code().is_none()).unwrap_or(first))
}

/// Asks whether a device that refuses generic secrets takes them with the key type of an HMAC.
fn ask_hmac_type(prober: &mut Prober<'_>, subject: Subject, origin: Origin, kind: Kind) {
    if kind.key_type != Some(KeyType::GenericSecret) || !prober.answers.refuses(subject, Word::Plain) {
        return;
    }
    prober.ask(subject, Word::HmacType, |prober| {
        let creation = prober.creation(origin, kind).filter(|_| origin != Origin::Generate)?;
        let hmac = Kind { key_type: Some(KeyType::Hmac(Hash::Sha256)), ..kind };
        // A refusal says no more than that of `plain`.
        prober.find_templates(&creation, origin, hmac).ok().map(|_| Answer::Ok)
    });
}

fn ask_defaults(prober: &mut Prober<'_>, storage: Storage, recipe: &Recipe) {
    let kind = recipe.kind;
    let attributes = [
        &FLAGS[..],
        &[A::UNIQUE_ID],
        &optional(kind),
        if kind.class.is_key() { &OF_KEYS } else { &OF_OTHERS },
    ]
    .concat();
    let mut objects = None;
    for attribute in
        attributes.into_iter().filter(|attribute| !(kind.has_secret() && attribute.is_key_material()))
    {
        prober.ask(
            Subject::Default(storage, recipe.origin, kind),
            Question::Attribute(attribute),
            |prober| {
                let object =
                    objects.get_or_insert_with(|| prober.make_kept(recipe)).as_ref()?[recipe.position];
                let answer = prober
                    .call(|session| session.get(object, attribute))
                    .map_or_else(Answer::Refused, |value| classify(attribute, &value));
                if attribute == A::TOKEN
                    && answer == Answer::Bool(true)
                    && !prober.is_stored(recipe.template())
                {
                    prober.note_unwanted_storage();
                }
                Some(answer)
            },
        );
    }
    // Some devices refuse a second import of the same key or certificate.
    prober.release(&objects.flatten().unwrap_or_default());
}

fn classify(attribute: A, value: &[u8]) -> Answer {
    match (attribute.shape(), value.try_into().map(u64::from_ne_bytes)) {
        _ if value.is_empty() => Answer::Empty,
        (Some(Shape::Bool), _) => Answer::Bool(value[0] != 0),
        (Some(Shape::Ulong), Ok(number)) if number == 0 || !SIZES.contains(&attribute) => {
            Answer::Number(number)
        }
        _ if attribute == A::EC_POINT && point::form(value) == Word::DerPoint => Answer::Der,
        _ if attribute == A::EC_POINT => Answer::Raw,
        _ => Answer::Present,
    }
}

/// Asks which attributes of the smallest template the device needs.
fn ask_required(prober: &mut Prober<'_>, subject: Subject, recipe: &Recipe) {
    for (attribute, _) in recipe.template().iter() {
        let smaller = match attribute {
            // A twin couldn't tell which kind such a template is for.
            A::CLASS | A::KEY_TYPE if matches!(recipe.origin, Origin::Create | Origin::Unwrap) => continue,
            A::TOKEN if !prober.options.token_objects => continue,
            // With other mechanisms, the answer would depend on the length of their result.
            A::VALUE_LEN if recipe.origin == Origin::Derive && !prober.answers.accepts(ECDH, Word::Plain) => {
                continue;
            }
            // After a crash, only a label or an ID tells that a stored object is the probe's.
            A::LABEL if prober.is_stored(recipe.template()) => {
                if !prober.answers.accepts(subject, Question::Attribute(A::ID)) {
                    continue;
                }
                let with_id = recipe.with(A::ID, Blob::new());
                // The device may take only shorter IDs.
                let works = |prober: &mut Prober<'_>| prober.try_recipe(&with_id);
                if prober.during(subject, Question::Without(attribute), works) != Some(Answer::Ok) {
                    continue;
                }
                with_id.without(A::LABEL)
            }
            _ => recipe.without(attribute),
        };
        prober.ask(subject, Question::Without(attribute), |prober| prober.try_recipe(&smaller));
    }
}

fn ask_secret(prober: &mut Prober<'_>, storage: Storage, recipe: &Recipe) {
    let secret = if recipe.kind.key_type == Some(KeyType::Rsa) { A::PRIVATE_EXPONENT } else { A::VALUE };
    let protections = [(false, true), (false, false), (true, true), (true, false)];
    let Recipe { origin, kind, .. } = *recipe;
    for (sensitive, extractable) in protections.into_iter().filter(|_| kind.has_secret()) {
        let question = Question::protection(sensitive, extractable);
        let protected = recipe.with(A::SENSITIVE, sensitive).with(A::EXTRACTABLE, extractable);
        let alone = [Question::Flag(A::SENSITIVE, sensitive), Question::Flag(A::EXTRACTABLE, extractable)];
        let together = Subject::Together(origin, kind);
        if alone
            .into_iter()
            .any(|flag| prober.answers.refuses(Subject::Template(Storage::Any, origin, kind), flag))
            || prober.answers.refuses(together, question)
        {
            continue;
        }
        prober.ask(Subject::Secret(storage, origin, kind), question, |prober| {
            let key = prober.make(&protected)?;
            prober.ask(together, question, |_| Some(Answer::from_result(&key)));
            let key = key.ok()?;
            Some(Answer::from_result(&prober.call(|session| session.get(key, secret))))
        });
    }
}

/// Asks for all permissions at once, and if the device refuses that, for each two.
fn ask_together(prober: &mut Prober<'_>, recipe: &Recipe) {
    let subject = Subject::Together(recipe.origin, recipe.kind);
    let all = prober.answers.permissions(recipe.origin, recipe.kind);
    let with = |settings: &[Setting]| {
        let mut changed = recipe.clone();
        for setting in settings {
            changed.templates[setting.position(recipe.templates.len())]
                .set(setting.attribute(), setting.value);
        }
        changed
    };
    if all.len() < 2 || prober.ask(subject, Word::All, |prober| prober.try_recipe(&with(&all))) {
        return;
    }
    for (at, &one) in all.iter().enumerate() {
        for &other in &all[at + 1..] {
            prober.ask(subject, Question::both(one, other), |prober| prober.try_recipe(&with(&[one, other])));
        }
    }
}

/// Asks about token objects. A device's storage often has fewer attributes than its memory, and unique names.
fn ask_stored(prober: &mut Prober<'_>, recipe: &Recipe, values: &[(A, Value)]) {
    let [general, subject] =
        [Storage::Any, Storage::Token].map(|storage| Subject::Template(storage, recipe.origin, recipe.kind));
    if !prober.options.token_objects || !prober.answers.accepts(general, Question::Flag(A::TOKEN, true)) {
        return;
    }
    let stored = recipe.with(A::TOKEN, true);
    for attribute in [A::LABEL, A::ID].into_iter().filter(|_| recipe.origin == Origin::Generate) {
        if prober.answers.refuses(general, Question::Attribute(attribute)) {
            continue;
        }
        prober.ask(subject, Question::Same(attribute), |prober| {
            let named = stored.with(attribute, prober.label(SPARE_LABEL).into_bytes());
            prober.make(&named)?.ok()?;
            prober.try_recipe(&named)
        });
    }
    if prober.is_stored(recipe.template()) {
        return;
    }
    ask_defaults(prober, Storage::Token, &stored);
    ask_secret(prober, Storage::Token, &stored);
    for (attribute, value) in values {
        let may_differ =
            [A::PRIVATE, A::SENSITIVE].contains(attribute) || attribute.shape() != Some(Shape::Bool);
        // A refused template can leave a token object without a label, so only those that worked in a session
        // are tried.
        if may_differ && prober.answers.accepts(general, Question::for_attribute(*attribute, value)) {
            ask_value(prober, subject, &stored, *attribute, value);
        }
    }
}
