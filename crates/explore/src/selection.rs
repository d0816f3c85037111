//! Which calls and failures the user wants.

use strongroom_model::wildcard::matches_function;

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
        self.calls.is_empty() || self.calls.iter().any(|pattern| matches_function(pattern, function))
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
    match functions::with_aws().any(|function| matches_function(pattern, function)) {
        true => Ok(pattern.to_owned()),
        false => Err("no function has this name; write one like C_Sign, 'C_Sign*' or kms:Encrypt".to_owned()),
    }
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
