//! Parses and evaluates resource policies in IAM's policy language (AWS IAM User Guide, "Grammar of the IAM
//! JSON policy language":
//! <https://docs.aws.amazon.com/IAM/latest/UserGuide/reference_policies_grammar.html>).

mod condition;
mod error;
mod global;
mod layout;
mod pattern;
mod principal;
mod statement;

use serde::Deserialize;
use serde_json::Value;

use crate::{Caller, Region};
use statement::{Selection, Statement};

pub use error::{PolicyError, SyntaxError};
pub use global::GlobalContext;
pub use layout::formatted;
pub use principal::Principal;

/// A parsed resource policy. The default policy has no statements, and allows nothing.
#[derive(Debug, Default)]
pub struct Policy {
    statements: Vec<Statement>,
}

/// An attempt to access a resource, which a policy allows or denies.
#[derive(Clone, Copy)]
pub struct AccessRequest<'a> {
    /// Who requests access.
    pub caller: &'a Caller,
    /// The action, such as `kms:Encrypt`.
    pub action: &'a str,
    /// The ARN of the resource.
    pub resource: &'a str,
    /// The request context, against which conditions are evaluated.
    pub context: ConditionContext<'a>,
}

/// A function that returns a request's values for a condition key. The key is passed in lower case. Both
/// `None` and an empty list mean that the request doesn't have the key.
pub type ConditionContext<'a> = &'a dyn Fn(&str) -> Option<Vec<String>>;

/// One use of a condition key in a policy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ConditionKey<'a> {
    /// The key, spelled as in the policy.
    pub name: &'a str,
    /// The `Sid` of the statement that uses the key, or the statement's number.
    pub statement: &'a str,
    /// Whether the operator starts with `ForAllValues:`. Such a condition also holds for requests without the
    /// key.
    pub is_for_all: bool,
}

/// The result of evaluating a policy for a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Decision {
    /// A statement allows the request, and no statement denies it.
    Allowed,
    /// A statement explicitly denies the request.
    Denied,
    /// No statement applies to the request.
    Undecided,
}

/// The value of a policy element, where a single value is equivalent to a list with one entry.
#[derive(Debug, Deserialize)]
#[serde(untagged)]
pub enum OneOrMore<T> {
    /// A single value without brackets.
    One(T),
    /// A list of values, which can be empty.
    More(Vec<T>),
}

impl<T> OneOrMore<T> {
    /// Returns the values as a list, whichever form the policy used.
    pub fn into_vec(self) -> Vec<T> {
        match self {
            Self::One(value) => vec![value],
            Self::More(values) => values,
        }
    }
}

/// The JSON form of a policy.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
struct Document {
    #[serde(default)]
    version: Option<String>,
    #[serde(default, rename = "Id")]
    _id: Option<String>,
    /// One statement or a list. [`OneOrMore`] isn't used here, because serde's error for an untagged enum
    /// wouldn't say what is wrong with a statement.
    statement: Value,
}

impl Policy {
    /// Parses the policy of a resource in `region`. Principals of other partitions are accepted, but never
    /// match a caller.
    ///
    /// # Errors
    ///
    /// Fails if the text violates IAM's grammar for policies.
    pub fn read(text: &str, region: &Region) -> Result<Self, PolicyError> {
        Self::parse(text, region).map_err(PolicyError::Syntax)
    }

    fn parse(text: &str, region: &Region) -> Result<Self, SyntaxError> {
        let document: Document = serde_json::from_str(text).map_err(SyntaxError::Json)?;
        // Policy variables, such as `${aws:username}`, exist only in the newer version of the language.
        let has_variables = match document.version.as_deref() {
            Some("2012-10-17") => true,
            None | Some("2008-10-17") => false,
            Some(version) => return Err(SyntaxError::UnknownVersion(version.to_owned())),
        };

        let elements = match document.statement {
            Value::Array(elements) => elements,
            single => vec![single],
        };
        if elements.is_empty() {
            return Err(SyntaxError::NoStatement);
        }

        let mut statements = Vec::new();
        for (index, element) in elements.into_iter().enumerate() {
            statements.push(Statement::parse(element, index + 1, has_variables, region)?);
        }
        Ok(Self { statements })
    }

    /// Appends an `Allow` statement without conditions, for a service that accepts only part of IAM's
    /// grammar. `actions` and `resources` are patterns with wildcards.
    pub fn add_allow_statement(
        &mut self,
        principals: Vec<Principal>,
        actions: Vec<String>,
        resources: Vec<String>,
    ) {
        self.statements.push(Statement {
            name: (self.statements.len() + 1).to_string(),
            allows: true,
            principals: Selection::Only(principals),
            actions: Selection::Only(actions),
            resources: Selection::Only(resources),
            conditions: Vec::new(),
        });
    }

    /// Evaluates the policy for a request. An explicit denial overrides any statement that allows the
    /// request.
    pub fn decide(&self, request: &AccessRequest<'_>) -> Decision {
        let mut decision = Decision::Undecided;
        for statement in self.statements.iter().filter(|statement| statement.applies_to(request)) {
            if !statement.allows {
                return Decision::Denied;
            }
            decision = Decision::Allowed;
        }
        decision
    }

    /// Returns the condition keys of all statements.
    pub fn condition_keys(&self) -> impl Iterator<Item = ConditionKey<'_>> {
        self.statements
            .iter()
            .flat_map(|statement| statement.conditions.iter().map(|condition| condition.key(&statement.name)))
    }

    /// Describes the first principal that AWS would reject if the policy were submitted in `region`. Returns
    /// `None` if all principals are valid.
    pub fn invalid_principal(&self, region: &Region) -> Option<String> {
        let mut principals = self.statements.iter().flat_map(|statement| statement.principals.listed());
        principals.find_map(|principal| principal.violation(region))
    }

    /// Checks that every statement lists a principal, as AWS does for a new policy. [`Self::read`] skips this
    /// check, because a stored policy can have an empty list.
    ///
    /// # Errors
    ///
    /// Returns [`PolicyError::EmptyPrincipals`] for the first statement whose list of principals is empty.
    pub fn require_principals(&self) -> Result<(), PolicyError> {
        match self.statements.iter().find(|statement| statement.principals.listed().is_empty()) {
            Some(statement) => Err(PolicyError::EmptyPrincipals { statement: statement.name.clone() }),
            None => Ok(()),
        }
    }

    /// Returns the names of the statements that have no effect because their action, resource or principal is
    /// missing.
    pub fn without_effect(&self) -> impl Iterator<Item = &str> {
        self.statements
            .iter()
            .filter(|statement| statement.has_no_effect())
            .map(|statement| statement.name.as_str())
    }

    /// Returns the action patterns of all `Allow` statements. A `NotAction` counts as `*`.
    pub fn allowed_actions(&self) -> impl Iterator<Item = &str> {
        self.statements
            .iter()
            .filter(|statement| statement.allows)
            .flat_map(|statement| statement.actions.patterns())
    }

    /// Returns the resource patterns of all statements. A `NotResource` counts as `*`.
    pub fn resources(&self) -> impl Iterator<Item = &str> {
        self.statements.iter().flat_map(|statement| statement.resources.patterns())
    }

    /// Returns the names of the statements with the effect `Deny`.
    pub fn denials(&self) -> impl Iterator<Item = &str> {
        self.statements.iter().filter(|statement| !statement.allows).map(|statement| statement.name.as_str())
    }
}

#[cfg(test)]
mod tests;
