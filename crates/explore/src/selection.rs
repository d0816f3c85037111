//! The user's choice of calls and failures to explore.

use strongroom_model::wildcard::matches_function;

use crate::{FailureKind, Tried, functions};

/// The command-line options that decide which fault plans are created.
#[derive(Clone, Debug, Default)]
pub struct Selection {
    /// The patterns of `--calls`, which select functions by name: `C_Sign*`. An empty list selects all.
    pub calls: Vec<String>,
    /// The failures to try. An empty list selects all failures that are tried by default.
    pub failures: Vec<FailureKind>,
    /// Whether faults are tried on every call, instead of on one call from each group of similar calls.
    pub thorough: bool,
    /// Whether the program under test is a server (`--server`).
    pub has_server: bool,
}

impl Selection {
    pub(crate) fn includes_function(&self, function: &str) -> bool {
        self.calls.is_empty() || self.calls.iter().any(|pattern| matches_function(pattern, function))
    }

    pub(crate) fn includes_failure(&self, failure: FailureKind) -> bool {
        if !self.failures.is_empty() {
            return self.failures.contains(&failure);
        }

        match failure.spec().tried {
            Tried::ByAll | Tried::ByExplore => true,
            Tried::OnServers => self.has_server,
            Tried::OnlyIfNamed => false,
        }
    }
}

/// A pattern matches no PKCS#11 function and no AWS operation.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("no function has this name; use a name such as C_Sign, 'C_Sign*' or kms:Encrypt")]
pub struct UnknownFunctionError;

/// Validates a pattern of function names, and returns it without surrounding whitespace.
///
/// # Errors
///
/// Fails if the pattern matches no PKCS#11 function and no AWS operation.
pub fn function_pattern(text: &str) -> Result<String, UnknownFunctionError> {
    let pattern = text.trim();
    if !functions::all_names().any(|function| matches_function(pattern, function)) {
        return Err(UnknownFunctionError);
    }
    Ok(pattern.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pattern_must_name_a_function() {
        assert_eq!(function_pattern(" c_sign* ").as_deref(), Ok("c_sign*"));
        assert!(function_pattern("C_Sing").is_err());
    }
}
