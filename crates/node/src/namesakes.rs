//! Hides other users' public objects from a search if clients would take them for the user's own.
//!
//! PKCS#11 has only one user, so clients assume that a label names one object of a class, and that an ID
//! joins a private key with its public key and its certificate. Two crypto users can choose the same ones.

use std::collections::{BTreeSet, HashMap};

use strongroom_model::{AttributeType as A, Attributes, ObjectClass, UserName};

use crate::object::StoredObject;
use crate::state::Replica;

/// The token objects with the same label or ID as those that one search of a crypto user finds.
pub(crate) struct Namesakes<'a> {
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
}

impl<'a> Namesakes<'a> {
    pub(crate) fn new(replica: &'a Replica, user: &'a UserName, template: &'a Attributes) -> Self {
        Self { replica, user, template, groups: HashMap::new() }
    }

    /// Returns whether the search leaves out an object that the user can see.
    pub(crate) fn hide(&mut self, object: &'a StoredObject) -> bool {
        let Some(owner) = &object.owner else { return false };
        if object.is_of(self.user) {
            return false;
        }

        if let Some(same_id) = self.group(object, A::ID) {
            // The object belongs to a key that is shared with the user.
            if same_id.usable_key_owners.contains(owner) {
                return false;
            }

            let is_of_other_key = !same_id.usable_key_owners.is_empty() && same_id.key_owners.contains(owner);
            if is_of_other_key || same_id.own_classes.contains(&object.class()) {
                return true;
            }
        }

        self.group(object, A::LABEL)
            .is_some_and(|same_label| same_label.own_classes.contains(&object.class()))
    }

    /// Returns the objects that have the same value of an attribute as this one, unless it's empty.
    fn group(&mut self, object: &'a StoredObject, attribute: A) -> Option<&Group<'a>> {
        let value = object.attributes.bytes(attribute).filter(|value| !value.is_empty())?;
        if !self.groups.contains_key(&(attribute, value)) {
            let group = self.read_group(&Attributes::new().with(attribute, value));
            self.groups.insert((attribute, value), group);
        }
        self.groups.get(&(attribute, value))
    }

    fn read_group(&self, name: &Attributes) -> Group<'a> {
        let mut group = Group::default();
        for handle in self.replica.candidates(name, None) {
            let object = &self.replica.object(handle).expect("the index has only existing objects").value;
            let Some(owner) = &object.owner else { continue };

            let class = object.class();
            if owner == self.user && !group.own_classes.contains(&class) && object.matches(self.template) {
                group.own_classes.push(class);
            }

            if class == ObjectClass::PrivateKey {
                group.key_owners.insert(owner);
                if object.is_of(self.user) {
                    group.usable_key_owners.insert(owner);
                }
            }
        }
        group
    }
}
