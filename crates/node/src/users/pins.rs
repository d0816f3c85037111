//! Handles `C_InitToken`, `C_InitPIN` and `C_SetPIN` (PKCS#11 3.2 sections 5.5.7 to 5.5.9).

use std::sync::Arc;

use strongroom_model::{Error, Profile, Result, ReturnCode, Role, Service, UserName};
use strongroom_wire::{Login, Response};

use super::manage::{ChangedBy, Deregistration};
use crate::access::Caller;
use crate::state::{Change, CommitConstraint, Expect, Policy, RecordKey, Replica, User};

/// The maximum length of a token's label in bytes, which is the size of the field in `CK_TOKEN_INFO`.
const MAX_LABEL_LEN: usize = 32;

impl Caller<'_> {
    /// Handles `C_InitToken`: deletes all users and objects, and creates the first officer. If the token is
    /// already initialized, `password` must be that officer's current password.
    pub(crate) fn init_token(&self, password: &[u8], label: String) -> Result<Response> {
        self.check_standard_profile("C_InitToken")?;
        self.check_new_password(password)?;
        if label.len() > MAX_LABEL_LEN {
            let message = format!("the token's label must have at most {MAX_LABEL_LEN} bytes");
            return Err(Error::new(ReturnCode::ARGUMENTS_BAD, message));
        }

        let officer = UserName::first_officer();
        let was_initialized = self.node.replica.read().is_initialized();
        let authenticated_epoch = if was_initialized {
            Some(self.authenticate(Role::Admin, &officer, password, None)?)
        } else {
            None
        };
        let user = Arc::new(User::with_password(password, self.node.hash_cost)?);

        self.commit(|replica| {
            // A new password changes the officer's login epoch, so another epoch reveals a concurrent
            // initialization.
            let old_officer = replica.user(Role::Admin, &officer);
            let current_epoch = old_officer.map(|user| user.value.epoch);
            if replica.is_initialized() != was_initialized || current_epoch != authenticated_epoch {
                return Err(Error::new(
                    ReturnCode::FUNCTION_FAILED,
                    "another request initialized the token in the meantime: try again",
                ));
            }

            // Deleting all users needs the same approvals as deleting one user. `C_InitToken` can't pass
            // approvals, so the call fails if any are needed.
            let approval = self.check_officer_approval(replica, Service::User)?;

            // The policy returns to its defaults, except for whether the daemon's owner may reset passwords.
            let password_reset = replica.policy().and_then(|policy| policy.password_reset);
            let policy = Policy { password_reset, ..Policy::standard(label.clone()) };
            let officer_key = RecordKey::User(Role::Admin, officer.clone());
            let change = content_deletion_change(replica, &officer_key)
                .and_policy(replica, policy)
                .and_user(Role::Admin, &officer, old_officer, Some(Arc::clone(&user)))
                .with_approval(approval);

            // The constraint fails the commit if another request creates an object in the meantime. That
            // object would survive, and a new user with its owner's name would inherit it.
            Ok((change.with_constraint(CommitConstraint::NothingBut(officer_key)), ()))
        })?;
        Ok(Response::Done)
    }

    /// Handles `C_InitPIN`: sets a crypto user's password, and creates the user if necessary. Without a name,
    /// the request applies to the cluster's default user.
    pub(crate) fn init_pin(&self, user: Option<UserName>, password: &[u8]) -> Result<Response> {
        self.check_standard_profile("C_InitPIN")?;
        self.check_policy_not_stale()?;
        self.check_new_password(password)?;

        let name = user.or_else(|| self.node.info().default_user).unwrap_or_else(UserName::first_user);
        if self.node.replica.read().user(Role::CryptoUser, &name).is_some() {
            self.replace_password(
                Role::CryptoUser,
                &name,
                password,
                ChangedBy::Officer,
                Deregistration::NotRequested,
            )?;
            return Ok(Response::Done);
        }

        self.create_user(&Login { role: Role::CryptoUser, user: Some(name), password: password.into() })
    }

    /// Handles `C_SetPIN`: checks the old password in `login`, and replaces it.
    pub(crate) fn set_pin(&self, login: &Login, new_password: &[u8]) -> Result<Response> {
        let name = self.login_name(login.role, login.user.as_ref())?;
        self.check_new_password(new_password)?;

        let epoch = self.authenticate(login.role, &name, &login.password, None)?;
        let changed_by = ChangedBy::User { epoch };
        self.replace_password(login.role, &name, new_password, changed_by, Deregistration::NotRequested)?;
        Ok(Response::Done)
    }

    fn check_standard_profile(&self, function: &str) -> Result<()> {
        if self.node.profile() != Profile::Standard {
            return Err(Error::new(
                ReturnCode::FUNCTION_NOT_SUPPORTED,
                format!("{function} needs the `standard` profile: use `strongroom user` instead"),
            ));
        }
        Ok(())
    }
}

/// Returns a change that deletes all users except `kept_user`, and all objects, quorum tokens and counts of
/// failed logins.
fn content_deletion_change(replica: &Replica, kept_user: &RecordKey) -> Change {
    let mut change = Change::default();
    for key in replica.keys() {
        let is_content =
            key.is_user_or_object() || matches!(key, RecordKey::Token(_) | RecordKey::Failures(..));
        if is_content && key != *kept_user {
            change = change.and(key, Expect::Anything, None);
        }
    }
    change
}
