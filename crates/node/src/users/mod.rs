//! Users: login, permissions and management.
//!
//! This file has the helpers that the submodules share: checks of names and passwords, and methods that add
//! users' records to a [`Change`].

mod activate;
mod connected_users;
mod list;
mod login;
mod login_throttle;
mod manage;
mod mfa;
mod password_limits;
pub(crate) mod permissions;
mod pins;
mod reset;
pub(crate) mod ticket;

use std::sync::Arc;

use strongroom_model::{Error, Profile, ProfileSettings, Result, ReturnCode, Role, UserName};

use crate::access::Caller;
use crate::quorum::Challenges;
use crate::state::{Change, Expect, Policy, Record, RecordKey, Replica, User, Versioned};

pub(crate) use connected_users::{ConnectedUsers, ConnectionId};
pub(crate) use login_throttle::LoginThrottle;
pub(crate) use manage::Deregistration;
pub use password_limits::{PasswordLengthError, PasswordLimits};

/// The name of the appliance user, which CloudHSM's nodes use to copy state between each other. In Strongroom
/// this user only appears in the list of users and in the audit log.
const APPLIANCE_USER: &str = "app_user";

/// A node's authentication state that isn't part of the cluster's state, and is lost when the node stops.
#[derive(Default)]
pub(crate) struct NodeAuthState {
    /// The logins in progress, and the failed logins that the node couldn't commit.
    pub(crate) login_throttle: LoginThrottle,
    /// The users who are logged in on the node's connections.
    pub(crate) connected_users: ConnectedUsers,
    /// The challenges that users sign to prove that they have a private key.
    pub(crate) challenges: Challenges,
}

impl Caller<'_> {
    /// Checks that this node hasn't missed a change of the cluster's policy record, or of the caller's user
    /// record.
    ///
    /// Otherwise the node would apply outdated rules to a change of the whole cluster. For example, it might
    /// require too few approvals, or serve a deleted officer (docs/reference/attacks.md, A34).
    pub(crate) fn check_policy_not_stale(&self) -> Result<()> {
        let principal = self.require_login()?;
        let own_key = RecordKey::User(principal.role, principal.user.clone());
        self.node.cluster_handle.check_not_stale(&[RecordKey::Policy, own_key])
    }

    fn check_new_password(&self, password: &[u8]) -> Result<()> {
        check_password(self.profile_settings, password)
    }

    /// Checks that a name is valid and unused. Two users never have the same name, even with different roles.
    fn check_new_name(&self, replica: &Replica, name: &UserName) -> Result<()> {
        if replica.users().any(|(_, existing, _)| existing == name) {
            return Err(self.with_vendor_message("User already exists", name_taken(name)));
        }
        check_name(replica.profile(), name)
    }

    /// Returns the caller's current user record.
    ///
    /// # Errors
    ///
    /// `CKR_USER_NOT_LOGGED_IN` if the user was deleted or has a new password. That can happen after the
    /// request has arrived, for example while the node hashes a password.
    pub(crate) fn own_user<'r>(&self, replica: &'r Replica) -> Result<&'r Versioned<Arc<User>>> {
        let record = self.require_login()?.user_record(replica);
        record.ok_or_else(|| ReturnCode::USER_NOT_LOGGED_IN.into())
    }
}

impl Change {
    /// Adds a write of a user's record. `old` is the record that the change replaces, or `None` for a new
    /// user. If `new` is `None`, the user is deleted.
    fn and_user(
        self,
        role: Role,
        name: &UserName,
        old: Option<&Versioned<Arc<User>>>,
        new: Option<Arc<User>>,
    ) -> Self {
        let expect = old.map_or(Expect::Absent, |old| Expect::Version(old.version));
        self.and(RecordKey::User(role, name.clone()), expect, new.map(Record::User))
    }

    /// Adds a write that replaces the policy of `replica`.
    pub(crate) fn and_policy(self, replica: &Replica, policy: Policy) -> Self {
        let expect = replica.policy_version().map_or(Expect::Absent, Expect::Version);
        self.and(RecordKey::Policy, expect, Some(Record::Policy(Arc::new(policy))))
    }

    /// Makes a crypto user the default user, unless the cluster already has a default user. The default user
    /// logs in with a PIN that contains no user name.
    fn and_default_user(self, replica: &Replica, name: &UserName) -> Self {
        match replica.policy() {
            Some(policy) if policy.default_user.is_none() => {
                let policy = Policy { default_user: Some(name.clone()), ..(**policy).clone() };
                self.and_policy(replica, policy)
            }
            _ => self,
        }
    }

    /// Adds the deletion of each node's own count of a user's failed logins.
    fn and_delete_failures(mut self, replica: &Replica, role: Role, name: &UserName) -> Self {
        for (node, version) in replica.failure_records(role, name) {
            self = self.and(RecordKey::Failures(node, role, name.clone()), Expect::Version(version), None);
        }
        self
    }
}

pub(crate) fn appliance_user() -> UserName {
    APPLIANCE_USER.parse().expect("the constant is a valid name")
}

/// Returns a user's current record.
///
/// # Errors
///
/// `CKR_ARGUMENTS_BAD` if there's no such user.
pub(crate) fn existing_user<'r>(
    replica: &'r Replica,
    role: Role,
    name: &UserName,
) -> Result<&'r Versioned<Arc<User>>> {
    replica
        .user(role, name)
        .ok_or_else(|| Error::new(ReturnCode::ARGUMENTS_BAD, format!("there is no {role} {name}")))
}

/// Checks that a name is valid for a new user.
///
/// The appliance user's name is reserved. With the `cloudhsm` profile, a name consists of letters, digits and
/// `_` (AWS CloudHSM User Guide, "user create": <https://github.com/awsdocs/aws-cloudhsm-user-guide>).
///
/// # Errors
///
/// `CKR_ARGUMENTS_BAD` if the name is reserved or contains an invalid character.
pub fn check_name(profile: Profile, name: &UserName) -> Result<()> {
    if name.as_str() == APPLIANCE_USER {
        return Err(name_taken(name));
    }

    let is_plain = name.as_str().bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
    if profile == Profile::CloudHsm && !is_plain {
        let message = format!(
            "the user name {name} is invalid: with the `cloudhsm` profile, use only letters, digits and _"
        );
        return Err(Error::new(ReturnCode::ARGUMENTS_BAD, message));
    }
    Ok(())
}

fn check_password(settings: ProfileSettings, password: &[u8]) -> Result<()> {
    PasswordLimits::check(settings, password)
        .map_err(|error| Error::new(ReturnCode::PIN_LEN_RANGE, format!("the password {error}")))
}

fn name_taken(name: &UserName) -> Error {
    Error::new(ReturnCode::ARGUMENTS_BAD, format!("the user {name} already exists: choose another name"))
}
