//! One statement of a policy: parsing its elements, and matching it against a request.

use serde::Deserialize;
use serde_json::Value;

use super::condition::{self, Condition};
use super::error::{SyntaxError, abridged};
use super::pattern::matches;
use super::{AccessRequest, OneOrMore, Principal};
use crate::Region;

/// A parsed statement.
#[derive(Debug)]
pub(super) struct Statement {
    /// The statement's `Sid`, or else its position in the policy, counted from 1.
    pub(super) name: String,
    /// Whether the effect is `Allow` rather than `Deny`.
    pub(super) allows: bool,
    pub(super) principals: Selection<Principal>,
    pub(super) actions: Selection<String>,
    pub(super) resources: Selection<String>,
    pub(super) conditions: Vec<Condition>,
}

/// The values that a policy element selects: those listed in an element such as `Action`, or all except those
/// listed in its negation, such as `NotAction`.
#[derive(Debug)]
pub(super) enum Selection<T> {
    Only(Vec<T>),
    AllExcept(Vec<T>),
}

/// The JSON form of a statement.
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

impl Statement {
    /// Parses the statement at position `number` of a policy. `has_variables` is whether the policy's version
    /// supports policy variables.
    pub(super) fn parse(
        json: Value,
        number: usize,
        has_variables: bool,
        region: &Region,
    ) -> Result<Self, SyntaxError> {
        let raw: RawStatement = serde_json::from_value(json).map_err(SyntaxError::Json)?;
        let allows = match raw.effect.as_str() {
            "Allow" => true,
            "Deny" => false,
            _ => return Err(SyntaxError::UnknownEffect(raw.effect)),
        };

        let principals = match (raw.principal, raw.not_principal) {
            (Some(element), None) => Selection::Only(Principal::read_all(&element, region)?),
            (None, Some(_)) if allows => return Err(SyntaxError::NotPrincipalWithAllow),
            (None, Some(element)) => Selection::AllExcept(Principal::read_all(&element, region)?),
            (None, None) => return Err(SyntaxError::NoPrincipal),
            (Some(_), Some(_)) => return Err(SyntaxError::ConflictingElements("Principal")),
        };
        let actions = Selection::parse("Action", raw.action, raw.not_action)?;
        let resources = Selection::parse("Resource", raw.resource, raw.not_resource)?;
        let conditions = match raw.condition {
            Some(element) => condition::parse_all(&element, has_variables)?,
            None => Vec::new(),
        };

        let name = match raw.sid {
            Some(sid) if !sid.is_empty() => abridged(sid),
            _ => number.to_string(),
        };
        Ok(Self { name, allows, principals, actions, resources, conditions })
    }

    /// Returns whether the statement's principals, actions, resources and conditions all match a request.
    pub(super) fn applies_to(&self, request: &AccessRequest<'_>) -> bool {
        // Actions are case-insensitive, unlike resources.
        let action = request.action.to_ascii_lowercase();

        self.principals.selects(|principal| principal.includes(request.caller, self.allows))
            && self.actions.selects(|pattern| matches(&pattern.to_ascii_lowercase(), &action))
            && self.resources.selects(|pattern| matches(pattern, request.resource))
            && self.conditions.iter().all(|condition| condition.holds(request.context))
    }

    /// Returns whether the statement can never apply, because its action, resource or principal is missing.
    pub(super) fn has_no_effect(&self) -> bool {
        self.actions.selects_nothing()
            || self.resources.selects_nothing()
            || self.principals.selects_nothing()
    }
}

impl Selection<String> {
    /// Parses the element `name` or its negation. Like AWS, this function accepts a statement that has
    /// neither element. The selection is then empty.
    fn parse(
        name: &'static str,
        element: Option<OneOrMore<String>>,
        negation: Option<OneOrMore<String>>,
    ) -> Result<Self, SyntaxError> {
        let selection = match (element, negation) {
            (Some(patterns), None) => Self::Only(patterns.into_vec()),
            (None, Some(patterns)) => Self::AllExcept(patterns.into_vec()),
            (None, None) => return Ok(Self::Only(Vec::new())),
            (Some(_), Some(_)) => return Err(SyntaxError::ConflictingElements(name)),
        };

        if selection.listed().is_empty() {
            return Err(SyntaxError::EmptyElement(name));
        }
        Ok(selection)
    }

    /// Returns patterns that cover everything selected. A negated element is approximated by `*`.
    pub(super) fn patterns(&self) -> Vec<&str> {
        match self {
            Self::Only(patterns) => patterns.iter().map(String::as_str).collect(),
            Self::AllExcept(_) => vec!["*"],
        }
    }
}

impl<T> Selection<T> {
    /// Returns the values that the element lists, whether it includes or excludes them.
    pub(super) fn listed(&self) -> &[T] {
        match self {
            Self::Only(values) | Self::AllExcept(values) => values,
        }
    }

    fn selects_nothing(&self) -> bool {
        matches!(self, Self::Only(values) if values.is_empty())
    }

    /// Returns whether the selection includes a request. `is_match` compares the request with one listed
    /// value.
    fn selects(&self, is_match: impl Fn(&T) -> bool) -> bool {
        match self {
            Self::Only(values) => values.iter().any(is_match),
            Self::AllExcept(values) => !values.iter().any(is_match),
        }
    }
}
