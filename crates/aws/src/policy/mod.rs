//! IAM's policy language, as resources' policies use it (AWS IAM User Guide, "Grammar of the IAM JSON policy
//! language": <https://docs.aws.amazon.com/IAM/latest/UserGuide/reference_policies_grammar.html>).

mod condition;
mod global;
mod layout;
mod pattern;
mod principal;

use serde::Deserialize;
use serde_json::Value;

use crate::{Caller, Region, shown};
use condition::Condition;
pub use global::GlobalFacts;
pub use layout::formatted;
pub use pattern::matches;
pub use principal::Principal;

/// What is wrong with a policy, in AWS's words and then in ours.
const NO_PRINCIPAL: &str =
    "contains a statement with no principal. It must have a Principal in each Statement";

/// A policy.
#[derive(Debug)]
pub struct Policy {
    statements: Vec<Statement>,
}

#[derive(Debug)]
struct Statement {
    /// Its `Sid`, or its number.
    name: String,
    allows: bool,
    principals: Selection<Principal>,
    actions: Selection<String>,
    resources: Selection<String>,
    conditions: Vec<Condition>,
}

/// A list of things, or everything else.
#[derive(Debug)]
enum Selection<T> {
    These(Vec<T>),
    AllBut(Vec<T>),
}

/// A question to a policy.
#[derive(Clone, Copy)]
pub struct AccessRequest<'a> {
    /// Who asks.
    pub caller: &'a Caller,
    /// The action, such as `kms:Encrypt`.
    pub action: &'a str,
    /// The ARN of the resource.
    pub resource: &'a str,
    /// What conditions can be about.
    pub facts: Facts<'a>,
}

/// Returns the values of a condition key, whose name is in lower case. A request without the key has `None`
/// or no value.
pub type Facts<'a> = &'a dyn Fn(&str) -> Option<Vec<String>>;

/// A condition key in a policy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ConditionKey<'a> {
    /// Its name, as the policy has it.
    pub name: &'a str,
    /// The `Sid` of the statement, or its number.
    pub statement: &'a str,
    /// Whether the operator begins with `ForAllValues:`, so that it also holds for requests without the key.
    pub is_for_all: bool,
}

/// The answer of a policy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Decision {
    /// A statement allows it, and none denies it.
    Allowed,
    /// A statement denies it.
    Denied,
    /// No statement is about it.
    Undecided,
}

/// One value or a list of them, which mean the same in policies.
#[derive(Debug, Deserialize)]
#[serde(untagged)]
pub enum OneOrMore<T> {
    /// One.
    One(T),
    /// A list.
    More(Vec<T>),
}

impl<T> OneOrMore<T> {
    /// Returns all values.
    pub fn all(&self) -> &[T] {
        match self {
            Self::One(one) => std::slice::from_ref(one),
            Self::More(more) => more,
        }
    }

