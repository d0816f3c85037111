//! Hides other users' public objects from a search if clients would mistake them for the user's own objects.
//!
//! PKCS#11 has only one user, so clients assume that a label names one object of a class, and that an ID
//! links a private key to its public key and its certificate. In Strongroom, two crypto users can choose the
//! same label or the same ID.
//!
//! A user can always find the objects that the user owns or that are shared with the user. Another user's
//! object is hidden as a *duplicate* in two cases:
//!
//! - The user owns an object of the same class with the same label or ID, and that object matches the search.
//! - The object has the ID of a private key that the user can use, but belongs to another private key.
//!
//! The public key and the certificate of a private key that is shared with the user aren't hidden.

use std::collections::{BTreeSet, HashMap};

use strongroom_model::{AttributeType as A, Attributes, ObjectClass, UserName};

use super::stored_object::StoredObject;
use crate::state::Replica;

/// Decides which duplicates are hidden from one search of a crypto user.
pub(crate) struct DuplicateFilter<'a> {
    replica: &'a Replica,
    user: &'a UserName,
    template: &'a Attributes,
    /// The groups that were already read, by attribute and value. Without this cache, a search among many
    /// objects with the same label would take quadratic time.
    groups: HashMap<(A, &'a [u8]), Group<'a>>,
}

/// A summary of the token objects that have the same label, or the same ID.
#[derive(Default)]
struct Group<'a> {
    /// The classes of the objects that the user owns and that match the search.
    own_classes: Vec<ObjectClass>,
    /// The owners of the private keys.
    key_owners: BTreeSet<&'a UserName>,
    /// The owners of the private keys that the user can use.
    usable_key_owners: BTreeSet<&'a UserName>,
    /// The owners of the private keys that the user can use and that have no ID.
    usable_key_owners_without_id: BTreeSet<&'a UserName>,
    /// Whether the group has a private key that the user can use, and the search may be looking for that
    /// key's public key or certificate.
    may_target_usable_key: bool,
}

impl<'a> DuplicateFilter<'a> {
    pub(crate) fn new(replica: &'a Replica, user: &'a UserName, template: &'a Attributes) -> Self {
        Self { replica, user, template, groups: HashMap::new() }
    }

    /// Returns whether the search must omit an object although the user can see it.
    pub(crate) fn hides(&mut self, object: &'a StoredObject) -> bool {
        let Some(owner) = &object.owner else { return false };
        if object.has_user(self.user) {
            return false;
        }

        if let Some(same_id) = self.group(object, A::ID) {
            // The object's owner has shared a private key with this ID, so the object is that key's public
            // key or certificate. The user needs it.
            if same_id.usable_key_owners.contains(owner) {
                return false;
            }

            // The object belongs to its owner's private key, but a client would pair it with the user's key.
            let belongs_to_other_key = same_id.may_target_usable_key && same_id.key_owners.contains(owner);
            if belongs_to_other_key || same_id.own_classes.contains(&object.class()) {
                return true;
            }
        }

        let Some(same_label) = self.group(object, A::LABEL) else { return false };

        // An object without an ID stays visible if its owner has shared a private key that has the same label
        // and no ID either. Only the label then links the two.
        if non_empty_value(object, A::ID).is_none() && same_label.usable_key_owners_without_id.contains(owner)
        {
            return false;
        }
        same_label.own_classes.contains(&object.class())
    }

    /// Returns the group of objects that have the same value of `attribute` as `object`, and caches it.
    /// Returns `None` if that value is missing or empty.
    fn group(&mut self, object: &'a StoredObject, attribute: A) -> Option<&Group<'a>> {
        let value = non_empty_value(object, attribute)?;
        if !self.groups.contains_key(&(attribute, value)) {
            let group = self.read_group(&Attributes::new().with(attribute, value));
            self.groups.insert((attribute, value), group);
        }
        self.groups.get(&(attribute, value))
    }

    /// Summarizes the token objects that have the label or the ID in `name_template`.
    fn read_group(&self, name_template: &Attributes) -> Group<'a> {
        let mut group = Group::default();
        for (_, object) in self.replica.candidate_objects(name_template, None) {
            let Some(owner) = &object.owner else { continue };

            let class = object.class();
            if owner == self.user && !group.own_classes.contains(&class) && object.matches(self.template) {
                group.own_classes.push(class);
            }

            if class != ObjectClass::PrivateKey {
                continue;
            }
            group.key_owners.insert(owner);

            if object.has_user(self.user) {
                group.usable_key_owners.insert(owner);
                group.may_target_usable_key |= self.may_target(object);
                if non_empty_value(object, A::ID).is_none() {
                    group.usable_key_owners_without_id.insert(owner);
                }
            }
        }
        group
    }

    /// Returns whether the search may be looking for the public key or the certificate of a private key.
    ///
    /// A search for a subject, an issuer or a different label is looking for another party's certificate or
    /// key, for example to build a certificate chain.
    fn may_target(&self, private_key: &StoredObject) -> bool {
        if self.template.contains(A::SUBJECT) || self.template.contains(A::ISSUER) {
            return false;
        }

        self.template
            .bytes(A::LABEL)
            .is_none_or(|label| private_key.attributes.bytes(A::LABEL) == Some(label))
    }
}

/// Returns an object's label or ID, unless the value is missing or empty.
fn non_empty_value(object: &StoredObject, attribute: A) -> Option<&[u8]> {
    object.attributes.bytes(attribute).filter(|value| !value.is_empty())
}
