//! Read-only views of users and objects. The daemon shows them to its owner, who needs no login for that. The
//! views contain names and other metadata, but no secrets.

use std::borrow::Cow;
use std::sync::Arc;

use strongroom_model::{
    AttributeType as A, Attributes, Handle, KeyType, ObjectClass, ObjectLocation, Profile, Role, UserName,
    Value, hex,
};
use strongroom_wire::Extras;

use crate::objects::stored_object::StoredObject;
use crate::requests::connection::{Connection, NO_SESSION};
use crate::state::Replica;
use crate::users::PasswordLimits;

/// The attributes with byte-string values that an overview shows. Other byte strings are long, or may be
/// secret, such as the value of a data object.
const SHOWN_BYTE_ATTRIBUTES: [A; 4] = [A::ID, A::UNIQUE_ID, A::EC_PARAMS, A::PUBLIC_EXPONENT];

/// A summary of a user, without the user's credentials.
#[derive(Clone, Debug)]
pub struct UserOverview {
    /// The user's role.
    pub role: Role,
    /// The user's name.
    pub name: UserName,
    /// The number of consecutive failed logins. With the `cloudhsm` profile, each node has its own count, and
    /// this is the highest count.
    pub failed_logins: u32,
    /// The number of failed logins that locks the user.
    pub login_limit: u32,
    /// Whether a login needs a second factor.
    pub has_second_factor: bool,
    /// Whether the user has registered a key for approving operations.
    pub has_quorum_key: bool,
}

impl UserOverview {
    /// Returns whether at least one node rejects the user's logins.
    pub const fn is_locked(&self) -> bool {
        self.failed_logins >= self.login_limit
    }
}

impl Replica {
    /// Returns all users, sorted by role and name.
    pub fn user_overview(&self) -> Vec<UserOverview> {
        let login_limit = PasswordLimits::of(self.profile_settings()).failures;

        let users = self.users().map(|(role, name, user)| {
            let failed_logins = match self.profile() {
                Profile::CloudHsm => self.max_node_failures(role, name),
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

    /// Returns the token objects in the order of their handles, starting after the handle `after`.
    pub fn objects_after(&self, after: Option<Handle>) -> impl Iterator<Item = (Handle, &Arc<StoredObject>)> {
        let handles = self.candidates(&Attributes::new(), after);
        handles.filter_map(|handle| Some((handle, self.token_object(handle)?)))
    }

    /// Returns the token object with a handle, if it exists.
    pub fn token_object(&self, handle: Handle) -> Option<&Arc<StoredObject>> {
        self.object(handle).map(|object| &object.value)
    }
}

impl StoredObject {
    /// Returns the object's label, truncated to `max_len` bytes. Invalid UTF-8 is replaced.
    pub fn label(&self, max_len: usize) -> Cow<'_, str> {
        let label = self.attributes.bytes(A::LABEL).unwrap_or_default();
        String::from_utf8_lossy(&label[..label.len().min(max_len)])
    }

    /// Returns the object's ID in the form that fault plans use to select a key: `id:` and the ID in
    /// hexadecimal. Returns `None` if the ID is empty, or longer than `max_len` bytes.
    pub fn id_name(&self, max_len: usize) -> Option<String> {
        let id = self.attributes.bytes(A::ID).filter(|id| (1..=max_len).contains(&id.len()))?;
        Some(format!("id:{}", hex(id)))
    }

    /// Returns the object's class, its key type, and its key size in bits. The size is `None` for objects
    /// without a key type, and for post-quantum keys.
    pub fn kind(&self) -> (ObjectClass, Option<KeyType>, Option<u64>) {
        let key_type = self.key_type();
        let size = u64::from(self.strength().size);

        let bits = match key_type {
            // For post-quantum keys, `size` is the number of a parameter set and not a length.
            Some(KeyType::MlKem | KeyType::MlDsa | KeyType::SlhDsa) => None,
            _ if size == 0 => None,
            // For secret keys, `size` is in bytes.
            Some(key_type) if key_type.is_secret() => Some(size * 8),
            _ => Some(size),
        };
        (self.class(), key_type, bits)
    }

    /// Returns the attributes that are short and safe to display. The label isn't among them.
    pub fn shown_attributes(&self) -> impl Iterator<Item = (A, &Value)> {
        self.attributes.iter().filter(|(attribute, value)| match value {
            Value::Bool(_) | Value::Ulong(_) | Value::Mechanisms(_) => true,
            Value::Bytes(_) => SHOWN_BYTE_ATTRIBUTES.contains(attribute),
            Value::Template(_) => false,
        })
    }
}

impl Connection {
    /// Returns the object with a handle from the client's request, even if the client can't see the object.
    /// The daemon uses this to describe calls.
    pub fn named_object(&self, handle: Handle) -> Option<Arc<StoredObject>> {
        let extras = Extras::default();
        let caller = self.caller(NO_SESSION, &extras);

        match handle.location() {
            ObjectLocation::Cluster => caller.node.read(|replica| replica.token_object(handle).cloned()),
            ObjectLocation::Node(_) => caller.process_group.get(handle),
        }
    }

    /// Returns whether the client can see an object.
    pub fn sees(&self, object: &StoredObject) -> bool {
        self.caller(NO_SESSION, &Extras::default()).sees(object)
    }

    /// Returns the user who was logged in at the last request.
    pub fn user(&self) -> Option<UserName> {
        self.caller(NO_SESSION, &Extras::default()).principal.map(|principal| principal.user.clone())
    }

    /// Returns the user who is assumed for a role if the PIN contains no user name.
    pub fn default_user(&self, role: Role) -> Option<UserName> {
        self.caller(NO_SESSION, &Extras::default()).login_name(role, None).ok()
    }
}
