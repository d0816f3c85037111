//! Lists users, and reads their counts of failed logins.
//!
//! A failed login is normally committed to the cluster's state. If the commit fails, the node counts the
//! login in memory. The sum of the committed and the uncommitted count decides whether a user is locked.

use std::collections::HashMap;

use strongroom_model::{Profile, Role, UserName};
use strongroom_wire::{Response, UserInfo};

use super::{PasswordLimits, appliance_user};
use crate::access::Caller;
use crate::node::Node;
use crate::state::Replica;

impl Caller<'_> {
    /// Lists the users, sorted by role and name. As on CloudHSM, the list also has up to two built-in users
    /// who can't log in. It ends with the appliance user, and starts with the unactivated admin if the
    /// cluster has no officer yet.
    pub(crate) fn list_users(&self) -> Response {
        // `uncommitted_failures_by_user` locks the replica itself, so it's called before the lock below is
        // taken.
        let uncommitted = self.node.uncommitted_failures_by_user();
        let replica = self.node.replica.read();
        let max_failures = PasswordLimits::of(replica.profile_settings()).failures;

        let mut users = Vec::new();
        if !replica.is_initialized() {
            users.push(built_in_user(UserName::first_officer(), Role::UnactivatedAdmin));
        }

        for (role, name, user) in replica.users() {
            let failures = self.node.committed_failures(&replica, role, name)
                + uncommitted.get(&(role, name.clone())).copied().unwrap_or(0);
            users.push(UserInfo {
                name: name.clone(),
                role,
                locked: failures >= max_failures,
                mfa: user.value.mfa,
                quorum: user.value.public_key.is_some(),
            });
        }

        users.push(built_in_user(appliance_user(), Role::Appliance));
        Response::Users(users)
    }
}

impl Node {
    /// Returns the committed count of a user's consecutive failed logins. With the `cloudhsm` profile each
    /// node has its own count, as on AWS CloudHSM.
    pub(crate) fn committed_failures(&self, replica: &Replica, role: Role, name: &UserName) -> u32 {
        match replica.profile() {
            Profile::CloudHsm => replica.node_failures(self.id, role, name).map_or(0, |count| count.value),
            Profile::Standard | Profile::Strict => {
                replica.user(role, name).map_or(0, |user| user.value.failures)
            }
        }
    }

    /// Returns the number of a user's failed logins that this node couldn't commit. The caller must not hold
    /// a lock on the replica.
    pub fn uncommitted_failures(&self, role: Role, name: &UserName) -> u32 {
        let epoch = self.replica.read().user(role, name).map(|user| user.value.epoch);
        epoch.map_or(0, |epoch| self.auth.login_throttle.uncommitted(role, name, epoch))
    }

    /// Returns [`Self::uncommitted_failures`] for all users. The caller must not hold a lock on the replica.
    fn uncommitted_failures_by_user(&self) -> HashMap<(Role, UserName), u32> {
        let users: Vec<_> = self.replica.read().users().map(|(role, name, _)| (role, name.clone())).collect();

        let counts = users.into_iter().map(|(role, name)| {
            let count = self.uncommitted_failures(role, &name);
            ((role, name), count)
        });
        counts.collect()
    }
}

/// Describes a user that CloudHSM lists, but that has no record in the cluster's state.
fn built_in_user(name: UserName, role: Role) -> UserInfo {
    UserInfo { name, role, locked: false, mfa: false, quorum: false }
}
