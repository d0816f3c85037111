//! Asks a device about new objects: their sizes, their defaults, and each attribute of their templates.
//!
//! Every question starts from a [`Recipe`], which has the smallest templates that the device accepts, and
//! varies it. The answers let a twin, which is a cluster that imitates the device, treat templates alike.

use strongroom_model::{
    AttributeType as A, Blob, Hash, KeyType, MechanismType, ObjectClass, Shape, Usage, Value,
};
use strongroom_twin::{Answer, Keyword, Kind, Operation, Origin, Question, Setting, Storage, Subject, point};

use crate::ffi::CkResult;
use crate::material::{Material, sizes};
use crate::objects::Recipe;
use crate::prober::{Prober, SPARE_LABEL};

/// The boolean attributes that the probe reads and sets on every kind of object.
#[rustfmt::skip]
const FLAGS: [A; 24] = [
    A::TOKEN, A::PRIVATE, A::MODIFIABLE, A::COPYABLE, A::DESTROYABLE, A::TRUSTED, A::LOCAL, A::SENSITIVE,
    A::EXTRACTABLE, A::ALWAYS_SENSITIVE, A::NEVER_EXTRACTABLE, A::WRAP_WITH_TRUSTED, A::ALWAYS_AUTHENTICATE,
    A::ENCRYPT, A::DECRYPT, A::SIGN, A::VERIFY, A::SIGN_RECOVER, A::VERIFY_RECOVER, A::WRAP, A::UNWRAP,
    A::DERIVE, A::ENCAPSULATE, A::DECAPSULATE,
];

/// The other attributes that the probe reads from keys. The device computes them, or they define a key's
/// size.
#[rustfmt::skip]
const KEY_ATTRIBUTES: [A; 15] = [
    A::VALUE, A::VALUE_LEN, A::VALUE_BITS, A::MODULUS, A::MODULUS_BITS, A::PUBLIC_EXPONENT, A::EC_PARAMS,
    A::EC_POINT, A::PRIME, A::BASE, A::PARAMETER_SET, A::CHECK_VALUE, A::PUBLIC_KEY_INFO,
    A::KEY_GEN_MECHANISM, A::DERIVE_TEMPLATE,
];

/// The other attributes that the probe reads from objects that aren't keys.
const NON_KEY_ATTRIBUTES: [A; 7] = [
    A::VALUE,
    A::CHECK_VALUE,
    A::PUBLIC_KEY_INFO,
    A::URL,
    A::JAVA_MIDP_SECURITY_DOMAIN,
    A::NAME_HASH_ALGORITHM,
    A::PRIME_BITS,
];

/// The numeric attributes whose value depends on the individual key. They are recorded as `present` instead
/// of a number, so that a twin doesn't report one key's size for all keys.
const SIZE_ATTRIBUTES: [A; 5] =
    [A::VALUE_LEN, A::VALUE_BITS, A::MODULUS_BITS, A::PRIME_BITS, A::PARAMETER_SET];

/// Asks all questions about creating one kind of object.
pub(super) fn ask(prober: &mut Prober<'_>, origin: Origin, kind: Kind) {
    let Some(recipe) = prober.recipe(origin, kind) else {
        ask_hmac_type(prober, origin, kind);
        return;
    };
    let is_generated_or_imported = matches!(origin, Origin::Generate | Origin::Create);

    ask_defaults(prober, Storage::Any, &recipe);
    ask_sizes(prober, &recipe);
    ask_point_forms(prober, &recipe);
    if prober.options.quick && !is_common(kind) {
        return;
    }

    let values = values_to_try(prober, &recipe);
    for (attribute, value) in &values {
        if is_worth_asking(prober, &recipe, *attribute, value) {
            ask_value(prober, Storage::Any, &recipe, *attribute, value);
        }
    }

    ask_required(prober, &recipe);
    if is_generated_or_imported {
        prober.ask(recipe.subject(Storage::Any), Keyword::ReadOnly, |prober| {
            prober.in_read_only_session(|prober| prober.try_recipe(&recipe))
        });
    }
    ask_secret(prober, Storage::Any, &recipe);
    if prober.options.quick {
        return;
    }

    // Combinations can span both templates of a key pair, so they are asked once, with the last template.
    if recipe.position + 1 == recipe.templates.len() {
        ask_combinations(prober, &recipe);
    }
    if is_common(kind) && is_generated_or_imported {
        ask_token_objects(prober, &recipe, &values);
    }
}

