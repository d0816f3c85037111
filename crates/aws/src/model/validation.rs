//! Checks a request against the API's model. The errors say what each wrong member must be.

use base64ct::{Base64, Encoding};
use serde_json::{Map, Value};
use zeroize::Zeroizing;

use crate::model::violations::{Violation, Violations, exceeded};
use crate::{MAX_FILTER_VALUES, MAX_FILTERS, Member, Shape, Text, shown};

/// Checks the members of an input. Removes unknown members and those without a value, and converts texts that
/// stand for booleans, so that the rest can be decoded as the operation's input.
///
/// # Errors
///
/// Each wrong member.
pub(crate) fn check(members: &[Member], document: &mut Value) -> Result<(), Violations> {
    let mut violations = Violations::default();
    structure(members, document, "", &mut violations);
    violations.end()
}

fn value(shape: &Shape, value: &mut Value, path: &str, violations: &mut Violations) {
    match shape {
        Shape::Structure(members) => structure(members, value, path, violations),
        Shape::List(of, least, most) => list(of, *least, *most, value, path, violations),
        Shape::Filters(names) => filters(names, value, path, violations),
        Shape::Map(of) => map(of, value, path, violations),
        single => {
            if let Some(problem) = single_value(single, value) {
                violations.add(path, problem);
            }
        }
    }
}

fn single_value(shape: &Shape, value: &mut Value) -> Option<Violation> {
    let text = value.as_str();
    match shape {
        Shape::Text(like) => match text {
            Some(text) => text_violation(like, text),
            None => Some(Violation::new("must be a string")),
        },
        Shape::Choice(texts) => match text {
            Some(text) if texts.contains(&text) => None,
            Some(text) => {
                let all = texts.join(", ");
                let violation = Violation::new(format!("must be one of {all}, and is {}", shown(text)));
                Some(violation.of(format!("satisfy enum value set: [{all}]"), Some(text)))
            }
            None => Some(Violation::new(format!("must be a string, one of {}", texts.join(", ")))),
        },
        Shape::TextOfBoolean => match text.map(str::to_ascii_lowercase).as_deref() {
            Some(word @ ("true" | "false")) => {
                *value = Value::Bool(word == "true");
                None
            }
            _ => Some(Violation::new("must be a string, true or false")),
        },
        Shape::TextOfNumber(least, most) => {
            let digits =
                text.filter(|text| text.len() <= 3 && text.bytes().all(|byte| byte.is_ascii_digit()));
            match digits.and_then(|digits| digits.parse().ok()) {
                Some(number) if (*least..=*most).contains(&number) => None,
                _ => Some(Violation::new(format!(
                    "must be a string of digits, a number from {least} to {most}"
                ))),
            }
        }
        Shape::Number(least, most) => single_value(&Shape::Long(i64::from(*least), i64::from(*most)), value),
        Shape::Long(least, most) => {
            let violation = || Violation::new(format!("must be a whole number from {least} to {most}"));
            let Some(number) = value.as_i64() else { return Some(violation()) };
            exceeded("value", number, *least, *most)
                .map(|bound| violation().of(bound, Some(&number.to_string())))
        }
        Shape::Time => match value.as_f64() {
            Some(seconds) if seconds.is_finite() => None,
            _ => Some(Violation::new("must be a time, in seconds since 1970")),
        },
        Shape::Bytes(least, most) => match text.map(|text| Base64::decode_vec(text).map(Zeroizing::new)) {
            Some(Ok(bytes)) => length_violation(bytes.len(), *least, *most, "bytes"),
            Some(Err(_)) => Some(Violation::undecodable("must be bytes in Base64")),
            None => Some(Violation::new("must be bytes in Base64")),
        },
        Shape::Boolean if value.is_boolean() => None,
        Shape::Boolean => Some(Violation::new("must be true or false, without quotes")),
        Shape::List(..) | Shape::Structure(_) | Shape::Filters(_) | Shape::Map(_) => None,
    }
}

fn text_violation(like: &Text, text: &str) -> Option<Violation> {
    let problem = like.violation(text)?;
    let constraint = like.failed_constraint(text);
    if like.is_secret() {
        return Some(Violation::new(problem).of(constraint, None));
    }
    Some(Violation::new(format!("{problem}, and is {}", shown(text))).of(constraint, Some(text)))
}

fn length_violation(len: usize, least: usize, most: usize, unit: &str) -> Option<Violation> {
    let bound = exceeded("length", len, least, most)?;
    Some(Violation::new(format!("must have {least} to {most} {unit}, and has {len}")).of(bound, None))
}

fn map(of: &Text, value_of: &mut Value, path: &str, violations: &mut Violations) {
    let Value::Object(found) = value_of else {
        violations.add(path, Violation::new("must be a map from strings to strings"));
        return;
    };
    for (name, value) in found {
        match value.as_str() {
            None => violations.add(&format!("{path}.{}", shown(name)), Violation::new("must be a string")),
            Some(text) => {
                if let Some(violation) = of.violation(name).or_else(|| of.violation(text)) {
                    violations.add(&format!("{path}.{}", shown(name)), Violation::new(violation));
                }
            }
        }
    }
}

fn structure(members: &[Member], value_of: &mut Value, path: &str, violations: &mut Violations) {
    let Value::Object(found) = value_of else {
        violations.add(path, Violation::new("must be a structure"));
        return;
    };
    let mut kept = Map::new();
    for member in members {
        let path = if path.is_empty() { member.name.to_owned() } else { format!("{path}.{}", member.name) };
        match found.remove(member.name) {
            Some(mut content) if !content.is_null() => {
                value(&member.shape, &mut content, &path, violations);
                kept.insert(member.name.to_owned(), content);
            }
            _ if member.required => violations.add(&path, Violation::missing()),
            _ => {}
        }
    }
    *found = kept;
}

fn list(
    of: &Shape,
    least: usize,
    most: usize,
    value_of: &mut Value,
    path: &str,
    violations: &mut Violations,
) {
    let Value::Array(items) = value_of else {
        violations.add(path, Violation::new("must be a list"));
        return;
    };
    if let Some(violation) = length_violation(items.len(), least, most, "entries") {
        violations.add(path, violation);
        return;
    }
    for (index, item) in items.iter_mut().enumerate() {
        value(of, item, &format!("{path}[{index}]"), violations);
    }
}

fn filters(names: &[(&str, Shape)], value_of: &mut Value, path: &str, violations: &mut Violations) {
    let Value::Object(found) = value_of else {
        violations.add(path, Violation::new("must be a map from filter names to lists of strings"));
        return;
    };
    if found.len() > MAX_FILTERS {
        violations.add(
            path,
            Violation::new(format!("must have at most {MAX_FILTERS} names, and has {}", found.len())),
        );
        return;
    }
    found.retain(|_, values| !values.is_null());
    for (name, values) in found {
        match names.iter().find(|(known, _)| known == name) {
            // A filter without values could mean all or nothing.
            Some((_, of)) => list(of, 1, MAX_FILTER_VALUES, values, &format!("{path}.{name}"), violations),
            None => {
                let known: Vec<_> = names.iter().map(|(known, _)| *known).collect();
                violations.add(
                    path,
                    Violation::new(format!("has no filter {}, only {}", shown(name), known.join(", "))),
                );
            }
        }
    }
}
