//! Asks which attributes a device lets `C_SetAttributeValue` and `C_CopyObject` change.
//!
//! Each question creates a new object from a [`Recipe`], tries one change, and reads the attribute back.

use strongroom_model::{AttributeType as A, Attributes, ObjectClass, ReturnCode, Value};
use strongroom_twin::{Answer, Keyword, Kind, Origin, Question, Storage, Subject};

use super::templates::{answer_for_value, settable_values, with_second_sample};
use crate::ffi::Creation;
use crate::objects::Recipe;
use crate::prober::{Prober, SPARE_LABEL};

/// The flags that describe a key's history. The probe doesn't try to change them, because no application
/// does, and because a device's answer would depend on whether the value differs from the current one.
const HISTORY_FLAGS: [A; 3] = [A::LOCAL, A::ALWAYS_SENSITIVE, A::NEVER_EXTRACTABLE];

/// The inputs of the questions about one class of objects.
struct ChangeQuestions {
    /// The recipe for the object that each question changes or copies.
    recipe: Recipe,
    /// The attributes and values to try.
    values: Vec<(A, Value)>,
    /// The new value for a label or an ID. It's one of the run's labels, so that the cleanup still finds the
    /// changed object.
    spare_label: Value,
}

/// Asks about the first kind of a class that the device supports. One kind stands for the whole class,
/// because each question needs a new object, and generating RSA keys is slow.
pub(super) fn ask(prober: &mut Prober<'_>, class: ObjectClass) {
    let Some(recipe) = find_recipe(prober, class) else { return };
    let kind = recipe.kind;

    let mut values = settable_values(prober, &recipe);
    values.retain(|(attribute, _)| !HISTORY_FLAGS.contains(attribute));
    let spare_label = prober.label(SPARE_LABEL).into_bytes().into();

    let questions = ChangeQuestions { recipe, values, spare_label };
    questions.ask(prober, Subject::Set(kind), A::MODIFIABLE);
    questions.ask(prober, Subject::Copy(kind), A::COPYABLE);
}

impl ChangeQuestions {
    /// Asks about changes or about copies. `permission` is the flag that allows the function on an object.
    fn ask(&self, prober: &mut Prober<'_>, subject: Subject, permission: A) {
        let is_supported = prober.ask(subject, Keyword::Plain, |prober| {
            // This only asks whether the function exists. Any error but `CKR_FUNCTION_NOT_SUPPORTED` shows
            // that it does.
            let answer = try_change(prober, subject, &self.recipe, A::LABEL, &self.spare_label)?;
            Some(if answer.code() == Some(ReturnCode::FUNCTION_NOT_SUPPORTED) { answer } else { Answer::Ok })
        });
        if !is_supported {
            return;
        }

        for (attribute, value) in &self.values {
            let value = if [A::LABEL, A::ID].contains(attribute) { &self.spare_label } else { value };
            prober.ask(subject, Question::for_attribute(*attribute, value), |prober| {
                self.try_value(prober, subject, *attribute, value)
            });
        }

        // Ask which code the device returns if the object forbids the function. `ignored` isn't a valid
        // answer to this question, so it's discarded.
        prober.ask(subject, Keyword::Prohibited, |prober| {
            let locked = self.recipe_with_flag(prober, permission, false)?;
            let answer = try_change(prober, subject, &locked, A::LABEL, &self.spare_label);
            answer.filter(|answer| *answer != Answer::Ignored)
        });
    }

    /// Tries to give an attribute a new value.
    fn try_value(
        &self,
        prober: &mut Prober<'_>,
        subject: Subject,
        attribute: A,
        value: &Value,
    ) -> Option<Answer> {
        // If possible, a flag starts with the opposite value, so that the call really changes it.
        let opposite = match value {
            Value::Bool(value) => self.recipe_with_flag(prober, attribute, !value),
            _ => None,
        };
        // Changing `CKA_TOKEN` is tried only if the probe can safely create an object with the opposite
        // value.
        if attribute == A::TOKEN && opposite.is_none() {
            return None;
        }

        let recipe = opposite.as_ref().unwrap_or(&self.recipe);
        with_second_sample(prober, recipe.kind, attribute, value, |prober, value| {
            try_change(prober, subject, recipe, attribute, value)
        })
    }

    /// Returns the recipe with a flag set to `value`, if that is safe to try and the device accepts it.
    fn recipe_with_flag(&self, prober: &Prober<'_>, flag: A, value: bool) -> Option<Recipe> {
        let is_safe = self.values.contains(&(flag, value.into()));
        let is_accepted =
            prober.answers.accepts(self.recipe.subject(Storage::Any), Question::Flag(flag, value));
        if !is_safe || !is_accepted {
            return None;
        }

        Some(self.recipe.with(flag, value))
    }
}

/// Returns the recipe for the first kind of a class that the device can generate or import.
fn find_recipe(prober: &mut Prober<'_>, class: ObjectClass) -> Option<Recipe> {
    Kind::all().filter(|kind| kind.class == class).find_map(|kind| {
        prober.recipe(Origin::Generate, kind).or_else(|| prober.recipe(Origin::Create, kind))
    })
}

/// Creates an object from `recipe`, and tries to set an attribute on the object or on a copy of it.
fn try_change(
    prober: &mut Prober<'_>,
    subject: Subject,
    recipe: &Recipe,
    attribute: A,
    value: &Value,
) -> Option<Answer> {
    let object = prober.create_object(recipe)?.ok()?;

    let template = Attributes::new().with(attribute, value.clone());
    let changed_object = match subject {
        Subject::Set(_) => prober.call(|session| session.set(object, &template)).map(|()| object),
        _ => prober.create(&Creation::Copy(object), &[template]).map(|handles| handles[0]),
    };

    Some(answer_for_value(prober, changed_object, attribute, value))
}
