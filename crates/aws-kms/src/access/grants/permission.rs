//! Decides which requests an existing grant allows, and who may retire the grant.

use strongroom_aws::policy::Principal;
use strongroom_aws::{AccountId, Caller, Region};

use crate::access::EncryptionContext;
use crate::records::{Grant, GrantConstraints};

impl Grant {
    /// Returns whether the grant allows `caller` to perform `action` with this encryption context.
    pub(crate) fn allows(&self, caller: &Caller, action: &str, context: Option<&EncryptionContext>) -> bool {
        self.operations.iter().any(|operation| operation == action)
            && includes_caller(self.grantee.as_deref(), caller)
            && self.constraints.allow(action, context)
    }

    /// Returns whether `caller` may retire the grant.
    ///
    /// The key's policy doesn't apply to `RetireGrant` (AWS KMS Developer Guide, "Retiring and revoking
    /// grants"). Any caller in the issuer's account or in the key's account is accepted, on the assumption
    /// that the account's IAM policies allow the call.
    pub(super) fn can_be_retired_by(&self, caller: &Caller) -> bool {
        includes_caller(self.retiring.as_deref(), caller)
            || self.allows(caller, "RetireGrant", None)
            || caller.account == self.issuer
            || caller.account == self.key.account
    }
}

impl GrantConstraints {
    /// Returns whether a request for one of the grant's operations satisfies the constraints.
    fn allow(&self, action: &str, context: Option<&EncryptionContext>) -> bool {
        match action {
            // Constraints don't restrict the retirement of the grant.
            "RetireGrant" => true,
            // Only an AWS service that acts for a resource can satisfy `SourceArn`. No service calls this
            // KMS, so this constraint always fails.
            _ if self.source_arn.is_some() => false,
            // `CreateGrant` and `DescribeKey` have no encryption context, so constraints on it don't apply.
            "CreateGrant" | "DescribeKey" => true,
            _ => self.allow_context(context.unwrap_or(&EncryptionContext::new())),
        }
    }

    fn allow_context(&self, context: &EncryptionContext) -> bool {
        self.encryption_context_equals.as_ref().is_none_or(|equals| equals == context)
            && self.encryption_context_subset.as_ref().is_none_or(|subset| contains_all(context, subset))
    }

    /// Returns whether `parent` allows every encryption context that these constraints allow.
    pub(super) fn are_as_strict_as(&self, parent: &Self) -> bool {
        if let Some(equals) = &parent.encryption_context_equals {
            return self.encryption_context_equals.as_ref() == Some(equals);
        }
        let Some(subset) = &parent.encryption_context_subset else { return true };

        let required = self.encryption_context_equals.as_ref().or(self.encryption_context_subset.as_ref());
        required.is_some_and(|required| contains_all(required, subset))
    }
}

fn contains_all(context: &EncryptionContext, pairs: &EncryptionContext) -> bool {
    pairs.iter().all(|(key, value)| context.get(key) == Some(value))
}

/// Returns whether `principal`, a grant's optional grantee or retiring principal, covers the caller.
fn includes_caller(principal: Option<&str>, caller: &Caller) -> bool {
    let principal = principal.and_then(|name| Principal::read(name, &caller.region));
    // A grant is matched like a policy statement with the effect `Allow`.
    let is_allow_statement = true;
    principal.is_some_and(|principal| principal.includes(caller, is_allow_statement))
}

/// Returns whether two names denote the same principal. An account ID and the ARN of that account's root are
/// the same principal.
pub(super) fn is_same_principal(left: &str, right: &str, region: &Region) -> bool {
    left == right
        || as_account(left, region).is_some_and(|account| as_account(right, region) == Some(account))
}

/// Returns the account if `name` denotes a whole account, and not one of its users or roles.
fn as_account(name: &str, region: &Region) -> Option<AccountId> {
    match Principal::read(name, region)? {
        Principal::Account(account) => Some(account),
        _ => None,
    }
}
