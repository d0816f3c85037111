//! Passwords that the daemon's owner sets without a login.
//!
//! That gives the owner no new power, because the root key decrypts everything. But CloudHSM has no such
//! thing, and a quorum promises that nobody acts alone.

use std::sync::Arc;

use strongroom_model::{Error, Profile, Result, ReturnCode, Role, UserName};

use super::check_password;
use crate::state::{Change, Expect, Policy, RecordKey, Replica, User};

impl Policy {
    /// Returns whether the cluster was created to allow resets of passwords. A quorum suspends that.
    pub fn has_password_reset(&self) -> bool {
        self.password_reset.unwrap_or(self.profile == Profile::Standard)
    }
}

impl Replica {
    /// Returns whether the daemon's owner may reset passwords now.
    pub fn allows_password_reset(&self) -> bool {
        self.reset_obstacle().is_none()
    }

    /// Returns a clause that says who can unlock a user, with the complete commands.
    pub fn unlock_advice(&self, cluster: &str, role: Role, name: &UserName) -> String {
        self.unlock_commands(cluster, role, &format!(" --cluster {cluster} --username {name} --role {role}"))
    }

    /// Checks that a password has a length that the profile allows.
    ///
    /// # Errors
    ///
    /// `CKR_PIN_LEN_RANGE`.
    pub fn check_password(&self, password: &[u8]) -> Result<()> {
        check_password(self.profile_settings(), password)
    }

    /// Returns the change that gives a user the password and the epoch of `fresh`, and unlocks the user.
    /// `deregister_mfa` removes a second factor, and with it the approver's key.
    ///
    /// # Errors
    ///
    /// `CKR_ACTION_PROHIBITED` if the cluster forbids it; `CKR_ARGUMENTS_BAD` if there's no such user.
    pub fn password_reset(
        &self,
        cluster: &str,
        role: Role,
        name: &UserName,
        fresh: &User,
        deregister_mfa: bool,
    ) -> Result<Change> {
        let old = self.user(role, name).ok_or_else(|| {
            let message = format!("there is no {role} {name}: `strongroom user list` shows the users");
            Error::new(ReturnCode::ARGUMENTS_BAD, message)
        })?;
        if let Some(why) = self.reset_obstacle() {
            let advice = self.unlock_commands(cluster, role, "");
            let message = format!("the password of {role} {name} can't be reset, because {why}: {advice}");
            return Err(Error::new(ReturnCode::ACTION_PROHIBITED, message));
        }

        let keeps_key = !(deregister_mfa && old.value.mfa);
        let user = User {
            failures: 0,
            public_key: old.value.public_key.clone().filter(|_| keeps_key),
            mfa: old.value.mfa && keeps_key,
            id: old.value.id,
            ..fresh.clone()
        };
        Ok(Change::default()
            .and_user(role, name, Some(old), Some(Arc::new(user)))
            .without_failures(self, role, name)
            .without_tokens(self, |token| (token.role, &token.user) == (role, name))
            // Officers may be setting a quorum value just now.
            .given(RecordKey::Policy, self.policy_version().map_or(Expect::Absent, Expect::Version)))
    }

    /// Returns who can unlock a user of this role. `options` follow each command.
    pub(super) fn unlock_commands(&self, cluster: &str, role: Role, options: &str) -> String {
        let officers = self.users().filter(|(role, ..)| *role == Role::Admin).count();
        let by_officer = format!("an officer can unlock it with `strongroom user change-password{options}`");
        let reset = format!("`strongroom user reset-password{options}`");
        match (officers > usize::from(role == Role::Admin), self.allows_password_reset()) {
            (true, true) => format!("{by_officer}, or the daemon's owner with {reset}"),
            (true, false) => by_officer,
            (false, true) => format!("the daemon's owner can unlock it with {reset}"),
            (false, false) if strongroom_model::is_managed_cluster(cluster) => {
                "there is no other officer, so create a cluster from an earlier backup: call CreateCluster with \
                 SourceBackupId"
                    .to_owned()
            }
            (false, false) => format!(
                "there is no other officer, so only an earlier backup helps: run `strongroom cluster delete \
                 --cluster {cluster}`, whose last backup keeps the later keys, and then `strongroom backup restore \
                 --id ID --name {cluster}`"
            ),
        }
    }

    fn reset_obstacle(&self) -> Option<&'static str> {
        let Some(policy) = self.policy().filter(|policy| policy.has_password_reset()) else {
            return Some("the cluster was created to forbid that");
        };
        let values = [policy.quorum.user, policy.quorum.quorum, policy.quorum.cluster];
        values.iter().any(|value| *value > 1).then_some("the cluster has a quorum")
    }
}
