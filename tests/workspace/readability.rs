//! Checks the rules for readability in `CONTRIBUTING.md` that Clippy has no lint for.

use crate::sources::{assert_none, sources};

#[test]
fn errors_of_the_product_have_types() {
    assert_none(&product_lines(has_string_error), "return an error type instead of a `String`:");
}

#[test]
fn conditions_are_not_hidden_in_filters() {
    let ignores_argument = |line: &str| line.contains(".filter(|_|") || line.contains(".filter(|()|");
    assert_none(&product_lines(ignores_argument), "write this condition as an `if`:");
}

#[test]
fn only_a_string_as_the_error_of_a_result_is_found() {
    for line in ["fn a() -> Result<(), String> {", "Option<io::Result<Vec<(u8, u8)>, String>>"] {
        assert!(has_string_error(line), "{line}");
    }
    for line in ["Result<BTreeMap<u8, String>, Error>", "Result<String>", "(Result<u8>, Map<u8, String>)"] {
        assert!(!has_string_error(line), "{line}");
    }
}

fn has_string_error(line: &str) -> bool {
    line.match_indices("Result<").any(|(start, name)| {
        type_arguments(&line[start + name.len()..]).is_some_and(|arguments| arguments.ends_with(", String"))
    })
}

/// Returns the text before the `>` that closes a list of type arguments.
fn type_arguments(text: &str) -> Option<&str> {
    let mut depth = 0;
    for (index, character) in text.char_indices() {
        match character {
            '<' => depth += 1,
            '>' if depth == 0 => return Some(&text[..index]),
            '>' => depth -= 1,
            _ => {}
        }
    }
    None
}

/// Returns the lines of the product's Rust code that match, as `path:line: text`.
fn product_lines(matches: impl Fn(&str) -> bool) -> Vec<String> {
    let mut found = Vec::new();
    let mut line_count = 0;
    for source in sources().iter().filter(|source| is_product(&source.path)) {
        let code = source.text.split("\nmod tests {").next().unwrap_or_default();
        for (number, line) in (1..).zip(code.lines()) {
            line_count += 1;
            if matches(line) {
                found.push(format!("{}:{number}: {}", source.path, line.trim()));
            }
        }
    }

    assert!(line_count > 100_000, "only {line_count} lines were found, so this would show nothing");
    found
}

fn is_product(path: &str) -> bool {
    let is_in_crate = path.starts_with("crates/") || path.starts_with("pkcs11-shim/");
    let is_test = path.contains("/tests/") || path.ends_with("tests.rs") || path.contains("/simulator/");
    is_in_crate && path.contains("/src/") && path.ends_with(".rs") && !is_test
}
