//! Checks a request against the API's model. The errors say what each wrong member must be.

use base64ct::{Base64, Encoding};
use serde_json::{Map, Value};
use zeroize::Zeroizing;

use crate::{MAX_FILTER_VALUES, MAX_FILTERS, Member, Shape, Text, shown};

/// The greatest number of problems in one response.
const MAX_PROBLEMS: usize = 10;

/// Checks the members of an input. Removes unknown members and those without a value, and converts texts that
/// stand for booleans, so that the rest can be decoded as the operation's input.
///
/// # Errors
///
/// A message that names each wrong member.
pub(crate) fn check(members: &[Member], document: &mut Value) -> Result<(), String> {
    let mut violations = Violations::default();
    structure(members, document, "", &mut violations);
    violations.end()
}

#[derive(Default)]
struct Violations(Vec<String>);

impl Violations {
    fn add(&mut self, path: &str, problem: &str) {
        if self.0.len() <= MAX_PROBLEMS {
            self.0.push(format!("{path} {problem}."));
        }
    }

    fn end(mut self) -> Result<(), String> {
        if self.0.is_empty() {
            return Ok(());
        }
        if self.0.len() > MAX_PROBLEMS {
            self.0[MAX_PROBLEMS] = "There are more errors.".to_owned();
        }
        Err(self.0.join(" "))
    }
}

fn value(shape: &Shape, value: &mut Value, path: &str, violations: &mut Violations) {
    match shape {
        Shape::Structure(members) => structure(members, value, path, violations),
        Shape::List(of, least, most) => list(of, *least, *most, value, path, violations),
        Shape::Filters(names) => filters(names, value, path, violations),
        Shape::Map(of) => map(of, value, path, violations),
        single => {
            if let Some(problem) = single_value(single, value) {
                violations.add(path, &problem);
            }
        }
    }
}

fn single_value(shape: &Shape, value: &mut Value) -> Option<String> {
    let text = value.as_str();
    match shape {
        Shape::Text(like) => match text {
            Some(text) => like.violation(text).map(|violation| quoting(like, text, violation)),
            None => Some("must be a string".to_owned()),
        },
        Shape::Choice(texts) => match text {
            Some(text) if texts.contains(&text) => None,
            Some(text) => Some(format!("must be one of {}, and is {}", texts.join(", "), shown(text))),
            None => Some(format!("must be a string, one of {}", texts.join(", "))),
        },
        Shape::TextOfBoolean => match text.map(str::to_ascii_lowercase).as_deref() {
            Some(word @ ("true" | "false")) => {
                *value = Value::Bool(word == "true");
                None
            }
            _ => Some("must be a string, true or false".to_owned()),
        },
        Shape::TextOfNumber(least, most) => {
            let digits =
                text.filter(|text| text.len() <= 3 && text.bytes().all(|byte| byte.is_ascii_digit()));
            match digits.and_then(|digits| digits.parse().ok()) {
                Some(number) if (*least..=*most).contains(&number) => None,
                _ => Some(format!("must be a string of digits, a number from {least} to {most}")),
            }
        }
        Shape::Number(least, most) => single_value(&Shape::Long(i64::from(*least), i64::from(*most)), value),
        Shape::Long(least, most) => match value.as_i64() {
            Some(number) if (*least..=*most).contains(&number) => None,
            _ => Some(format!("must be a whole number from {least} to {most}")),
        },
        Shape::Time => match value.as_f64() {
            Some(seconds) if seconds.is_finite() => None,
            _ => Some("must be a time, in seconds since 1970".to_owned()),
        },
        Shape::Bytes(least, most) => match text.map(|text| Base64::decode_vec(text).map(Zeroizing::new)) {
            Some(Ok(bytes)) if (*least..=*most).contains(&bytes.len()) => None,
            Some(Ok(bytes)) => Some(format!("must have {least} to {most} bytes, and has {}", bytes.len())),
            _ => Some("must be bytes in Base64".to_owned()),
        },
        Shape::Boolean if value.is_boolean() => None,
        Shape::Boolean => Some("must be true or false, without quotes".to_owned()),
        Shape::List(..) | Shape::Structure(_) | Shape::Filters(_) | Shape::Map(_) => None,
    }
}

/// Adds the text to the description of a violation, unless the text is secret.
fn quoting(like: &Text, text: &str, violation: String) -> String {
    if like.is_secret() { violation } else { format!("{violation}, and is {}", shown(text)) }
}

fn map(of: &Text, value_of: &mut Value, path: &str, violations: &mut Violations) {
    let Value::Object(found) = value_of else {
        violations.add(path, "must be a map from strings to strings");
        return;
    };
    for (name, value) in found {
        match value.as_str() {
            None => violations.add(&format!("{path}.{}", shown(name)), "must be a string"),
            Some(text) => {
                if let Some(violation) = of.violation(name).or_else(|| of.violation(text)) {
                    violations.add(&format!("{path}.{}", shown(name)), &violation);
                }
            }
        }
    }
}

fn structure(members: &[Member], value_of: &mut Value, path: &str, violations: &mut Violations) {
    let Value::Object(found) = value_of else {
        violations.add(path, "must be a structure");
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
            _ if member.required => violations.add(&path, "is missing"),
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
        violations.add(path, "must be a list");
        return;
    };
    if !(least..=most).contains(&items.len()) {
        violations.add(path, &format!("must have {least} to {most} entries, and has {}", items.len()));
        return;
    }
    for (index, item) in items.iter_mut().enumerate() {
        value(of, item, &format!("{path}[{index}]"), violations);
    }
}

fn filters(names: &[(&str, Shape)], value_of: &mut Value, path: &str, violations: &mut Violations) {
    let Value::Object(found) = value_of else {
        violations.add(path, "must be a map from filter names to lists of strings");
        return;
    };
    if found.len() > MAX_FILTERS {
        violations.add(path, &format!("must have at most {MAX_FILTERS} names, and has {}", found.len()));
        return;
    }
    found.retain(|_, values| !values.is_null());
    for (name, values) in found {
        match names.iter().find(|(known, _)| known == name) {
            // A filter without values could mean all or nothing.
            Some((_, of)) => list(of, 1, MAX_FILTER_VALUES, values, &format!("{path}.{name}"), violations),
            None => {
                let known: Vec<_> = names.iter().map(|(known, _)| *known).collect();
                violations.add(path, &format!("has no filter {}, only {}", shown(name), known.join(", ")));
            }
        }
    }
}
