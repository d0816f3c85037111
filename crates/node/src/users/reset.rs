//! Password resets, with which the daemon's owner sets a user's password without a login. The owner is the
//! operating system user who runs the daemon.
//!
//! A reset gives the owner no additional power, because the owner has the root key, which decrypts all of the
//! daemon's data. A cluster can still forbid resets, for two reasons: CloudHSM has no such feature, and a
//! quorum promises that no single person acts alone.

use std::sync::Arc;

use strongroom_model::{Error, Profile, Result, ReturnCode, Role, UserName};

use super::check_password;
use crate::state::{Change, Expect, Policy, RecordKey, Replica, User};

impl Policy {
    /// Returns whether the cluster was created to allow password resets. By default, only the `standard`
    /// profile allows them. Even then, resets are suspended while officers' operations need approvals.
    pub fn has_password_reset(&self) -> bool {
        self.password_reset.unwrap_or(self.profile == Profile::Standard)
    }
}

impl Replica {
    /// Returns whether the daemon's owner may reset passwords now.
    pub fn allows_password_reset(&self) -> bool {
        self.reset_obstacle().is_none()
    }

    /// Returns the hint that explains who can unlock a user. Its commands have all options, so they can be
    /// copied.
    pub fn unlock_advice(&self, cluster: &str, role: Role, name: &UserName) -> String {
        self.unlock_commands(cluster, role, &format!(" --cluster {cluster} --username {name} --role {role}"))
    }

    /// Like [`Self::unlock_advice`], but the commands have no options for the cluster and the user.
    pub(super) fn short_unlock_advice(&self, cluster: &str, role: Role) -> String {
        let no_options = "";
        self.unlock_commands(cluster, role, no_options)
    }

    /// Checks that a password has a length that the profile allows.
    ///
    /// # Errors
    ///
    /// `CKR_PIN_LEN_RANGE` if the password is too short or too long.
    pub fn check_password(&self, password: &[u8]) -> Result<()> {
        check_password(self.profile_settings(), password)
    }

    /// Returns the change that gives a user the password hash and the login epoch of `new_credentials`, and
    /// unlocks the user. `deregister_mfa` removes the user's second factor, if there is one, together with
    /// its public key.
    ///
    /// # Errors
    ///
    /// `CKR_ACTION_PROHIBITED` if the cluster forbids resets, `CKR_ARGUMENTS_BAD` if there's no such user.
    pub fn password_reset(
        &self,
        cluster: &str,
        role: Role,
        name: &UserName,
        new_credentials: &User,
        deregister_mfa: bool,
    ) -> Result<Change> {
        let old = self.user(role, name).ok_or_else(|| {
            let message = format!("there is no {role} {name}: `strongroom user list` shows the users");
            Error::new(ReturnCode::ARGUMENTS_BAD, message)
        })?;
        if let Some(reason) = self.reset_obstacle() {
            let advice = self.short_unlock_advice(cluster, role);
            let message = format!("the password of {role} {name} can't be reset, because {reason}: {advice}");
            return Err(Error::new(ReturnCode::ACTION_PROHIBITED, message));
        }

        let removes_key = deregister_mfa && old.value.mfa;
        let user = User {
            failures: 0,
            public_key: if removes_key { None } else { old.value.public_key.clone() },
            mfa: old.value.mfa && !removes_key,
            id: old.value.id,
            ..new_credentials.clone()
        };

        // Officers may concurrently start to require approvals, which forbids the reset. The commit therefore
        // fails if the policy changes first.
        let policy_version = self.policy_version().map_or(Expect::Absent, Expect::Version);
        Ok(Change::default()
            .and_user(role, name, Some(old), Some(Arc::new(user)))
            .and_delete_failures(self, role, name)
            .and_delete_tokens(self, |token| token.is_requested_by(role, name))
            .given(RecordKey::Policy, policy_version))
    }

    /// Returns the hint that explains who can unlock a user of this role. `options` is appended to each
    /// command that unlocks the user.
    fn unlock_commands(&self, cluster: &str, role: Role, options: &str) -> String {
        // If the locked user is an officer, only the other officers can unlock that user.
        let officer_count = self.users().filter(|(role, ..)| *role == Role::Admin).count();
        let has_other_officer = officer_count > usize::from(role == Role::Admin);
        let by_officer = format!("an officer can unlock it with `strongroom user change-password{options}`");

        if self.allows_password_reset() {
            let reset = format!("`strongroom user reset-password{options}`");
            return if has_other_officer {
                format!("{by_officer}, or the daemon's owner with {reset}")
            } else {
                format!("the daemon's owner can unlock it with {reset}")
            };
        }
        if has_other_officer {
            return by_officer;
        }

        // A cluster that was created through the CloudHSM API is also restored through that API.
        if strongroom_model::is_managed_cluster(cluster) {
            return "there is no other officer, so create a cluster from an earlier backup: call CreateCluster \
                    with SourceBackupId"
                .to_owned();
        }
        format!(
            "there is no other officer, so only an earlier backup helps: run `strongroom cluster delete \
             --cluster {cluster}`, which makes a final backup that keeps any newer keys, and then \
             `strongroom backup restore --id ID --name {cluster}`"
        )
    }

    /// Returns the reason why passwords can't be reset, or `None` if they can.
    fn reset_obstacle(&self) -> Option<&'static str> {
        let Some(policy) = self.policy().filter(|policy| policy.has_password_reset()) else {
            return Some("the cluster was created with password resets disabled");
        };

        let quorum_values = [policy.quorum.user, policy.quorum.quorum, policy.quorum.cluster];
        if quorum_values.iter().any(|value| *value > 1) {
            return Some("the cluster has a quorum");
        }
        None
    }
}
