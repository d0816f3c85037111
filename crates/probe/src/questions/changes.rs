//! Questions about `C_SetAttributeValue` and `C_CopyObject`.

use strongroom_model::{AttributeType as A, Attributes, ObjectClass, ReturnCode, Value};
use strongroom_twin::{Answer, Kind, Origin, Question, Storage, Subject, Word};

use super::templates::{kept, settable, with_second_sample};
use crate::ffi::Creation;
use crate::objects::Recipe;
use crate::prober::{Prober, SPARE_LABEL};

/// Asks about the first kind of a class that the device has. Each question needs a new object, and RSA keys
/// are slow.
pub(super) fn ask(prober: &mut Prober<'_>, class: ObjectClass) {
    let kinds = Kind::all().filter(|kind| kind.class == class);
    let mut ways = kinds.flat_map(|kind| [(Origin::Generate, kind), (Origin::Create, kind)]);
    let Some(recipe) = ways.find_map(|(origin, kind)| prober.recipe(origin, kind)) else { return };
    let name = Value::from(prober.label(SPARE_LABEL).into_bytes());
    let mut values = settable(prober, &recipe);
    // No application changes these, and devices answer by whether the value is new.
    values
        .retain(|(attribute, _)| ![A::LOCAL, A::ALWAYS_SENSITIVE, A::NEVER_EXTRACTABLE].contains(attribute));
    let beginning_with = |prober: &Prober<'_>, flag, value: bool| {
        let is_possible = values.contains(&(flag, value.into()))
            && prober.answers.accepts(
                Subject::Template(Storage::Any, recipe.origin, recipe.kind),
                Question::Flag(flag, value),
            );
        is_possible.then(|| recipe.with(flag, value))
    };
    for (subject, permission) in
        [(Subject::Set(recipe.kind), A::MODIFIABLE), (Subject::Copy(recipe.kind), A::COPYABLE)]
    {
        let exists = prober.ask(subject, Word::Plain, |prober| {
            let answer = change(prober, subject, &recipe, A::LABEL, &name)?;
            Some(if answer.code() == Some(ReturnCode::FUNCTION_NOT_SUPPORTED) { answer } else { Answer::Ok })
        });
        if !exists {
            continue;
        }
        for (attribute, value) in &values {
            let value = if [A::LABEL, A::ID].contains(attribute) { &name } else { value };
            prober.ask(subject, Question::for_attribute(*attribute, value), |prober| {
                let opposite = if let Value::Bool(value) = value {
                    beginning_with(prober, *attribute, !value)
                } else {
                    None
                };
                if *attribute == A::TOKEN && opposite.is_none() {
                    return None;
                }
                with_second_sample(prober, recipe.kind, *attribute, value, |prober, value| {
                    change(prober, subject, opposite.as_ref().unwrap_or(&recipe), *attribute, value)
                })
            });
        }
        prober.ask(subject, Word::Prohibited, |prober| {
            let locked = beginning_with(prober, permission, false)?;
            change(prober, subject, &locked, A::LABEL, &name).filter(|answer| *answer != Answer::Ignored)
        });
    }
}

fn change(
    prober: &mut Prober<'_>,
    subject: Subject,
    recipe: &Recipe,
    attribute: A,
    value: &Value,
) -> Option<Answer> {
    let object = prober.make(recipe)?.ok()?;
    let template = Attributes::new().with(attribute, value.clone());
    let changed = match subject {
        Subject::Set(_) => prober.call(|session| session.set(object, &template)).map(|()| object),
        _ => prober.create(&Creation::Copy(object), &[template]).map(|handles| handles[0]),
    };
    Some(kept(prober, changed, attribute, value))
}
