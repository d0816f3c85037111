//! Converts the members of requests and responses to the form in which CloudTrail records them: names in
//! lower camel case, and times as readable dates.

use std::time::Duration;

use serde_json::{Map, Value};
use strongroom_model::DateTime;

use crate::model::shape::lower_camel_case;
use crate::{Member, Shape};

/// These members aren't secret, but are left out of the records, as in AWS's examples of records.
const OMITTED_MEMBERS: &[&str] = &["GrantToken", "GrantTokens", "TrustAnchorCertificate"];
/// The response members that hold a timestamp. They are listed by name, because responses have no [`Shape`].
const DATE_MEMBERS: &[&str] = &["CreationDate", "DeletionDate", "ValidTo"];
/// The last second of the year 9999, in seconds since 1970.
const MAX_TIME_SECONDS: u64 = 253_402_300_799;
const MONTHS: &[&str] = &["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"];

/// Converts an operation's input to the `requestParameters` of a record. Blobs and secrets are left out.
pub fn request_parameters(members: &[Member], input: &Value) -> Value {
    Value::Object(recorded_members(members, input))
}

fn recorded_members(members: &[Member], input: &Value) -> Map<String, Value> {
    let mut parameters = Map::new();
    for member in members.iter().filter(|member| !OMITTED_MEMBERS.contains(&member.name)) {
        if let Some(value) = input.get(member.name).and_then(|value| recorded_value(&member.shape, value)) {
            // AWS's records of KMS calls such as `CreateCustomKeyStore` have a shorter name for this member.
            let name = if member.name == "CloudHsmClusterId" { "ClusterId" } else { member.name };
            parameters.insert(lower_camel_case(name), value);
        }
    }
    parameters
}

/// Converts one value of an input for a record. Returns `None` if the record must omit the value.
fn recorded_value(shape: &Shape, value: &Value) -> Option<Value> {
    match shape {
        Shape::Bytes(..) => None,
        Shape::Text(text) if text.is_secret() => None,
        Shape::Time => Some(format_date(value)),
        Shape::Structure(members) => {
            // A structure with no recorded members is omitted as a whole.
            let recorded = recorded_members(members, value);
            if recorded.is_empty() { None } else { Some(Value::Object(recorded)) }
        }
        Shape::List(item_shape, ..) => {
            Some(value.as_array()?.iter().filter_map(|item| recorded_value(item_shape, item)).collect())
        }
        _ => Some(value.clone()),
    }
}

/// Converts an operation's output to the `responseElements` of a record.
pub(super) fn response_elements(response: &Value) -> Value {
    match response {
        Value::Object(members) => members
            .iter()
            .filter(|(name, _)| !OMITTED_MEMBERS.contains(&name.as_str()))
            .map(|(name, value)| (lower_camel_case(name), response_member(name, value)))
            .collect(),
        Value::Array(items) => items.iter().map(response_elements).collect(),
        scalar => scalar.clone(),
    }
}

fn response_member(name: &str, value: &Value) -> Value {
    if DATE_MEMBERS.contains(&name) { format_date(value) } else { response_elements(value) }
}

/// Formats seconds since 1970 as CloudTrail does, such as `Nov 18, 2020, 1:29:18 AM`. A value that isn't a
/// number is returned unchanged.
fn format_date(value: &Value) -> Value {
    let Some(seconds) = value.as_f64() else { return value.clone() };
    let seconds = Duration::try_from_secs_f64(seconds).unwrap_or_default().as_secs().min(MAX_TIME_SECONDS);
    let DateTime { year, month, day, hour, minute, second } = DateTime::from_unix(seconds);

    let month = MONTHS.get(usize::from(month) - 1).copied().unwrap_or_default();
    let meridiem = if hour < 12 { "AM" } else { "PM" };
    // On a 12-hour clock, the hours 0 and 12 are both written as 12.
    let hour = (hour + 11) % 12 + 1;
    format!("{month} {day}, {year}, {hour}:{minute:02}:{second:02} {meridiem}").into()
}
