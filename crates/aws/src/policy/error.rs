//! The reasons for rejecting a policy. The messages have no subject, because callers prefix them with
//! the name of the request member, "Policy".

use serde_json::Value;
use thiserror::Error;

use crate::quoted;

/// The message for a statement without a principal: AWS's wording, followed by Strongroom's explanation.
const NO_PRINCIPAL: &str =
    "contains a statement with no principal. It must have a Principal in each Statement";

/// Why a policy is rejected.
#[derive(Debug, Error)]
pub enum PolicyError {
    /// The policy violates IAM's grammar. Input that the message quotes is shortened.
    #[error("{}", abridged(.0.to_string()))]
    Syntax(SyntaxError),
    /// A statement has an empty list of principals.
    #[error("{NO_PRINCIPAL}, and the list in {} is empty", quoted(.statement))]
    EmptyPrincipals {
        /// The statement's `Sid`, or its number.
        statement: String,
    },
}

/// A violation of IAM's grammar for policies.
#[derive(Debug, Error)]
pub enum SyntaxError {
    /// The text isn't JSON, or an element is missing, unknown or of the wrong type.
    #[error("can't be read: {0}")]
    Json(serde_json::Error),
    /// `Version` isn't a known version of the policy language.
    #[error("has the Version {0:?}: use 2012-10-17")]
    UnknownVersion(String),
    /// `Statement` is an empty list.
    #[error("has no Statement: add one with what it allows")]
    NoStatement,
    /// `Effect` is neither `Allow` nor `Deny`.
    #[error("has Effect {0:?}: use Allow or Deny")]
    UnknownEffect(String),
    /// A statement has neither `Principal` nor `NotPrincipal`.
    #[error("{NO_PRINCIPAL}")]
    NoPrincipal,
    /// An `Allow` statement has `NotPrincipal`.
    #[error("has NotPrincipal with Effect Allow: use Principal")]
    NotPrincipalWithAllow,
    /// This value in a `Principal` or `NotPrincipal` element isn't a valid principal.
    #[error(
        "contains a statement with one or more invalid principals. Instead of {0}, use \"*\", or \
         {{\"AWS\": ...}} with account numbers or the ARNs of users and roles"
    )]
    InvalidPrincipal(Value),
    /// A statement has both this element and its negation, such as `Action` and `NotAction`.
    #[error("has {0} and Not{0} in a Statement: use one of them")]
    ConflictingElements(&'static str),
    /// This element, or its negation, is an empty list.
    #[error("has an empty {0}: list what the Statement is about")]
    EmptyElement(&'static str),
    /// `Condition` isn't an object of objects.
    #[error("has a Condition that isn't {{\"OPERATOR\": {{\"KEY\": VALUE}}}}")]
    MalformedCondition,
    /// A condition uses this operator, which doesn't exist.
    #[error("has the unknown operator {0:?} in a Condition: use one such as StringEquals")]
    UnknownOperator(String),
    /// The value for this condition key is neither a scalar nor a list of scalars.
    #[error("has a Condition on {0:?} whose value isn't a string or a list of strings")]
    InvalidConditionValue(String),
    /// A date operator is given this value, which isn't a time.
    #[error("has the invalid time {0:?} in a Condition: write it as 2026-12-31T23:59:59Z")]
    InvalidTime(String),
}

/// Cuts out the middle of a long string. Both ends are kept, because a message that quotes a policy states
/// the problem at its start and the correction at its end.
pub(super) fn abridged(text: String) -> String {
    const CHARS_AT_EACH_END: usize = 200;

    let head_end = text.char_indices().nth(CHARS_AT_EACH_END);
    let tail_start = text.char_indices().nth_back(CHARS_AT_EACH_END - 1);
    match head_end.zip(tail_start) {
        Some(((head, _), (tail, _))) if head < tail => format!("{}...{}", &text[..head], &text[tail..]),
        _ => text,
    }
}