    fn into_all(self) -> Vec<T> {
        match self {
            Self::One(one) => vec![one],
            Self::More(more) => more,
        }
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
struct Document {
    #[serde(default)]
    version: Option<String>,
    #[serde(default, rename = "Id")]
    _id: Option<String>,
    statement: Value,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
struct RawStatement {
    sid: Option<String>,
    effect: String,
    principal: Option<Value>,
    not_principal: Option<Value>,
    action: Option<OneOrMore<String>>,
    not_action: Option<OneOrMore<String>>,
    resource: Option<OneOrMore<String>>,
    not_resource: Option<OneOrMore<String>>,
    condition: Option<Value>,
}

impl Policy {
    /// Parses the policy of something in a region. It can have principals of another partition, which no
    /// caller is.
    ///
    /// # Errors
    ///
    /// What is wrong with the policy, in words that follow "the policy".
    pub fn read(text: &str, region: &Region) -> Result<Self, String> {
        Self::parse(text, region).map_err(abridged)
    }

    fn parse(text: &str, region: &Region) -> Result<Self, String> {
        let unreadable = |error: serde_json::Error| format!("can't be read: {error}");
        let document: Document = serde_json::from_str(text).map_err(unreadable)?;
        let has_variables = match document.version.as_deref() {
            Some("2012-10-17") => true,
            None | Some("2008-10-17") => false,
            Some(version) => return Err(format!("has the Version {version:?}: use 2012-10-17")),
        };
        // Not an untagged enum, whose errors don't say what is wrong.
        let statements = match document.statement {
            Value::Array(statements) => statements,
            one => vec![one],
        };
        if statements.is_empty() {
            return Err("has no Statement: add one with what it allows".to_owned());
        }
        let read = |(index, statement)| {
            let raw = serde_json::from_value(statement).map_err(unreadable)?;
            Statement::read(raw, index + 1, has_variables, region)
        };
        Ok(Self { statements: statements.into_iter().enumerate().map(read).collect::<Result<_, _>>()? })
    }

    /// Returns the condition keys of all statements.
    pub fn condition_keys(&self) -> impl Iterator<Item = ConditionKey<'_>> {
        self.statements
            .iter()
            .flat_map(|statement| statement.conditions.iter().map(|condition| condition.key(&statement.name)))
    }

    /// Returns what is wrong with the first principal for which AWS refuses a new policy in a region.
    pub fn invalid_principal(&self, region: &Region) -> Option<String> {
        let mut principals = self.statements.iter().flat_map(|statement| statement.principals.all());
        principals.find_map(|principal| principal.violation(region))
    }

    /// Refuses an empty list of principals, as AWS does in a new policy. A stored one can have it.
    ///
    /// # Errors
    ///
    /// As [`Self::read`].
    pub fn require_principals(&self) -> Result<(), String> {
        match self.statements.iter().find(|statement| statement.principals.all().is_empty()) {
            Some(statement) => {
                Err(format!("{NO_PRINCIPAL}, and the list in {} is empty", shown(&statement.name)))
            }
            None => Ok(()),
        }
    }

    /// Returns the names of the statements that have no effect, because they lack an action, a resource or a
    /// principal.
    pub fn without_effect(&self) -> impl Iterator<Item = &str> {
        let lacks = |statement: &&Statement| {
            statement.actions.is_nothing()
                || statement.resources.is_nothing()
                || statement.principals.is_nothing()
        };
        self.statements.iter().filter(lacks).map(|statement| statement.name.as_str())
    }

    /// Returns the patterns of the actions that statements allow. A `NotAction` counts as `*`.
    pub fn allowed_actions(&self) -> impl Iterator<Item = &str> {
        self.statements
            .iter()
            .filter(|statement| statement.allows)
            .flat_map(|statement| statement.actions.patterns())
    }

    /// Returns the patterns of the resources of all statements. A `NotResource` counts as `*`.
    pub fn resources(&self) -> impl Iterator<Item = &str> {
        self.statements.iter().flat_map(|statement| statement.resources.patterns())
    }

    /// Returns the names of the statements with the effect `Deny`.
    pub fn denials(&self) -> impl Iterator<Item = &str> {
        self.statements.iter().filter(|statement| !statement.allows).map(|statement| statement.name.as_str())
    }

    /// Returns whether the policy allows something.
    pub fn decide(&self, access_request: &AccessRequest<'_>) -> Decision {
        let mut decision = Decision::Undecided;
        for statement in self.statements.iter().filter(|statement| statement.is_about(access_request)) {
            if !statement.allows {
                return Decision::Denied;
            }
            decision = Decision::Allowed;
        }
        decision
    }
}

/// Leaves out the middle of a long text. Messages quote the policy, and have their remedy at the end.
fn abridged(text: String) -> String {
    const KEPT: usize = 200;
    let starts = || text.char_indices().map(|(at, _)| at);
    match (starts().nth(KEPT), starts().nth_back(KEPT - 1)) {
        (Some(head), Some(tail)) if head < tail => format!("{}...{}", &text[..head], &text[tail..]),
        _ => text,
    }
}

impl Statement {
    fn read(raw: RawStatement, number: usize, has_variables: bool, region: &Region) -> Result<Self, String> {
        let allows = match raw.effect.as_str() {
            "Allow" => true,
            "Deny" => false,
            other => return Err(format!("has Effect {other:?}: use Allow or Deny")),
        };
        let principals = match (raw.principal, raw.not_principal) {
            (Some(principal), None) => Selection::These(principal::read_all(&principal, region)?),
            (None, Some(principal)) if !allows => Selection::AllBut(principal::read_all(&principal, region)?),
            (None, Some(_)) => return Err("has NotPrincipal with Effect Allow: use Principal".to_owned()),
            (None, None) => return Err(NO_PRINCIPAL.to_owned()),
            (Some(_), Some(_)) => {
                return Err("has Principal and NotPrincipal in a Statement: use one of them".to_owned());
            }
        };
        let actions = Selection::read("Action", raw.action, raw.not_action)?;
        let resources = Selection::read("Resource", raw.resource, raw.not_resource)?;
        let conditions = raw.condition.map(|condition| condition::read_all(&condition, has_variables));
        Ok(Self {
            name: raw.sid.filter(|sid| !sid.is_empty()).map_or_else(|| number.to_string(), abridged),
            allows,
            principals,
            actions,
            resources,
            conditions: conditions.transpose()?.unwrap_or_default(),
        })
    }

    fn is_about(&self, access_request: &AccessRequest<'_>) -> bool {
        let action = access_request.action.to_ascii_lowercase();
        self.principals.has(|principal| principal.includes(access_request.caller, self.allows))
            && self.actions.has(|pattern| matches(&pattern.to_ascii_lowercase(), &action))
            && self.resources.has(|pattern| matches(pattern, access_request.resource))
            && self.conditions.iter().all(|condition| condition.holds(access_request.facts))
    }
}

impl Selection<String> {
    /// Reads an element of a statement. Statements without one are about nothing: AWS accepts them, too.
    fn read(
        name: &str,
        these: Option<OneOrMore<String>>,
        but: Option<OneOrMore<String>>,
    ) -> Result<Self, String> {
        let selection = match (these, but) {
            (Some(these), None) => Self::These(these.into_all()),
            (None, Some(but)) => Self::AllBut(but.into_all()),
            (None, None) => return Ok(Self::These(Vec::new())),
            _ => return Err(format!("has {name} and Not{name} in a Statement: use one of them")),
        };
        match &selection {
            Self::These(texts) | Self::AllBut(texts) if texts.is_empty() => {
                Err(format!("has an empty {name}: list what the Statement is about"))
            }
            _ => Ok(selection),
        }
    }

    fn patterns(&self) -> Vec<&str> {
        match self {
            Self::These(patterns) => patterns.iter().map(String::as_str).collect(),
            Self::AllBut(_) => vec!["*"],
        }
    }
}

impl<T> Selection<T> {
    fn all(&self) -> &[T] {
        match self {
            Self::These(all) | Self::AllBut(all) => all,
        }
    }

    fn is_nothing(&self) -> bool {
        matches!(self, Self::These(these) if these.is_empty())
    }

    fn has(&self, fits: impl Fn(&T) -> bool) -> bool {
        match self {
            Self::These(these) => these.iter().any(fits),
            Self::AllBut(but) => !but.iter().any(fits),
        }
    }
}

#[cfg(test)]
mod tests;
