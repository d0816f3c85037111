//! Patterns with `*`, for fault plans and `explore`.

/// Reports whether a pattern matches a function, in any case.
pub fn matches_function(pattern: &str, function: &str) -> bool {
    matches(&pattern.to_ascii_lowercase(), &function.to_ascii_lowercase())
}

/// Reports whether a name matches a pattern, in which `*` stands for any text.
pub fn matches(pattern: &str, name: &str) -> bool {
    let mut parts = pattern.split('*');
    let Some(rest) = parts.next().and_then(|first| name.strip_prefix(first)) else { return false };
    let Some(last) = parts.next_back() else { return rest.is_empty() };
    let rest = parts.try_fold(rest, |rest, part| rest.split_once(part).map(|(_, after)| after));
    rest.is_some_and(|rest| rest.ends_with(last))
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
