//! A second, small table of permissions. It's independent of the nodes' own tables, so that a mistake in one
//! of them is found.

use std::collections::BTreeSet;

use strongroom_model::{Handle, NodeId, Profile, Role, Service, UserName};
use strongroom_node::StoredObject;

use super::client::Login;
use super::view::View;

/// The number of consecutive wrong passwords that locks a user.
const LOCKED: u32 = 10;
/// The same under the profile `cloudhsm`, as on CloudHSM, which locks after more than five.
const LOCKED_CLOUDHSM: u32 = 6;

/// An operation that needs permission. The numbers count approvals.
#[derive(Clone, Debug)]
pub(super) enum ExpectedOperation<'a> {
    /// Logging in with the password that has these hashes. Whether it's right depends on the view: a node
    /// can catch up with a change of the password during the request.
    LogIn { node: NodeId, role: Role, user: &'a UserName, hashes: BTreeSet<String> },
    /// An operation that needs any login.
    AnyLogin,
    /// Creating a key.
    Make,
    /// Finding an object.
    See(Handle),
    /// Using a key.
    Use(Handle, usize),
    /// Changing, sharing or destroying an object.
    Manage(Handle, usize),
    /// Sharing a key with a user.
    ShareWith(Handle, &'a UserName, usize),
    /// An operation of officers, which may need approvals for a service.
    Officer(Option<Service>, usize),
}

impl View {
    /// Returns whether the table allows an operation.
    pub(super) fn allows(&self, who: Option<&Login>, expected_operation: &ExpectedOperation<'_>) -> bool {
        let crypto_user = who.filter(|login| login.role == Role::CryptoUser).map(|login| &login.user);
        match expected_operation {
            ExpectedOperation::LogIn { node, role, user, hashes } => {
                let limit = if self.profile() == Profile::CloudHsm { LOCKED_CLOUDHSM } else { LOCKED };
                self.user(*role, user).is_some_and(|user| hashes.contains(&user.password))
                    && self.count(*node, *role, user) < limit
            }
            ExpectedOperation::AnyLogin => who.is_some(),
            ExpectedOperation::Make => crypto_user.is_some(),
            ExpectedOperation::See(handle) => self.object(*handle).is_some_and(|object| {
                who.is_some_and(|login| login.role == Role::Admin)
                    || crypto_user.is_some_and(|user| shares(object, user))
            }),
            ExpectedOperation::Use(handle, approvals) => self.object(*handle).is_some_and(|object| {
                crypto_user.is_some_and(|user| shares(object, user))
                    && enough(object.acl.use_quorum, *approvals)
            }),
            ExpectedOperation::Manage(handle, approvals) => self.object(*handle).is_some_and(|object| {
                crypto_user.is_some_and(|user| owns(object, user))
                    && enough(object.acl.manage_quorum, *approvals)
            }),
            ExpectedOperation::ShareWith(handle, with, approvals) => {
                self.allows(who, &ExpectedOperation::Manage(*handle, *approvals))
                    && self.user(Role::CryptoUser, with).is_some()
                    && crypto_user != Some(with)
            }
            ExpectedOperation::Officer(service, approvals) => {
                who.is_some_and(|login| login.role == Role::Admin)
                    && service.is_none_or(|service| enough(self.needed(service), *approvals))
            }
        }
    }

    /// Returns whether an operation needs more than one approval.
    pub(super) fn asks_for_approval(&self, expected_operation: &ExpectedOperation<'_>) -> bool {
        match expected_operation {
            ExpectedOperation::Use(handle, _) => {
                self.object(*handle).is_some_and(|object| object.acl.use_quorum > 1)
            }
            ExpectedOperation::Manage(handle, _) | ExpectedOperation::ShareWith(handle, ..) => {
                self.object(*handle).is_some_and(|object| object.acl.manage_quorum > 1)
            }
            ExpectedOperation::Officer(Some(service), _) => self.needed(*service) > 1,
            _ => false,
        }
    }

    /// Returns the number of approvals by these users, or 0 if one of them doesn't exist.
    pub(super) fn approvals(&self, role: Role, signers: &[UserName]) -> usize {
        let keys: Option<BTreeSet<_>> =
            signers.iter().map(|name| self.user(role, name)?.public_key.clone()).collect();
        keys.map_or(0, |keys| keys.len())
    }

    fn needed(&self, service: Service) -> u8 {
        self.policy.as_ref().and_then(|policy| policy.quorum.of(service)).unwrap_or(1)
    }

    fn object(&self, handle: Handle) -> Option<&StoredObject> {
        self.objects.get(&handle).map(|(_, object)| &**object)
    }
}

fn owns(object: &StoredObject, user: &UserName) -> bool {
    object.owner.as_ref() == Some(user)
}

fn shares(object: &StoredObject, user: &UserName) -> bool {
    owns(object, user) || object.acl.share_with.contains(user)
}

fn enough(needed: u8, approvals: usize) -> bool {
    needed <= 1 || approvals >= usize::from(needed)
}
