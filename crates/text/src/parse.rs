//! Parses TOML and JSON, with errors that repeat no value. The parsers' own errors quote the input, which can
//! have a password, also where the user has only named the wrong file.

use serde::de::DeserializeOwned;

use crate::visible;

/// How serde's messages begin if they go on with the value, and then with what was expected.
const QUOTING: [&str; 3] = ["invalid type", "invalid value", "unknown variant"];

/// A mistake in TOML or JSON. The message has its place, its key if that is known, and what was expected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct ParseError(String);

/// Parses TOML.
///
/// # Errors
///
/// The first mistake.
pub fn from_toml<T: DeserializeOwned>(text: &str) -> Result<T, ParseError> {
    toml::from_str(text).map_err(|error: toml::de::Error| {
        let problem = without_value(error.message());
        let Some(before) = error.span().and_then(|span| text.get(..span.start)) else {
            return ParseError(problem);
        };
        let start = before.rsplit('\n').next().unwrap_or_default();
        let line = before.matches('\n').count() + 1;
        let column = start.chars().count() + 1;
        let key = key_in(start).map(|key| format!(", in `{key}`")).unwrap_or_default();
        let cause = pasted_cause(text.lines().nth(line - 1).unwrap_or_default());
        ParseError(format!("TOML parse error at line {line}, column {column}{key}: {problem}{cause}"))
    })
}

/// Parses JSON.
///
/// # Errors
///
/// The first mistake.
pub fn from_json<T: DeserializeOwned>(text: &str) -> Result<T, ParseError> {
    serde_json::from_str(text).map_err(|error| ParseError(without_value(&error.to_string())))
}

/// Names what a line from a web page or a word processor can have, and what users don't see as a mistake.
fn pasted_cause(line: &str) -> &'static str {
    if line.contains('\u{a0}') {
        ". The line has a no-break space (U+00A0): replace it with a space"
    } else if line.contains(['\u{201c}', '\u{201d}']) {
        ". The line has curly quotes: replace them with \""
    } else if line.starts_with("```") {
        ". The line is the fence of a block in Markdown: remove it"
    } else {
        ""
    }
}

/// Returns the key at the start of a line, if it looks like one of ours. A secret in Base64 can end with `=`.
fn key_in(line: &str) -> Option<&str> {
    let key = line.split_once('=')?.0.trim();
    let is_plain = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || b"_.".contains(&byte);
    (!key.is_empty() && key.bytes().all(is_plain)).then_some(key)
}

fn without_value(message: &str) -> String {
    let message = message.trim_end().replace('\n', " ");
    let quoting = QUOTING.iter().filter_map(|words| Some(message.find(words)? + words.len())).min();
    // The value can have these words too, so the last ones count.
    let expected = |end| message.rfind(", expected ").filter(|at| *at >= end).unwrap_or(message.len());
    visible(
        &quoting.map_or_else(|| message.clone(), |end| [&message[..end], &message[expected(end)..]].concat()),
    )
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