/// Returns the optional attributes of a recipe's kind, with the values to try. Values that could leave an
/// object on the device against the user's wishes are omitted. Finding those may create a test object.
pub(super) fn settable_values(prober: &mut Prober<'_>, recipe: &Recipe) -> Vec<(A, Value)> {
    let may_be_indestructible = verify_session_object(prober, recipe);

    let mut values = Vec::new();
    for flag in FLAGS {
        if flag != A::TOKEN || prober.options.token_objects {
            values.push((flag, true.into()));
        }
        if flag != A::DESTROYABLE || may_be_indestructible {
            values.push((flag, false.into()));
        }
    }

    for attribute in optional_attributes(recipe.kind) {
        values.push((attribute, prober.material.sample(attribute, recipe.kind)));
    }
    values
}

/// Returns the answer for a call that was meant to set `attribute` to `value`. `object` is the call's result.
/// If the call succeeded, the attribute is read back, to detect a device that silently ignores it.
pub(super) fn answer_for_value(
    prober: &mut Prober<'_>,
    object: CkResult<u64>,
    attribute: A,
    value: &Value,
) -> Answer {
    let object = match object {
        Ok(object) => object,
        Err(code) => return Answer::Rejected(code),
    };

    match prober.call(|session| session.get(object, attribute)) {
        Ok(actual) if matches_value(&actual, value) => Answer::Ok,
        _ => Answer::Ignored,
    }
}

