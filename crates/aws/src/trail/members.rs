//! The members of requests and responses, as records have them.

use std::time::Duration;

use serde_json::{Map, Value, json};
use strongroom_model::DateTime;

use crate::{Member, Shape};

/// What isn't in records although it's no secret.
const LEFT_OUT: &[&str] = &["GrantToken", "GrantTokens", "TrustAnchorCertificate"];
/// The dates in responses.
const DATES: &[&str] = &["CreationDate", "DeletionDate", "ValidTo"];
/// The end of the year 9999.
const LAST_SECOND: u64 = 253_402_300_799;
const MONTHS: &[&str] = &["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"];

/// Returns the members of a request that a record has: neither bytes nor secrets.
pub fn parameters(members: &[Member], input: &Value) -> Value {
    let mut parameters = Map::new();
    for member in members.iter().filter(|member| !LEFT_OUT.contains(&member.name)) {
        if let Some(value) = input.get(member.name).and_then(|value| public(&member.shape, value)) {
            let name = if member.name == "CloudHsmClusterId" { "ClusterId" } else { member.name };
            parameters.insert(small_initial(name), value);
        }
    }
    Value::Object(parameters)
}

fn public(shape: &Shape, value: &Value) -> Option<Value> {
    match shape {
        Shape::Bytes(..) => None,
        Shape::Text(text) if text.is_secret() => None,
        Shape::Time => Some(date(value)),
        Shape::Structure(members) => Some(parameters(members, value)).filter(|value| *value != json!({})),
        Shape::List(of, ..) => Some(value.as_array()?.iter().filter_map(|item| public(of, item)).collect()),
        _ => Some(value.clone()),
    }
}

/// Returns a response in the form of records.
pub(super) fn recorded(response: &Value) -> Value {
    match response {
        Value::Object(members) => {
            let members = members.iter().filter(|(name, _)| !LEFT_OUT.contains(&name.as_str()));
            let member = |(name, value): (&String, &Value)| {
                let value = if DATES.contains(&name.as_str()) { date(value) } else { recorded(value) };
                (small_initial(name), value)
            };
            members.map(member).collect()
        }
        Value::Array(items) => items.iter().map(recorded).collect(),
        other => other.clone(),
    }
}

/// Returns a date in the form of records, such as `Nov 18, 2020, 1:29:18 AM`.
fn date(seconds: &Value) -> Value {
    let Some(seconds) = seconds.as_f64() else { return seconds.clone() };
    let DateTime { year, month, day, hour, minute, second } = DateTime::from_unix(
        Duration::try_from_secs_f64(seconds).unwrap_or_default().as_secs().min(LAST_SECOND),
    );
    let month = MONTHS.get(usize::from(month) - 1).copied().unwrap_or_default();
    let (half, hour) = (if hour < 12 { "AM" } else { "PM" }, (hour + 11) % 12 + 1);
    format!("{month} {day}, {year}, {hour}:{minute:02}:{second:02} {half}").into()
}

pub(crate) fn small_initial(name: &str) -> String {
    let mut name = name.to_owned();
    if let Some(initial) = name.get_mut(..1) {
        initial.make_ascii_lowercase();
    }
    name
}
