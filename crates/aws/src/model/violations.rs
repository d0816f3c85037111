//! Builds the exception for a request that violates the API's model.
//!
//! The message starts with AWS's own wording, because programs and tests match on that wording. Strongroom's
//! explanation of each invalid member follows.

use std::fmt::Display;

use super::shape::lower_camel_case;
use crate::{Api, Exception, echoed};

/// The maximum number of violations that one response explains.
const MAX_VIOLATIONS: usize = 10;
/// The maximum number of violations that a response also reports in AWS's wording, which is long.
const MAX_AWS_MESSAGES: usize = 3;

/// What is wrong with one member of a request.
pub(super) struct Violation {
    /// The phrase that follows the member's name in the explanation, such as "must be a string".
    problem: String,
    kind: Kind,
}

/// How AWS reports a violation.
enum Kind {
    /// AWS reports "`value` at 'path' failed to satisfy constraint: Member must `constraint`".
    Constraint { value: String, constraint: String },
    /// AWS fails to decode the request, before it checks any constraint.
    Undecodable,
    /// AWS's wording is unknown, so the response has only Strongroom's explanation.
    Other,
}

impl Violation {
    pub(super) fn new(problem: impl Into<String>) -> Self {
        Self { problem: problem.into(), kind: Kind::Other }
    }

    pub(super) fn undecodable(problem: &str) -> Self {
        Self { kind: Kind::Undecodable, ..Self::new(problem) }
    }

    pub(super) fn missing() -> Self {
        let kind = Kind::Constraint { value: "Value null".to_owned(), constraint: "not be null".to_owned() };
        Self { kind, ..Self::new("is missing") }
    }

    /// Adds AWS's wording of the violated constraint. The message quotes `value`, so pass `None` if the value
    /// may be secret or can't be quoted.
    pub(super) fn with_constraint(self, constraint: String, value: Option<&str>) -> Self {
        let value = value.map_or_else(|| "Value".to_owned(), |value| format!("Value '{}'", echoed(value)));
        Self { kind: Kind::Constraint { value, constraint }, ..self }
    }
}

/// The violations in a request, each with the path of its member.
#[derive(Default)]
pub(crate) struct Violations(Vec<(String, Violation)>);

impl Violations {
    pub(super) fn add(&mut self, path: &str, violation: Violation) {
        // One violation beyond the limit is kept, so that the message can say that there are more.
        if self.0.len() <= MAX_VIOLATIONS {
            self.0.push((path.to_owned(), violation));
        }
    }

    pub(super) fn into_result(self) -> Result<(), Self> {
        if self.0.is_empty() { Ok(()) } else { Err(self) }
    }

    /// Builds one exception for all violations. If any member is undecodable, the result is a
    /// `SerializationException`, as on AWS.
    pub(crate) fn into_exception(self, api: &Api, operation: &str) -> Exception {
        let mut explanation = format!("{operation}:");
        let mut aws_messages = Vec::new();
        for (path, Violation { problem, kind }) in self.0.iter().take(MAX_VIOLATIONS) {
            explanation += &format!(" {path} {problem}.");
            if let Kind::Constraint { value, constraint } = kind {
                aws_messages.push(format!(
                    "{value} at '{}' failed to satisfy constraint: Member must {constraint}",
                    aws_path(path)
                ));
            }
        }
        if self.0.len() > MAX_VIOLATIONS {
            explanation += " There are more errors.";
        }

        if self.0.iter().any(|(_, violation)| matches!(violation.kind, Kind::Undecodable)) {
            return Exception::serialization(explanation);
        }

        api.invalid(match aws_messages.len() {
            0 => explanation,
            1 => format!("1 validation error detected: {}. {explanation}", aws_messages[0]),
            count => format!(
                "{count} validation errors detected: {}. {explanation}",
                aws_messages[..count.min(MAX_AWS_MESSAGES)].join("; ")
            ),
        })
    }
}

/// Returns AWS's wording of the bound that `actual` exceeds, or `None` if `actual` is in range. `measure` is
/// "length" or "value".
pub(super) fn exceeded_bound<T: PartialOrd + Display>(
    measure: &str,
    actual: T,
    min: T,
    max: T,
) -> Option<String> {
    if actual < min {
        return Some(format!("have {measure} greater than or equal to {min}"));
    }
    if actual > max {
        return Some(format!("have {measure} less than or equal to {max}"));
    }
    None
}

/// Converts a member's path to AWS's notation, for example `Tags[0].TagKey` to `tags.1.member.tagKey`.
fn aws_path(path: &str) -> String {
    path.split(['.', '[']).map(aws_path_segment).collect::<Vec<_>>().join(".")
}

fn aws_path_segment(segment: &str) -> String {
    match segment.trim_end_matches(']').parse::<usize>() {
        Ok(index) => format!("{}.member", index + 1),
        Err(_) => lower_camel_case(segment),
    }
}
