//! What the owner of the home directory may see of a cluster without a login: names, not secrets.

use std::sync::Arc;

use strongroom_model::{
    AttributeType as A, Attributes, Handle, KeyType, ObjectClass, ObjectLocation, Profile, Role, UserName,
    Value, hex,
};
use strongroom_wire::Extras;

use crate::node::PasswordLimits;
use crate::objects::stored_object::StoredObject;
use crate::requests::connection::Connection;
use crate::state::Replica;

/// The attributes of bytes that an overview has. Others may be secret, such as the value of a data object, or are long.
const SHOWN_BYTES: [A; 4] = [A::ID, A::UNIQUE_ID, A::EC_PARAMS, A::PUBLIC_EXPONENT];

/// A user.
#[derive(Clone, Debug)]
pub struct UserOverview {
    /// The role.
    pub role: Role,
    /// The name.
    pub name: UserName,
    /// The failed logins since the last successful one. Under `cloudhsm`, those on the node that has the most.
    pub failed_logins: u32,
    /// The number of failed logins that locks the user.
    pub login_limit: u32,
    /// Whether a login needs a second factor.
    pub has_second_factor: bool,
    /// Whether the user can approve operations.
    pub has_quorum_key: bool,
}

impl UserOverview {
    /// Reports whether a node refuses the user's logins.
    pub const fn is_locked(&self) -> bool {
        self.failed_logins >= self.login_limit
    }
}

impl Replica {
    /// Returns the users, by role and name.
    pub fn user_overview(&self) -> Vec<UserOverview> {
        let login_limit = PasswordLimits::of(self.profile_settings()).failures;
        let users = self.users().map(|(role, name, user)| {
            let on_nodes =
                self.failure_records(role, name).filter_map(|(node, _)| self.node_failures(node, role, name));
            let failed_logins = match self.profile() {
                Profile::CloudHsm => on_nodes.map(|count| count.value).max().unwrap_or(0),
                Profile::Standard | Profile::Strict => user.value.failures,
            };
            UserOverview {
                role,
                name: name.clone(),
                failed_logins,
                login_limit,
                has_second_factor: user.value.mfa,
                has_quorum_key: user.value.public_key.is_some(),
            }
        });
        users.collect()
    }

    /// Returns the token objects after a handle, in the order of their handles.
    pub fn objects_after(&self, after: Option<Handle>) -> impl Iterator<Item = (Handle, &Arc<StoredObject>)> {
        let handles = self.candidates(&Attributes::new(), after);
        handles.filter_map(|handle| Some((handle, self.token_object(handle)?)))
    }

    /// Returns a token object.
    pub fn token_object(&self, handle: Handle) -> Option<&Arc<StoredObject>> {
        self.object(handle).map(|object| &object.value)
    }
}

impl StoredObject {
    /// Returns the label, or as much of it as has `most` bytes.
    pub fn label(&self, most: usize) -> std::borrow::Cow<'_, str> {
        let label = self.attributes.bytes(A::LABEL).unwrap_or_default();
        String::from_utf8_lossy(&label[..label.len().min(most)])
    }

    /// Returns the name by which fault plans can match the object's ID: `id:` and the ID in hexadecimal.
    /// Returns `None` if the ID is empty, or longer than `most` bytes.
    pub fn id_name(&self, most: usize) -> Option<String> {
        let id = self.attributes.bytes(A::ID).filter(|id| (1..=most).contains(&id.len()))?;
        Some(format!("id:{}", hex(id)))
    }

    /// Returns the class, and a key's type and size in bits if it has one.
    pub fn kind(&self) -> (ObjectClass, Option<KeyType>, Option<u64>) {
        let (key_type, size) = (self.key_type(), u64::from(self.strength().size));
        let bits = match key_type {
            // Their size is the number of a parameter set.
            Some(KeyType::MlKem | KeyType::MlDsa | KeyType::SlhDsa) => 0,
            Some(key_type) if key_type.is_secret() => size * 8,
            _ => size,
        };
        (self.class(), key_type, Some(bits).filter(|bits| *bits > 0))
    }

    /// Returns the attributes that describe the object, without its label.
    pub fn shown_attributes(&self) -> impl Iterator<Item = (A, &Value)> {
        self.attributes.iter().filter(|(attribute, value)| match value {
            Value::Bool(_) | Value::Ulong(_) | Value::Mechanisms(_) => true,
            Value::Bytes(_) => SHOWN_BYTES.contains(attribute),
            Value::Template(_) => false,
        })
    }
}

impl Connection {
    /// Returns an object that a request names, also if the client can't see it.
    pub fn named_object(&self, handle: Handle) -> Option<Arc<StoredObject>> {
        let extras = Extras::default();
        let caller = self.caller(0, &extras);
        match handle.location() {
            ObjectLocation::Cluster => caller.node.read(|replica| replica.token_object(handle).cloned()),
            ObjectLocation::Node(_) => caller.process_group.get(handle),
        }
    }

    /// Reports whether the client can see an object.
    pub fn sees(&self, object: &StoredObject) -> bool {
        self.caller(0, &Extras::default()).sees(object)
    }

    /// Returns the user who was logged in at the last request.
    pub fn user(&self) -> Option<UserName> {
        self.caller(0, &Extras::default()).principal.map(|principal| principal.user.clone())
    }

    /// Returns the user who logs in with a PIN that has no name.
    pub fn default_user(&self, role: Role) -> Option<UserName> {
        self.caller(0, &Extras::default()).login_name(role, None).ok()
    }
}
