//! Lists users.

use std::collections::HashMap;

use strongroom_model::{Profile, Role, UserName};
use strongroom_wire::{Response, UserInfo};

use super::appliance_user;
use crate::access::Caller;
use crate::node::{Node, PasswordLimits};
use crate::state::Replica;

impl Caller<'_> {
    /// Lists the users by role and name, with the unactivated admin before activation, and the appliance user.
    pub(crate) fn list_users(&self) -> Response {
        let listed: Vec<(Role, UserName)> = {
            let replica = self.node.replica.read();
            replica.users().map(|(role, name, _)| (role, name.clone())).collect()
        };
        let uncommitted: HashMap<_, _> = listed
            .into_iter()
            .map(|(role, name)| {
                let count = self.node.uncommitted_failures(role, &name);
                ((role, name), count)
            })
            .collect();
        let replica = self.node.replica.read();
        let limit = PasswordLimits::of(replica.profile_settings()).failures;
        let synthetic = |name, role| UserInfo { name, role, locked: false, mfa: false, quorum: false };
        let mut users: Vec<UserInfo> = Vec::new();
        if !replica.is_initialized() {
            users.push(synthetic(UserName::first_officer(), Role::UnactivatedAdmin));
        }
        users.extend(replica.users().map(|(role, name, user)| {
            let failures = self.node.recorded_failures(&replica, role, name)
                + uncommitted.get(&(role, name.clone())).copied().unwrap_or(0);
            UserInfo {
                name: name.clone(),
                role,
                locked: failures >= limit,
                mfa: user.value.mfa,
                quorum: user.value.public_key.is_some(),
            }
        }));
        users.push(synthetic(appliance_user(), Role::Appliance));
        Response::Users(users)
    }
}

impl Node {
    /// Returns how many failed logins since the last successful one are committed. Under `cloudhsm` each node has its own count,
    /// as on AWS CloudHSM.
    pub(crate) fn recorded_failures(&self, replica: &Replica, role: Role, name: &UserName) -> u32 {
        match replica.profile() {
            Profile::CloudHsm => replica.node_failures(self.id, role, name).map_or(0, |count| count.value),
            Profile::Standard | Profile::Strict => {
                replica.user(role, name).map_or(0, |user| user.value.failures)
            }
        }
    }

    /// Returns how many failed logins this node couldn't commit. Must not be called with a lock on the replica.
    pub fn uncommitted_failures(&self, role: Role, name: &UserName) -> u32 {
        let epoch = self.replica.read().user(role, name).map(|user| user.value.epoch);
        epoch.map_or(0, |epoch| self.auth.login_throttle.uncommitted(role, name, epoch))
    }
}
