//! The error for a request that the model doesn't allow: AWS's sentence, which programs and tests compare,
//! and then what each wrong member must be.

use std::fmt::Display;

use crate::trail::small_initial;
use crate::{Api, Exception, echoed};

/// The greatest number of problems in one response.
const MAX_PROBLEMS: usize = 10;
/// How many of them also get AWS's sentence, which is long.
const MAX_SENTENCES: usize = 3;

/// What is wrong with one member.
pub(crate) struct Violation {
    /// Words that follow its name: "must be ...".
    problem: String,
    kind: Kind,
}

enum Kind {
    /// `value` is the start of AWS's sentence, and `constraint` follows its "Member must".
    Constraint { value: String, constraint: String },
    /// AWS fails before it checks constraints.
    Undecodable,
    /// AWS's words aren't known.
    Other,
}

impl Violation {
    pub(crate) fn new(problem: impl Into<String>) -> Self {
        Self { problem: problem.into(), kind: Kind::Other }
    }

    pub(crate) fn undecodable(problem: &str) -> Self {
        Self { kind: Kind::Undecodable, ..Self::new(problem) }
    }

    pub(crate) fn missing() -> Self {
        let kind = Kind::Constraint { value: "Value null".to_owned(), constraint: "not be null".to_owned() };
        Self { kind, ..Self::new("is missing") }
    }

    /// Adds the constraint in AWS's words, and the member's value unless that may be secret.
    pub(crate) fn of(self, constraint: String, value: Option<&str>) -> Self {
        let value = value.map_or_else(|| "Value".to_owned(), |value| format!("Value '{}'", echoed(value)));
        Self { kind: Kind::Constraint { value, constraint }, ..self }
    }
}

/// The wrong members of a request, by their paths.
#[derive(Default)]
pub(crate) struct Violations(Vec<(String, Violation)>);

impl Violations {
    pub(crate) fn add(&mut self, path: &str, violation: Violation) {
        if self.0.len() <= MAX_PROBLEMS {
            self.0.push((path.to_owned(), violation));
        }
    }

    pub(crate) fn end(self) -> Result<(), Self> {
        if self.0.is_empty() { Ok(()) } else { Err(self) }
    }

    pub(crate) fn into_exception(self, api: &Api, operation: &str) -> Exception {
        let mut advice = format!("{operation}:");
        let mut sentences = Vec::new();
        for (path, Violation { problem, kind }) in self.0.iter().take(MAX_PROBLEMS) {
            advice += &format!(" {path} {problem}.");
            if let Kind::Constraint { value, constraint } = kind {
                sentences.push(format!(
                    "{value} at '{}' failed to satisfy constraint: Member must {constraint}",
                    aws_path(path)
                ));
            }
        }
        if self.0.len() > MAX_PROBLEMS {
            advice += " There are more errors.";
        }

        if self.0.iter().any(|(_, violation)| matches!(violation.kind, Kind::Undecodable)) {
            return Exception::unreadable(advice);
        }
        api.invalid(match sentences.len() {
            0 => advice,
            1 => format!("1 validation error detected: {}. {advice}", sentences[0]),
            count => format!(
                "{count} validation errors detected: {}. {advice}",
                sentences[..count.min(MAX_SENTENCES)].join("; ")
            ),
        })
    }
}

/// Returns the bound that a `length` or a `value` exceeds, in AWS's words.
pub(crate) fn exceeded<T: PartialOrd + Display>(
    measure: &str,
    actual: T,
    least: T,
    most: T,
) -> Option<String> {
    if actual < least {
        return Some(format!("have {measure} greater than or equal to {least}"));
    }
    (actual > most).then(|| format!("have {measure} less than or equal to {most}"))
}

/// Converts `Tags[0].TagKey` to `tags.1.member.tagKey`.
fn aws_path(path: &str) -> String {
    let part = |part: &str| match part.trim_end_matches(']').parse::<usize>() {
        Ok(index) => format!("{}.member", index + 1),
        Err(_) => small_initial(part),
    };
    path.split(['.', '[']).map(part).collect::<Vec<_>>().join(".")
}
