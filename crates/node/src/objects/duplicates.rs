//! Hides other users' public objects from a search if clients would take them for the user's own.
//!
//! PKCS#11 has only one user, so clients assume that a label names one object of a class, and that an ID
//! joins a private key with its public key and its certificate. Two crypto users can choose the same ones.

use std::collections::{BTreeSet, HashMap};

use strongroom_model::{AttributeType as A, Attributes, ObjectClass, UserName};

use crate::objects::stored_object::StoredObject;
use crate::state::Replica;

/// The token objects with the same label or ID as those that one search of a crypto user finds.
pub(crate) struct DuplicateFilter<'a> {
    replica: &'a Replica,
    user: &'a UserName,
    template: &'a Attributes,
    /// Each group is read once, so that many objects with one label don't take quadratic time.
    groups: HashMap<(A, &'a [u8]), Group<'a>>,
}

/// The token objects that have one label, or one ID.
#[derive(Default)]
struct Group<'a> {
    /// The classes of those that the user owns, and that the search finds.
    own_classes: Vec<ObjectClass>,
    /// The owners of the private keys.
    key_owners: BTreeSet<&'a UserName>,
    /// The owners of the private keys that the user can use.
    usable_key_owners: BTreeSet<&'a UserName>,
    /// Those of `usable_key_owners` whose key has no ID.
    usable_key_owners_without_id: BTreeSet<&'a UserName>,
    /// Whether the search may be meant for one of the private keys that the user can use.
    means_usable_key: bool,
}

impl<'a> DuplicateFilter<'a> {
    pub(crate) fn new(replica: &'a Replica, user: &'a UserName, template: &'a Attributes) -> Self {
        Self { replica, user, template, groups: HashMap::new() }
    }

    /// Returns whether the search leaves out an object that the user can see.
    pub(crate) fn hide(&mut self, object: &'a StoredObject) -> bool {
        let Some(owner) = &object.owner else { return false };
        if object.has_user(self.user) {
            return false;
        }

        if let Some(same_id) = self.group(object, A::ID) {
            // The object belongs to a key that is shared with the user.
            if same_id.usable_key_owners.contains(owner) {
                return false;
            }

            let is_of_other_key = same_id.means_usable_key && same_id.key_owners.contains(owner);
            if is_of_other_key || same_id.own_classes.contains(&object.class()) {
                return true;
            }
        }

        let Some(same_label) = self.group(object, A::LABEL) else { return false };

        // Without IDs, only the owner and the label show that an object belongs to a shared key.
        if name_of(object, A::ID).is_none() && same_label.usable_key_owners_without_id.contains(owner) {
            return false;
        }
        same_label.own_classes.contains(&object.class())
    }

    /// Returns the objects that have the same value of an attribute as this one, unless it's empty.
    fn group(&mut self, object: &'a StoredObject, attribute: A) -> Option<&Group<'a>> {
        let value = name_of(object, attribute)?;
        if !self.groups.contains_key(&(attribute, value)) {
            let group = self.read_group(&Attributes::new().with(attribute, value));
            self.groups.insert((attribute, value), group);
        }
        self.groups.get(&(attribute, value))
    }

    fn read_group(&self, name: &Attributes) -> Group<'a> {
        let mut group = Group::default();
        for (_, object) in self.replica.candidate_objects(name, None) {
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
                group.means_usable_key |= self.may_mean(object);
                if name_of(object, A::ID).is_none() {
                    group.usable_key_owners_without_id.insert(owner);
                }
            }
        }
        group
    }

    /// Returns whether the search may be for the public key or the certificate of this private key. A client
    /// that names a subject, an issuer or another label wants somebody else's, for example to build a chain.
    fn may_mean(&self, private_key: &StoredObject) -> bool {
        if self.template.contains(A::SUBJECT) || self.template.contains(A::ISSUER) {
            return false;
        }
        self.template
            .bytes(A::LABEL)
            .is_none_or(|label| private_key.attributes.bytes(A::LABEL) == Some(label))
    }
}

/// Returns an object's label or ID, unless it's empty.
fn name_of(object: &StoredObject, attribute: A) -> Option<&[u8]> {
    object.attributes.bytes(attribute).filter(|value| !value.is_empty())
}
