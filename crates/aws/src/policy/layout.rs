//! The layout in which AWS KMS returns a policy, whatever the caller's was.

use serde_json::Value;

/// The order of the members of a policy and of a statement.
const ORDER: [&str; 12] = [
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

/// Returns a valid policy in AWS's layout.
pub fn formatted(policy: &str) -> String {
    serde_json::from_str(policy).map_or_else(|_| policy.to_owned(), |policy| layout(&policy, ""))
}

fn layout(value: &Value, indent: &str) -> String {
    match value {
        Value::Array(items) if items.is_empty() => "[ ]".to_owned(),
        Value::Array(items) => {
            let items: Vec<_> = items.iter().map(|item| layout(item, indent)).collect();
            format!("[ {} ]", items.join(", "))
        }
        Value::Object(members) if members.is_empty() => "{ }".to_owned(),
        Value::Object(members) => {
            let mut members: Vec<_> = members.iter().collect();
            members.sort_by_key(|(name, _)| ORDER.iter().position(|known| known == name));

            let inner = format!("{indent}  ");
            let line = |(name, value): (&String, _)| {
                format!("{inner}{} : {}", scalar(&name.as_str().into()), layout(value, &inner))
            };
            format!("{{\n{}\n{indent}}}", members.into_iter().map(line).collect::<Vec<_>>().join(",\n"))
        }
        _ => scalar(value),
    }
}

/// Escapes all beyond Latin-1, so that `PutKeyPolicy` accepts the text again.
fn scalar(value: &Value) -> String {
    let mut text = String::new();
    for unit in value.to_string().encode_utf16() {
        match u8::try_from(unit) {
            Ok(latin) => text.push(char::from(latin)),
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
