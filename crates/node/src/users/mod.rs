//! Users: login, permissions and management.

mod activate;
mod connected_users;
mod list;
mod login;
mod login_throttle;
mod manage;
mod mfa;
pub(crate) mod permissions;
mod pins;
mod reset;
pub(crate) mod ticket;

use std::sync::Arc;

use strongroom_model::{Error, Profile, ProfileSettings, Result, ReturnCode, Role, UserName};

use crate::access::Caller;
use crate::node::PasswordLimits;
use crate::quorum::Challenges;
use crate::state::{Change, Expect, Policy, Record, RecordKey, Replica, User, Versioned};

pub(crate) use connected_users::{ConnectedUsers, ConnectionId};
pub(crate) use login_throttle::LoginThrottle;

/// The appliance user. CloudHSM's nodes copy state as this user; here it's only in the list of users.
const APPLIANCE: &str = "app_user";

/// Returns the name of the appliance user.
pub(crate) fn appliance_user() -> UserName {
    APPLIANCE.parse().expect("the constant is a valid name")
}

/// What a node knows about users that isn't part of the cluster's state. It's lost when the node stops.
#[derive(Default)]
pub(crate) struct NodeAuthState {
    /// Wrong passwords that aren't committed.
    pub(crate) login_throttle: LoginThrottle,
    /// The users who are logged in on its connections.
    pub(crate) connected_users: ConnectedUsers,
    /// The challenges that users sign.
    pub(crate) challenges: Challenges,
}

impl Caller<'_> {
    /// Checks that neither the policy nor the caller's record is stale on the node. Otherwise it would decide for the
    /// whole cluster by rules that no longer hold: ask for fewer approvals, or serve a deleted officer (docs/reference/attacks.md, A34).
    pub(crate) fn check_policy_not_stale(&self) -> Result<()> {
        let principal = self.principal.ok_or(ReturnCode::USER_NOT_LOGGED_IN)?;
        let own = RecordKey::User(principal.role, principal.user.clone());
        self.node.cluster_handle.must_not_be_stale(&[RecordKey::Policy, own])
    }

    fn check_new_password(&self, password: &[u8]) -> Result<()> {
        check_password(self.profile_settings, password)
    }

    /// Checks that a new user can have a name. Two users never have the same name, even with different roles.
    fn check_new_name(&self, replica: &Replica, name: &UserName) -> Result<()> {
        if replica.users().any(|(_, taken, _)| taken == name) {
            return Err(self.with_vendor_message("User already exists", taken(name)));
        }
        check_name(replica.profile(), name)
    }

    /// Returns the caller's current record. Checks the login again, since it may have ended while the node hashed a password.
    fn own_user<'r>(&self, replica: &'r Replica) -> Result<&'r Versioned<Arc<User>>> {
        let record = self.principal.and_then(|principal| {
            let record = replica.user(principal.role, &principal.user)?;
            (record.value.epoch == principal.epoch()).then_some(record)
        });
        record.ok_or_else(|| ReturnCode::USER_NOT_LOGGED_IN.into())
    }

    /// Returns a user's current record.
    ///
    /// # Errors
    ///
    /// `CKR_ARGUMENTS_BAD` if there's no such user.
    fn user<'r>(
        &self,
        replica: &'r Replica,
        role: Role,
        name: &UserName,
    ) -> Result<&'r Versioned<Arc<User>>> {
        replica
            .user(role, name)
            .ok_or_else(|| Error::new(ReturnCode::ARGUMENTS_BAD, format!("there is no {role} {name}")))
    }
}

/// Checks that a new user can have a name. The appliance user's name is taken, and under `cloudhsm` names consist of letters,
/// digits and `_` (AWS CloudHSM User Guide, "user create": <https://github.com/awsdocs/aws-cloudhsm-user-guide>).
///
/// # Errors
///
/// `CKR_ARGUMENTS_BAD`.
pub fn check_name(profile: Profile, name: &UserName) -> Result<()> {
    if name.as_str() == APPLIANCE {
        return Err(taken(name));
    }
    let is_invalid = |byte: u8| !byte.is_ascii_alphanumeric() && byte != b'_';
    if profile == Profile::CloudHsm && name.as_str().bytes().any(is_invalid) {
        let why = format!(
            "the user name {name} is invalid: under the profile `cloudhsm` use only letters, digits and _"
        );
        return Err(Error::new(ReturnCode::ARGUMENTS_BAD, why));
    }
    Ok(())
}

fn check_password(settings: ProfileSettings, password: &[u8]) -> Result<()> {
    PasswordLimits::check(settings, password)
        .map_err(|rule| Error::new(ReturnCode::PIN_LEN_RANGE, format!("the password {rule}")))
}

fn taken(name: &UserName) -> Error {
    Error::new(ReturnCode::ARGUMENTS_BAD, format!("the user {name} already exists: choose another name"))
}

impl Change {
    /// Adds a user's new record, in place of the `old` one that was read; `None` deletes the user.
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

    pub(crate) fn and_policy(self, replica: &Replica, policy: Policy) -> Self {
        let expect = replica.policy_version().map_or(Expect::Absent, Expect::Version);
        self.and(RecordKey::Policy, expect, Some(Record::Policy(Arc::new(policy))))
    }

    /// Makes the first crypto user the default user, who logs in with a PIN without a user name.
    fn and_default_user(self, replica: &Replica, name: &UserName) -> Self {
        match replica.policy() {
            Some(policy) if policy.default_user.is_none() => {
                let policy = Policy { default_user: Some(name.clone()), ..(**policy).clone() };
                self.and_policy(replica, policy)
            }
            _ => self,
        }
    }

    /// Deletes the failed logins that nodes have counted for a user.
    fn without_failures(self, replica: &Replica, role: Role, name: &UserName) -> Self {
        replica.failure_records(role, name).fold(self, |change, (node, version)| {
            change.and(RecordKey::Failures(node, role, name.clone()), Expect::Version(version), None)
        })
    }
}
