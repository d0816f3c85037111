//! `C_InitToken`, `C_InitPIN` and `C_SetPIN` (PKCS#11 3.2 sections 5.5.7 to 5.5.9).

use std::sync::Arc;

use strongroom_model::{Error, Profile, Result, ReturnCode, Role, Service, UserName};
use strongroom_wire::{Login, Response};

use crate::access::Caller;
use crate::state::{Change, CommitConstraint, Expect, Policy, RecordKey, User};

impl Caller<'_> {
    pub(crate) fn init_token(&self, password: &[u8], label: String) -> Result<Response> {
        self.check_standard_profile("C_InitToken")?;
        self.check_new_password(password)?;
        if label.len() > 32 {
            return Err(Error::new(
                ReturnCode::ARGUMENTS_BAD,
                "the token's label must have at most 32 bytes",
            ));
        }
        let officer = UserName::first_officer();
        let initialized = self.node.replica.read().is_initialized();
        let epoch = match initialized {
            true => Some(self.authenticate(Role::Admin, &officer, password, None)?),
            false => None,
        };
        let user = Arc::new(User::with_password(password, self.node.hash_cost)?);
        self.commit(|replica| {
            let present = replica.user(Role::Admin, &officer).map(|user| user.value.epoch);
            if replica.is_initialized() != initialized || present != epoch {
                return Err(Error::new(
                    ReturnCode::FUNCTION_FAILED,
                    "another request initialized the token in the meantime: try again",
                ));
            }
            // Deleting all users needs the same approvals as deleting one. `C_InitToken` can't bring approvals, so it fails
            // if they're needed.
            let approved = self.check_officer_approval(replica, Service::User)?;
            let policy = Policy {
                label: label.clone(),
                profile: Profile::Standard,
                cloudhsm_options: Default::default(),
                default_user: None,
                quorum: Default::default(),
                password_reset: replica.policy().and_then(|policy| policy.password_reset),
            };
            let kept = RecordKey::User(Role::Admin, officer.clone());
            let deleted = replica.keys().filter(|key| {
                matches!(
                    key,
                    RecordKey::User(..)
                        | RecordKey::Object(_)
                        | RecordKey::Token(_)
                        | RecordKey::Failures(..)
                ) && *key != kept
            });
            let change =
                deleted.fold(Change::default(), |change, key| change.and(key, Expect::Anything, None));
            let old = replica.user(Role::Admin, &officer);
            let change = change.and_policy(replica, policy).and_user(
                Role::Admin,
                &officer,
                old,
                Some(Arc::clone(&user)),
            );
            // New users mustn't get objects that were created in the meantime.
            Ok((change.with_approval(approved).demanding(CommitConstraint::NothingBut(kept)), ()))
        })?;
        Ok(Response::Done)
    }

    pub(crate) fn init_pin(&self, user: Option<UserName>, password: &[u8]) -> Result<Response> {
        self.check_standard_profile("C_InitPIN")?;
        self.check_policy_not_stale()?;
        self.check_new_password(password)?;
        let name = match user.or_else(|| self.node.info().default_user) {
            Some(name) => name,
            None => UserName::first_user(),
        };
        if self.node.replica.read().user(Role::CryptoUser, &name).is_some() {
            self.replace_password(Role::CryptoUser, &name, password, None, false)?;
            return Ok(Response::Done);
        }
        self.create_user(&Login { role: Role::CryptoUser, user: Some(name), password: password.into() })
    }

    pub(crate) fn set_pin(&self, login: &Login, new: &[u8]) -> Result<Response> {
        let name = self.login_name(login.role, login.user.as_ref())?;
        self.check_new_password(new)?;
        let epoch = self.authenticate(login.role, &name, &login.password, None)?;
        self.replace_password(login.role, &name, new, Some(epoch), false)?;
        Ok(Response::Done)
    }

    fn check_standard_profile(&self, what: &str) -> Result<()> {
        if self.node.profile() == Profile::Standard {
            Ok(())
        } else {
            Err(Error::new(
                ReturnCode::FUNCTION_NOT_SUPPORTED,
                format!("{what} needs the profile `standard`: use `strongroom user` instead"),
            ))
        }
    }
}
