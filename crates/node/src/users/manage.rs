//! Creates, changes and deletes users.

use std::sync::Arc;

use strongroom_model::{Error, Profile, Result, ReturnCode, Role, Service, UserName};
use strongroom_wire::{Login, Response};

use crate::access::Caller;
use crate::cluster_limits::ClusterLimit;
use crate::quorum::Approved;
use crate::state::{Change, CommitConstraint, Expect, Policy, Record, RecordKey, Replica, User};
use crate::users::permissions::Permission;

/// The most keys that are unshared when a user is deleted, so that the change stays small.
const MAX_UNSHARED: usize = 4096;

impl Caller<'_> {
    pub(crate) fn create_user(&self, login: &Login) -> Result<Response> {
        let role = login.role;
        let name = login
            .user
            .clone()
            .ok_or_else(|| Error::new(ReturnCode::ARGUMENTS_BAD, "the new user has no name: give one"))?;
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
            Ok((self.new_user(replica, role, &name, &user)?.with_approval(approval), ()))
        })?;
        Ok(Response::Done)
    }

    /// Returns the change that creates a user.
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
        // Two users with the same name could be created at the same time, with different roles.
        let other = if role == Role::Admin { Role::CryptoUser } else { Role::Admin };
        let change = Change::default()
            .and_user(role, name, None, Some(Arc::clone(user)))
            .given(RecordKey::User(other, name.clone()), Expect::Absent)
            .demanding(limit.constraint());
        Ok(match role {
            Role::CryptoUser => change.and_default_user(replica, name),
            _ => change,
        })
    }

    /// Deletes a user with its quorum tokens and failed logins, and unshares the keys that are shared with it: a later user with
    /// the same name mustn't get them.
    pub(crate) fn delete_user(&self, role: Role, name: &UserName) -> Result<Response> {
        self.check_policy_not_stale()?;
        self.check_logged_out(role, name)?;
        self.commit(|replica| {
            let approval = self.check_officer_approval(replica, Service::User)?;
            let user = self
                .user(replica, role, name)
                .map_err(|error| self.with_vendor_message("Specified user does not exist", error))?;
            let refused = |why| Err(Error::new(ReturnCode::ACTION_PROHIBITED, why));
            let officers = replica.users().filter(|(role, ..)| *role == Role::Admin).count();
            if role == Role::Admin && officers == 1 {
                return refused("the last officer can't be deleted: create another officer first".to_owned());
            }
            let checks = self.check_officers_without(replica, role, name)?;
            let mut change = Change::default()
                .and_user(role, name, Some(user), None)
                .without_failures(replica, role, name)
                .without_tokens(replica, |token| (token.role, &token.user) == (role, name));
            change.checks.extend(checks);
            if role == Role::CryptoUser {
                if replica.objects().any(|(_, object)| object.value.owner.as_ref() == Some(name)) {
                    return refused(format!("{name} owns keys or other objects: destroy them first"));
                }
                change = without_shares(replica, change, name)?
                    .demanding(CommitConstraint::NothingOf(name.clone()));
            }
            if let Some(policy) = replica.policy()
                && role == Role::CryptoUser
                && policy.default_user.as_ref() == Some(name)
            {
                let next =
                    replica.users().find(|(role, other, _)| *role == Role::CryptoUser && *other != name);
                let default_user = next.map(|(_, other, _)| other.clone());
                change = change.and_policy(replica, Policy { default_user, ..(**policy).clone() });
            }
            Ok((change.with_approval(approval), ()))
        })?;
        Ok(Response::Done)
    }

    /// Sets a password. `deregister` also removes the second factor and the approver's key.
    pub(crate) fn change_password(&self, login: &Login, deregister: bool) -> Result<Response> {
        let principal = self.principal.ok_or(ReturnCode::USER_NOT_LOGGED_IN)?;
        let name = login.user.as_ref().unwrap_or(&principal.user);
        let role = login.user.as_ref().map_or(principal.role, |_| login.role);
        let own = (principal.role, &principal.user) == (role, name);
        self.check_new_password(&login.password)?;
        if !own || deregister {
            self.check_policy_not_stale()?;
        }
        if !own {
            self.check_logged_out(role, name)?;
        }
        let own = own.then(|| principal.epoch());
        self.replace_password(role, name, &login.password, own, deregister)?;
        Ok(Response::Done)
    }

    /// Sets a password, which invalidates the user's tickets. If an officer does it, it also unlocks the user, and removes a
    /// second factor together with the approver's key. `deregister` removes them in any case. `own` is the user's epoch if the
    /// user changes its own password: the change fails if another password was set in the meantime.
    pub(super) fn replace_password(
        &self,
        role: Role,
        name: &UserName,
        new: &[u8],
        own: Option<u64>,
        deregister: bool,
    ) -> Result<()> {
        let fresh = User::with_password(new, self.node.hash_cost)?;
        let (epoch, own) = (own, own.is_some());
        let unlocks = !own || Permission::ManageUsers.is_granted(Some(role), self.profile);
        self.commit(|replica| {
            let approval =
                if own { Approved::default() } else { self.check_officer_approval(replica, Service::User)? };
            let old = self.user(replica, role, name)?;
            if epoch.is_some_and(|epoch| epoch != old.value.epoch) {
                return Err(Error::new(
                    ReturnCode::PIN_INCORRECT,
                    format!("the password of {role} {name} was changed by another request: try again with the new one"),
                ));
            }
            let reset = deregister || (!own && old.value.mfa);
            let checks = if reset { self.check_approvers_without(replica, role, name)? } else { Vec::new() };
            let user = User {
                failures: if unlocks { 0 } else { old.value.failures },
                public_key: old.value.public_key.clone().filter(|_| !reset),
                mfa: old.value.mfa && !reset,
                id: old.value.id,
                ..fresh.clone()
            };
            let mut change = Change::default()
                .and_user(role, name, Some(old), Some(Arc::new(user)))
                .without_tokens(replica, |token| (token.role, &token.user) == (role, name));
            change.checks.extend(checks);
            if unlocks {
                change = change.without_failures(replica, role, name);
            }
            Ok((change.with_approval(approval), ()))
        })
    }

    /// Checks that a user isn't logged in. On CloudHSM nobody can delete or change a user who is. Logins on disconnected nodes
    /// don't count; there the user's tickets become invalid instead.
    fn check_logged_out(&self, role: Role, name: &UserName) -> Result<()> {
        if self.node.profile() == Profile::CloudHsm
            && (self.node.is_logged_in(role, name) || self.node.cluster_handle.is_logged_in(role, name))
        {
            return Err(Error::new(
                ReturnCode::ACTION_PROHIBITED,
                format!("{role} {name} is logged in: try again when the user has logged out"),
            ));
        }
        Ok(())
    }
}

/// Unshares the keys that are shared with a user. Fails if one of them would have fewer users than its quorum values need.
fn without_shares(replica: &Replica, mut change: Change, name: &UserName) -> Result<Change> {
    let refused = |why| Err(Error::new(ReturnCode::ACTION_PROHIBITED, why));
    let shared = replica.objects().filter(|(_, object)| object.value.terms.share_with.contains(name));
    for (count, (handle, record)) in shared.enumerate() {
        if count == MAX_UNSHARED {
            return refused(format!(
                "more than {MAX_UNSHARED} keys are shared with {name}: unshare some first"
            ));
        }
        let object = &record.value;
        let mut terms = object.terms.clone();
        terms.share_with.retain(|sharee| sharee != name);
        // The owner can approve as well.
        if 1 + terms.share_with.len() < usize::from(terms.manage_quorum.max(terms.use_quorum)) {
            return refused(format!(
                "{name} can't be deleted: too few users could approve operations of key {handle}; share the key with another user first"
            ));
        }
        let object = object.with_attributes(object.attributes.clone()).with_acl(terms);
        let (expect, object) = (Expect::Version(record.version), Record::Object(Arc::new(object)));
        change = change.and(RecordKey::Object(handle), expect, Some(object));
    }
    Ok(change)
}
