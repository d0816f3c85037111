//! Creates and deletes users, and changes their passwords.

use std::sync::Arc;

use strongroom_model::{Error, Profile, Result, ReturnCode, Role, Service, UserName};
use strongroom_wire::{Login, Response};

use super::existing_user;
use super::permissions::Permission;
use crate::access::Caller;
use crate::cluster_limits::ClusterLimit;
use crate::keys::sharing::has_enough_approvers;
use crate::quorum::{Approved, check_approvers_without, check_officers_without};
use crate::state::{Change, CommitConstraint, Expect, Policy, Record, RecordKey, Replica, User};

/// The maximum number of keys that the deletion of a user unshares. The limit keeps the change small.
const MAX_UNSHARED_KEYS: usize = 4096;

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
            let change = self.new_user(replica, role, name, &user)?;
            Ok((change.with_approval(approval), ()))
        })?;
        Ok(Response::Done)
    }

    /// Checks the name and the limit on users, and returns the change that creates a user.
    pub(crate) fn new_user(
        &self,
        replica: &Replica,
        role: Role,
        name: &UserName,
        user: &Arc<User>,
    ) -> Result<Change> {
        self.check_new_name(replica, name)?;
        let limit = ClusterLimit::users(replica.profile_settings());
        limit.check(replica, 1)?;

        // A concurrent request could create a user with the same name and the other role.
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
            let checks = check_officers_without(replica, role, name)?;

            let mut change = Change::default()
                .and_user(role, name, Some(user), None)
                .without_failures(replica, role, name)
                .without_tokens(replica, |token| token.is_requested_by(role, name));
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
    /// `deregister` also removes the user's second factor and approver's key.
    pub(crate) fn change_password(&self, login: &Login, deregister: bool) -> Result<Response> {
        let principal = self.require_login()?;
        let (role, name) = match &login.user {
            Some(name) => (login.role, name),
            None => (principal.role, &principal.user),
        };
        let is_own = principal.is_user(role, name);

        self.check_new_password(&login.password)?;
        if !is_own || deregister {
            self.check_policy_not_stale()?;
        }
        if !is_own {
            self.check_logged_out(role, name)?;
        }

        let own_epoch = if is_own { Some(principal.epoch()) } else { None };
        self.replace_password(role, name, &login.password, own_epoch, deregister)?;
        Ok(Response::Done)
    }

    /// Sets a password, which invalidates the user's tickets.
    ///
    /// If users change their own password, `own_epoch` is the login epoch in which they were authenticated.
    /// The change then fails if another password was set in the meantime.
    ///
    /// An officer's change also unlocks the user. If the officer changes another user's password, that user
    /// loses the second factor, and with it the approver's key. `deregister` removes both in any case.
    pub(super) fn replace_password(
        &self,
        role: Role,
        name: &UserName,
        password: &[u8],
        own_epoch: Option<u64>,
        deregister: bool,
    ) -> Result<()> {
        let fresh = User::with_password(password, self.node.hash_cost)?;
        let is_own = own_epoch.is_some();
        let unlocks = !is_own || Permission::ManageUsers.is_granted(Some(role), self.profile);

        self.commit(|replica| {
            let approval = if is_own {
                Approved::default()
            } else {
                self.check_officer_approval(replica, Service::User)?
            };
            let old = existing_user(replica, role, name)?;
            if own_epoch.is_some_and(|epoch| epoch != old.value.epoch) {
                let message = format!(
                    "the password of {role} {name} was changed by another request: try again with the new one"
                );
                return Err(Error::new(ReturnCode::PIN_INCORRECT, message));
            }

            let removes_key = deregister || (!is_own && old.value.mfa);
            let checks = if removes_key { check_approvers_without(replica, role, name)? } else { Vec::new() };
            let user = User {
                failures: if unlocks { 0 } else { old.value.failures },
                public_key: if removes_key { None } else { old.value.public_key.clone() },
                mfa: old.value.mfa && !removes_key,
                id: old.value.id,
                ..fresh.clone()
            };

            let mut change = Change::default()
                .and_user(role, name, Some(old), Some(Arc::new(user)))
                .without_tokens(replica, |token| token.is_requested_by(role, name));
            change.checks.extend(checks);
            if unlocks {
                change = change.without_failures(replica, role, name);
            }
            Ok((change.with_approval(approval), ()))
        })
    }

    /// Checks that a user isn't logged in, because CloudHSM doesn't delete or change such a user. The other
    /// profiles have no such rule.
    ///
    /// Logins on disconnected nodes aren't detected. The user's tickets become invalid there instead.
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

/// Unshares all keys from a crypto user who is being deleted, so that a later user with the same name doesn't
/// get them.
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
                "{name} can't be deleted: too few users could approve operations of key {handle}; share the key \
                 with another user first"
            )));
        }

        let unshared = Record::Object(Arc::new(record.value.clone_with_acl(acl)));
        change = change.and(RecordKey::Object(handle), Expect::Version(record.version), Some(unshared));
    }

    Ok(change.with_constraint(CommitConstraint::NothingOf(name.clone())))
}

/// If the `deleted` crypto user is the default user, makes the first remaining crypto user the default.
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
