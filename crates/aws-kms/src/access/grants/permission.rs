//! What a grant allows, and who may retire it.

use strongroom_aws::policy::Principal;
use strongroom_aws::{Caller, Region};

use crate::access::Context;
use crate::records::{Grant, GrantConstraints};

impl Grant {
    /// Returns whether the grant allows a caller an action.
    pub(crate) fn allows(&self, caller: &Caller, action: &str, context: Option<&Context>) -> bool {
        self.operations.iter().any(|operation| operation == action)
            && includes(self.grantee.as_deref(), caller)
            && self.constraints.hold(action, context)
    }

    /// Returns whether a caller may retire the grant. The key's policy has no say in it (AWS KMS Developer
    /// Guide, "Retiring and revoking grants"), and the daemon assumes that the accounts' own policies allow
    /// it.
    pub(super) fn can_be_retired_by(&self, caller: &Caller) -> bool {
        includes(self.retiring.as_deref(), caller)
            || self.allows(caller, "RetireGrant", None)
            || [&self.issuer, &self.key.account].contains(&&caller.account)
    }
}

impl GrantConstraints {
    /// Returns whether the constraints let a caller do something that the grant allows.
    fn hold(&self, action: &str, context: Option<&Context>) -> bool {
        match action {
            "RetireGrant" => true,
            // It's for calls that an AWS service makes on behalf of a resource. No service calls this KMS.
            _ if self.source_arn.is_some() => false,
            // They have no encryption context.
            "CreateGrant" | "DescribeKey" => true,
            _ => self.fit(context),
        }
    }

    fn fit(&self, context: Option<&Context>) -> bool {
        let empty = Context::new();
        let context = context.unwrap_or(&empty);
        let (equals, subset) = (&self.encryption_context_equals, &self.encryption_context_subset);
        equals.as_ref().is_none_or(|equals| equals == context)
            && subset.as_ref().is_none_or(|subset| has_all(context, subset))
    }

    /// Returns whether everything that these constraints allow is also allowed by others.
    pub(super) fn are_as_strict_as(&self, others: &Self) -> bool {
        let own = self.encryption_context_equals.as_ref().or(self.encryption_context_subset.as_ref());
        match (&others.encryption_context_equals, &others.encryption_context_subset) {
            (Some(equals), _) => self.encryption_context_equals.as_ref() == Some(equals),
            (None, Some(subset)) => own.is_some_and(|own| has_all(own, subset)),
            (None, None) => true,
        }
    }
}

fn has_all(context: &Context, pairs: &Context) -> bool {
    pairs.iter().all(|(key, value)| context.get(key) == Some(value))
}

fn includes(principal: Option<&str>, caller: &Caller) -> bool {
    let principal = principal.and_then(|name| Principal::read(name, &caller.region));
    principal.is_some_and(|principal| principal.includes(caller, true))
}

/// Returns whether two names are those of the same principal in a region. The number of an account stands for
/// its root.
pub(super) fn is_same_principal(one: &str, other: &str, region: &Region) -> bool {
    let account = |name: &str| match Principal::read(name, region) {
        Some(Principal::Account(account)) => Some(account),
        _ => None,
    };
    one == other || account(one).is_some_and(|one| account(other) == Some(one))
}
