//! The members of requests and responses, as records have them.

use serde_json::{Map, Value, json};
use strongroom_aws::{Member, Shape};
use strongroom_model::DateTime;

use crate::encryption::SYMMETRIC;

/// What isn't in records although it's no secret.
const LEFT_OUT: &[&str] = &["GrantToken", "GrantTokens", "TrustAnchorCertificate"];
/// The dates in responses.
const DATES: &[&str] = &["CreationDate", "DeletionDate", "ValidTo"];
const MONTHS: &[&str] = &["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"];

/// Returns the members of a request that a record has: neither bytes nor secrets.
pub(crate) fn parameters(members: &[Member], input: &Value) -> Value {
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

/// Adds what KMS assumes for absent members of a request, as far as AWS's records have it.
pub(super) fn with_defaults(operation: &str, request: Value) -> Value {
    let Value::Object(mut request) = request else { return request };
    let defaults = match operation {
        "CreateKey" => {
            let spec = request.get("keySpec").or_else(|| request.get("customerMasterKeySpec"));
            let spec = spec.cloned().unwrap_or_else(|| SYMMETRIC.into());
            // Requests for other keys must have it.
            let usage = (spec == SYMMETRIC).then_some("ENCRYPT_DECRYPT");
            json!({
                "bypassPolicyLockoutSafetyCheck": false,
                "customerMasterKeySpec": spec,
                "description": "",
                "keySpec": spec,
                "keyUsage": usage,
                "multiRegion": false,
                "origin": "AWS_KMS",
                "tags": [],
            })
        }
        "Decrypt" | "Encrypt" => json!({"encryptionAlgorithm": SYMMETRIC}),
        "GetKeyPolicy" => json!({"policyName": "default"}),
        "PutKeyPolicy" => json!({"bypassPolicyLockoutSafetyCheck": false, "policyName": "default"}),
        "ReEncrypt" => {
            json!({"destinationEncryptionAlgorithm": SYMMETRIC, "sourceEncryptionAlgorithm": SYMMETRIC})
        }
        "ReplicateKey" => json!({"bypassPolicyLockoutSafetyCheck": false, "description": ""}),
        "Sign" | "Verify" => json!({"messageType": "RAW"}),
        _ => json!({}),
    };
    if let Value::Object(defaults) = defaults {
        for (name, value) in defaults.into_iter().filter(|(_, value)| !value.is_null()) {
            request.entry(name).or_insert(value);
        }
    }
    Value::Object(request)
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
    let millis = crate::values::read_time(seconds).millis();
    let DateTime { year, month, day, hour, minute, second } =
        DateTime::from_unix(u64::try_from(millis / 1000).unwrap_or_default());
    let month = MONTHS.get(usize::from(month) - 1).copied().unwrap_or_default();
    let (half, hour) = (if hour < 12 { "AM" } else { "PM" }, (hour + 11) % 12 + 1);
    format!("{month} {day}, {year}, {hour}:{minute:02}:{second:02} {half}").into()
}

fn small_initial(name: &str) -> String {
    let mut name = name.to_owned();
    if let Some(initial) = name.get_mut(..1) {
        initial.make_ascii_lowercase();
    }
    name
}
