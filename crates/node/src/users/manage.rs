//! Creates and deletes users, and changes their passwords.
//!
//! An *officer* manages users, and a *crypto user* owns keys. A user can register a public key, which
//! verifies the user's quorum approvals, and can also be the second factor of a login.

use std::sync::Arc;

use strongroom_model::{Error, Profile, Result, ReturnCode, Role, Service, UserName};
use strongroom_wire::{Login, Response};

use super::existing_user;
use super::permissions::Permission;
use crate::access::Caller;
use crate::cluster_limits::ClusterLimit;
use crate::keys::sharing::has_enough_approvers;
use crate::quorum::{Approved, check_key_removable, check_user_deletable};
use crate::state::{Change, CommitConstraint, Expect, Policy, Record, RecordKey, Replica, User};

/// The maximum number of keys that can be shared with a user who is deleted. The deletion rewrites each of
/// these keys, so the limit keeps its change small.
const MAX_UNSHARED_KEYS: usize = 4096;

/// Who changes a password.
#[derive(Clone, Copy)]
pub(super) enum ChangedBy {
    /// The user to whom the password belongs. `epoch` is the user's login epoch at the authentication. A new
    /// password replaces the epoch, so it shows whether another request has set a password in the meantime.
    User { epoch: u64 },
    /// An officer other than that user.
    Officer,
}

/// Whether the client has requested that a password change also remove the user's public key and second
/// factor.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Deregistration {
    Requested,
    NotRequested,
}

impl Caller<'_> {
    pub(crate) fn create_user(&self, login: &Login) -> Result<Response> {
        let role = login.role;
        let Some(name) = &login.user else {
            return Err(Error::new(ReturnCode::ARGUMENTS_BAD, "the new user has no name: give one"));
        };
        if !matches!(role, Role::Admin | Role::CryptoUser) {
            return Err(Error::new(
                ReturnCode::ARGUMENTS_BAD,
                "the role of a new user must be admin or crypto-user",
            ));
        }
        self.check_policy_not_stale()?;
        self.check_new_password(&login.password)?;

        let user = Arc::new(User::with_password(&login.password, self.node.hash_cost)?);
        self.commit(|replica| {
            let approval = self.check_officer_approval(replica, Service::User)?;
            let change = self.user_creation_change(replica, role, name, &user)?;
            Ok((change.with_approval(approval), ()))
        })?;
        Ok(Response::Done)
    }

    /// Checks the name and the limit on users, and returns the change that creates a user.
    pub(crate) fn user_creation_change(
        &self,
        replica: &Replica,
        role: Role,
        name: &UserName,
        user: &Arc<User>,
    ) -> Result<Change> {
        self.check_new_name(replica, name)?;
        let limit = ClusterLimit::users(replica.profile_settings());
        limit.check(replica, 1)?;

        // Names must be unique across roles, so the commit fails if a concurrent request takes the name for
        // the other role.
        let other_role = if role == Role::Admin { Role::CryptoUser } else { Role::Admin };
        let change = Change::default()
            .and_user(role, name, None, Some(Arc::clone(user)))
            .given(RecordKey::User(other_role, name.clone()), Expect::Absent)
            .with_constraint(limit.constraint());

        Ok(if role == Role::CryptoUser { change.and_default_user(replica, name) } else { change })
    }

    /// Deletes a user, together with the user's quorum tokens and counts of failed logins.
    pub(crate) fn delete_user(&self, role: Role, name: &UserName) -> Result<Response> {
        self.check_policy_not_stale()?;
        self.check_logged_out(role, name)?;

        self.commit(|replica| {
            let approval = self.check_officer_approval(replica, Service::User)?;
            let user = existing_user(replica, role, name)
                .map_err(|error| self.with_vendor_message("Specified user does not exist", error))?;

            let officer_count = replica.users().filter(|(role, ..)| *role == Role::Admin).count();
            if role == Role::Admin && officer_count == 1 {
                return Err(prohibited("the last officer can't be deleted: create another officer first"));
            }
            let checks = check_user_deletable(replica, role, name)?;

            let mut change = Change::default()
                .and_user(role, name, Some(user), None)
                .and_delete_failures(replica, role, name)
                .and_delete_tokens(replica, |token| token.is_requested_by(role, name));
            change.checks.extend(checks);

            if role == Role::CryptoUser {
                change = revoke_object_access(replica, change, name)?;
                change = replace_default_user(replica, change, name);
            }
            Ok((change.with_approval(approval), ()))
        })?;
        Ok(Response::Done)
    }

    /// Sets the password of the user whom `login` names, or of the caller if `login` has no name.
    pub(crate) fn change_password(&self, login: &Login, deregistration: Deregistration) -> Result<Response> {
        let principal = self.require_login()?;
        let (role, name) = match &login.user {
            Some(name) => (login.role, name),
            None => (principal.role, &principal.user),
        };
        let is_own = principal.is_user(role, name);

        self.check_new_password(&login.password)?;

        // Changing another user's password or deregistering a key may need approvals. The policy says how
        // many, so this node's copy of it must be current.
        if !is_own || deregistration == Deregistration::Requested {
            self.check_policy_not_stale()?;
        }
        if !is_own {
            self.check_logged_out(role, name)?;
        }

        let changed_by =
            if is_own { ChangedBy::User { epoch: principal.epoch() } } else { ChangedBy::Officer };
        self.replace_password(role, name, &login.password, changed_by, deregistration)?;
        Ok(Response::Done)
    }

    /// Sets a password, which ends all of the user's logins.
    ///
    /// If users change their own password, the change fails if another password was set since their
    /// authentication.
    ///
    /// A change by an officer also unlocks the user. If the password is another user's, that user loses the
    /// second factor together with its public key. A requested deregistration removes the key even if it
    /// isn't a second factor.
    pub(super) fn replace_password(
        &self,
        role: Role,
        name: &UserName,
        password: &[u8],
        changed_by: ChangedBy,
        deregistration: Deregistration,
    ) -> Result<()> {
        let new_credentials = User::with_password(password, self.node.hash_cost)?;
        let is_own = matches!(changed_by, ChangedBy::User { .. });
        let is_officer = Permission::ManageUsers.is_granted(Some(role), self.profile);
        let unlocks = !is_own || is_officer;

        self.commit(|replica| {
            let approval = if is_own {
                Approved::default()
            } else {
                self.check_officer_approval(replica, Service::User)?
            };
            let old = existing_user(replica, role, name)?;
            if let ChangedBy::User { epoch } = changed_by
                && epoch != old.value.epoch
            {
                let message = format!(
                    "the password of {role} {name} was changed by another request: try again with the new one"
                );
                return Err(Error::new(ReturnCode::PIN_INCORRECT, message));
            }

            let removes_key = deregistration == Deregistration::Requested || (!is_own && old.value.mfa);
            let checks = if removes_key { check_key_removable(replica, role, name)? } else { Vec::new() };
            let user = User {
                failures: if unlocks { 0 } else { old.value.failures },
                public_key: if removes_key { None } else { old.value.public_key.clone() },
                mfa: old.value.mfa && !removes_key,
                id: old.value.id,
                ..new_credentials.clone()
            };

            let mut change = Change::default()
                .and_user(role, name, Some(old), Some(Arc::new(user)))
                .and_delete_tokens(replica, |token| token.is_requested_by(role, name));
            change.checks.extend(checks);
            if unlocks {
                change = change.and_delete_failures(replica, role, name);
            }
            Ok((change.with_approval(approval), ()))
        })
    }

    /// With the `cloudhsm` profile, checks that a user isn't logged in, because CloudHSM doesn't delete or
    /// change such a user.
    ///
    /// A login on a disconnected node isn't detected, and so doesn't prevent the change. The change then ends
    /// that login.
    fn check_logged_out(&self, role: Role, name: &UserName) -> Result<()> {
        if self.node.profile() == Profile::CloudHsm
            && (self.node.is_logged_in(role, name) || self.node.cluster_handle.is_logged_in(role, name))
        {
            return Err(prohibited(format!(
                "{role} {name} is logged in: try again when the user has logged out"
            )));
        }
        Ok(())
    }
}

