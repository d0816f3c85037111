//! Parses TOML and JSON with error messages that never quote a value.
//!
//! The underlying parsers quote their input in errors. Any input can contain a password, even where none is
//! expected, for example when the user has named the wrong file.

use serde::de::DeserializeOwned;

use crate::hidden::visible;

/// The phrases in serde's error messages that are followed by the offending value, and then by `, expected`.
const PHRASES_BEFORE_VALUE: [&str; 3] = ["invalid type", "invalid value", "unknown variant"];

/// A syntax or type error in TOML or JSON. The message has the position of the error, the key if that is
/// known, and what was expected, but never the value.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct ParseError(String);

/// Deserializes a TOML document.
///
/// # Errors
///
/// Returns the first error in the document.
pub fn from_toml<T: DeserializeOwned>(text: &str) -> Result<T, ParseError> {
    toml::from_str(text).map_err(|error| describe_toml_error(text, &error))
}

/// Deserializes a JSON document.
///
/// # Errors
///
/// Returns the first error in the document.
pub fn from_json<T: DeserializeOwned>(text: &str) -> Result<T, ParseError> {
    serde_json::from_str(text).map_err(|error| ParseError(redact_value(&error.to_string())))
}

fn describe_toml_error(text: &str, error: &toml::de::Error) -> ParseError {
    let problem = redact_value(error.message());
    let Some(before_error) = error.span().and_then(|span| text.get(..span.start)) else {
        return ParseError(problem);
    };

    let line_prefix = before_error.rsplit('\n').next().unwrap_or_default();
    let line = before_error.matches('\n').count() + 1;
    let column = line_prefix.chars().count() + 1;

    let key = leading_key(line_prefix).map(|key| format!(", in `{key}`")).unwrap_or_default();
    let hint = paste_hint(text.lines().nth(line - 1).unwrap_or_default());
    ParseError(format!("TOML parse error at line {line}, column {column}{key}: {problem}{hint}"))
}

/// Returns a hint to append to the error if a line has an artifact of pasting from a web page or a word
/// processor. Users rarely recognize such an artifact as the error. Returns an empty string for any other
/// line.
fn paste_hint(line: &str) -> &'static str {
    if line.contains('\u{a0}') {
        ". The line has a no-break space (U+00A0): replace it with a space"
    } else if line.contains(['\u{201c}', '\u{201d}']) {
        ". The line has curly quotes: replace them with \""
    } else if line.starts_with("```") {
        ". The line is a Markdown code fence: remove it"
    } else {
        ""
    }
}

/// Returns the text before a line's first `=`, if that text looks like one of Strongroom's lowercase keys.
///
/// Other text isn't safe to quote: a secret in Base64 can end with `=`, and would then look like a key.
fn leading_key(line: &str) -> Option<&str> {
    let (key, _) = line.split_once('=')?;
    let key = key.trim();

    if key.is_empty() || !key.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'_' | b'.')) {
        return None;
    }
    Some(key)
}

/// Removes the quoted value from one of serde's error messages, and makes the rest safe to print on one line.
fn redact_value(message: &str) -> String {
    let mut message = message.trim_end().replace('\n', " ");

    let value_start =
        PHRASES_BEFORE_VALUE.iter().filter_map(|phrase| Some(message.find(phrase)? + phrase.len())).min();
    if let Some(start) = value_start {
        // The value itself may contain ", expected ", so the value extends to the last occurrence.
        let end = message.rfind(", expected ").filter(|end| *end >= start).unwrap_or(message.len());
        message.replace_range(start..end, "");
    }

    visible(&message)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[derive(Debug, serde::Deserialize)]
    enum Choice {
        Only,
    }

    #[test]
    fn toml_errors_name_line_and_key_but_no_value() {
        for (text, expected) in [
            ("a = 1\npassword = hunter2\n", "line 2, column 12, in `password`"),
            ("password = \"hunter2\"", "in `password`: invalid type, expected u8"),
            ("password = \"x, expected hunter2\"", "invalid type, expected u8"),
            ("password = 777", "invalid value, expected u8"),
            ("password = \"hunter2", "line 1"),
            ("Xhunter2=\n", "line 1"),
            ("a = 1\npassword =\u{a0}\"hunter2\"", "no-break space"),
            ("password = \u{201c}hunter2\u{201d}", "curly quotes"),
            ("```toml\na = 1", "Markdown"),
        ] {
            let message = from_toml::<BTreeMap<String, u8>>(text).unwrap_err().to_string();
            assert!(message.contains(expected), "{message}");
            assert!(!message.contains("hunter2") && !message.contains("777"), "{message}");
        }
    }

    #[test]
    fn json_errors_name_the_place_but_no_value() {
        let of_type = from_json::<Vec<String>>("[\n123456]").unwrap_err().to_string();
        assert_eq!(of_type, "invalid type, expected a string at line 2 column 6");
        let of_variant = from_json::<Choice>("\"hunter2\"").unwrap_err().to_string();
        assert_eq!(of_variant, "unknown variant, expected `Only` at line 1 column 9");
    }
}
