//! The resource policy that shares a backup with other accounts.
//!
//! [`strongroom_aws::policy`] parses principals and evaluates statements. This module adds CloudHSM's
//! restrictions: a policy can only grant CloudHSM actions, and only to whole accounts.

mod schema;
#[cfg(test)]
mod tests;

use serde_json::Value;
use strongroom_aws::policy::{self as iam, AccessRequest, Decision, OneOrMore, Principal};
use strongroom_aws::{Caller, Exception, Region};

use crate::errors;

/// The resource policy of a backup.
#[derive(Debug)]
pub(super) struct Policy(iam::Policy);

/// An action on a backup that a policy can grant to other accounts.
pub(super) enum SharedAction {
    /// Listing the backup.
    Describe,
    /// Creating a cluster from the backup.
    Restore,
}

impl SharedAction {
    /// Returns the IAM actions that grant this action. A policy must allow at least one of them. `Restore`
    /// has two, because AWS's user guide and its API use different names for it.
    fn names(&self) -> &'static [&'static str] {
        match self {
            Self::Describe => &["cloudhsm:DescribeBackups"],
            Self::Restore => &["cloudhsm:CreateCluster", "cloudhsm:RestoreBackup"],
        }
    }
}

impl Policy {
    /// Parses the policy of a backup in `region`, and checks CloudHSM's restrictions.
    pub(super) fn read(text: &str, region: &Region) -> Result<Self, Exception> {
        let document: schema::Policy = serde_json::from_str(text)
            .map_err(|error| errors::invalid(format!("the policy can't be read: {error}")))?;
        let statements = document.statement.into_vec();
        if statements.is_empty() {
            return Err(errors::invalid("the policy has no Statement: add one with what it allows"));
        }

        let mut policy = iam::Policy::default();
        for statement in statements {
            check_effect(&statement.effect)?;
            let principals = account_principals(&statement.principal, region)?;
            let actions = statement.action.into_vec();
            check_actions(&actions)?;

            // In CloudHSM, unlike in KMS, a statement without `Resource` applies to the policy's own
            // resource.
            let resources = statement.resource.map_or_else(|| vec!["*".to_owned()], OneOrMore::into_vec);
            policy.add_allow_statement(principals, actions, resources);
        }
        Ok(Self(policy))
    }

    /// Checks that AWS would accept every principal in a new policy in `region`. [`Self::read`] skips this
    /// check, because a stored policy can contain principals that a new policy can't.
    pub(super) fn check_principals(&self, region: &Region) -> Result<(), Exception> {
        match self.0.invalid_principal(region) {
            None => Ok(()),
            Some(violation) => {
                Err(errors::invalid(format!("the policy has an invalid Principal: {violation}")))
            }
        }
    }

    /// Returns whether the policy allows the caller's account to perform an action on the backup with this
    /// ARN.
    pub(super) fn allows(&self, caller: &Caller, action: &SharedAction, arn: &str) -> bool {
        // Backups are shared with whole accounts, so evaluate the policy for the account without the caller's
        // identity. A statement for any user or role of that account then matches.
        let no_request_id = "";
        let account = Caller::new(caller.account.clone(), caller.region.clone(), no_request_id);

        action.names().iter().any(|action| {
            // The policy has no conditions, so the context can be empty.
            let request = AccessRequest { caller: &account, action, resource: arn, context: &|_| None };
            self.0.decide(&request) == Decision::Allowed
        })
    }
}

fn check_effect(effect: &str) -> Result<(), Exception> {
    if effect != "Allow" {
        return Err(errors::invalid(format!(
            "the policy has Effect {effect:?}: use Allow, the only possible one"
        )));
    }
    Ok(())
}

/// Parses a `Principal` element, which must be `"*"`, or a non-empty list under `AWS` with no other keys.
fn account_principals(element: &Value, region: &Region) -> Result<Vec<Principal>, Exception> {
    let has_other_kinds = element.as_object().is_some_and(|kinds| kinds.keys().any(|kind| kind != "AWS"));

    match Principal::read_all(element, region) {
        Ok(principals) if !principals.is_empty() && !has_other_kinds => Ok(principals),
        _ => Err(errors::invalid(
            "the policy's Principal must select accounts: use \"*\", or {\"AWS\": ...} with account numbers or IAM ARNs",
        )),
    }
}

/// Checks that a statement has actions, and that each action is `*` or belongs to CloudHSM.
fn check_actions(actions: &[String]) -> Result<(), Exception> {
    if actions.is_empty() {
        return Err(errors::invalid("the policy's Action is empty: add the actions to allow"));
    }

    for action in actions {
        if action != "*" && !action.to_ascii_lowercase().starts_with("cloudhsm:") {
            return Err(errors::invalid(format!(
                "the policy's Action {action:?} isn't an action of CloudHSM: use one such as cloudhsm:DescribeBackups"
            )));
        }
    }
    Ok(())
}