/// Extends the `change` that deletes a crypto user, so that it also unshares all keys from that user.
/// Otherwise a later user with the same name would get them.
///
/// # Errors
///
/// `CKR_ACTION_PROHIBITED` if the user owns an object, if too many keys are shared with the user, or if a key
/// would be left with fewer users than its quorum values need.
fn revoke_object_access(replica: &Replica, mut change: Change, name: &UserName) -> Result<Change> {
    if replica.objects().any(|(_, object)| object.value.owner.as_ref() == Some(name)) {
        return Err(prohibited(format!("{name} owns keys or other objects: destroy them first")));
    }

    let shared_keys = replica.objects().filter(|(_, object)| object.value.acl.share_with.contains(name));
    for (index, (handle, record)) in shared_keys.enumerate() {
        if index == MAX_UNSHARED_KEYS {
            return Err(prohibited(format!(
                "more than {MAX_UNSHARED_KEYS} keys are shared with {name}: unshare some first"
            )));
        }

        let mut acl = record.value.acl.clone();
        acl.share_with.retain(|sharee| sharee != name);
        if !has_enough_approvers(&acl) {
            return Err(prohibited(format!(
                "{name} can't be deleted: too few users could approve operations with key {handle}; share \
                 the key with another user first"
            )));
        }

        let unshared = Record::Object(Arc::new(record.value.clone_with_acl(acl)));
        change = change.and(RecordKey::Object(handle), Expect::Version(record.version), Some(unshared));
    }

    // The constraint fails the commit if the user gets another object in the meantime.
    Ok(change.with_constraint(CommitConstraint::NothingOf(name.clone())))
}

/// If the `deleted` crypto user is the default user, who logs in with a PIN that has no name, extends the
/// `change` so that the first remaining crypto user becomes the default.
fn replace_default_user(replica: &Replica, change: Change, deleted: &UserName) -> Change {
    let Some(policy) = replica.policy() else { return change };
    if policy.default_user.as_ref() != Some(deleted) {
        return change;
    }

    let successor = replica.users().find(|(role, name, _)| *role == Role::CryptoUser && *name != deleted);
    let default_user = successor.map(|(_, name, _)| name.clone());
    change.and_policy(replica, Policy { default_user, ..(**policy).clone() })
}

fn prohibited(message: impl Into<String>) -> Error {
    Error::new(ReturnCode::ACTION_PROHIBITED, message)
}
