//! Finds labels and IDs that mean different objects of different users.

use std::collections::{BTreeMap, BTreeSet};

use strongroom_model::{AttributeType as A, ObjectClass, Profile, Role, UserName};

use crate::objects::stored_object::StoredObject;
use crate::state::Replica;

/// A label or an ID with which a client may get another object than its user means.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NameCollision {
    /// `CKA_LABEL` or `CKA_ID`.
    pub attribute: A,
    /// The label or the ID.
    pub name: Vec<u8>,
    /// The class of the objects.
    pub class: ObjectClass,
    /// The owners of the objects, in alphabetical order.
    pub owners: Vec<UserName>,
}

impl Replica {
    /// Returns the collisions among public objects, and among the private keys that one user can use. They
    /// are sorted, labels first. CloudHSM has other rules for searches, so that profile has none.
    pub fn name_collisions(&self) -> Vec<NameCollision> {
        let crypto_users = self.users().filter(|(role, ..)| *role == Role::CryptoUser).count();
        if crypto_users < 2 || self.profile() == Profile::CloudHsm {
            return Vec::new();
        }

        let mut collisions = Vec::new();
        for (attribute, name, objects) in self.repeated_names() {
            if objects.iter().all(|object| object.owner == objects[0].owner) {
                continue;
            }

            let (private, public): (Vec<_>, Vec<_>) =
                objects.into_iter().partition(|object| object.is(A::PRIVATE));
            let mut classes = colliding_classes(public.into_iter());

            let recipients = BTreeSet::from_iter(private.iter().flat_map(|object| &object.terms.share_with));
            for user in recipients {
                classes.extend(colliding_classes(
                    private.iter().copied().filter(|object| object.has_user(user)),
                ));
            }

            for (class, owners) in classes {
                collisions.push(NameCollision { attribute, name: name.to_vec(), class, owners });
            }
        }

        collisions.sort_by_cached_key(|found| (found.attribute, found.name.clone(), found.class.to_ck()));
        collisions.dedup();
        collisions
    }
}

/// Returns the classes in which several users own these objects with different values, each with those users.
pub(crate) fn colliding_classes<'a>(
    objects: impl Iterator<Item = &'a StoredObject>,
) -> Vec<(ObjectClass, Vec<UserName>)> {
    let mut by_class = BTreeMap::<u64, BTreeMap<&UserName, BTreeSet<&[u8]>>>::new();
    for object in objects {
        if let Some(owner) = &object.owner {
            by_class
                .entry(object.class().to_ck())
                .or_default()
                .entry(owner)
                .or_default()
                .insert(value_of(object));
        }
    }

    let mut colliding = Vec::new();
    for (class, by_owner) in by_class {
        let first = by_owner.values().next();
        if by_owner.values().any(|values| Some(values) != first) {
            let class = ObjectClass::from_ck(class).expect("the number is that of a class");
            colliding.push((class, by_owner.into_keys().cloned().collect()));
        }
    }
    colliding
}

/// Returns bytes that are equal for copies of one object. The value of a secret key is sealed, so each secret
/// key counts as different.
fn value_of(object: &StoredObject) -> &[u8] {
    let value = if object.class().is_key() { A::PUBLIC_KEY_INFO } else { A::VALUE };
    object.attributes.bytes(value).or(object.attributes.bytes(A::UNIQUE_ID)).unwrap_or_default()
}
