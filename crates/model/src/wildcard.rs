//! Matches names against patterns with `*` wildcards, such as `C_Sign*`.

/// Returns whether the name of a function matches a pattern, ignoring ASCII case.
pub fn matches_function(pattern: &str, function: &str) -> bool {
    matches(&pattern.to_ascii_lowercase(), &function.to_ascii_lowercase())
}

/// Returns whether a name matches a pattern, in which `*` stands for any text.
pub fn matches(pattern: &str, name: &str) -> bool {
    let Some((prefix, after_prefix)) = pattern.split_once('*') else { return pattern == name };
    let Some(mut rest) = name.strip_prefix(prefix) else { return false };

    let (middle, suffix) = after_prefix.rsplit_once('*').unwrap_or(("", after_prefix));

    // Each literal between two stars is matched as early as possible. That leaves the most text for the
    // following literals, so no backtracking is needed.
    for literal in middle.split('*') {
        let Some((_, after_literal)) = rest.split_once(literal) else { return false };
        rest = after_literal;
    }

    rest.ends_with(suffix)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_star_stands_for_any_text() {
        for pattern in ["C_SignInit", "C_Sign*", "*Init", "*", "C_*n*t", "C_SignInit*"] {
            assert!(matches(pattern, "C_SignInit"), "{pattern}");
        }
        for pattern in ["C_Sign", "", "*Sign", "C_SignInit*t", "Sign*"] {
            assert!(!matches(pattern, "C_SignInit"), "{pattern}");
        }
    }
}
