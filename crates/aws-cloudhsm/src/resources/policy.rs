//! Parses resource policies, and evaluates them.

use serde::Deserialize;
use serde_json::Value;
use strongroom_aws::policy::{OneOrMore, Principal, matches};
use strongroom_aws::{AccountId, Caller, Exception, Region};

use crate::errors;

/// Something that a policy can allow other accounts.
pub(super) enum SharedAction {
    /// Listing the backup.
    Describe,
    /// Creating a cluster from it.
    Restore,
}

/// A resource policy.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
pub(super) struct Policy {
    #[serde(default, rename = "Version")]
    _version: Option<String>,
    #[serde(default, rename = "Id")]
    _id: Option<String>,
    statement: OneOrMore<Statement>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
struct Statement {
    #[serde(default, rename = "Sid")]
    _sid: Option<String>,
    effect: String,
    principal: Value,
    action: OneOrMore<String>,
    #[serde(default)]
    resource: Option<OneOrMore<String>>,
}

impl SharedAction {
    /// Returns the names of the action, in lower case. AWS's guide and its API have different names for
    /// creating a cluster.
    fn names(&self) -> &'static [&'static str] {
        match self {
            Self::Describe => &["cloudhsm:describebackups"],
            Self::Restore => &["cloudhsm:createcluster", "cloudhsm:restorebackup"],
        }
    }
}

impl Policy {
    /// Parses the policy of a backup in a region. Rejects one that does anything else than allow actions to
    /// accounts.
    pub(super) fn read(text: &str, region: &Region) -> Result<Self, Exception> {
        let policy: Self = serde_json::from_str(text)
            .map_err(|error| errors::invalid(format!("the policy can't be read: {error}")))?;
        if policy.statement.all().is_empty() {
            return Err(errors::invalid("the policy has no Statement: add one with what it allows"));
        }
        for statement in policy.statement.all() {
            statement.check(region)?;
        }
        Ok(policy)
    }

    /// Rejects a new policy with a principal that AWS refuses in the region.
    pub(super) fn check_principals(&self, region: &Region) -> Result<(), Exception> {
        let mut principals = self.statement.all().iter().flat_map(|statement| statement.principals(region));
        match principals.find_map(|principal| principal.violation(region)) {
            None => Ok(()),
            Some(violation) => {
                Err(errors::invalid(format!("the policy has an invalid Principal: {violation}")))
            }
        }
    }

    /// Returns whether the policy allows the caller's account an action on the resource with this ARN.
    pub(super) fn allows(&self, caller: &Caller, action: &SharedAction, arn: &str) -> bool {
        self.statement.all().iter().any(|statement| {
            statement.is_of(arn)
                && statement
                    .principals(&caller.region)
                    .iter()
                    .any(|principal| is_of(principal, &caller.account))
                && statement.action.all().iter().any(|pattern| {
                    action.names().iter().any(|name| matches(&pattern.to_ascii_lowercase(), name))
                })
        })
    }
}

impl Statement {
    fn check(&self, region: &Region) -> Result<(), Exception> {
        if self.effect != "Allow" {
            return Err(errors::invalid(format!(
                "the policy has Effect {:?}: use Allow, the only possible one",
                self.effect
            )));
        }
        if self.principals(region).is_empty() {
            return Err(errors::invalid(
                "the policy's Principal must select accounts: use \"*\", or {\"AWS\": ...} with account numbers or IAM ARNs",
            ));
        }
        let foreign = self.action.all().iter().find(|action| {
            let action = action.to_ascii_lowercase();
            action != "*" && !action.starts_with("cloudhsm:")
        });
        if let Some(action) = foreign {
            return Err(errors::invalid(format!(
                "the policy's Action {action:?} isn't an action of CloudHSM: use one such as cloudhsm:DescribeBackups"
            )));
        }
        if self.action.all().is_empty() {
            return Err(errors::invalid("the policy's Action is empty: add the actions to allow"));
        }
        Ok(())
    }

    /// Returns the accounts of the statement, or none if one is invalid.
    fn principals(&self, region: &Region) -> Vec<Principal> {
        let texts = match &self.principal {
            Value::Object(kinds) if kinds.len() == 1 => match kinds.get("AWS") {
                Some(Value::Array(texts)) => texts.iter().collect(),
                Some(text) => vec![text],
                None => Vec::new(),
            },
            text @ Value::String(_) if text == "*" => vec![text],
            _ => Vec::new(),
        };
        let all: Option<Vec<_>> = texts.iter().map(|text| Principal::read(text.as_str()?, region)).collect();
        all.unwrap_or_default()
    }

    fn is_of(&self, arn: &str) -> bool {
        self.resource
            .as_ref()
            .is_none_or(|resource| resource.all().iter().any(|pattern| matches(pattern, arn)))
    }
}

/// Returns whether a principal includes an account. A user or a role stands for its account.
fn is_of(principal: &Principal, account: &AccountId) -> bool {
    *principal == Principal::All || principal.account() == Some(account)
}

#[cfg(test)]
mod tests;