/// Calls `try_value` with `value`, and again with a second sample if the device rejects the first.
///
/// A twin rejects an attribute regardless of its value, so a rejection counts only if both values fail.
pub(super) fn with_second_sample(
    prober: &mut Prober<'_>,
    kind: Kind,
    attribute: A,
    value: &Value,
    try_value: impl Fn(&mut Prober<'_>, &Value) -> Option<Answer>,
) -> Option<Answer> {
    let first_answer = try_value(prober, value)?;

    if first_answer.code().is_some()
        && let Some(sample) = Material::second_sample(attribute, kind)
        && let Some(second_answer) = try_value(prober, &sample)
        && second_answer.code().is_none()
    {
        return Some(second_answer);
    }
    Some(first_answer)
}

/// Returns whether applications commonly use a kind. The probe asks fewer questions about the other kinds.
fn is_common(kind: Kind) -> bool {
    use KeyType::{Aes, Ec, EcEdwards, GenericSecret, Rsa};
    matches!(kind.key_type, None | Some(Aes | GenericSecret | Ec | Rsa | EcEdwards))
}

/// Tests whether a recipe's objects really disappear with their session. Only then is it safe to create one
/// that can't be destroyed. The test is needed because a device can store an object without any attribute
/// revealing that.
fn verify_session_object(prober: &mut Prober<'_>, recipe: &Recipe) -> bool {
    if prober.is_stored(recipe.template()) {
        return false;
    }

    let question = Question::Flag(A::DESTROYABLE, false);
    let vanishes = prober.run_question(recipe.subject(Storage::Any), question, |prober| {
        // Preparing the call may create an unwrapping key or a base key. That must happen now, because the
        // key would otherwise disappear with the temporary session.
        prober.creation(recipe.origin, recipe.kind)?;
        Some(prober.vanishes_with_session(|prober| prober.try_recipe(recipe) == Some(Answer::Ok)))
    });
    vanishes == Some(true)
}

/// Returns whether the bytes that were read from an attribute correspond to the value that was set.
fn matches_value(actual: &[u8], expected: &Value) -> bool {
    match expected {
        Value::Bool(expected) => actual.first().is_some_and(|byte| (*byte != 0) == *expected),
        Value::Ulong(expected) => actual == expected.to_ne_bytes(),
        Value::Bytes(expected) if !expected.is_empty() => actual == expected.as_slice(),
        // Lists and templates can't be compared, nor can an empty value, which stands for a label that the
        // probe fills in. For these, any nonempty value matches.
        _ => !actual.is_empty(),
    }
}

/// Returns the optional attributes of a kind that aren't flags.
fn optional_attributes(kind: Kind) -> Vec<A> {
    let for_class: &[A] = match kind.class {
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

    [&[A::LABEL, A::ID, A::SUBJECT, A::START_DATE, A::END_DATE], for_class].concat()
}

/// Returns the values to add to a recipe one at a time: both values of each flag, and the other attributes
/// that the recipe doesn't already have.
fn values_to_try(prober: &mut Prober<'_>, recipe: &Recipe) -> Vec<(A, Value)> {
    let mut values = settable_values(prober, recipe);
    values.extend(redundant_values(prober, recipe));

    values.retain(|(attribute, _)| {
        attribute.shape() == Some(Shape::Bool) || !recipe.template().contains(*attribute)
    });
    values
}

/// Returns the attributes that only repeat a key's size. Applications often add them, and devices differ in
/// whether they accept that.
fn redundant_values(prober: &Prober<'_>, recipe: &Recipe) -> Vec<(A, Value)> {
    let first_template = &recipe.templates[0];
    let mut values = Vec::new();

    for attribute in [A::MODULUS_BITS, A::PUBLIC_EXPONENT, A::EC_PARAMS, A::PARAMETER_SET] {
        if let Some(value) = first_template.get(attribute) {
            values.push((attribute, value.clone()));
        }
    }
    if let Some(modulus) = first_template.bytes(A::MODULUS) {
        values.push((A::MODULUS_BITS, Value::Ulong(modulus.len() as u64 * 8)));
    }

    if recipe.kind.class == ObjectClass::SecretKey {
        let length = match first_template.bytes(A::VALUE) {
            Some(value) => Value::Ulong(value.len() as u64),
            None => prober.material.sample(A::VALUE_LEN, recipe.kind),
        };
        values.push((A::VALUE_LEN, length));
    }
    values
}

/// Returns whether the answer for a value is worth the new object that the question needs.
fn is_worth_asking(prober: &Prober<'_>, recipe: &Recipe, attribute: A, value: &Value) -> bool {
    // The answer is predictable if the value is the device's default, which it will probably accept, or if
    // the attribute can't be read, which the device will probably reject.
    let defaults = Subject::Default(Storage::Any, recipe.origin, recipe.kind);
    let is_predictable = match prober.answers.get(defaults, Question::Attribute(attribute)) {
        Some(Answer::Bool(default)) => *value == Value::Bool(*default),
        default => default.and_then(Answer::code).is_some(),
    };
    if !is_predictable {
        return true;
    }
    if prober.options.quick {
        return false;
    }

    // A full probe also asks the predictable questions, except about post-quantum keys. Even for those, it
    // asks whether each usage can be enabled, because `ask_combinations` builds on these answers.
    let is_post_quantum =
        matches!(recipe.kind.key_type, Some(KeyType::MlDsa | KeyType::MlKem | KeyType::SlhDsa));
    let enables_usage = Usage::ATTRIBUTES.contains(&attribute) && *value == Value::Bool(true);
    enables_usage || !is_post_quantum
}

/// Asks whether a template can have an attribute with this value.
fn ask_value(prober: &mut Prober<'_>, storage: Storage, recipe: &Recipe, attribute: A, value: &Value) {
    prober.ask(recipe.subject(storage), Question::for_attribute(attribute, value), |prober| {
        with_second_sample(prober, recipe.kind, attribute, value, |prober, value| {
            let object = prober.create_object(&recipe.with(attribute, value.clone()))?;
            Some(answer_for_value(prober, object, attribute, value))
        })
    });
}

/// Asks whether a device that rejects generic secrets accepts them with the key type of an HMAC.
fn ask_hmac_type(prober: &mut Prober<'_>, origin: Origin, kind: Kind) {
    let subject = Subject::Template(Storage::Any, origin, kind);
    if kind.key_type != Some(KeyType::GenericSecret) || !prober.answers.rejects(subject, Keyword::Plain) {
        return;
    }

    prober.ask(subject, Keyword::HmacType, |prober| {
        // A generated key can't be tried with another type, because its mechanism determines the type.
        if origin == Origin::Generate {
            return None;
        }

        let creation = prober.creation(origin, kind)?;
        let hmac_kind = Kind { key_type: Some(KeyType::Hmac(Hash::Sha256)), ..kind };

        // Only a success is recorded. A rejection would add nothing, because the device has already rejected
        // this kind with its usual key type.
        prober.find_templates(&creation, origin, hmac_kind).ok()?;
        Some(Answer::Ok)
    });
}

/// Asks which sizes or curves the device supports.
fn ask_sizes(prober: &mut Prober<'_>, recipe: &Recipe) {
    // Only a call's first template determines the size, so a generated private key has no sizes of its own.
    if recipe.position != 0 {
        return;
    }

    for size in sizes(recipe.origin, recipe.kind) {
        prober.ask(Subject::Size(recipe.origin, recipe.kind), size, |prober| {
            let resized = prober.resized(recipe, size)?;
            prober.try_recipe(&resized)
        });
    }
}

/// Asks in which forms the device accepts the `CKA_EC_POINT` of an imported key.
fn ask_point_forms(prober: &mut Prober<'_>, recipe: &Recipe) {
    let Some(ec_point) = recipe.template().bytes(A::EC_POINT) else { return };

    for form in [Keyword::DerPoint, Keyword::RawPoint] {
        prober.ask(recipe.subject(Storage::Any), form, |prober| {
            prober.try_recipe(&recipe.with(A::EC_POINT, point::convert(ec_point, form)))
        });
    }
}

/// Reads all attributes of an object that is created from the smallest template.
fn ask_defaults(prober: &mut Prober<'_>, storage: Storage, recipe: &Recipe) {
    let subject = Subject::Default(storage, recipe.origin, recipe.kind);

    // All attributes are read from the same object or key pair. It is created on demand, because a resumed
    // probe may already have saved every result.
    let mut handles = None;
    for attribute in attributes_to_read(recipe.kind) {
        prober.ask(subject, Question::Attribute(attribute), |prober| {
            let handles = handles.get_or_insert_with(|| prober.create_and_keep(recipe)).as_ref()?;
            Some(read_default(prober, recipe, handles[recipe.position], attribute))
        });
    }

    // The object is deleted now, because some devices reject a second import of the same key or certificate.
    prober.release(&handles.flatten().unwrap_or_default());
}

/// Returns the attributes whose defaults the probe reads. Key material is left to [`ask_secret`].
fn attributes_to_read(kind: Kind) -> Vec<A> {
    let computed: &[A] = if kind.class.is_key() { &KEY_ATTRIBUTES } else { &NON_KEY_ATTRIBUTES };
    let mut attributes = [&FLAGS[..], &[A::UNIQUE_ID], &optional_attributes(kind), computed].concat();

    if kind.has_secret() {
        attributes.retain(|attribute| !attribute.is_key_material());
    }
    attributes
}

/// Reads one attribute of an object that was created from `recipe`.
fn read_default(prober: &mut Prober<'_>, recipe: &Recipe, object: u64, attribute: A) -> Answer {
    let answer = match prober.call(|session| session.get(object, attribute)) {
        Ok(value) => describe_value(attribute, &value),
        Err(code) => Answer::Rejected(code),
    };

    let is_token_object = attribute == A::TOKEN && answer == Answer::Bool(true);
    if is_token_object && !prober.is_stored(recipe.template()) {
        prober.handle_unwanted_storage();
    }
    answer
}

/// Returns the answer that describes an attribute's value, without anything specific to the individual
/// object.
fn describe_value(attribute: A, value: &[u8]) -> Answer {
    if value.is_empty() {
        return Answer::Empty;
    }
    if attribute == A::EC_POINT {
        return if point::form(value) == Keyword::DerPoint { Answer::Der } else { Answer::Raw };
    }

    match attribute.shape() {
        Some(Shape::Bool) => Answer::Bool(value[0] != 0),
        Some(Shape::Ulong) => match value.try_into().map(u64::from_ne_bytes) {
            // A size differs from key to key, so it's only recorded as `present`. The exception is 0, which
            // can't be a key's real size.
            Ok(number) if number == 0 || !SIZE_ATTRIBUTES.contains(&attribute) => Answer::Number(number),
            _ => Answer::Present,
        },
        _ => Answer::Present,
    }
}

/// Asks which attributes of the smallest template the device really needs.
fn ask_required(prober: &mut Prober<'_>, recipe: &Recipe) {
    for (attribute, _) in recipe.template().iter() {
        if let Some(smaller) = recipe_without(prober, recipe, attribute) {
            prober.ask(recipe.subject(Storage::Any), Question::Without(attribute), |prober| {
                prober.try_recipe(&smaller)
            });
        }
    }
}

/// Returns a recipe that omits an attribute, or `None` if trying it would be unsafe or useless.
fn recipe_without(prober: &mut Prober<'_>, recipe: &Recipe, attribute: A) -> Option<Recipe> {
    const ECDH: Subject = Subject::Use(Operation::Derive, MechanismType::ECDH1_DERIVE);

    match attribute {
        // Without these attributes, a twin couldn't determine which kind the template is for.
        A::CLASS | A::KEY_TYPE if matches!(recipe.origin, Origin::Create | Origin::Unwrap) => None,
        // Without this attribute, the device might create a token object, which the user hasn't allowed.
        A::TOKEN if !prober.options.token_objects => None,
        // With a derivation other than ECDH, the answer would depend on the length of the mechanism's output.
        A::VALUE_LEN if recipe.origin == Origin::Derive && !prober.answers.accepts(ECDH, Keyword::Plain) => {
            None
        }
        // After a crash, only a label or an ID identifies a stored object as the probe's. The label can
        // therefore be omitted only if an ID replaces it.
        A::LABEL if prober.is_stored(recipe.template()) => {
            Some(recipe_with_id(prober, recipe)?.without(A::LABEL))
        }
        _ => Some(recipe.without(attribute)),
    }
}

/// Returns a recipe whose `CKA_ID` is one of the run's labels, if the device accepts such an ID.
fn recipe_with_id(prober: &mut Prober<'_>, recipe: &Recipe) -> Option<Recipe> {
    let subject = recipe.subject(Storage::Any);
    if !prober.answers.accepts(subject, Question::Attribute(A::ID)) {
        return None;
    }

    // The device may have accepted only a short ID, so check that one as long as the probe's labels works,
    // too. The empty value is replaced with such a label when the object is created.
    let with_id = recipe.with(A::ID, Blob::new());
    let answer =
        prober.run_question(subject, Question::Without(A::LABEL), |prober| prober.try_recipe(&with_id));
    if answer != Some(Answer::Ok) {
        return None;
    }
    Some(with_id)
}

/// Asks whether key material can be read, for each combination of `CKA_SENSITIVE` and `CKA_EXTRACTABLE`.
fn ask_secret(prober: &mut Prober<'_>, storage: Storage, recipe: &Recipe) {
    let Recipe { origin, kind, .. } = *recipe;
    if !kind.has_secret() {
        return;
    }

    let secret = if kind.key_type == Some(KeyType::Rsa) { A::PRIVATE_EXPONENT } else { A::VALUE };
    let template = recipe.subject(Storage::Any);
    let together = Subject::Together(origin, kind);

    for (sensitive, extractable) in [(false, true), (false, false), (true, true), (true, false)] {
        let question = Question::protection(sensitive, extractable);
        let is_rejected = prober.answers.rejects(template, Question::Flag(A::SENSITIVE, sensitive))
            || prober.answers.rejects(template, Question::Flag(A::EXTRACTABLE, extractable))
            || prober.answers.rejects(together, question);
        if is_rejected {
            continue;
        }

        let protected = recipe.with(A::SENSITIVE, sensitive).with(A::EXTRACTABLE, extractable);
        prober.ask(Subject::Secret(storage, origin, kind), question, |prober| {
            // Creating the key also answers whether the two flags can be combined.
            let created = prober.create_object(&protected)?;
            prober.ask(together, question, |_| Some(Answer::from_result(&created)));

            let key = created.ok()?;
            Some(Answer::from_result(&prober.call(|session| session.get(key, secret))))
        });
    }
}

/// Asks whether the device accepts all permissive settings, such as `SIGN=true`, at once. If it doesn't,
/// every pair of them is asked.
fn ask_combinations(prober: &mut Prober<'_>, recipe: &Recipe) {
    let subject = Subject::Together(recipe.origin, recipe.kind);
    let settings = prober.answers.permissive_settings(recipe.origin, recipe.kind);
    if settings.len() < 2 {
        return;
    }

    if prober.ask(subject, Keyword::All, |prober| prober.try_recipe(&with_settings(recipe, &settings))) {
        return;
    }

    for (index, &first) in settings.iter().enumerate() {
        for &second in &settings[index + 1..] {
            prober.ask(subject, Question::both(first, second), |prober| {
                prober.try_recipe(&with_settings(recipe, &[first, second]))
            });
        }
    }
}

/// Returns a copy of a recipe in which each setting is applied to its own template.
fn with_settings(recipe: &Recipe, settings: &[Setting]) -> Recipe {
    let mut changed = recipe.clone();
    for setting in settings {
        let index = setting.template_index(recipe.templates.len());
        changed.templates[index].set(setting.attribute(), setting.value);
    }
    changed
}

/// Asks how token objects differ from session objects. Devices often store fewer attributes than they keep in
/// memory, and require unique labels or IDs.
fn ask_token_objects(prober: &mut Prober<'_>, recipe: &Recipe, values: &[(A, Value)]) {
    let general = recipe.subject(Storage::Any);
    if !prober.options.token_objects || !prober.answers.accepts(general, Question::Flag(A::TOKEN, true)) {
        return;
    }

    let stored = recipe.with(A::TOKEN, true);
    if recipe.origin == Origin::Generate {
        ask_duplicate_names(prober, &stored);
    }

    // If the basic recipe already creates stored objects, the questions below would only repeat its answers.
    if prober.is_stored(recipe.template()) {
        return;
    }

    ask_defaults(prober, Storage::Token, &stored);
    ask_secret(prober, Storage::Token, &stored);
    for (attribute, value) in values {
        let may_differ =
            [A::PRIVATE, A::SENSITIVE].contains(attribute) || attribute.shape() != Some(Shape::Bool);

        // A rejected template can leave an unlabeled token object behind, so only the values that worked for
        // session objects are tried.
        if may_differ && prober.answers.accepts(general, Question::for_attribute(*attribute, value)) {
            ask_value(prober, Storage::Token, &stored, *attribute, value);
        }
    }
}

/// Asks whether two token objects can have the same label, or the same ID.
fn ask_duplicate_names(prober: &mut Prober<'_>, recipe: &Recipe) {
    for attribute in [A::LABEL, A::ID] {
        if prober.answers.rejects(recipe.subject(Storage::Any), Question::Attribute(attribute)) {
            continue;
        }

        prober.ask(recipe.subject(Storage::Token), Question::Same(attribute), |prober| {
            let named = recipe.with(attribute, prober.label(SPARE_LABEL).into_bytes());
            prober.create_object(&named)?.ok()?;
            prober.try_recipe(&named)
        });
    }
}
