//! Validates the input of an operation against the API's model, and collects a violation for each invalid
//! member.

use base64ct::{Base64, Encoding};
use serde_json::{Map, Value};
use zeroize::Zeroizing;

use super::violations::{Violation, Violations, exceeded_bound};
use crate::{MAX_FILTER_VALUES, MAX_FILTERS, Member, Shape, Text, quoted};

/// The maximum length of a [`Shape::TextOfNumber`] string.
const MAX_NUMBER_DIGITS: usize = 3;

/// Validates an input, and normalizes it so that it can be deserialized into the operation's input type.
///
/// Normalizing removes unknown and null members, and converts [`Shape::TextOfBoolean`] strings to booleans.
pub(crate) fn validate(members: &[Member], input: &mut Value) -> Result<(), Violations> {
    let mut violations = Violations::default();
    let root_path = "";
    validate_structure(members, input, root_path, &mut violations);
    violations.into_result()
}

/// Validates and normalizes one value. `path` locates the value in the input, such as `Tags[0].TagKey`.
fn validate_value(shape: &Shape, value: &mut Value, path: &str, violations: &mut Violations) {
    let scalar_violation = match *shape {
        Shape::Structure(members) => return validate_structure(members, value, path, violations),
        Shape::List(item, min, max) => return validate_list(item, min, max, value, path, violations),
        Shape::Filters(filters) => return validate_filters(filters, value, path, violations),
        Shape::Map(constraint) => return validate_map(constraint, value, path, violations),

        Shape::Text(constraint) => text_violation(constraint, value),
        Shape::Choice(choices) => choice_violation(choices, value),
        Shape::TextOfBoolean => convert_to_boolean(value).err(),
        Shape::TextOfNumber(min, max) => digits_violation(value, min, max),
        Shape::Number(min, max) => integer_violation(value, min.into(), max.into()),
        Shape::Long(min, max) => integer_violation(value, min, max),
        Shape::Bytes(min, max) => blob_violation(value, min, max),
        Shape::Time if value.as_f64().is_some_and(f64::is_finite) => None,
        Shape::Time => Some(Violation::new("must be a time, in seconds since 1970")),
        Shape::Boolean if value.is_boolean() => None,
        Shape::Boolean => Some(Violation::new("must be true or false, without quotes")),
    };

    if let Some(violation) = scalar_violation {
        violations.add(path, violation);
    }
}

fn validate_structure(members: &[Member], value: &mut Value, path: &str, violations: &mut Violations) {
    let Value::Object(object) = value else {
        violations.add(path, Violation::new("must be a structure"));
        return;
    };

    // Only the known members with a value are moved to the new map, which drops unknown and null members.
    let mut normalized = Map::new();
    for member in members {
        let path = if path.is_empty() { member.name.to_owned() } else { format!("{path}.{}", member.name) };
        match object.remove(member.name) {
            Some(mut content) if !content.is_null() => {
                validate_value(&member.shape, &mut content, &path, violations);
                normalized.insert(member.name.to_owned(), content);
            }
            _ if member.required => violations.add(&path, Violation::missing()),
            _ => {}
        }
    }
    *object = normalized;
}

fn validate_list(
    item_shape: &Shape,
    min: usize,
    max: usize,
    value: &mut Value,
    path: &str,
    violations: &mut Violations,
) {
    let Value::Array(items) = value else {
        violations.add(path, Violation::new("must be a list"));
        return;
    };
    if let Some(violation) = length_violation(items.len(), min, max, "entries") {
        violations.add(path, violation);
        return;
    }

    for (index, item) in items.iter_mut().enumerate() {
        validate_value(item_shape, item, &format!("{path}[{index}]"), violations);
    }
}

fn validate_map(constraint: &Text, value: &Value, path: &str, violations: &mut Violations) {
    let Value::Object(entries) = value else {
        violations.add(path, Violation::new("must be a map from strings to strings"));
        return;
    };

    for (key, value) in entries {
        let problem = match value.as_str() {
            Some(text) => constraint.violation(key).or_else(|| constraint.violation(text)),
            None => Some("must be a string".to_owned()),
        };
        if let Some(problem) = problem {
            violations.add(&format!("{path}.{}", quoted(key)), Violation::new(problem));
        }
    }
}

