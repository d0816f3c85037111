//! Pretty-prints a policy as AWS KMS does when it returns one, regardless of the caller's formatting.

use serde_json::{Map, Value};

/// The order in which the elements of a policy and of a statement are printed.
const ELEMENT_ORDER: [&str; 12] = [
    "Version",
    "Id",
    "Statement",
    "Sid",
    "Effect",
    "Principal",
    "NotPrincipal",
    "Action",
    "NotAction",
    "Resource",
    "NotResource",
    "Condition",
];

/// Returns a policy in AWS's layout. Text that isn't JSON is returned unchanged.
pub fn formatted(policy: &str) -> String {
    serde_json::from_str(policy).map_or_else(|_| policy.to_owned(), |policy| format_value(&policy, ""))
}

fn format_value(value: &Value, indent: &str) -> String {
    match value {
        Value::Array(items) if items.is_empty() => "[ ]".to_owned(),
        Value::Array(items) => {
            let items: Vec<_> = items.iter().map(|item| format_value(item, indent)).collect();
            format!("[ {} ]", items.join(", "))
        }
        Value::Object(members) if members.is_empty() => "{ }".to_owned(),
        Value::Object(members) => format_object(members, indent),
        _ => format_scalar(value),
    }
}

fn format_object(members: &Map<String, Value>, indent: &str) -> String {
    let mut members: Vec<_> = members.iter().collect();
    // Names that aren't in `ELEMENT_ORDER`, such as condition operators, keep their relative order.
    members.sort_by_key(|(name, _)| ELEMENT_ORDER.iter().position(|element| element == name));

    let inner_indent = format!("{indent}  ");
    let mut lines = Vec::new();
    for (name, value) in members {
        let name = format_scalar(&name.as_str().into());
        lines.push(format!("{inner_indent}{name} : {}", format_value(value, &inner_indent)));
    }

    format!("{{\n{}\n{indent}}}", lines.join(",\n"))
}

/// Formats a JSON scalar. `PutKeyPolicy` rejects characters outside Latin-1, so they are escaped, which lets
/// a caller submit the result again.
fn format_scalar(value: &Value) -> String {
    let mut text = String::new();
    for unit in value.to_string().encode_utf16() {
        match u8::try_from(unit) {
            Ok(latin1) => text.push(char::from(latin1)),
            Err(_) => text.push_str(&format!("\\u{unit:04x}")),
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn layout_keeps_the_content_in_latin_1() {
        let policy = r#"{"Statement": {"Sid": "é\"\ud83d\udd11", "Action": [], "Condition": {"Bool": {"a": [true, 1]}, "Null": {}}}}"#;
        let parse = |text: &str| serde_json::from_str::<Value>(text).unwrap();

        assert_eq!(parse(&formatted(policy)), parse(policy));
        assert!(formatted(policy).chars().all(|character| character <= '\u{ff}'));
    }
}
