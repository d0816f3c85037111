//! Registers and removes users' public keys. A user has at most one such key. It verifies the user's quorum
//! approvals, and with multi-factor authentication (MFA) it's also the second factor of a login.

use std::sync::Arc;

use strongroom_crypto::ApproverKey;
use strongroom_model::{Blob, Error, Result, ReturnCode, Role, Service, UserName};
use strongroom_wire::{ChallengeKind, OwnKey, Response};

use super::existing_user;
use super::ticket::Principal;
use crate::access::Caller;
use crate::quorum::{Approved, check_key_removable};
use crate::state::{Change, Replica, User};

impl Caller<'_> {
    /// Registers the caller's key for approvals, and replaces any earlier key.
    pub(crate) fn register_quorum_key(&self, own_key: &OwnKey) -> Result<Response> {
        let principal = self.require_login()?;
        let role = principal.role;
        let name = &principal.user;

        // If the key is also the user's second factor, only `change_mfa` may replace it. The commit below
        // repeats this check, because the record may change in the meantime.
        if self.node.replica.read().user(role, name).is_some_and(|user| user.value.mfa) {
            return Err(key_is_second_factor());
        }
        self.check_policy_not_stale()?;
        let key = self.verify_key_possession(own_key)?;

        self.commit(|replica| {
            let user = self.own_user(replica)?;
            if user.value.mfa {
                return Err(key_is_second_factor());
            }
            check_key_is_unique(replica, role, name, &key)?;

            let updated = User { public_key: Some(key.clone()), ..(*user.value).clone() };
            Ok((Change::default().and_user(role, name, Some(user), Some(Arc::new(updated))), ()))
        })?;
        Ok(Response::Done)
    }

    /// Sets a user's public key, and makes it the second factor. If `key` is `None`, removes the key and the
    /// second factor. Users can do both for themselves, and an officer can also remove another user's key.
    pub(crate) fn change_mfa(&self, role: Role, name: &UserName, key: Option<&OwnKey>) -> Result<Response> {
        let is_own = self.require_login()?.is_user(role, name);
        self.check_policy_not_stale()?;
        let key = key.map(|key| self.verify_key_possession(key)).transpose()?;

        self.commit(|replica| {
            let approval = if is_own {
                Approved::default()
            } else {
                self.check_officer_approval(replica, Service::User)?
            };
            let user = if is_own { self.own_user(replica)? } else { existing_user(replica, role, name)? };

            let checks = if let Some(key) = &key {
                check_key_is_unique(replica, role, name, key)?;
                Vec::new()
            } else {
                check_has_key(&user.value, role, name)?;
                check_key_removable(replica, role, name)?
            };

            let updated = User { public_key: key.clone(), mfa: key.is_some(), ..(*user.value).clone() };
            let mut change = Change::default().and_user(role, name, Some(user), Some(Arc::new(updated)));
            change.checks.extend(checks);
            Ok((change.with_approval(approval), ()))
        })?;
        Ok(Response::Done)
    }

    /// Checks that the caller has signed a challenge with the private key, and returns the public key as a
    /// SubjectPublicKeyInfo.
    fn verify_key_possession(&self, own_key: &OwnKey) -> Result<Blob> {
        let Principal { role, user, .. } = self.require_login()?;
        let key = ApproverKey::from_spki(&own_key.public_key)?;
        self.verify_challenge(ChallengeKind::Registration, *role, user, &key, &own_key.proof)?;
        key.to_spki().map(Blob::from)
    }
}

/// Checks that a user has a second factor or a public key that can be removed.
fn check_has_key(user: &User, role: Role, name: &UserName) -> Result<()> {
    if !user.mfa && user.public_key.is_none() {
        let message =
            format!("{role} {name} has no second factor and no approver's key, so there's nothing to remove");
        return Err(Error::new(ReturnCode::ARGUMENTS_BAD, message));
    }
    Ok(())
}

/// Checks that no other user has registered the key. Otherwise one person could give two approvals.
fn check_key_is_unique(replica: &Replica, role: Role, name: &UserName, key: &Blob) -> Result<()> {
    let is_taken = replica.users().any(|(other_role, other_name, user)| {
        (other_role, other_name) != (role, name) && user.value.public_key.as_ref() == Some(key)
    });
    if is_taken {
        return Err(Error::new(
            ReturnCode::ARGUMENTS_BAD,
            "another user has registered this key: generate a key for each user",
        ));
    }
    Ok(())
}

fn key_is_second_factor() -> Error {
    Error::new(
        ReturnCode::ACTION_PROHIBITED,
        "the approver's key is also the second factor: change it with `strongroom user change-mfa token-sign`",
    )
}
