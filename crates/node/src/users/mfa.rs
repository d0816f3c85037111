//! Users' public keys. A user approves with its key, and can also use it as second factor.

use std::sync::Arc;

use strongroom_crypto::ApproverKey;
use strongroom_model::{Blob, Error, Result, ReturnCode, Role, Service, UserName};
use strongroom_wire::{ChallengeKind, OwnKey, Response};

use crate::access::Caller;
use crate::quorum::Approved;
use crate::state::{Change, Replica, User};

impl Caller<'_> {
    /// Registers the caller's key for approvals, in place of an earlier one.
    pub(crate) fn register_quorum_key(&self, own: &OwnKey) -> Result<Response> {
        let principal = self.principal.ok_or(ReturnCode::USER_NOT_LOGGED_IN)?;
        let (role, name) = (principal.role, &principal.user);
        // Otherwise this would change the second factor, which `change_mfa` does.
        if self.node.replica.read().user(role, name).is_some_and(|user| user.value.mfa) {
            return Err(has_second_factor());
        }
        self.check_policy_not_stale()?;
        let key = self.verify_key_possession(own)?;
        self.commit(|replica| {
            let user = self.own_user(replica)?;
            if user.value.mfa {
                return Err(has_second_factor());
            }
            check_key_is_new(replica, role, name, &key)?;
            let changed = User { public_key: Some(key.clone()), ..(*user.value).clone() };
            Ok((Change::default().and_user(role, name, Some(user), Some(Arc::new(changed))), ()))
        })?;
        Ok(Response::Done)
    }

    /// Sets the caller's second factor, or removes it together with the approver's key. An officer can also remove those of
    /// other users.
    pub(crate) fn change_mfa(&self, role: Role, name: &UserName, key: Option<&OwnKey>) -> Result<Response> {
        let principal = self.principal.ok_or(ReturnCode::USER_NOT_LOGGED_IN)?;
        let own = (principal.role, &principal.user) == (role, name);
        self.check_policy_not_stale()?;
        let key = key.map(|key| self.verify_key_possession(key)).transpose()?;
        self.commit(|replica| {
            let approval =
                if own { Approved::default() } else { self.check_officer_approval(replica, Service::User)? };
            let user = if own { self.own_user(replica)? } else { self.user(replica, role, name)? };
            if let Some(key) = &key {
                check_key_is_new(replica, role, name, key)?;
            } else if !user.value.mfa && user.value.public_key.is_none() {
                let why = format!(
                    "{role} {name} has no second factor and no approver's key, so there's nothing to remove"
                );
                return Err(Error::new(ReturnCode::ARGUMENTS_BAD, why));
            }
            let checks = match key {
                Some(_) => Vec::new(),
                None => self.check_approvers_without(replica, role, name)?,
            };
            let changed = User { public_key: key.clone(), mfa: key.is_some(), ..(*user.value).clone() };
            let mut change = Change::default().and_user(role, name, Some(user), Some(Arc::new(changed)));
            change.checks.extend(checks);
            Ok((change.with_approval(approval), ()))
        })?;
        Ok(Response::Done)
    }

    /// Returns the public key as SPKI, if the caller proves that it has the private key.
    fn verify_key_possession(&self, own: &OwnKey) -> Result<Blob> {
        let principal = self.principal.ok_or(ReturnCode::USER_NOT_LOGGED_IN)?;
        let key = ApproverKey::from_spki(&own.public_key)?;
        self.verify_challenge(
            ChallengeKind::Registration,
            principal.role,
            &principal.user,
            &key,
            &own.proof,
        )?;
        key.to_spki().map(Blob::from)
    }
}

/// Checks that no other user has the key. Otherwise one person could give two approvals.
fn check_key_is_new(replica: &Replica, role: Role, name: &UserName, key: &Blob) -> Result<()> {
    let taken = replica.users().any(|(other_role, other, user)| {
        (other_role, other) != (role, name) && user.value.public_key.as_ref() == Some(key)
    });
    if taken {
        return Err(Error::new(
            ReturnCode::ARGUMENTS_BAD,
            "another user has registered this key: generate a key for each user",
        ));
    }
    Ok(())
}

fn has_second_factor() -> Error {
    Error::new(
        ReturnCode::ACTION_PROHIBITED,
        "the approver's key is also the second factor: change it with `strongroom user change-mfa token-sign`",
    )
}
