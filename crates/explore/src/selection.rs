//! Which calls and failures the user wants.

use crate::{FailureKind, Tried, functions};

/// The options that choose plans.
#[derive(Clone, Debug, Default)]
pub struct Selection {
    /// Patterns of functions, such as `C_Sign*`. Without any, all functions are chosen.
    pub calls: Vec<String>,
    /// The failures. Without any, all that suit the command are chosen.
    pub failures: Vec<FailureKind>,
    /// Whether every call fails, instead of one of each group.
    pub thorough: bool,
    /// Whether a server is explored.
    pub has_server: bool,
}

impl Selection {
    pub(crate) fn has_function(&self, function: &str) -> bool {
        self.calls.is_empty() || self.calls.iter().any(|pattern| names(pattern, function))
    }

    pub(crate) fn has_failure(&self, failure: FailureKind) -> bool {
        if !self.failures.is_empty() {
            return self.failures.contains(&failure);
        }

        match failure.spec().tried {
            Tried::ByAll | Tried::ByExplore => true,
            Tried::OnServers => self.has_server,
            Tried::OnRequest => false,
        }
    }
}

/// Reads a pattern of functions.
///
/// # Errors
///
/// A message, if it matches no function of PKCS#11 or AWS.
pub fn function_pattern(text: &str) -> Result<String, String> {
    let pattern = text.trim();
    match functions::with_aws().any(|function| names(pattern, function)) {
        true => Ok(pattern.to_owned()),
        false => Err("no function has this name; write one like C_Sign, 'C_Sign*' or kms:Encrypt".to_owned()),
    }
}

/// Reports whether a pattern matches a function, in any case.
pub(crate) fn names(pattern: &str, function: &str) -> bool {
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

    #[test]
    fn a_pattern_must_name_a_function() {
        assert_eq!(function_pattern(" c_sign* ").as_deref(), Ok("c_sign*"));
        assert!(function_pattern("C_Sing").is_err());
    }
}