fn validate_filters(allowed: &[(&str, Shape)], value: &mut Value, path: &str, violations: &mut Violations) {
    let Value::Object(filters) = value else {
        violations.add(path, Violation::new("must be a map from filter names to lists of strings"));
        return;
    };
    if filters.len() > MAX_FILTERS {
        let problem = format!("must have at most {MAX_FILTERS} names, and has {}", filters.len());
        violations.add(path, Violation::new(problem));
        return;
    }

    filters.retain(|_, values| !values.is_null());
    for (name, values) in filters {
        let Some((_, shape)) = allowed.iter().find(|(known, _)| known == name) else {
            let names: Vec<_> = allowed.iter().map(|(known, _)| *known).collect();
            let problem = format!("has no filter {}, only {}", quoted(name), names.join(", "));
            violations.add(path, Violation::new(problem));
            continue;
        };

        // A filter needs at least one value, because an empty list could mean "everything" or "nothing".
        validate_list(shape, 1, MAX_FILTER_VALUES, values, &format!("{path}.{name}"), violations);
    }
}

fn text_violation(constraint: &Text, value: &Value) -> Option<Violation> {
    let Some(text) = value.as_str() else { return Some(Violation::new("must be a string")) };
    let problem = constraint.violation(text)?;
    let aws_wording = constraint.failed_constraint(text);

    // A secret must not be quoted in the message.
    if constraint.is_secret() {
        return Some(Violation::new(problem).with_constraint(aws_wording, None));
    }
    let violation = Violation::new(format!("{problem}, and is {}", quoted(text)));
    Some(violation.with_constraint(aws_wording, Some(text)))
}

fn choice_violation(choices: &[&str], value: &Value) -> Option<Violation> {
    let Some(text) = value.as_str() else {
        return Some(Violation::new(format!("must be a string, one of {}", choices.join(", "))));
    };
    if choices.contains(&text) {
        return None;
    }

    let choices = choices.join(", ");
    let violation = Violation::new(format!("must be one of {choices}, and is {}", quoted(text)));
    Some(violation.with_constraint(format!("satisfy enum value set: [{choices}]"), Some(text)))
}

/// Replaces the string `true` or `false`, in any letter case, with the boolean that it spells.
fn convert_to_boolean(value: &mut Value) -> Result<(), Violation> {
    *value = match value.as_str().map(str::to_ascii_lowercase).as_deref() {
        Some("true") => Value::Bool(true),
        Some("false") => Value::Bool(false),
        _ => return Err(Violation::new("must be a string, true or false")),
    };
    Ok(())
}

fn digits_violation(value: &Value, min: u32, max: u32) -> Option<Violation> {
    if let Some(text) = value.as_str()
        && text.len() <= MAX_NUMBER_DIGITS
        && text.bytes().all(|byte| byte.is_ascii_digit())
        && text.parse().is_ok_and(|number| (min..=max).contains(&number))
    {
        return None;
    }

    Some(Violation::new(format!("must be a string of digits, a number from {min} to {max}")))
}

fn integer_violation(value: &Value, min: i64, max: i64) -> Option<Violation> {
    let number = value.as_i64();
    if number.is_some_and(|number| (min..=max).contains(&number)) {
        return None;
    }

    let violation = Violation::new(format!("must be a whole number from {min} to {max}"));
    let Some(number) = number else { return Some(violation) };
    let bound = exceeded_bound("value", number, min, max)?;
    Some(violation.with_constraint(bound, Some(&number.to_string())))
}

fn blob_violation(value: &Value, min: usize, max: usize) -> Option<Violation> {
    const NOT_BASE64: &str = "must be bytes in Base64";

    let Some(text) = value.as_str() else { return Some(Violation::new(NOT_BASE64)) };
    match Base64::decode_vec(text).map(Zeroizing::new) {
        Ok(bytes) => length_violation(bytes.len(), min, max, "bytes"),
        Err(_) => Some(Violation::undecodable(NOT_BASE64)),
    }
}

fn length_violation(len: usize, min: usize, max: usize, unit: &str) -> Option<Violation> {
    let bound = exceeded_bound("length", len, min, max)?;
    let violation = Violation::new(format!("must have {min} to {max} {unit}, and has {len}"));
    Some(violation.with_constraint(bound, None))
}
