//! The inputs of the attribute rules: the kind of object, the caller, and the function that creates the
//! object.

use strongroom_model::{KeyType, ObjectClass, ProfileSettings, Role};

use crate::users::permissions::Permission;

/// The PKCS#11 function that creates an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    /// The object is imported with `C_CreateObject`.
    Create,
    /// The object is generated with `C_GenerateKey` or `C_GenerateKeyPair`.
    Generate,
    /// The key is unwrapped with `C_UnwrapKey`.
    Unwrap,
    /// The object is derived with `C_DeriveKey`, or is the shared secret of a key encapsulation.
    Derive,
}

impl Origin {
    /// Every origin, in the order of the columns of the attribute table.
    pub const ALL: [Self; 4] = [Self::Create, Self::Generate, Self::Unwrap, Self::Derive];
}

/// The kind of object, the caller's role and the profile, which together select the attribute rules.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Subject {
    pub(crate) class: ObjectClass,
    /// The key type, or `None` for objects that have none, such as certificates.
    pub(crate) key_type: Option<KeyType>,
    pub(crate) profile_settings: ProfileSettings,
    /// The caller's role, or `None` for an unauthenticated client.
    pub(crate) role: Option<Role>,
    /// Whether the rules in `softhsm.rs` apply.
    pub(crate) is_softhsm: bool,
}

impl Subject {
    /// Describes the kind of object for a message, such as "public key of type RSA".
    pub(super) fn describe(self) -> String {
        let class = split_camel_case(&format!("{:?}", self.class), ' ').to_lowercase();
        match self.key_type {
            None if self.class == ObjectClass::Certificate || self.class.is_key() => class,
            None => format!("{class} object"),
            Some(KeyType::Hmac(_)) => format!("{class} for HMAC"),
            // Splitting this name at its capitals would give `CHA_CHA20`.
            Some(KeyType::ChaCha20) => format!("{class} of type CHACHA20"),
            Some(key_type) => {
                format!("{class} of type {}", split_camel_case(&format!("{key_type:?}"), '_').to_uppercase())
            }
        }
    }

    /// Returns whether the caller has a permission.
    pub(super) const fn may(self, permission: Permission) -> bool {
        permission.is_granted(self.role, self.profile_settings.profile)
    }
}

/// Inserts `separator` between the words of a name in camel case.
fn split_camel_case(name: &str, separator: char) -> String {
    let mut words = String::new();
    for letter in name.chars() {
        if letter.is_uppercase() && !words.is_empty() {
            words.push(separator);
        }
        words.push(letter);
    }
    words
}
